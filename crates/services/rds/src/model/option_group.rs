//! RDS option groups, which configure an engine's features other than its parameters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::model::Tag;

/// An option group. Id in the catalog: its name in lower case. The groups `default:…` are not stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OptionGroup {
    /// The engine that the option group is for, `EngineName`.
    pub engine: String,
    /// `MajorEngineVersion`.
    pub major_version: String,
    /// The user's description of the option group.
    pub description: String,
    /// The settings of each option, by their names.
    #[serde(default)]
    pub options: BTreeMap<String, BTreeMap<String, String>>,
    /// The option group's tags.
    pub tags: Vec<Tag>,
}

impl Record for OptionGroup {
    const TABLE: &'static str = "rds/option-group";
    const VERSION: u32 = 1;
}
