//! From tokens to a tree.
//!
//! Owns the grammar of conditions and of the values that SET assigns. One pass with an explicit stack: parentheses may
//! hold a condition or an operand, and which of them is known only when they close. Must not know names' meaning.

use super::lexer::{ExpressionTokenKind, Keyword, OperatorSymbol, TokenizedExpression};
use super::syntax_tree::{
    ArithmeticOperator, ExpressionComparator, RawPathStep, SyntaxNode, SyntaxNodeId, SyntaxTree,
};

/// An open construct on the parser's stack, waiting for its last operand.
#[derive(Debug)]
enum ParserFrame {
    /// An open `(`, and whether it may contain only an operand and no condition.
    Paren { operand_only: bool },
    /// An unclosed function call `name(`, with the arguments that are already parsed.
    Call(usize, Vec<SyntaxNodeId>),
    /// `a IN (` and the operands before the last comma.
    In(SyntaxNodeId, Vec<SyntaxNodeId>),
    /// A comparison such as `a =` that still needs its right operand.
    Compare(ExpressionComparator, SyntaxNodeId),
    /// An `a BETWEEN` that still needs its lower bound.
    BetweenLow(SyntaxNodeId),
    /// An `a BETWEEN b AND` that still needs its upper bound.
    BetweenHigh(SyntaxNodeId, SyntaxNodeId),
    /// A sum or difference such as `a +` that still needs its right operand.
    Arithmetic(ArithmeticOperator, SyntaxNodeId),
    /// `NOT`.
    Not,
    /// An `a AND` that still needs its right condition.
    And(SyntaxNodeId),
    /// An `a OR` that still needs its right condition.
    Or(SyntaxNodeId),
}

/// The grammar production being parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GrammarProduction {
    Condition,
    SetValue,
}

#[derive(Debug)]
pub(crate) struct ExpressionParser<'a> {
    /// The tokens of the expression that is being parsed.
    pub(crate) tokens: TokenizedExpression<'a>,
    /// The syntax tree's nodes that are parsed so far.
    pub(crate) tree: SyntaxTree,
    at: usize,
}

