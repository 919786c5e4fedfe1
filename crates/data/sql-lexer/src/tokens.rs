//! The lexer, and the tokens that it yields.

/// The lexical rules of a family of engines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL's SQL.
    Postgres,
    /// The SQL of MySQL and MariaDB.
    Mysql,
}

/// The class of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// White space, or a comment.
    Blank,
    /// The start or end of MySQL's `/*!50700 … */`, whose content is executed.
    CodeMarker,
    /// A keyword, an unquoted name, or digits.
    Word,
    /// A quoted identifier.
    QuotedName,
    /// A string in any quoting.
    String,
    /// Any other byte.
    Symbol,
}

/// A piece of SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'a> {
    /// Its class.
    pub kind: TokenKind,
    /// All its bytes.
    pub raw: &'a [u8],
    /// Its bytes without the quotes, but with the escapes.
    pub content: &'a [u8],
}

/// An iterator over the tokens of SQL, by the engines' default settings.
#[derive(Debug, Clone)]
pub struct SqlTokenIterator<'a> {
    rest: &'a [u8],
    is_mysql: bool,
    hides_strings: bool,
    is_in_code_comment: bool,
}

/// A token's class, its length, and the lengths of its opening and closing quotes.
type ScannedTokenExtent = (TokenKind, usize, usize, usize);

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

impl<'a> SqlTokenIterator<'a> {
    /// Starts at the first byte.
    #[must_use]
    pub fn new(sql: &'a [u8], dialect: Dialect) -> SqlTokenIterator<'a> {
        SqlTokenIterator {
            rest: sql,
            is_mysql: dialect == Dialect::Mysql,
            hides_strings: false,
            is_in_code_comment: false,
        }
    }

    /// For text whose strings must not show, whatever the session's settings were. A string with a backslash before a quote takes
    /// the rest, and MySQL has dollar quotes too.
    #[must_use]
    pub fn hiding_strings(self) -> SqlTokenIterator<'a> {
        SqlTokenIterator {
            hides_strings: true,
            ..self
        }
    }

    /// The text after the last token.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// The offset of the first byte from `from` on for which `holds` is false.
    fn end_of(&self, from: usize, holds: impl Fn(u8) -> bool) -> usize {
        from + self.rest[from..]
            .iter()
            .take_while(|byte| holds(**byte))
            .count()
    }

    /// `open` is the length of the opening quote with its prefix.
    fn quoted(&self, kind: TokenKind, open: usize, has_escapes: bool) -> ScannedTokenExtent {
        let is_ambiguous = self.hides_strings && kind == TokenKind::String;
        let quote = self.rest[open - 1];
        let mut at = open;
        while let Some(&byte) = self.rest.get(at) {
            let is_before_quote = self.rest.get(at + 1) == Some(&quote);
            at += match byte {
                b'\\' if is_ambiguous && is_before_quote => break,
                b'\\' if is_ambiguous || has_escapes => 2,
                _ if byte != quote => 1,
                _ if is_before_quote => 2,
                _ => return (kind, at + 1, open, 1),
            };
        }
        (kind, self.rest.len(), open, 0)
    }

    fn dollar_quoted(&self) -> Option<ScannedTokenExtent> {
        let open = self.end_of(1, |byte| byte != b'$' && is_word_byte(byte)) + 1;
        let (tag, after) = self.rest.split_at_checked(open)?;
        if !tag.ends_with(b"$") || tag[1].is_ascii_digit() {
            return None;
        }
        Some(match memchr::memmem::find(after, tag) {
            Some(at) => (TokenKind::String, at + 2 * open, open, open),
            None => (TokenKind::String, self.rest.len(), open, 0),
        })
    }

    fn comment_length(&self) -> usize {
        let (mut depth, mut at) = (1, 2);
        while depth > 0 && at < self.rest.len() {
            (depth, at) = match self.rest[at..] {
                [b'*', b'/', ..] => (depth - 1, at + 2),
                [b'/', b'*', ..] if !self.is_mysql => (depth + 1, at + 2),
                _ => (depth, at + 1),
            };
        }
        at
    }

