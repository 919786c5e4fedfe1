//! Validates the syntax tree of a condition expression, and converts it to a `Condition`.
//!
//! Owns the order of checks, which is AWS's. Lexical checks come first. Then names, values and operands are checked from left to
//! right, operands before their operator, up to the first error. Must not know what operands an operator takes.

use super::condition::{Condition, ConditionInstruction, Operand};
use super::condition_builder::ConditionBuilder;
use super::kind::ExpressionKind;
use super::lexical_checks::{check_nodes, check_operators};
use super::parser::ExpressionParser;
use super::placeholders::Placeholders;
use super::resolve_placeholders::resolve_path;
use super::syntax_tree::{SyntaxNode, SyntaxNodeId};
use crate::ValidationError;

/// Parses and validates a DynamoDB condition expression of the given kind.
pub(crate) fn parse(
    kind: ExpressionKind,
    text: &str,
    placeholders: &mut Placeholders,
) -> Result<Condition, ValidationError> {
    kind.check_size(text)?;
    let mut parser = ExpressionParser::new(text);
    let root = parser.condition().map_err(|what| kind.error(what))?;
    let checked = check(&parser, kind, root, placeholders);
    checked.map_err(|what| kind.error(what))
}

/// Validates the condition expression whose syntax tree `parser` holds, and builds the `Condition`.
pub(crate) fn check(
    parser: &ExpressionParser<'_>,
    kind: ExpressionKind,
    root: SyntaxNodeId,
    placeholders: &mut Placeholders,
) -> Result<Condition, String> {
    check_operators(&parser.tree)?;
    check_nodes(parser, kind, 0..parser.tree.len(), root)?;
    let mut checker = ConditionChecker {
        parser,
        builder: ConditionBuilder::default(),
        operands: Vec::with_capacity(parser.tree.len()),
    };
    for id in 0..parser.tree.len() {
        let operand = checker.visit(parser.tree.node(id), placeholders)?;
        checker.operands.push(operand);
    }
    Ok(checker.builder.build())
}

struct ConditionChecker<'a> {
    parser: &'a ExpressionParser<'a>,
    builder: ConditionBuilder<'a>,
    /// Each node's operand. `None` for nodes that are not operands, or are already consumed.
    operands: Vec<Option<Operand>>,
}

impl<'a> ConditionChecker<'a> {
    /// Validates and converts one syntax tree node, whose children were already visited. Returns its operand, if it is one.
    fn visit(
        &mut self,
        node: &SyntaxNode,
        placeholders: &mut Placeholders,
    ) -> Result<Option<Operand>, String> {
        match node {
            SyntaxNode::Path(steps) => {
                let path = resolve_path(&self.parser.tokens, steps, placeholders)?;
                return Ok(Some(Operand::Path(path)));
            }
            SyntaxNode::Value(token) => {
                let id = self
                    .builder
                    .values
                    .resolve(self.parser.tokens.text_of(*token), placeholders)?;
                return Ok(Some(Operand::Value(id)));
            }
            SyntaxNode::Paren(inner) => return Ok(self.operands[*inner].take()),
            SyntaxNode::Call(name, arguments) => return self.call(*name, arguments),
            SyntaxNode::Compare(comparator, a, b) => {
                let a = self.operand(*a);
                let b = self.operand(*b);
                self.builder.compare(*comparator, a, b)?;
            }
            SyntaxNode::Between(a, low, high) => {
                let operands = [*a, *low, *high].map(|id| self.operand(id));
                self.builder.between(operands)?;
            }
            SyntaxNode::In(a, operands) => {
                let a = self.operand(*a);
                let operands: Vec<Operand> = operands.iter().map(|id| self.operand(*id)).collect();
                self.builder.is_in(a, operands)?;
            }
            SyntaxNode::Not(_) => self.builder.join(ConditionInstruction::Not),
            SyntaxNode::And(..) => self.builder.join(ConditionInstruction::And),
            SyntaxNode::Or(..) => self.builder.join(ConditionInstruction::Or),
            // The grammar of conditions has no arithmetic.
            SyntaxNode::Arithmetic(..) => {}
        }
        Ok(None)
    }

    fn operand(&mut self, id: SyntaxNodeId) -> Operand {
        self.operands[id]
            .take()
            .expect("the grammar lets only operands stand there, and each has one parent")
    }

    /// Adds a function call whose operand count is already validated.
    fn call(&mut self, name: usize, arguments: &[SyntaxNodeId]) -> Result<Option<Operand>, String> {
        let name = self.parser.tokens.text_of(name);
        let first = self.operand(arguments[0]);
        if name == "size" {
            return self.builder.size(first).map(Some);
        }
        let second = arguments.get(1).map(|id| self.operand(*id));
        self.builder.function(name, first, second)?;
        Ok(None)
    }
}
