//! An expression as it is written, in one flat arena.
//!
//! Owns the nodes that parsing leaves for the checks. Children stand before their parents, in the order of the text,
//! so that every walk is a loop and no depth of nesting costs stack. Must not know what placeholders stand for.

use serde::{Deserialize, Serialize};

/// The index of a node in an expression's syntax tree.
pub(crate) type SyntaxNodeId = usize;

/// A comparison operator of a DynamoDB expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ExpressionComparator {
    /// `=`.
    Eq,
    /// Not equal: `<>`.
    Ne,
    /// Less than: `<`.
    Lt,
    /// Less than or equal: `<=`.
    Le,
    /// `>`.
    Gt,
    /// `>=`.
    Ge,
}

impl ExpressionComparator {
    /// The comparator's source text.
    pub(crate) fn text(self) -> &'static str {
        match self {
            ExpressionComparator::Eq => "=",
            ExpressionComparator::Ne => "<>",
            ExpressionComparator::Lt => "<",
            ExpressionComparator::Le => "<=",
            ExpressionComparator::Gt => ">",
            ExpressionComparator::Ge => ">=",
        }
    }

    /// The equivalent comparator for swapped operands.
    pub(crate) fn mirrored(self) -> ExpressionComparator {
        match self {
            ExpressionComparator::Lt => ExpressionComparator::Gt,
            ExpressionComparator::Le => ExpressionComparator::Ge,
            ExpressionComparator::Gt => ExpressionComparator::Lt,
            ExpressionComparator::Ge => ExpressionComparator::Le,
            same => same,
        }
    }

    /// Whether this operator is `<`, `<=`, `>` or `>=`, as opposed to `=` or `<>`.
    pub(crate) fn is_ordering(self) -> bool {
        !matches!(self, ExpressionComparator::Eq | ExpressionComparator::Ne)
    }
}

/// `+` or `-`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ArithmeticOperator {
    /// Addition: `+`.
    Plus,
    /// Subtraction: `-`.
    Minus,
}

impl ArithmeticOperator {
    /// The operator's source text.
    pub(crate) fn text(self) -> &'static str {
        match self {
            ArithmeticOperator::Plus => "+",
            ArithmeticOperator::Minus => "-",
        }
    }
}

/// A parsed component of a document path, as a token index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RawPathStep {
    /// An attribute name that is written literally, without a `#name` placeholder.
    Name(usize),
    /// `#name`.
    Placeholder(usize),
    /// `[3]`; the token is the digits.
    Index(usize),
}

/// A node of the syntax tree. Plain `usize` fields are token indexes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SyntaxNode {
    /// A document path.
    Path(Vec<RawPathStep>),
    /// A `:value` placeholder.
    Value(usize),
    /// A function call, `name(…)`: the token index of the function's name, and the arguments.
    Call(usize, Vec<SyntaxNodeId>),
    /// A subexpression in parentheses.
    Paren(SyntaxNodeId),
    /// `a = b`.
    Compare(ExpressionComparator, SyntaxNodeId, SyntaxNodeId),
    /// `a BETWEEN b AND c`.
    Between(SyntaxNodeId, SyntaxNodeId, SyntaxNodeId),
    /// `a IN (b, …)`.
    In(SyntaxNodeId, Vec<SyntaxNodeId>),
    /// `NOT a`.
    Not(SyntaxNodeId),
    /// The conjunction of two conditions: `a AND b`.
    And(SyntaxNodeId, SyntaxNodeId),
    /// The disjunction of two conditions: `a OR b`.
    Or(SyntaxNodeId, SyntaxNodeId),
    /// `a + b`.
    Arithmetic(ArithmeticOperator, SyntaxNodeId, SyntaxNodeId),
}

/// The syntax tree of one DynamoDB expression, as a flat list of nodes.
#[derive(Debug, Default)]
pub(crate) struct SyntaxTree {
    nodes: Vec<SyntaxNode>,
}

impl SyntaxTree {
    /// Adds a node to the syntax tree, and returns its index. Its children must already be in the tree.
    pub(crate) fn add(&mut self, node: SyntaxNode) -> SyntaxNodeId {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// The number of nodes in the syntax tree. Their indexes start at 0.
    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// The syntax tree's node at this index.
    pub(crate) fn node(&self, id: SyntaxNodeId) -> &SyntaxNode {
        &self.nodes[id]
    }

    /// Strips the parentheses around a node. The loop is short, because double parentheses are rejected.
    pub(crate) fn bare(&self, mut id: SyntaxNodeId) -> SyntaxNodeId {
        while let SyntaxNode::Paren(inner) = self.nodes[id] {
            id = inner;
        }
        id
    }

    /// Whether the node can be compared: a path, a value, a call, or one of these in parentheses.
    pub(crate) fn is_operand(&self, id: SyntaxNodeId) -> bool {
        matches!(
            self.nodes[self.bare(id)],
            SyntaxNode::Path(_) | SyntaxNode::Value(_) | SyntaxNode::Call(..)
        )
    }

    /// Whether this syntax tree node can be a condition. A function call counts as both condition and operand until its name is
    /// checked.
    pub(crate) fn is_condition(&self, id: SyntaxNodeId) -> bool {
        !matches!(
            self.nodes[self.bare(id)],
            SyntaxNode::Path(_) | SyntaxNode::Value(_) | SyntaxNode::Arithmetic(..)
        )
    }
}