impl<'a> ExpressionParser<'a> {
    /// Begins at the text's start.
    pub(crate) fn new(text: &'a str) -> ExpressionParser<'a> {
        ExpressionParser {
            tokens: TokenizedExpression::of(text),
            tree: SyntaxTree::default(),
            at: 0,
        }
    }

    /// The kind of the next token.
    pub(crate) fn peek(&self) -> ExpressionTokenKind {
        self.tokens.get(self.at).kind
    }

    /// Consumes the next token.
    pub(crate) fn advance(&mut self) -> usize {
        self.at += 1;
        self.at - 1
    }

    /// Consumes the symbol if it is next.
    pub(crate) fn take(&mut self, symbol: OperatorSymbol) -> bool {
        let found = self.peek() == ExpressionTokenKind::Symbol(symbol);
        self.at += usize::from(found);
        found
    }

    /// Consumes the symbol, or returns a syntax error.
    pub(crate) fn expect(&mut self, symbol: OperatorSymbol) -> Result<(), String> {
        if self.take(symbol) {
            Ok(())
        } else {
            Err(self.syntax_error())
        }
    }

    /// Requires the end of the text.
    pub(crate) fn expect_end(&self) -> Result<(), String> {
        if self.peek() == ExpressionTokenKind::End {
            Ok(())
        } else {
            Err(self.syntax_error())
        }
    }

    /// The syntax error for the next token.
    pub(crate) fn syntax_error(&self) -> String {
        self.tokens.syntax_error(self.at)
    }

    /// Consumes a `:value` placeholder, and returns its token's index.
    pub(crate) fn value(&mut self) -> Result<usize, String> {
        if self.peek() == ExpressionTokenKind::ValuePlaceholder {
            Ok(self.advance())
        } else {
            Err(self.syntax_error())
        }
    }

    /// `name.name[1]`.
    pub(crate) fn path(&mut self) -> Result<Vec<RawPathStep>, String> {
        let mut steps = vec![self.path_name()?];
        loop {
            if self.take(OperatorSymbol::Dot) {
                steps.push(self.path_name()?);
            } else if self.take(OperatorSymbol::OpenBracket) {
                if self.peek() != ExpressionTokenKind::Digits {
                    return Err(self.syntax_error());
                }
                steps.push(RawPathStep::Index(self.advance()));
                self.expect(OperatorSymbol::CloseBracket)?;
            } else {
                return Ok(steps);
            }
        }
    }

    fn path_name(&mut self) -> Result<RawPathStep, String> {
        match self.peek() {
            ExpressionTokenKind::Name => Ok(RawPathStep::Name(self.advance())),
            ExpressionTokenKind::NamePlaceholder => Ok(RawPathStep::Placeholder(self.advance())),
            _ => Err(self.syntax_error()),
        }
    }

    /// Parses the entire text as a condition.
    pub(crate) fn condition(&mut self) -> Result<SyntaxNodeId, String> {
        let root = self.parse(GrammarProduction::Condition)?;
        self.expect_end()?;
        Ok(root)
    }

    /// Parses the right side of a SET: an operand, or a sum or difference of two, which may be parenthesized.
    pub(crate) fn set_value(&mut self) -> Result<SyntaxNodeId, String> {
        self.parse(GrammarProduction::SetValue)
    }

    fn parse(&mut self, goal: GrammarProduction) -> Result<SyntaxNodeId, String> {
        let mut frames = Vec::new();
        loop {
            let mut term = self.term(goal, &mut frames)?;
            loop {
                match self.after(goal, &mut frames, term)? {
                    NextParseStep::Term(reduced) => term = reduced,
                    NextParseStep::Expect => break,
                    NextParseStep::Done => return Ok(term),
                }
            }
        }
    }

    /// Parses through the next path, value or similar term. Constructs that open before it are pushed onto the stack.
    fn term(
        &mut self,
        goal: GrammarProduction,
        frames: &mut Vec<ParserFrame>,
    ) -> Result<SyntaxNodeId, String> {
        loop {
            let operand_only = operand_only(goal, frames.last());
            match self.peek() {
                ExpressionTokenKind::Symbol(OperatorSymbol::Open) => {
                    self.advance();
                    frames.push(ParserFrame::Paren { operand_only });
                }
                ExpressionTokenKind::Keyword(Keyword::Not) if !operand_only => {
                    self.advance();
                    frames.push(ParserFrame::Not);
                }
                ExpressionTokenKind::ValuePlaceholder => {
                    let token = self.advance();
                    return Ok(self.tree.add(SyntaxNode::Value(token)));
                }
                ExpressionTokenKind::Name
                    if self.tokens.get(self.at + 1).kind
                        == ExpressionTokenKind::Symbol(OperatorSymbol::Open) =>
                {
                    let name = self.advance();
                    self.advance();
                    frames.push(ParserFrame::Call(name, Vec::new()));
                }
                _ => {
                    let path = self.path()?;
                    return Ok(self.tree.add(SyntaxNode::Path(path)));
                }
            }
        }
    }

    /// Decides from the next token how to continue after `term`.
    fn after(
        &mut self,
        goal: GrammarProduction,
        frames: &mut Vec<ParserFrame>,
        term: SyntaxNodeId,
    ) -> Result<NextParseStep, String> {
        match frames.pop() {
            Some(ParserFrame::Compare(comparator, left)) => {
                Ok(self.reduce(SyntaxNode::Compare(comparator, left, term)))
            }
            Some(ParserFrame::BetweenHigh(left, low)) => {
                Ok(self.reduce(SyntaxNode::Between(left, low, term)))
            }
            Some(ParserFrame::Arithmetic(sign, left)) => {
                Ok(self.reduce(SyntaxNode::Arithmetic(sign, left, term)))
            }
            Some(ParserFrame::BetweenLow(left)) => {
                if self.peek() != ExpressionTokenKind::Keyword(Keyword::And) {
                    return Err(self.syntax_error());
                }
                self.advance();
                frames.push(ParserFrame::BetweenHigh(left, term));
                Ok(NextParseStep::Expect)
            }
            Some(ParserFrame::Call(name, mut arguments)) => {
                arguments.push(term);
                if self.take(OperatorSymbol::Comma) {
                    frames.push(ParserFrame::Call(name, arguments));
                    return Ok(NextParseStep::Expect);
                }
                self.expect(OperatorSymbol::Close)?;
                Ok(self.reduce(SyntaxNode::Call(name, arguments)))
            }
            Some(ParserFrame::In(left, mut operands)) => {
                operands.push(term);
                if self.take(OperatorSymbol::Comma) {
                    frames.push(ParserFrame::In(left, operands));
                    return Ok(NextParseStep::Expect);
                }
                self.expect(OperatorSymbol::Close)?;
                Ok(self.reduce(SyntaxNode::In(left, operands)))
            }
            Some(ParserFrame::Paren { operand_only: true }) => self.after_operand(frames, term),
            None if goal == GrammarProduction::SetValue => self.after_set_value(frames, term),
            frame => self.after_condition(frames, frame, term),
        }
    }

    /// Continues parsing after `term`, inside parentheses that may hold an operand but no condition. If the parentheses enclose the
    /// whole value of a SET action, they may also hold a sum or difference.
    fn after_operand(
        &mut self,
        frames: &mut Vec<ParserFrame>,
        term: SyntaxNodeId,
    ) -> Result<NextParseStep, String> {
        if self.take(OperatorSymbol::Close) {
            return self.close(term);
        }
        if frames.is_empty()
            && let Some(sign) = self.sign()
            && self.tree.is_operand(term)
        {
            self.advance();
            frames.push(ParserFrame::Paren { operand_only: true });
            frames.push(ParserFrame::Arithmetic(sign, term));
            return Ok(NextParseStep::Expect);
        }
        Err(self.syntax_error())
    }

    fn after_set_value(
        &mut self,
        frames: &mut Vec<ParserFrame>,
        term: SyntaxNodeId,
    ) -> Result<NextParseStep, String> {
        match self.sign() {
            Some(sign) if self.tree.is_operand(term) => {
                self.advance();
                frames.push(ParserFrame::Arithmetic(sign, term));
                Ok(NextParseStep::Expect)
            }
            Some(_) => Err(self.syntax_error()),
            None => Ok(NextParseStep::Done),
        }
    }

    fn sign(&self) -> Option<ArithmeticOperator> {
        match self.peek() {
            ExpressionTokenKind::Symbol(OperatorSymbol::Plus) => Some(ArithmeticOperator::Plus),
            ExpressionTokenKind::Symbol(OperatorSymbol::Minus) => Some(ArithmeticOperator::Minus),
            _ => None,
        }
    }

    /// Continues after a `term` in a position that allows a condition. `frame` is its enclosing construct, popped from the stack.
    fn after_condition(
        &mut self,
        frames: &mut Vec<ParserFrame>,
        frame: Option<ParserFrame>,
        term: SyntaxNodeId,
    ) -> Result<NextParseStep, String> {
        let next = self.peek();
        if self.tree.is_operand(term)
            && let Some(opened) = comparison(next, term)
        {
            frames.extend(frame);
            frames.push(opened);
            self.advance();
            if matches!(frames.last(), Some(ParserFrame::In(..))) {
                self.expect(OperatorSymbol::Open)?;
            }
            return Ok(NextParseStep::Expect);
        }
        if !self.tree.is_condition(term) {
            // A bare operand stands where a condition is expected. That is valid only if a closing parenthesis comes next, as in
            // `(a) = b`.
            return match frame {
                Some(ParserFrame::Paren { .. }) if self.take(OperatorSymbol::Close) => {
                    self.close(term)
                }
                _ => Err(self.syntax_error()),
            };
        }
        match (frame, next) {
            (Some(ParserFrame::Not), _) => Ok(self.reduce(SyntaxNode::Not(term))),
            (Some(ParserFrame::And(left)), _) => Ok(self.reduce(SyntaxNode::And(left, term))),
            (frame, ExpressionTokenKind::Keyword(Keyword::And)) => {
                frames.extend(frame);
                frames.push(ParserFrame::And(term));
                self.advance();
                Ok(NextParseStep::Expect)
            }
            (Some(ParserFrame::Or(left)), _) => Ok(self.reduce(SyntaxNode::Or(left, term))),
            (frame, ExpressionTokenKind::Keyword(Keyword::Or)) => {
                frames.extend(frame);
                frames.push(ParserFrame::Or(term));
                self.advance();
                Ok(NextParseStep::Expect)
            }
            (
                Some(ParserFrame::Paren { .. }),
                ExpressionTokenKind::Symbol(OperatorSymbol::Close),
            ) => {
                self.advance();
                self.close(term)
            }
            (None, ExpressionTokenKind::End) => Ok(NextParseStep::Done),
            _ => Err(self.syntax_error()),
        }
    }

    /// Handles the closing parenthesis after `term`. Redundant double parentheses are rejected here, before any later syntax
    /// error.
    fn close(&mut self, term: SyntaxNodeId) -> Result<NextParseStep, String> {
        if matches!(self.tree.node(term), SyntaxNode::Paren(_)) {
            return Err("The expression has redundant parentheses;".to_owned());
        }
        Ok(self.reduce(SyntaxNode::Paren(term)))
    }

    fn reduce(&mut self, node: SyntaxNode) -> NextParseStep {
        NextParseStep::Term(self.tree.add(node))
    }
}

/// The parser's next step after a term.
enum NextParseStep {
    /// The parser has combined the term with its enclosing construct into this syntax tree node.
    Term(SyntaxNodeId),
    /// The parser must read another term next.
    Expect,
    /// The term is the complete expression.
    Done,
}

/// Whether the innermost open construct accepts only an operand, and no condition.
fn operand_only(goal: GrammarProduction, frame: Option<&ParserFrame>) -> bool {
    match frame {
        None => goal == GrammarProduction::SetValue,
        Some(ParserFrame::Paren { operand_only }) => *operand_only,
        Some(ParserFrame::Not | ParserFrame::And(_) | ParserFrame::Or(_)) => false,
        Some(_) => true,
    }
}

/// Returns the parser's stack frame for the comparison that `token` begins, with `left` as its left operand. None if `token` is no
/// comparison operator.
fn comparison(token: ExpressionTokenKind, left: SyntaxNodeId) -> Option<ParserFrame> {
    let comparator = match token {
        ExpressionTokenKind::Keyword(Keyword::Between) => {
            return Some(ParserFrame::BetweenLow(left));
        }
        ExpressionTokenKind::Keyword(Keyword::In) => {
            return Some(ParserFrame::In(left, Vec::new()));
        }
        ExpressionTokenKind::Symbol(OperatorSymbol::Equal) => ExpressionComparator::Eq,
        ExpressionTokenKind::Symbol(OperatorSymbol::NotEqual) => ExpressionComparator::Ne,
        ExpressionTokenKind::Symbol(OperatorSymbol::Less) => ExpressionComparator::Lt,
        ExpressionTokenKind::Symbol(OperatorSymbol::LessEqual) => ExpressionComparator::Le,
        ExpressionTokenKind::Symbol(OperatorSymbol::Greater) => ExpressionComparator::Gt,
        ExpressionTokenKind::Symbol(OperatorSymbol::GreaterEqual) => ExpressionComparator::Ge,
        _ => return None,
    };
    Some(ParserFrame::Compare(comparator, left))
}
