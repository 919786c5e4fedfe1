//! The engines installed on each node's host, and the parameters that those engines support.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::offerings::{EngineProgram, ParameterSpec, version_for};

/// The engines that one node offers. Id in the catalog: the node's id. Written by its agent at each start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostEngineList {
    /// Engines found on the host, newest version first.
    pub engines: Vec<InstalledEngineVersion>,
    /// Why this host cannot mount Aurora volumes, with the remedy; none if it can.
    #[serde(default)]
    pub volumes_refused: Option<String>,
    /// The preload libraries that parameter groups may name but this host lacks, by PostgreSQL version.
    #[serde(default)]
    pub missing_libraries: BTreeMap<String, Vec<String>>,
    /// The installed engine versions that cannot verify IAM tokens on this host, with the reason.
    #[serde(default)]
    pub without_tokens: BTreeMap<String, String>,
    /// Whether the node reads snapshots stored in shared data files (packs), and knows which packs must stay when one is removed.
    #[serde(default)]
    pub reads_packs: bool,
    /// Whether the node can restore snapshots that still need the backup tool's prepare phase, and has that tool for each MariaDB.
    #[serde(default)]
    pub prepares_snapshots: bool,
    /// The engine versions on this host that lack the tables that Aurora's drivers query, with the reason.
    #[serde(default)]
    pub without_aurora_tables: BTreeMap<String, String>,
    /// Whether the node answers an [`ParameterDiscoveryRequest`], and leaves out the parameters that a group marks as ignored.
    #[serde(default)]
    pub describes_engines: bool,
    /// Whether the node knows Serverless and the Data API. An older node would drop their settings from a cluster's record.
    #[serde(default)]
    pub knows_serverless: bool,
    /// Whether the node restores into later versions and into Aurora, and gives clusters Aurora's defaults.
    #[serde(default)]
    pub knows_migrations: bool,
    /// Whether the node's release supports blue/green deployments and global clusters. An older node would let clients write to
    /// both sides of a switchover.
    #[serde(default)]
    pub knows_switchovers: bool,
}

/// An engine that a host can run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstalledEngineVersion {
    /// The engine program: `postgres`, `mysql` or `mariadb`.
    pub engine: String,
    /// The engine program's version, as in `15.18`.
    pub version: String,
}

/// A request that some node with this version of an engine describe its parameters. Id in the catalog: that of the
/// [`SupportedEngineParameters`] that answer it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterDiscoveryRequest {
    /// The engine and version whose parameters are to be described.
    pub of: InstalledEngineVersion,
    /// When a node claimed the task of describing the engine's parameters.
    pub taken_at: Option<UnixMillis>,
    /// Why the node that claimed the request could not describe the engine's parameters.
    pub failure: Option<String>,
}

impl InstalledEngineVersion {
    /// The catalog id of this engine version's parameter list, as described by a running server.
    #[must_use]
    pub fn described_id(&self) -> String {
        format!("{}-described", self.listed_id())
    }

    /// The catalog id of this engine version's parameter list, as published by older nodes that lack [`HostEngineList::describes_engines`].
    #[must_use]
    pub fn listed_id(&self) -> String {
        format!("{}-{}", self.engine, self.version)
    }
}

/// The parameters that an engine version has. Id in the catalog: [`InstalledEngineVersion::described_id`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SupportedEngineParameters {
    /// The parameters, sorted by name.
    pub parameters: Vec<ParameterSpec>,
}

impl HostEngineList {
    /// Whether the host has this version of an engine program.
    #[must_use]
    pub fn has(&self, program: &str, version: &str) -> bool {
        self.versions(program).any(|present| present == version)
    }

    /// Whether the host has a version that can run data of this one.
    #[must_use]
    pub fn can_run(&self, program: EngineProgram, version: &str) -> bool {
        version_for(program, version, self.versions(program.name())).is_some()
    }

    /// The versions of an engine program that the host has.
    pub fn versions(&self, program: &str) -> impl Iterator<Item = &str> {
        let engines = self.engines.iter().filter(move |e| e.engine == program);
        engines.map(|engine| engine.version.as_str())
    }
}

impl Record for HostEngineList {
    const TABLE: &'static str = "rds/host";
    const VERSION: u32 = 1;
}

impl Record for ParameterDiscoveryRequest {
    const TABLE: &'static str = "rds/engine-inquiry";
    const VERSION: u32 = 1;
}

impl Record for SupportedEngineParameters {
    const TABLE: &'static str = "rds/engine-parameters";
    const VERSION: u32 = 1;
}
