//! DB parameter groups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::model::Tag;

/// A DB parameter group. Id in the catalog: its name in lower case. The groups `default.*` are not stored: they
/// have no settings of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterGroup {
    /// The parameter group's family, as in `postgres15`.
    pub family: String,
    /// The user's description of the parameter group.
    pub description: String,
    /// The values that users set, by parameter name.
    pub settings: BTreeMap<String, ParameterSetting>,
    /// The parameter group's tags.
    pub tags: Vec<Tag>,
}

/// The value that a user set for one parameter of a DB parameter group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterSetting {
    /// The value as given, formulas such as `{DBInstanceClassMemory/32768}` included.
    pub value: String,
    /// When the parameter's value takes effect.
    pub apply_method: ApplyMethod,
    /// Why this parameter value is not passed to engines unchanged; none if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignored: Option<IgnoredParameterValue>,
}

/// Describes a parameter value that the API accepted, but that engines ignore in whole or in part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IgnoredParameterValue {
    /// Why the parameter value has no effect, as a clause for a message.
    pub why: String,
    /// The value that is passed to engines instead of the user's; none if the parameter is left out.
    pub instead: Option<String>,
}

impl ParameterSetting {
    /// The value that is passed to engines for this parameter: the user's, or its substitute. None if the parameter is left out.
    #[must_use]
    pub fn effective(&self) -> Option<&str> {
        match &self.ignored {
            None => Some(&self.value),
            Some(ignored) => ignored.instead.as_deref(),
        }
    }
}

/// When a changed parameter of a DB parameter group takes effect: the API's `ApplyMethod`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApplyMethod {
    /// The change takes effect at once. Only dynamic parameters allow this.
    Immediate,
    /// The change takes effect at the DB instance's next reboot.
    PendingReboot,
}

impl Record for ParameterGroup {
    const TABLE: &'static str = "rds/parameter-group";
    const VERSION: u32 = 1;
}
