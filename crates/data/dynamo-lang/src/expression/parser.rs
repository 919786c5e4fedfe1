//! From tokens to a tree.
//!
//! Owns the grammar of conditions and of the values that SET assigns. One pass with an explicit stack: parentheses may
//! hold a condition or an operand, and which of them is known only when they close. Must not know names' meaning.

use super::lexer::{Keyword, Symbol, TokenKind, Tokens};
use super::tree::{Arithmetic, Comparator, Node, NodeId, RawStep, Tree};

/// An open construct on the parser's stack, waiting for its last operand.
#[derive(Debug)]
enum Frame {
    /// An open `(`, and whether it may contain only an operand and no condition.
    Paren { operand_only: bool },
    /// An unclosed function call `name(`, with the arguments that are already parsed.
    Call(usize, Vec<NodeId>),
    /// `a IN (` and the operands before the last comma.
    In(NodeId, Vec<NodeId>),
    /// A comparison such as `a =` that still needs its right operand.
    Compare(Comparator, NodeId),
    /// An `a BETWEEN` that still needs its lower bound.
    BetweenLow(NodeId),
    /// An `a BETWEEN b AND` that still needs its upper bound.
    BetweenHigh(NodeId, NodeId),
    /// A sum or difference such as `a +` that still needs its right operand.
    Arithmetic(Arithmetic, NodeId),
    /// `NOT`.
    Not,
    /// An `a AND` that still needs its right condition.
    And(NodeId),
    /// An `a OR` that still needs its right condition.
    Or(NodeId),
}

/// The grammar production being parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    Condition,
    SetValue,
}

/// The parser of one expression.
#[derive(Debug)]
pub(crate) struct Parser<'a> {
    /// The tokens of the expression that is being parsed.
    pub(crate) tokens: Tokens<'a>,
    /// The syntax tree's nodes that are parsed so far.
    pub(crate) tree: Tree,
    at: usize,
}

