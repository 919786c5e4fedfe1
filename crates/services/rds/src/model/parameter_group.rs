//! DB parameter groups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::model::Tag;

/// A DB parameter group. Id in the catalog: its name in lower case. The groups `default.*` are not stored: they
/// have no settings of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterGroup {
    /// As in `postgres15`.
    pub family: String,
    /// Free text.
    pub description: String,
    /// The values that users set, by parameter name.
    pub settings: BTreeMap<String, ParameterSetting>,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// One parameter that a user set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterSetting {
    /// The value as given, formulas such as `{DBInstanceClassMemory/32768}` included.
    pub value: String,
    /// When it takes effect.
    pub apply_method: ApplyMethod,
    /// Why this parameter value is not passed to engines unchanged; none if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignored: Option<Ignored>,
}

/// A value that was accepted, and is without effect in whole or in part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ignored {
    /// Why the parameter value has no effect, as a clause for a message.
    pub why: String,
    /// The value that engines get instead.
    pub instead: Option<String>,
}

impl ParameterSetting {
    /// The value that engines get.
    #[must_use]
    pub fn effective(&self) -> Option<&str> {
        match &self.ignored {
            None => Some(&self.value),
            Some(ignored) => ignored.instead.as_deref(),
        }
    }
}

/// When a changed parameter takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApplyMethod {
    /// At once; dynamic parameters only.
    Immediate,
    /// At the next reboot.
    PendingReboot,
}

impl Record for ParameterGroup {
    const TABLE: &'static str = "rds/parameter-group";
    const VERSION: u32 = 1;
}
