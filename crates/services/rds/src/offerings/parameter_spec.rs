//! The description of one parameter of an engine.

use serde::{Deserialize, Serialize};

/// One parameter that an engine knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterSpec {
    /// The engine parameter's name, as in `work_mem`.
    pub name: String,
    /// When a change of the parameter takes effect.
    pub context: ParameterApplyTiming,
    /// `bool`, `integer`, `real`, `string`, `enum`, or `words` for several words with commas between them.
    pub data_type: String,
    /// The minimum and maximum of a numeric engine parameter, in the parameter's own unit.
    pub range: Option<(String, String)>,
    /// The allowed values of an enum parameter, if the engine reports them.
    pub allowed: Vec<String>,
    /// The engine's own default.
    pub default: String,
    /// The engine parameter's description.
    pub description: String,
}

/// When a change of a parameter takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterApplyTiming {
    /// The parameter cannot be modified: it was fixed when the engine was built, or when its data was initialized.
    Internal,
    /// A change of the parameter takes effect at the engine's next start. AWS calls it `static`.
    Start,
    /// A change of the parameter takes effect when the engine reloads its configuration. AWS calls it `dynamic`.
    Reload,
}
