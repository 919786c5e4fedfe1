//! The rules for engine parameters that are not simply passed to the engine. Any other parameter that the engine reports is passed
//! on.
//!
//! A free-text parameter may name a file, a program or a library, including one that a later version adds. So it can be set only if
//! a rule says [`Rule::Open`].

mod lookup;
pub(super) mod mysql;
pub(super) mod postgres;

use crate::offerings::Program;
use lookup::Table;
pub(super) use lookup::{Rules, is_among};

/// How a parameter that a group sets is treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// The parameter is passed to the engine, even if it is free text.
    Open,
    /// The parameter is passed to the engine if its value is one of these words, or with `true` a list of them.
    Words(&'static [&'static str], bool),
    /// The parameter is passed to the engine. These extra bounds or words are allowed too, although only some engines of the family
    /// have them. An engine that substitutes another value reports that.
    Also(&'static [&'static str]),
    /// The parameter is accepted, but the engine keeps this fixed value, for this reason.
    Pinned(&'static str, &'static str),
    /// The parameter is accepted and has no effect, for this reason.
    Recorded(&'static str),
    /// The parameter is refused, for this reason.
    Owned(&'static str),
}

/// The rule for a parameter, by its name in lower case.
#[must_use]
pub fn rule_of(program: Program, name: &str) -> Option<Rule> {
    program
        .traits()
        .parameter_rules
        .first(&name.replace('-', "_"))
}

/// Whether AWS has a parameter of this name in some version of the engine, which the installed one may lack.
#[must_use]
pub fn is_aws_name(program: Program, name: &str) -> bool {
    let names = program.traits().parameters_of_aws;
    let is_plain = name.len() <= 128
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    is_plain && is_among(&name.replace('-', "_"), names)
}
