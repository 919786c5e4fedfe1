//! Names the source's account in logged statements that mean "the current user", since the applier runs them as itself. Pure.

use crate::flavour::Flavour;
use crate::statement_tokens::StatementTokens;

const CURRENT_USER: &str = "current_user";

/// The statements that have the effect which `sql` had for `invoker`.
pub(super) fn on_behalf_of(invoker: &str, sql: &[u8], flavour: Flavour) -> Vec<Vec<u8>> {
    let tokens = StatementTokens::with_ends(sql);
    let words = Vec::from_iter(tokens.iter().map(|(word, _)| word.as_str()));
    // The statement with the account in place of each `CURRENT_USER` among its first words.
    let named = |first: usize| {
        let (mut text, mut from) = (Vec::new(), 0);
        for (at, (_, end)) in tokens.iter().enumerate().take(first) {
            if words[at] == CURRENT_USER {
                text.extend([&sql[from..end - CURRENT_USER.len()], invoker.as_bytes()].concat());
                from = if words[at + 1..].starts_with(&["(", ")"]) {
                    tokens[at + 2].1
                } else {
                    *end
                };
            }
        }
        [&text, &sql[from..]].concat()
    };
    match words[..] {
        ["alter", "event", ..] => {
            let (alter, rest) = sql.split_at(tokens[0].1);
            vec![[alter, b" DEFINER = ", invoker.as_bytes(), rest].concat()]
        }
        ["alter", "definer", ..] => vec![named(4)],
        ["create", "role", ..] | ["create", "or", "replace", "role", ..]
            if flavour == Flavour::Mariadb
                && !words.windows(2).any(|it| it == ["with", "admin"]) =>
        {
            // The applier stays an administrator too, as it must grant the role later.
            let first = words.iter().position(|it| *it == "role").unwrap_or(0);
            let first = first
                + if words[first + 1..].starts_with(&["if", "not", "exists"]) {
                    3
                } else {
                    0
                };
            let roles = tokens[first..]
                .windows(2)
                .filter(|it| ![",", ";"].contains(&it[1].0.as_str()));
            let rest = format!(" TO {invoker} WITH ADMIN OPTION");
            let grants =
                roles.map(|it| [b"GRANT ", &sql[it[0].1..it[1].1], rest.as_bytes()].concat());
            std::iter::once(sql.to_vec()).chain(grants).collect()
        }
        ["grant" | "revoke", ..]
        | ["alter" | "drop" | "rename", "user", ..]
        | ["create", "role", ..]
        | ["set", "default" | "password", ..] => vec![named(words.len())],
        _ => vec![sql.to_vec()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_user_is_named_where_it_stands_for_an_account() {
        for (sql, expected) in [
            (
                "/* a */ ALTER EVENT e DO SELECT CURRENT_USER",
                "/* a */ ALTER DEFINER = me EVENT e DO SELECT CURRENT_USER",
            ),
            (
                "ALTER DEFINER=current_user() EVENT e DO SELECT current_user",
                "ALTER DEFINER=me EVENT e DO SELECT current_user",
            ),
            (
                "GRANT r TO `current_user`, CURRENT_USER",
                "GRANT r TO `current_user`, me",
            ),
            (
                "CREATE ROLE r WITH ADMIN CURRENT_USER",
                "CREATE ROLE r WITH ADMIN me",
            ),
            (
                "CREATE ROLE IF NOT EXISTS r, `S`",
                "CREATE ROLE IF NOT EXISTS r, `S`;GRANT  r TO me WITH ADMIN OPTION;GRANT  `S` TO me WITH ADMIN OPTION",
            ),
            (
                "INSERT INTO t VALUES (CURRENT_USER)",
                "INSERT INTO t VALUES (CURRENT_USER)",
            ),
        ] {
            let statements = on_behalf_of("me", sql.as_bytes(), Flavour::Mariadb).join(&b';');
            assert_eq!(String::from_utf8(statements).unwrap(), expected);
        }
    }
}
