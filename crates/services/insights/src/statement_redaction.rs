//! A statement without its literals and comments. Engines cut long statements short, so no parser would take them.

use quorate_sql_lexer::{Dialect, SqlTokenIterator, TokenKind};

const BYTES_MAX: usize = 4_096;
const MORE: &str = ", ...";

enum StatementToken<'a> {
    Space,
    Literal,
    Other(&'a [u8]),
}

/// Takes the next token, or all tokens of a literal such as `12.5e3`, `$1` or `N'a'`.
fn next_piece<'a>(
    tokens: &mut SqlTokenIterator<'a>,
    dialect: Dialect,
) -> Option<StatementToken<'a>> {
    let token = tokens.next()?;
    Some(match (token.kind, token.raw) {
        (TokenKind::Blank, _) => StatementToken::Space,
        (TokenKind::String, _) => StatementToken::Literal,
        (TokenKind::Symbol, b"?") if dialect == Dialect::Mysql => StatementToken::Literal,
        (TokenKind::Word, [b'B' | b'E' | b'N' | b'X' | b'b' | b'e' | b'n' | b'x'])
            if tokens.rest().starts_with(b"'") =>
        {
            tokens.next();
            StatementToken::Literal
        }
        (TokenKind::Word, [b'0'..=b'9', ..]) | (TokenKind::Symbol, b"$") => {
            while tokens
                .clone()
                .next()
                .is_some_and(|next| next.kind == TokenKind::Word || next.raw == b".")
            {
                tokens.next();
            }
            StatementToken::Literal
        }
        _ => StatementToken::Other(token.raw),
    })
}

/// Turns a SQL list's last item into an ellipsis if it repeats the previous one, so that lists of any length normalize to one
/// statement.
fn fold(out: &mut String, start: usize) {
    let (before, item) = out.split_at(start);
    let Some(list) = before.trim_end().strip_suffix(',') else {
        return;
    };
    let first = list.trim_end().trim_end_matches(MORE);
    if first.ends_with(item) {
        out.truncate(first.len());
        out.push_str(MORE);
    }
}

pub(crate) fn without_literals(text: &str, dialect: Dialect) -> String {
    let mut out = String::new();
    let mut tokens = SqlTokenIterator::new(text.as_bytes(), dialect).hiding_strings();
    while out.len() < BYTES_MAX
        && let Some(piece) = next_piece(&mut tokens, dialect)
    {
        match piece {
            StatementToken::Space if out.is_empty() || out.ends_with(' ') => {}
            StatementToken::Space => out.push(' '),
            StatementToken::Literal => {
                if out.strip_suffix('-').is_some_and(|before| {
                    before.trim_end().ends_with(['(', ',', '=', '<', '>', '+'])
                }) {
                    out.pop();
                }
                let start = out.len();
                out.push('?');
                fold(&mut out, start);
            }
            StatementToken::Other(raw) => {
                out.extend(String::from_utf8_lossy(raw).chars().take(BYTES_MAX));
                if raw == b")"
                    && let Some(start) = out.rfind('(')
                {
                    fold(&mut out, start);
                }
            }
        }
    }
    // The engine may have truncated the statement inside a list of rows. Drop the incomplete last row, so that the normalized text
    // does not depend on where it was cut.
    if let Some(end) = out
        .rfind("), ...")
        .map(|at| at + 1 + MORE.len())
        .filter(|end| out[*end..].starts_with(',') && !out[*end..].contains(')'))
    {
        out.truncate(end);
    }
    out.trim_end_matches([' ', ';']).to_owned()
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::Dialect::{Mysql, Postgres};
    use super::*;

    #[test]
    fn statements_that_differ_only_in_values_become_one() {
        for (dialect, text, expected) in [
            (
                Postgres,
                "UPDATE t1 SET a = a + -12.5e3\n WHERE \"it's\" = 'o''k';",
                "UPDATE t1 SET a = a + ? WHERE \"it's\" = ?",
            ),
            (
                Postgres,
                "/* a /* b */ c */ SELECT $x$ $$ $x$ IN ($1, $2, 3) -- d",
                "SELECT ? IN (?, ...)",
            ),
            (
                Mysql,
                "INSERT INTO `a\"` VALUES (1,\"x\"),(0x1F,'y'), (-3, 'z') # c",
                "INSERT INTO `a\"` VALUES (?, ...), ...",
            ),
            (
                Mysql,
                "VALUES (1, N'a'), (2, N'b'), (3,",
                "VALUES (?, ...), ...",
            ),
            (Mysql, r"SELECT 'a\', 'b', c", "SELECT ?"),
            (
                Postgres,
                "ALTER ROLE r PASSWORD 'cut sho",
                "ALTER ROLE r PASSWORD ?",
            ),
        ] {
            assert_eq!(without_literals(text, dialect), expected);
        }
    }

    #[test]
    fn no_literal_survives_any_quoting_or_cut() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let parts = [
            "Z", "'", "\"", "`", "\\", "$", "$$", "--", "#", "/*", "*/", "\n", " ", "é",
        ];
        for _ in 0..5_000 {
            let dialect = *[Postgres, Mysql].choose(&mut random).unwrap();
            let mut text = String::from("SELECT f(");
            for _ in 0..3 {
                let value = String::from_iter((0..8).map(|_| *parts.choose(&mut random).unwrap()));
                text += &match random.random_range(0..3) {
                    0 => format!("'{}') + f(", value.replace('\'', "''")),
                    1 => format!("E'{}', ", value.replace('\\', r"\\").replace('\'', r"\'")),
                    _ => format!("$q${value}$q$ /* Z' */, "),
                };
            }
            let cut = String::from_iter(text.chars().take(random.random_range(0..100)));
            assert!(!without_literals(&cut, dialect).contains('Z'), "{cut}");
        }
    }
}
