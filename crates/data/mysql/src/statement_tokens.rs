//! The words of a logged statement, in a form that tells keywords from names and texts.

use quorate_sql_lexer::{Dialect, SqlTokenIterator, Token, TokenKind};

/// Iterates over a statement's tokens: lower-cased words and punctuation. A quoted token begins with a backtick, and has no
/// closing one.
pub(crate) struct StatementTokens<'a>(SqlTokenIterator<'a>);

impl StatementTokens<'_> {
    pub(crate) fn of(statement: &[u8]) -> StatementTokens<'_> {
        StatementTokens(SqlTokenIterator::new(statement, Dialect::Mysql))
    }

    /// The tokens, each with the position of its end in the statement.
    pub(crate) fn with_ends(statement: &[u8]) -> Vec<(String, usize)> {
        let mut words = StatementTokens::of(statement);
        Vec::from_iter(std::iter::from_fn(|| {
            Some((words.next()?, statement.len() - words.0.rest().len()))
        }))
    }
}

fn unescaped(token: Token<'_>) -> Vec<u8> {
    let (quote, mut rest) = (token.raw[0], token.content);
    let mut text = vec![b'`'];
    while let Some(&byte) = rest.split_off_first() {
        if byte == quote || (byte == b'\\' && quote != b'`') {
            text.extend(rest.split_off_first());
        } else {
            text.push(byte);
        }
    }
    text
}

impl Iterator for StatementTokens<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let lower = |bytes: &[u8]| String::from_utf8_lossy(bytes).to_lowercase();
        self.0.find_map(|token| match token.kind {
            TokenKind::Blank | TokenKind::CodeMarker => None,
            TokenKind::Word | TokenKind::Symbol => Some(lower(token.raw)),
            TokenKind::QuotedName | TokenKind::String => Some(lower(&unescaped(token))),
        })
    }
}