impl<'a> Parser<'a> {
    /// Begins at the text's start.
    pub(crate) fn new(text: &'a str) -> Parser<'a> {
        Parser {
            tokens: Tokens::of(text),
            tree: Tree::default(),
            at: 0,
        }
    }

    /// The kind of the next token.
    pub(crate) fn peek(&self) -> TokenKind {
        self.tokens.get(self.at).kind
    }

    /// Consumes the next token.
    pub(crate) fn advance(&mut self) -> usize {
        self.at += 1;
        self.at - 1
    }

    /// Consumes the symbol if it is next.
    pub(crate) fn take(&mut self, symbol: Symbol) -> bool {
        let found = self.peek() == TokenKind::Symbol(symbol);
        self.at += usize::from(found);
        found
    }

    /// Consumes the symbol, or returns a syntax error.
    pub(crate) fn expect(&mut self, symbol: Symbol) -> Result<(), String> {
        if self.take(symbol) {
            Ok(())
        } else {
            Err(self.syntax_error())
        }
    }

    /// Requires the end of the text.
    pub(crate) fn expect_end(&self) -> Result<(), String> {
        if self.peek() == TokenKind::End {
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
        if self.peek() == TokenKind::ValuePlaceholder {
            Ok(self.advance())
        } else {
            Err(self.syntax_error())
        }
    }

    /// `name.name[1]`.
    pub(crate) fn path(&mut self) -> Result<Vec<RawStep>, String> {
        let mut steps = vec![self.path_name()?];
        loop {
            if self.take(Symbol::Dot) {
                steps.push(self.path_name()?);
            } else if self.take(Symbol::OpenBracket) {
                if self.peek() != TokenKind::Digits {
                    return Err(self.syntax_error());
                }
                steps.push(RawStep::Index(self.advance()));
                self.expect(Symbol::CloseBracket)?;
            } else {
                return Ok(steps);
            }
        }
    }

    fn path_name(&mut self) -> Result<RawStep, String> {
        match self.peek() {
            TokenKind::Name => Ok(RawStep::Name(self.advance())),
            TokenKind::NamePlaceholder => Ok(RawStep::Placeholder(self.advance())),
            _ => Err(self.syntax_error()),
        }
    }

    /// Parses the entire text as a condition.
    pub(crate) fn condition(&mut self) -> Result<NodeId, String> {
        let root = self.parse(Goal::Condition)?;
        self.expect_end()?;
        Ok(root)
    }

    /// Parses the right side of a SET: an operand, or a sum or difference of two, which may be parenthesized.
    pub(crate) fn set_value(&mut self) -> Result<NodeId, String> {
        self.parse(Goal::SetValue)
    }

    fn parse(&mut self, goal: Goal) -> Result<NodeId, String> {
        let mut frames = Vec::new();
        loop {
            let mut term = self.term(goal, &mut frames)?;
            loop {
                match self.after(goal, &mut frames, term)? {
                    After::Term(reduced) => term = reduced,
                    After::Expect => break,
                    After::Done => return Ok(term),
                }
            }
        }
    }

    /// Parses through the next path, value or similar term. Constructs that open before it are pushed onto the stack.
    fn term(&mut self, goal: Goal, frames: &mut Vec<Frame>) -> Result<NodeId, String> {
        loop {
            let operand_only = operand_only(goal, frames.last());
            match self.peek() {
                TokenKind::Symbol(Symbol::Open) => {
                    self.advance();
                    frames.push(Frame::Paren { operand_only });
                }
                TokenKind::Keyword(Keyword::Not) if !operand_only => {
                    self.advance();
                    frames.push(Frame::Not);
                }
                TokenKind::ValuePlaceholder => {
                    let token = self.advance();
                    return Ok(self.tree.add(Node::Value(token)));
                }
                TokenKind::Name
                    if self.tokens.get(self.at + 1).kind == TokenKind::Symbol(Symbol::Open) =>
                {
                    let name = self.advance();
                    self.advance();
                    frames.push(Frame::Call(name, Vec::new()));
                }
                _ => {
                    let path = self.path()?;
                    return Ok(self.tree.add(Node::Path(path)));
                }
            }
        }
    }

    /// Decides from the next token how to continue after `term`.
    fn after(
        &mut self,
        goal: Goal,
        frames: &mut Vec<Frame>,
        term: NodeId,
    ) -> Result<After, String> {
        match frames.pop() {
            Some(Frame::Compare(comparator, left)) => {
                Ok(self.reduce(Node::Compare(comparator, left, term)))
            }
            Some(Frame::BetweenHigh(left, low)) => Ok(self.reduce(Node::Between(left, low, term))),
            Some(Frame::Arithmetic(sign, left)) => {
                Ok(self.reduce(Node::Arithmetic(sign, left, term)))
            }
            Some(Frame::BetweenLow(left)) => {
                if self.peek() != TokenKind::Keyword(Keyword::And) {
                    return Err(self.syntax_error());
                }
                self.advance();
                frames.push(Frame::BetweenHigh(left, term));
                Ok(After::Expect)
            }
            Some(Frame::Call(name, mut arguments)) => {
                arguments.push(term);
                if self.take(Symbol::Comma) {
                    frames.push(Frame::Call(name, arguments));
                    return Ok(After::Expect);
                }
                self.expect(Symbol::Close)?;
                Ok(self.reduce(Node::Call(name, arguments)))
            }
            Some(Frame::In(left, mut operands)) => {
                operands.push(term);
                if self.take(Symbol::Comma) {
                    frames.push(Frame::In(left, operands));
                    return Ok(After::Expect);
                }
                self.expect(Symbol::Close)?;
                Ok(self.reduce(Node::In(left, operands)))
            }
            Some(Frame::Paren { operand_only: true }) => self.after_operand(frames, term),
            None if goal == Goal::SetValue => self.after_set_value(frames, term),
            frame => self.after_condition(frames, frame, term),
        }
    }

    /// Continues parsing after `term`, inside parentheses that may hold an operand but no condition. If the parentheses enclose the
    /// whole value of a SET action, they may also hold a sum or difference.
    fn after_operand(&mut self, frames: &mut Vec<Frame>, term: NodeId) -> Result<After, String> {
        if self.take(Symbol::Close) {
            return self.close(term);
        }
        if frames.is_empty()
            && let Some(sign) = self.sign()
            && self.tree.is_operand(term)
        {
            self.advance();
            frames.push(Frame::Paren { operand_only: true });
            frames.push(Frame::Arithmetic(sign, term));
            return Ok(After::Expect);
        }
        Err(self.syntax_error())
    }

    fn after_set_value(&mut self, frames: &mut Vec<Frame>, term: NodeId) -> Result<After, String> {
        match self.sign() {
            Some(sign) if self.tree.is_operand(term) => {
                self.advance();
                frames.push(Frame::Arithmetic(sign, term));
                Ok(After::Expect)
            }
            Some(_) => Err(self.syntax_error()),
            None => Ok(After::Done),
        }
    }

    fn sign(&self) -> Option<Arithmetic> {
        match self.peek() {
            TokenKind::Symbol(Symbol::Plus) => Some(Arithmetic::Plus),
            TokenKind::Symbol(Symbol::Minus) => Some(Arithmetic::Minus),
            _ => None,
        }
    }

    /// Continues after a `term` in a position that allows a condition. `frame` is its enclosing construct, popped from the stack.
    fn after_condition(
        &mut self,
        frames: &mut Vec<Frame>,
        frame: Option<Frame>,
        term: NodeId,
    ) -> Result<After, String> {
        let next = self.peek();
        if self.tree.is_operand(term)
            && let Some(opened) = comparison(next, term)
        {
            frames.extend(frame);
            frames.push(opened);
            self.advance();
            if matches!(frames.last(), Some(Frame::In(..))) {
                self.expect(Symbol::Open)?;
            }
            return Ok(After::Expect);
        }
        if !self.tree.is_condition(term) {
            // A bare operand stands where a condition is expected. That is valid only if a closing parenthesis comes next, as in
            // `(a) = b`.
            return match frame {
                Some(Frame::Paren { .. }) if self.take(Symbol::Close) => self.close(term),
                _ => Err(self.syntax_error()),
            };
        }
        match (frame, next) {
            (Some(Frame::Not), _) => Ok(self.reduce(Node::Not(term))),
            (Some(Frame::And(left)), _) => Ok(self.reduce(Node::And(left, term))),
            (frame, TokenKind::Keyword(Keyword::And)) => {
                frames.extend(frame);
                frames.push(Frame::And(term));
                self.advance();
                Ok(After::Expect)
            }
            (Some(Frame::Or(left)), _) => Ok(self.reduce(Node::Or(left, term))),
            (frame, TokenKind::Keyword(Keyword::Or)) => {
                frames.extend(frame);
                frames.push(Frame::Or(term));
                self.advance();
                Ok(After::Expect)
            }
            (Some(Frame::Paren { .. }), TokenKind::Symbol(Symbol::Close)) => {
                self.advance();
                self.close(term)
            }
            (None, TokenKind::End) => Ok(After::Done),
            _ => Err(self.syntax_error()),
        }
    }

    /// Handles the closing parenthesis after `term`. Redundant double parentheses are rejected here, before any later syntax
    /// error.
    fn close(&mut self, term: NodeId) -> Result<After, String> {
        if matches!(self.tree.node(term), Node::Paren(_)) {
            return Err("The expression has redundant parentheses;".to_owned());
        }
        Ok(self.reduce(Node::Paren(term)))
    }

    fn reduce(&mut self, node: Node) -> After {
        After::Term(self.tree.add(node))
    }
}

/// The parser's next step after a term.
enum After {
    /// The parser has combined the term with its enclosing construct into this syntax tree node.
    Term(NodeId),
    /// The parser must read another term next.
    Expect,
    /// The term is the complete expression.
    Done,
}

/// Whether the innermost open construct accepts only an operand, and no condition.
fn operand_only(goal: Goal, frame: Option<&Frame>) -> bool {
    match frame {
        None => goal == Goal::SetValue,
        Some(Frame::Paren { operand_only }) => *operand_only,
        Some(Frame::Not | Frame::And(_) | Frame::Or(_)) => false,
        Some(_) => true,
    }
}

/// Returns the parser's stack frame for the comparison that `token` begins, with `left` as its left operand. None if `token` is no
/// comparison operator.
fn comparison(token: TokenKind, left: NodeId) -> Option<Frame> {
    let comparator = match token {
        TokenKind::Keyword(Keyword::Between) => return Some(Frame::BetweenLow(left)),
        TokenKind::Keyword(Keyword::In) => return Some(Frame::In(left, Vec::new())),
        TokenKind::Symbol(Symbol::Equal) => Comparator::Eq,
        TokenKind::Symbol(Symbol::NotEqual) => Comparator::Ne,
        TokenKind::Symbol(Symbol::Less) => Comparator::Lt,
        TokenKind::Symbol(Symbol::LessEqual) => Comparator::Le,
        TokenKind::Symbol(Symbol::Greater) => Comparator::Gt,
        TokenKind::Symbol(Symbol::GreaterEqual) => Comparator::Ge,
        _ => return None,
    };
    Some(Frame::Compare(comparator, left))
}
