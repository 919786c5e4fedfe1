//! The rules for engine parameters that are not simply passed to the engine. Any other parameter that the engine reports is passed
//! on.
//!
//! A free-text parameter may name a file, a program or a library, including one that a later version adds. So it can be set only if
//! a rule says [`EngineParameterTreatment::Open`].

pub(super) mod mysql;
mod name_patterns;
pub(super) mod postgres;

use crate::offerings::EngineProgram;
use name_patterns::ParameterRuleTable;
pub(super) use name_patterns::{ParameterRuleIndex, is_among};

/// How Quorate treats an engine parameter that a parameter group sets: it is passed to the engine, ignored or refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineParameterTreatment {
    /// The parameter is passed to the engine, even if its value is free text.
    Open,
    /// The parameter is passed to the engine only if its value is one of these words. If the flag is true, the value may be a list
    /// of them.
    Words(&'static [&'static str], bool),
    /// The parameter is passed to the engine, and these extra bounds or words are allowed too. Only some engines of the parameter
    /// group family support them. An engine that substitutes another value reports that.
    Also(&'static [&'static str]),
    /// The API accepts the parameter, but the engine keeps a fixed value. The fields are that value and the reason.
    Pinned(&'static str, &'static str),
    /// The API accepts and stores the parameter, but it has no effect. The field is the reason.
    Recorded(&'static str),
    /// The API refuses the parameter. The field is the reason.
    Owned(&'static str),
}

/// The rule for a parameter, by its name in lower case.
#[must_use]
pub fn rule_of(program: EngineProgram, name: &str) -> Option<EngineParameterTreatment> {
    program
        .traits()
        .parameter_rules
        .first(&name.replace('-', "_"))
}

/// Whether AWS has a parameter of this name in some version of the engine, which the installed one may lack.
#[must_use]
pub fn is_aws_name(program: EngineProgram, name: &str) -> bool {
    let names = program.traits().parameters_of_aws;
    let is_plain = name.len() <= 128
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    is_plain && is_among(&name.replace('-', "_"), names)
}