    fn extent(&mut self) -> Option<ScannedTokenExtent> {
        let (kind, length) = match (self.rest, self.is_mysql) {
            ([], _) => return None,
            ([..=b' ', ..], _) => (TokenKind::Blank, self.end_of(0, |byte| byte <= b' ')),
            ([b'-', b'-', ..], false) => (
                TokenKind::Blank,
                self.end_of(0, |byte| byte != b'\n' && byte != b'\r'),
            ),
            ([b'-', b'-', ..=b' ', ..] | [b'#', ..], true) => {
                (TokenKind::Blank, self.end_of(0, |byte| byte != b'\n'))
            }
            ([b'/', b'*', b'!', ..] | [b'/', b'*', b'M', b'!', ..], true) => {
                self.is_in_code_comment = true;
                let version_at = self.end_of(0, |byte| byte != b'!') + 1;
                (
                    TokenKind::CodeMarker,
                    self.end_of(version_at, |byte| byte.is_ascii_digit()),
                )
            }
            ([b'*', b'/', ..], true) if self.is_in_code_comment => {
                self.is_in_code_comment = false;
                (TokenKind::CodeMarker, 2)
            }
            ([b'/', b'*', ..], _) => (TokenKind::Blank, self.comment_length()),
            ([b'\'', ..], _) | ([b'"', ..], true) => {
                return Some(self.quoted(TokenKind::String, 1, self.is_mysql));
            }
            ([b'e' | b'E', b'\'', ..], false) => {
                return Some(self.quoted(TokenKind::String, 2, true));
            }
            ([b'"', ..], false) | ([b'`', ..], true) => {
                return Some(self.quoted(TokenKind::QuotedName, 1, false));
            }
            ([b'$', ..], is_mysql) if !is_mysql || self.hides_strings => {
                return self.dollar_quoted().or(Some((TokenKind::Symbol, 1, 0, 0)));
            }
            ([byte, ..], _) if is_word_byte(*byte) => {
                (TokenKind::Word, self.end_of(0, is_word_byte))
            }
            _ => (TokenKind::Symbol, 1),
        };
        Some((kind, length, 0, 0))
    }
}

impl<'a> Iterator for SqlTokenIterator<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let (kind, length, open, close) = self.extent()?;
        let raw = self.rest.split_off(..length)?;
        Some(Token {
            kind,
            raw,
            content: &raw[open..length - close],
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn words(tokens: SqlTokenIterator<'_>) -> String {
        let words = tokens.filter(|token| token.kind == TokenKind::Word);
        Vec::from_iter(words.map(|token| String::from_utf8_lossy(token.raw))).join(" ")
    }

    #[test]
    fn strings_and_comments_hide_their_words() {
        let postgres = br#"a 'x''x\' b E'x\'x' $t$ x $$ x $t$ c /* x /* x */ x */ d "x" $1 --x"#;
        assert_eq!(
            words(SqlTokenIterator::new(postgres, Dialect::Postgres)),
            "a b c d 1"
        );
        assert_eq!(
            words(SqlTokenIterator::new(postgres, Dialect::Postgres).hiding_strings()),
            "a"
        );
        let mysql = b"a 'x\\'x' \"x\" `x` /* x /* x */ b --c #x\n /*!50700 d */ -- x\n /*M! e */";
        assert_eq!(
            words(SqlTokenIterator::new(mysql, Dialect::Mysql)),
            "a b c d e"
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(10_000))]

        #[test]
        fn the_tokens_of_any_text_are_that_text(sql in r#"(/\*|\*/|--|[-'"`$\\#!Me1é; \n]){0,16}"#, is_mysql: bool, hides: bool) {
            let tokens = SqlTokenIterator::new(sql.as_bytes(), if is_mysql { Dialect::Mysql } else { Dialect::Postgres });
            let tokens = if hides { tokens.hiding_strings() } else { tokens };
            let pieces = Vec::from_iter(tokens.map(|token| str::from_utf8(token.raw).unwrap()));
            prop_assert!(pieces.iter().all(|piece| !piece.is_empty()));
            prop_assert_eq!(pieces.concat(), sql.clone());
        }

        #[test]
        fn a_quoted_text_is_one_token(text in r#"[-'"`$\\#/*a \n]{0,12}"#) {
            for (dialect, quoted) in [
                (Dialect::Postgres, format!("'{}'", text.replace('\'', "''"))),
                (Dialect::Postgres, format!("$q${text}$q$")),
                (Dialect::Postgres, format!("\"{}\"", text.replace('"', "\"\""))),
                (Dialect::Mysql, format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))),
                (Dialect::Mysql, format!("`{}`", text.replace('`', "``"))),
            ] {
                prop_assert_eq!(words(SqlTokenIterator::new(format!("b {quoted} c").as_bytes(), dialect)), "b c");
            }
        }
    }
}
