//! The significant tokens of SQL, with the lookahead that recognizing a statement needs.

use std::borrow::Cow;

use quorate_sql_lexer::{Dialect, SqlTokenIterator, TokenKind};

use crate::config::WireProtocol;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    Word(&'a [u8]),
    /// A quoted identifier, without its quotes.
    Quoted(&'a [u8]),
    /// A string, without its quotes and with its escapes.
    Text(&'a [u8]),
    Symbol(u8),
}

/// A semicolon, which also serves as the sentinel before the first token and after the last.
pub(crate) const END: Token<'static> = Token::Symbol(b';');

/// A buffer for a lowercased word. It is longer than any keyword or function name that the proxy knows.
pub(crate) type LowercaseBuffer = [u8; 32];

impl<'a> Token<'a> {
    pub(crate) fn is(self, keyword: &str) -> bool {
        matches!(self, Token::Word(word) if word.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    pub(crate) fn is_any(self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is(keyword))
    }

    /// An identifier, quoted or not.
    pub(crate) fn name(self) -> Option<&'a [u8]> {
        match self {
            Token::Word(name) | Token::Quoted(name) => Some(name),
            _ => None,
        }
    }

    /// A word in lower case, for a `match`. Empty for other tokens.
    pub(crate) fn lower(self, buffer: &mut LowercaseBuffer) -> &[u8] {
        let Token::Word(word) = self else { return b"" };
        let Some(lower) = buffer.get_mut(..word.len()) else {
            return b"";
        };
        lower.copy_from_slice(word);
        lower.make_ascii_lowercase();
        lower
    }
}

#[derive(Clone)]
pub(crate) struct Lexer<'a>(SqlTokenIterator<'a>);

impl<'a> Lexer<'a> {
    pub(crate) fn new(sql: &'a [u8], protocol: WireProtocol) -> Lexer<'a> {
        let dialect = match protocol {
            WireProtocol::Postgres => Dialect::Postgres,
            WireProtocol::Mysql => Dialect::Mysql,
        };
        Lexer(SqlTokenIterator::new(sql, dialect))
    }

    pub(crate) fn token(&mut self) -> Token<'a> {
        self.next().unwrap_or(END)
    }

    pub(crate) fn peek(&self) -> Token<'a> {
        self.clone().token()
    }

    /// Takes the next token if it is this keyword.
    pub(crate) fn eat(&mut self, keyword: &str) -> bool {
        self.peek().is(keyword) && self.next().is_some()
    }

    /// Takes the next token if it is this symbol.
    pub(crate) fn eat_symbol(&mut self, symbol: u8) -> bool {
        self.peek() == Token::Symbol(symbol) && self.next().is_some()
    }
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        self.0.find_map(|token| match token.kind {
            TokenKind::Blank | TokenKind::CodeMarker => None,
            TokenKind::Word => Some(Token::Word(token.raw)),
            TokenKind::QuotedName => Some(Token::Quoted(token.content)),
            TokenKind::String => Some(Token::Text(token.content)),
            TokenKind::Symbol => Some(Token::Symbol(token.raw[0])),
        })
    }
}

/// A query that only selects one function without arguments, such as `SELECT lastval() AS id`.
pub(crate) struct SingleFunctionQuery<'a> {
    /// The text after the call, or an alias that keeps the name of its column.
    tail: Cow<'a, [u8]>,
}

impl<'a> SingleFunctionQuery<'a> {
    pub(crate) fn of(
        function: &str,
        sql: &'a [u8],
        protocol: WireProtocol,
    ) -> Option<SingleFunctionQuery<'a>> {
        let mut lexer = Lexer::new(sql, protocol);
        let name = lexer.eat("select").then(|| lexer.token())?;
        if !(name.is(function) && lexer.eat_symbol(b'(') && lexer.eat_symbol(b')')) {
            return None;
        }
        let tail = match (lexer.peek(), protocol) {
            (END, WireProtocol::Postgres) => [b" AS ", name.name()?].concat().into(),
            (END, WireProtocol::Mysql) => [b" AS `", name.name()?, b"()`"].concat().into(),
            _ => lexer.0.rest().into(),
        };
        lexer.eat("as");
        if lexer.peek() != END {
            lexer.next();
        }
        lexer
            .all(|token| token == END)
            .then_some(SingleFunctionQuery { tail })
    }

    /// The query with an expression in place of the call.
    pub(crate) fn replaced(&self, expression: &str) -> Vec<u8> {
        [b"SELECT ", expression.as_bytes(), b" ", &self.tail].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_call_is_replaced_and_its_column_keeps_its_name() {
        for (sql, protocol, replaced) in [
            (
                "SELECT LASTVAL();",
                WireProtocol::Postgres,
                Some("SELECT 7  AS LASTVAL"),
            ),
            (
                "select lastval() as id",
                WireProtocol::Postgres,
                Some("SELECT 7  as id"),
            ),
            (
                "select LastVal()",
                WireProtocol::Mysql,
                Some("SELECT 7  AS `LastVal()`"),
            ),
            ("select lastval() + 1", WireProtocol::Postgres, None),
            ("select lastval(); commit", WireProtocol::Postgres, None),
            ("select lastval() from t", WireProtocol::Postgres, None),
        ] {
            let call = SingleFunctionQuery::of("lastval", sql.as_bytes(), protocol);
            let found = call.map(|call| crate::field_cursor::text(&call.replaced("7")));
            assert_eq!(found.as_deref(), replaced, "{sql}");
        }
    }
}
