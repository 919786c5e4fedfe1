//! Tests of statement semantics, and of AWS's error messages.

mod invalid_statements;
mod key_plan;
mod semantics;

use super::*;
use crate::Item;
use crate::expression::value_builders::*;

fn parse(text: &str) -> PartiqlStatement {
    PartiqlStatement::parse(text, &[]).expect(text)
}

fn refusal(text: &str) -> String {
    match PartiqlStatement::parse(text, &[]) {
        Ok(_) => format!("accepted: {text}"),
        Err(error) => error.message,
    }
}

fn select(text: &str) -> SelectStatement {
    match parse(text) {
        PartiqlStatement::Select(select) => select,
        other => panic!("{other:?}"),
    }
}

fn sample() -> Item {
    item([
        ("pk", s("1")),
        ("n", n("5")),
        ("s", s("it's")),
        ("ss", ss(&["a", "b", "c"])),
        ("nul", null()),
        ("flag", yes()),
        ("l", l([n("1"), l([n("2")])])),
        (
            "m",
            m([("sub", s("x")), ("a b", n("2")), ("k", l([s("p"), s("q")]))]),
        ),
        ("a.b", n("9")),
    ])
}
