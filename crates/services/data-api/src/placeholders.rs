//! Turns `:name` into the engine's own placeholders, outside of strings, quoted names and comments.

use std::collections::HashMap;

use quorate_sql_lexer::{SqlTokenIterator, TokenKind};

use crate::error::DataApiError;
use crate::request::SqlParameter;
use crate::service_lookups::Dialect;

/// A Data API statement whose named parameters (`:name`) are rewritten into the engine's own placeholders.
#[derive(Default)]
pub(crate) struct RewrittenStatement {
    pub(crate) text: String,
    /// The names of the statement's parameters, in the order of the engine's placeholders.
    names: Vec<String>,
    /// Whether the SQL text continues after a semicolon.
    pub(crate) goes_on: bool,
    /// Whether the statement has a top-level RETURNING clause. A `RETURNING` in parentheses belongs to another statement.
    pub(crate) is_returning: bool,
}

impl RewrittenStatement {
    pub(crate) fn of(sql: &str, dialect: Dialect) -> RewrittenStatement {
        let mut statement = RewrittenStatement::default();
        let mut numbers = HashMap::new();
        let mut rest = sql;
        let mut before = "";
        let mut depth = 0;
        let mut writes = false;
        let mut tokens = SqlTokenIterator::new(sql.as_bytes(), dialect);
        while let Some(length) = next_length(&mut tokens) {
            let (token, after) = rest.split_at(length);
            // A colon directly after a word is no parameter: it belongs to an array slice, or to a label.
            let name = token
                .strip_prefix(':')
                .filter(|name| name.starts_with(is_word) && !before.ends_with(is_word));
            match (name, dialect) {
                // Insert a space after a label's colon, or the MySQL driver would take the next word for a named parameter.
                (None, Dialect::Mysql) if token.starts_with(':') && token.ends_with(is_word) => {
                    statement.text.extend([": ", &token[1..]])
                }
                (None, _) => statement.text.push_str(token),
                (Some(name), Dialect::Mysql) => {
                    statement.names.push(name.to_owned());
                    statement.text.push('?');
                }
                (Some(name), Dialect::Postgres) => {
                    let number = numbers.entry(name).or_insert_with(|| {
                        statement.names.push(name.to_owned());
                        statement.names.len()
                    });
                    statement.text.push_str(&format!("${number}"));
                }
            }
            depth += i32::from(token == "(") - i32::from(token == ")");
            let is = |word: &str| depth == 0 && token.eq_ignore_ascii_case(word);
            writes |= ["insert", "update", "delete", "merge"].into_iter().any(is);
            statement.is_returning |= writes && is("returning");
            statement.goes_on |= token == ";" && !after.trim_start().is_empty();
            (rest, before) = (after, token);
        }
        statement
    }

    /// Orders the given parameters by their placeholders' positions.
    pub(crate) fn bind<'p>(
        &self,
        given: &'p [SqlParameter],
    ) -> Result<Vec<&'p SqlParameter>, DataApiError> {
        let by_name: HashMap<_, _> = given.iter().map(|it| (&it.name, it)).collect();
        let find = |name| {
            by_name
                .get(name)
                .copied()
                .ok_or_else(|| DataApiError::BadRequest(format!("Cannot find parameter: {name}")))
        };
        self.names.iter().map(find).collect()
    }
}

fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

/// The length of the next token, where `::` and a colon with its word each count as one.
fn next_length(tokens: &mut SqlTokenIterator<'_>) -> Option<usize> {
    let token = tokens.next()?;
    let is_joined = token.raw == b":"
        && tokens
            .clone()
            .next()
            .is_some_and(|next| next.raw == b":" || next.kind == TokenKind::Word);
    let joined = is_joined.then(|| tokens.next()).flatten();
    Some(token.raw.len() + joined.map_or(0, |next| next.raw.len()))
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;
    use Dialect::{Mysql, Postgres};

    #[test]
    fn only_names_outside_of_quotes_and_comments_are_parameters() {
        for (dialect, kept) in [
            (Postgres, r#"':x\' "a:x" E'a''\' :x' x::int a[1:2] a$b$"#),
            (Postgres, "$$ :x $$ $é$ $$ :x $é$ /* /* */ :x */ -- :x\n"),
            (Mysql, r#"'\' :x' " :x" ` :x` @a := 1 /* /* :x */ 1--"#),
            (Mysql, "# :x\n-- :x\n"),
        ] {
            let (ending, names) = if dialect == Mysql {
                ("?,?,?", "1 b 1")
            } else {
                ("$1,$2,$1", "1 b")
            };
            let statement = RewrittenStatement::of(&format!("{kept}(:1,:b,:1)"), dialect);
            assert_eq!(statement.text, format!("{kept}({ending})"));
            assert_eq!(statement.names.join(" "), names);
        }
    }

    #[test]
    fn rubbish_without_parameters_passes_unchanged() {
        let mut chance = StdRng::seed_from_u64(1);
        let letters = ":'\"`\\$/*-#\n eé;";
        for dialect in [Mysql, Postgres].repeat(5_000) {
            let sql: String = (0..9)
                .flat_map(|_| letters.chars().choose(&mut chance))
                .collect();
            let statement = RewrittenStatement::of(&sql, dialect);
            assert_eq!(
                statement.text.replace(' ', "") == sql.replace(' ', ""),
                statement.names.is_empty(),
                "{sql}"
            );
        }
    }

    #[test]
    fn parameters_are_bound_by_their_whole_names_in_the_statements_order() {
        let given =
            r#"[{"name":"id","value":{"longValue":1}},{"name":"id2","value":{"longValue":2}}]"#;
        let given: Vec<SqlParameter> = serde_json::from_str(given).unwrap();
        for (dialect, expected) in [
            (Postgres, &["id2", "id"][..]),
            (Mysql, &["id2", "id", "id2"]),
        ] {
            let statement = RewrittenStatement::of("select :id2, :id where a=:id2", dialect);
            let bound = statement.bind(&given).unwrap();
            assert_eq!(
                Vec::from_iter(bound.iter().map(|it| it.name.as_str())),
                expected
            );
            assert_eq!(
                statement.bind(&given[..1]).unwrap_err(),
                DataApiError::BadRequest("Cannot find parameter: id2".into())
            );
        }
    }

    #[test]
    fn a_label_is_set_apart_from_its_block() {
        assert_eq!(
            RewrittenStatement::of("body:begin", Mysql).text,
            "body: begin"
        );
    }

    #[test]
    fn only_a_write_returns_the_rows_that_it_changed() {
        for (sql, is_returning) in [
            ("with a as (select 1) delete from t RETURNING *", true),
            ("select 'update returning' as returning", false),
            (
                "with a as (delete from t returning *) select count(*) from a",
                false,
            ),
        ] {
            assert_eq!(
                RewrittenStatement::of(sql, Postgres).is_returning,
                is_returning,
                "{sql}"
            );
        }
    }
}
