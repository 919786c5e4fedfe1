//! What nodes have: engines found on the host, and the parameters that those engines know.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::catalogue::{Program, version_for};

/// What one node offers. Id in the catalog: the node's id. Written by its agent at each start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Engines found on the host, newest version first.
    pub engines: Vec<EngineVersion>,
    /// Why no Aurora volume can be mounted there, with the remedy; none where it can.
    #[serde(default)]
    pub volumes_refused: Option<String>,
    /// The libraries that groups may have servers load and that are not installed there, by PostgreSQL's version.
    #[serde(default)]
    pub missing_libraries: BTreeMap<String, Vec<String>>,
    /// The versions of programs whose users cannot come in with tokens there, with the reason.
    #[serde(default)]
    pub without_tokens: BTreeMap<String, String>,
    /// Whether the node reads snapshots in packs, and knows which packs must stay when one is removed.
    #[serde(default)]
    pub reads_packs: bool,
    /// Whether the node reads snapshots that are still to be prepared, and has the tool for that beside each MariaDB.
    #[serde(default)]
    pub prepares_snapshots: bool,
    /// The versions of programs that lack there what Aurora's drivers ask for, with the reason.
    #[serde(default)]
    pub without_aurora_tables: BTreeMap<String, String>,
}

/// An engine that a host can run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EngineVersion {
    /// The program: `postgres` or `mariadb`.
    pub engine: String,
    /// The program's version, as in `15.18`.
    pub version: String,
}

/// The parameters that an engine version knows: of PostgreSQL as it tells them itself (`postgres --describe-config`).
/// Id in the catalog: `ENGINE-VERSION`, as in `postgres-15.18`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineParameters {
    /// In the order of their names.
    pub parameters: Vec<ParameterSpec>,
}

/// One parameter that an engine knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterSpec {
    /// As in `work_mem`.
    pub name: String,
    /// When the engine takes a change in.
    pub context: ParameterContext,
    /// `bool`, `integer`, `real`, `string` or `enum`.
    pub data_type: String,
    /// Smallest and largest value of a number, in the parameter's own unit.
    pub range: Option<(String, String)>,
    /// The words of an enum, where the engine tells them.
    pub allowed: Vec<String>,
    /// The engine's own default.
    pub default: String,
    /// What it does, in a sentence.
    pub description: String,
}

/// When the engine takes a change in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterContext {
    /// Fixed when the engine was built or its data made: not modifiable.
    Internal,
    /// At the next start (`static`).
    Start,
    /// With a reload (`dynamic`).
    Reload,
}

impl Host {
    /// Whether the host has this version of a program.
    #[must_use]
    pub fn has(&self, program: &str, version: &str) -> bool {
        self.versions(program).any(|present| present == version)
    }

    /// Whether the host has a version that can run data of this one.
    #[must_use]
    pub fn can_run(&self, program: Program, version: &str) -> bool {
        version_for(program, version, self.versions(program.name())).is_some()
    }

    /// The versions of a program that the host has.
    pub(crate) fn versions(&self, program: &str) -> impl Iterator<Item = &str> {
        let engines = self.engines.iter().filter(move |e| e.engine == program);
        engines.map(|engine| engine.version.as_str())
    }
}

impl Record for Host {
    const TABLE: &'static str = "rds/host";
    const VERSION: u32 = 1;
}

impl Record for EngineParameters {
    const TABLE: &'static str = "rds/engine-parameters";
    const VERSION: u32 = 1;
}
