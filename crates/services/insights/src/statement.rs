//! A statement without its literals and comments. Engines cut long statements short, so no parser would take them.

const BYTES_MAX: usize = 4_096;
const MORE: &str = ", ...";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    Mysql,
}

enum Token {
    Space,
    Literal,
    Other,
}

fn is_of_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == '$' || !c.is_ascii()
}

fn span(text: &str, holds: impl Fn(char) -> bool) -> usize {
    text.find(|c| !holds(c)).unwrap_or(text.len())
}

/// The length of a quoted text. A session's settings decide whether a backslash escapes a quote, so a literal with a backslash
/// before a quote extends to the end of the text.
fn quoted(text: &str, quote: char, is_literal: bool) -> usize {
    let mut at = 1;
    while let Some(found) = text[at..].find(quote) {
        let before = &text[at..at + found];
        if is_literal && (before.len() - before.trim_end_matches('\\').len()) % 2 == 1 {
            break;
        }
        at += found + 1;
        if !text[at..].starts_with(quote) {
            return at;
        }
        at += 1;
    }
    text.len()
}

fn comment(text: &str, nests: bool) -> usize {
    let mut depth = 1;
    let mut at = 2;
    while depth > 0 && at < text.len() {
        match text.as_bytes()[at..] {
            [b'*', b'/', ..] => depth -= 1,
            [b'/', b'*', ..] if nests => depth += 1,
            _ => at -= 1,
        }
        at += 2;
    }
    at
}

/// The length of the PostgreSQL parameter (`$1`) or dollar-quoted string (`$tag$ ... $tag$`) at the start of `text`.
fn dollars(text: &str) -> usize {
    let end = 1 + span(&text[1..], |c| is_of_word(c) && c != '$');
    if !text[end..].starts_with('$') {
        return end;
    }
    let (tag, rest) = text.split_at(end + 1);
    rest.find(tag).map_or(text.len(), |at| at + 2 * tag.len())
}

fn token(text: &str, first: char, dialect: Dialect) -> (Token, usize) {
    let is_postgres = dialect == Dialect::Postgres;
    let line = || {
        (
            Token::Space,
            span(text, |c| c != '\n' && !(is_postgres && c == '\r')),
        )
    };
    match first {
        '\'' => (Token::Literal, quoted(text, first, true)),
        'B' | 'E' | 'N' | 'X' | 'b' | 'e' | 'n' | 'x' if text[1..].starts_with('\'') => {
            (Token::Literal, 1 + quoted(&text[1..], '\'', true))
        }
        '"' if !is_postgres => (Token::Literal, quoted(text, first, true)),
        '"' => (Token::Other, quoted(text, first, false)),
        '`' if !is_postgres => (Token::Other, quoted(text, first, false)),
        '#' if !is_postgres => line(),
        '-' if text
            .strip_prefix("--")
            .is_some_and(|rest| is_postgres || rest.starts_with(|c| c <= ' ')) =>
        {
            line()
        }
        // MySQL executes the text of a `/*! … */` comment, and a literal in it may contain `*/`.
        '/' if !is_postgres && (text.starts_with("/*!") || text.starts_with("/*M!")) => {
            (Token::Other, 2)
        }
        '/' if text.starts_with("/*") => (Token::Space, comment(text, is_postgres)),
        '$' => (Token::Literal, dollars(text)),
        '?' if !is_postgres => (Token::Literal, 1),
        '0'..='9' => (
            Token::Literal,
            span(text, |c| c.is_ascii_alphanumeric() || c == '.' || c == '_'),
        ),
        _ if first.is_ascii_whitespace() => (Token::Space, 1),
        _ if is_of_word(first) => (Token::Other, span(text, is_of_word)),
        _ => (Token::Other, 1),
    }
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

pub(crate) fn without_literals(mut text: &str, dialect: Dialect) -> String {
    let mut out = String::new();
    while let Some(first) = text.chars().next().filter(|_| out.len() < BYTES_MAX) {
        let (kind, length) = token(text, first, dialect);
        match kind {
            Token::Space if out.is_empty() || out.ends_with(' ') => {}
            Token::Space => out.push(' '),
            Token::Literal => {
                if out.strip_suffix('-').is_some_and(|before| {
                    before.trim_end().ends_with(['(', ',', '=', '<', '>', '+'])
                }) {
                    out.pop();
                }
                let start = out.len();
                out.push('?');
                fold(&mut out, start);
            }
            Token::Other => {
                out.extend(text[..length].chars().take(BYTES_MAX));
                if first == ')'
                    && let Some(start) = out.rfind('(')
                {
                    fold(&mut out, start);
                }
            }
        }
        text = &text[length..];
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
