//! The description of one parameter of an engine.

use serde::{Deserialize, Serialize};

/// One parameter that an engine knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterSpec {
    /// As in `work_mem`.
    pub name: String,
    /// When a change of the parameter takes effect.
    pub context: ParameterContext,
    /// `bool`, `integer`, `real`, `string`, `enum`, or `words` for several words with commas between them.
    pub data_type: String,
    /// Smallest and largest value of a number, in the parameter's own unit.
    pub range: Option<(String, String)>,
    /// The allowed values of an enum parameter, if the engine reports them.
    pub allowed: Vec<String>,
    /// The engine's own default.
    pub default: String,
    /// Its description.
    pub description: String,
}

/// When a change of a parameter takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterContext {
    /// Fixed when the engine was built or its data made: not modifiable.
    Internal,
    /// At the next start (`static`).
    Start,
    /// With a reload (`dynamic`).
    Reload,
}
