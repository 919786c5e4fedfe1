//! The parameters that an engine has, as a running server describes them, and the status of applying them.

use std::collections::BTreeMap;

/// When a change of a parameter takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterApplyTime {
    /// The parameter cannot be changed: it is a fact about the server, or is for the engine's developers.
    Fixed,
    /// A change takes effect at the server's next start.
    Start,
    /// A change of the engine parameter takes effect without a restart of the server.
    Reload,
}

/// The values that a parameter takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineParameterType {
    /// On or off.
    Bool,
    /// One value from a fixed list.
    Enum,
    /// A comma-separated subset of a fixed list.
    Set,
    /// The engine parameter takes an integer.
    Integer,
    /// The engine parameter takes a number that may have a fraction.
    Real,
    /// The engine parameter takes a string.
    String,
}

/// One parameter of one version of an engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineParameterInfo {
    /// The engine parameter's name.
    pub name: String,
    /// When a change of the engine parameter takes effect.
    pub context: ParameterApplyTime,
    /// The type of the engine parameter's value.
    pub kind: EngineParameterType,
    /// The minimum and maximum of a numeric engine parameter, in the parameter's own unit.
    pub range: Option<(String, String)>,
    /// The allowed values of an enumeration or a set.
    pub words: Vec<String>,
    /// The engine's own description.
    pub description: String,
}

/// The status of applying parameters to a running server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ParameterApplyResult {
    /// Whether a parameter waits for the next start.
    pub pending_restart: bool,
    /// The parameters whose values the server has refused, with its reasons.
    pub refused: BTreeMap<String, String>,
    /// The parameters that do not have the effect that was asked for, with the reasons.
    pub without_effect: BTreeMap<String, String>,
}
