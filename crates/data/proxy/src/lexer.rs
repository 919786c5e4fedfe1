//! Splits SQL into tokens, in one pass and without allocation. Any bytes are accepted: the server validates the syntax.

use crate::config::Protocol;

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
pub(crate) type WordBuffer = [u8; 32];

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
    pub(crate) fn lower(self, buffer: &mut WordBuffer) -> &[u8] {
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
pub(crate) struct Lexer<'a> {
    rest: &'a [u8],
    is_mysql: bool,
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(sql: &'a [u8], protocol: Protocol) -> Lexer<'a> {
        Lexer {
            rest: sql,
            is_mysql: protocol == Protocol::Mysql,
        }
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

    fn advance(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(count.min(self.rest.len()));
        self.rest = rest;
        taken
    }

    fn advance_while(&mut self, holds: impl Fn(u8) -> bool) -> &'a [u8] {
        self.advance(self.rest.iter().take_while(|byte| holds(**byte)).count())
    }

    fn quoted(&mut self, has_escapes: bool) -> &'a [u8] {
        let quote = self.advance(1)[0];
        let mut at = 0;
        while let Some(&byte) = self.rest.get(at) {
            if byte == quote && self.rest.get(at + 1) != Some(&quote) {
                break;
            }
            at += if byte == quote || (has_escapes && byte == b'\\') {
                2
            } else {
                1
            };
        }
        let inside = self.advance(at);
        self.advance(1);
        inside
    }

    fn dollar_quoted(&mut self) -> Option<&'a [u8]> {
        let length = self.rest[1..]
            .iter()
            .position(|byte| *byte == b'$' || !is_word_byte(*byte))?;
        if self.rest[length + 1] != b'$' || self.rest[1].is_ascii_digit() {
            return None;
        }
        let tag = self.advance(length + 2);
        let inside = self.advance(memchr::memmem::find(self.rest, tag).unwrap_or(usize::MAX));
        self.advance(tag.len());
        Some(inside)
    }

    fn skip_comment(&mut self) {
        self.advance(2);
        // MySQL executes the text of `/*!50700 … */`.
        if self.is_mysql && matches!(self.rest, [b'!', ..] | [b'M', b'!', ..]) {
            self.advance_while(|byte| byte != b'!');
            self.advance_while(|byte| byte == b'!' || byte.is_ascii_digit());
            return;
        }
        let mut depth = 1;
        while depth > 0 && !self.rest.is_empty() {
            let (change, width) = match self.rest {
                [b'*', b'/', ..] => (-1, 2),
                [b'/', b'*', ..] if !self.is_mysql => (1, 2),
                _ => (0, 1),
            };
            depth += change;
            self.advance(width);
        }
    }
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            self.advance_while(|byte| byte <= b' ');
            match (self.rest, self.is_mysql) {
                ([], _) => return None,
                ([b'-', b'-', ..], false) => {
                    _ = self.advance_while(|byte| byte != b'\n' && byte != b'\r')
                }
                ([b'-', b'-', ..=b' ', ..] | [b'#', ..], true) => {
                    _ = self.advance_while(|byte| byte != b'\n')
                }
                ([b'/', b'*', ..], _) => self.skip_comment(),
                ([b'\'', ..], _) | ([b'"', ..], true) => {
                    return Some(Token::Text(self.quoted(self.is_mysql)));
                }
                ([b'"', ..], false) | ([b'`', ..], true) => {
                    return Some(Token::Quoted(self.quoted(false)));
                }
                ([b'e' | b'E', b'\'', ..], false) => {
                    self.advance(1);
                    return Some(Token::Text(self.quoted(true)));
                }
                ([b'$', ..], false) => {
                    let inside = self.dollar_quoted();
                    return Some(
                        inside.map_or_else(|| Token::Symbol(self.advance(1)[0]), Token::Text),
                    );
                }
                ([byte, ..], _) if is_word_byte(*byte) => {
                    return Some(Token::Word(self.advance_while(is_word_byte)));
                }
                _ => return Some(Token::Symbol(self.advance(1)[0])),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(sql: &str, protocol: Protocol) -> String {
        let words =
            Lexer::new(sql.as_bytes(), protocol).filter(|token| matches!(token, Token::Word(_)));
        Vec::from_iter(words.filter_map(Token::name).map(crate::fields::text)).join(" ")
    }

    #[test]
    fn strings_and_comments_hide_their_words() {
        let postgres =
            "a 'x''x\\' b E'x\\'x' $t$ x $$ x $t$ c /* x /* x */ x */ d --x\r e \"x\" $1";
        assert_eq!(words(postgres, Protocol::Postgres), "a b c d e 1");
        let mysql = "a 'x\\'x' \"x\" `x` /* x /* x */ b --c #x\n /*!50700 d */ -- x\n /*M! e */";
        assert_eq!(words(mysql, Protocol::Mysql), "a b c d e");
    }
}
