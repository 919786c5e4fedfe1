//! One parameter: its values, and when they take effect.

/// One parameter of a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    /// As in `maxmemory-policy`.
    pub name: &'static str,
    /// The parameter's value where no parameter group sets one.
    pub default: &'static str,
    /// The values that it takes.
    pub kind: ParameterKind,
    /// Whether users may set it.
    pub modifiable: bool,
    /// When a change takes effect.
    pub change: ChangeType,
    /// The first engine version that has the parameter; empty if all have it.
    pub since: &'static str,
    /// Whether only Valkey has this parameter.
    pub is_valkeys: bool,
    /// If the parameter is only stored and never passed to an engine: the reason.
    pub recorded: Option<&'static str>,
    /// Its description.
    pub description: &'static str,
}

/// A dynamic parameter, which applies to running engines.
pub(super) const fn live(
    name: &'static str,
    default: &'static str,
    kind: ParameterKind,
    description: &'static str,
) -> Parameter {
    Parameter {
        name,
        default,
        kind,
        modifiable: true,
        change: ChangeType::Immediate,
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
    kind: ParameterKind,
    description: &'static str,
) -> Parameter {
    Parameter {
        change: ChangeType::RequiresReboot,
        ..live(name, default, kind, description)
    }
}

impl Parameter {
    pub(super) const fn fixed(self) -> Parameter {
        Parameter {
            modifiable: false,
            ..self
        }
    }

    pub(super) const fn since(self, since: &'static str) -> Parameter {
        Parameter { since, ..self }
    }

    pub(super) const fn since_valkey(self, since: &'static str) -> Parameter {
        Parameter {
            since,
            is_valkeys: true,
            ..self
        }
    }

    pub(super) const fn recorded(self, why: &'static str) -> Parameter {
        Parameter {
            recorded: Some(why),
            ..self
        }
    }
}

/// The values that a parameter takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterKind {
    /// `yes` or `no`.
    YesNo,
    /// `0` or `1`.
    Bit,
    /// A whole number within bounds.
    Integer(i64, i64),
    /// Zero, or a whole number within bounds.
    ZeroOr(i64, i64),
    /// A number above one with a fraction.
    Factor,
    /// One of these words.
    Words(&'static [&'static str]),
    /// Any of these letters, each at most once.
    Letters(&'static str),
    /// Commands, each followed by the word `blocked`.
    Blocked,
    /// A value that only Quorate sets; users cannot.
    Owned,
}

/// `ChangeType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeType {
    /// A change takes effect on running engines.
    Immediate,
    /// A change takes effect at the engine's next start.
    RequiresReboot,
}
