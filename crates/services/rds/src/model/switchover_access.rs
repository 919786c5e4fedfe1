//! The restrictions on clients' access to the two databases of a blue/green deployment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::offerings::EngineProgram;

/// How far clients may use a database. This is part of an engine's parameters, so it holds through restarts and failovers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientAccessLevel {
    /// Clients may read and write the database.
    #[default]
    Open,
    /// Clients are read-only. A PostgreSQL session can override that, as at AWS.
    ReadOnly,
    /// The database is closed to clients: its endpoints lead to no server, and its engine lets no client write.
    Closed,
}

impl ClientAccessLevel {
    /// Whether there is no restriction.
    pub fn is_open(&self) -> bool {
        *self == ClientAccessLevel::Open
    }

    /// Adds the restriction to an engine's settings.
    pub(crate) fn restrict(self, program: EngineProgram, settings: &mut BTreeMap<String, String>) {
        let traits = program.traits();
        let closed = traits
            .closed_settings
            .iter()
            .filter(|_| self == ClientAccessLevel::Closed);
        let read_only = traits.read_only_settings.iter().filter(|_| !self.is_open());
        settings.extend(
            read_only
                .chain(closed)
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
        );
    }
}
