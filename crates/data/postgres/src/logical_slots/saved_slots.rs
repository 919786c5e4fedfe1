//! The saved state of a primary's logical replication slots: one row in the administrator's database.

use quorate_engines::{EngineError, WalPosition};
use serde::{Deserialize, Serialize};
use tokio_postgres::Client;

use super::retention_slots::Xid;
use crate::bootstrap_roles::{literal, run};
use crate::status_queries::{ask, get};

/// The table that records the logical slots. Its suffix is the format version: a new format gets a new table.
const TABLE: &str = "public.logical_slots_1";

/// A snapshot of all logical slots of a primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedLogicalSlots {
    /// Identifies the primary that recorded these slots.
    pub(super) author: String,
    pub(super) slots: Vec<SavedLogicalSlot>,
}

/// One logical replication slot of a PostgreSQL primary, as saved for a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedLogicalSlot {
    pub(super) name: String,
    /// The data for recreating the slot, or why it cannot survive a failover.
    pub(super) copy: Result<LogicalSlotCopy, String>,
}

/// A slot's positions and files, from which another server can create it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogicalSlotCopy {
    /// The OID of the logical slot's database.
    pub(super) database: u32,
    pub(super) catalog_xmin: Xid,
    pub(super) restart: WalPosition,
    pub(super) confirmed: WalPosition,
    /// The logical slot's state file in hex, which supplies its plugin and options. The WAL positions in it may be outdated.
    pub(super) state: String,
    /// The slot's serialized decoding snapshot. Without it, decoding from `restart` would skip the transactions that were running
    /// there.
    pub(super) snapshot: Option<DecodingSnapshotFile>,
    /// The files in `pg_logical/mappings` that the logical slot needs. A standby writes them itself, from the WAL.
    pub(super) mappings: Vec<String>,
}

/// A file in `pg_logical/snapshots`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DecodingSnapshotFile {
    pub(super) name: String,
    pub(super) hex: String,
}

/// The saved state of those logical slots that can survive a failover.
pub(super) fn copies(slots: &[SavedLogicalSlot]) -> impl Iterator<Item = &LogicalSlotCopy> {
    slots.iter().filter_map(|slot| slot.copy.as_ref().ok())
}

impl SavedLogicalSlots {
    /// The oldest WAL position that any recorded logical slot needs.
    pub(super) fn restart(&self) -> Option<WalPosition> {
        copies(&self.slots).map(|copy| copy.restart).min()
    }

    /// Reads the server's record of logical slots, if it has one.
    pub(super) async fn read(admin: &Client) -> Result<Option<SavedLogicalSlots>, EngineError> {
        const DOING: &str = "read the record of logical slots";
        if !has_table(admin).await? {
            return Ok(None);
        }
        let rows = ask(admin, DOING, &format!("SELECT record FROM {TABLE}"), &[]).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        serde_json::from_str(get(row, 0)?).map_err(|error| EngineError::Unexpected {
            doing: DOING.to_owned(),
            answer: error.to_string(),
        })
    }

    /// Replaces the server's record of logical slots, in one transaction.
    pub(super) async fn write(&self, admin: &Client) -> Result<(), EngineError> {
        if !has_table(admin).await? {
            let create = format!("CREATE TABLE {TABLE} (record text NOT NULL)");
            run(admin, "create the table of logical slots", &create).await?;
        }
        let record = serde_json::to_string(self).expect("records are plain data");
        let replace = format!("WITH old AS (DELETE FROM {TABLE}) INSERT INTO {TABLE} VALUES ($1)");
        ask(admin, "record the logical slots", &replace, &[&record]).await?;
        Ok(())
    }

    /// Removes the server's record of logical slots, if it has one.
    pub(super) async fn remove(admin: &Client) -> Result<(), EngineError> {
        if !has_table(admin).await? {
            return Ok(());
        }
        run(
            admin,
            "remove the record of logical slots",
            &format!("DELETE FROM {TABLE}"),
        )
        .await
    }
}

async fn has_table(admin: &Client) -> Result<bool, EngineError> {
    let query = format!("SELECT WHERE to_regclass({}) IS NOT NULL", literal(TABLE));
    let rows = ask(admin, "look for the table of logical slots", &query, &[]).await?;
    Ok(!rows.is_empty())
}
