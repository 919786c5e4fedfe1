//! The definition of an ElastiCache parameter: its allowed values, and when a change takes effect.

/// The definition of one parameter in a cache parameter group family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParameterDefinition {
    /// The parameter's name, as in `maxmemory-policy`.
    pub name: &'static str,
    /// The parameter's value where no parameter group sets one.
    pub default: &'static str,
    /// The parameter's type and allowed values.
    pub kind: CacheParameterValueType,
    /// Whether users may set the parameter.
    pub modifiable: bool,
    /// When a change of the parameter takes effect.
    pub change: ParameterChangeType,
    /// The first cache engine version that has the parameter; empty if all versions have it.
    pub since: &'static str,
    /// Whether only Valkey has this parameter.
    pub is_valkeys: bool,
    /// If the parameter is only stored and never passed to an engine: the reason.
    pub recorded: Option<&'static str>,
    /// The parameter's description, as the API reports it.
    pub description: &'static str,
}

/// A dynamic parameter, which applies to running engines.
pub(super) const fn live(
    name: &'static str,
    default: &'static str,
    kind: CacheParameterValueType,
    description: &'static str,
) -> ParameterDefinition {
    ParameterDefinition {
        name,
        default,
        kind,
        modifiable: true,
        change: ParameterChangeType::Immediate,
        since: "",
        is_valkeys: false,
        recorded: None,
        description,
    }
}

/// A static parameter, which needs an engine restart.
pub(super) const fn at_start(
    name: &'static str,
    default: &'static str,
    kind: CacheParameterValueType,
    description: &'static str,
) -> ParameterDefinition {
    ParameterDefinition {
        change: ParameterChangeType::RequiresReboot,
        ..live(name, default, kind, description)
    }
}

impl ParameterDefinition {
    pub(super) const fn fixed(self) -> ParameterDefinition {
        ParameterDefinition {
            modifiable: false,
            ..self
        }
    }

    pub(super) const fn since(self, since: &'static str) -> ParameterDefinition {
        ParameterDefinition { since, ..self }
    }

    pub(super) const fn since_valkey(self, since: &'static str) -> ParameterDefinition {
        ParameterDefinition {
            since,
            is_valkeys: true,
            ..self
        }
    }

    pub(super) const fn recorded(self, why: &'static str) -> ParameterDefinition {
        ParameterDefinition {
            recorded: Some(why),
            ..self
        }
    }
}

/// The type and allowed values of a cache parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheParameterValueType {
    /// The parameter's value is `yes` or `no`.
    YesNo,
    /// The parameter's value is `0` or `1`.
    Bit,
    /// A whole number within bounds.
    Integer(i64, i64),
    /// The parameter's value is zero, or an integer within these bounds.
    ZeroOr(i64, i64),
    /// The parameter's value is a decimal number above one.
    Factor,
    /// The parameter's value is one of these words.
    Words(&'static [&'static str]),
    /// The parameter's value is any combination of these letters, each at most once.
    Letters(&'static str),
    /// The parameter's value is a list of Redis commands, each followed by the word `blocked`.
    Blocked,
    /// A value that only Quorate sets; users cannot.
    Owned,
}

/// When a change of a cache parameter takes effect: the API's `ChangeType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterChangeType {
    /// A change takes effect on running engines.
    Immediate,
    /// A change takes effect at the engine's next start.
    RequiresReboot,
}
