//! Quorate's two replication slots that only retain WAL or catalog rows for failing over users' logical slots.
//! `module/slot_commands.c` sets them.

use quorate_engines::{EngineError, WalPosition};
use serde::{Deserialize, Serialize};
use tokio_postgres::Client;

use crate::bootstrap_roles::run;
use crate::status_queries::{ask, drop_slot, get, slots};

/// The primary's replication slot that keeps `VACUUM` from removing the catalog rows that users' logical slots need after a
/// failover.
pub(super) const CATALOG_HOLD: &str = "rds_failover_catalog";
/// The standby's replication slot that retains the WAL and `pg_logical` files that users' logical slots need after a failover.
pub(super) const LOG_HOLD: &str = "rds_failover_log";

/// A transaction id, which wraps around.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Xid(pub(super) u32);

impl Xid {
    /// The older of two transaction ids, allowing for wraparound as `TransactionIdPrecedes` does.
    pub(super) fn older(self, other: Xid) -> Xid {
        if self.0.wrapping_sub(other.0) >= 1 << 31 {
            self
        } else {
            other
        }
    }
}

/// Whether the server runs with the WAL level that logical slots need. Its configuration may say otherwise until a restart.
pub(super) async fn logs_logically(admin: &Client) -> Result<bool, EngineError> {
    const QUERY: &str = "SELECT WHERE current_setting('wal_level') = 'logical'";
    Ok(!ask(admin, "ask for the level of the log", QUERY, &[])
        .await?
        .is_empty())
}

/// The oldest transaction id whose system catalog rows Quorate's replication slot protects from `VACUUM`; none if that slot is
/// missing.
pub(super) async fn held_catalog(admin: &Client) -> Result<Option<Xid>, EngineError> {
    const QUERY: &str = "SELECT catalog_xmin::text::oid FROM pg_replication_slots
                          WHERE slot_name = $1 AND catalog_xmin IS NOT NULL";
    let rows = ask(admin, "ask for the catalog hold", QUERY, &[&CATALOG_HOLD]).await?;
    rows.first().map(|row| get(row, 0).map(Xid)).transpose()
}

/// Sets the oldest transaction id whose system catalog rows Quorate's replication slot protects from `VACUUM`. `None` drops the
/// slot.
pub(super) async fn hold_catalog(admin: &Client, from: Option<Xid>) -> Result<(), EngineError> {
    let Some(Xid(from)) = from else {
        return drop_slot(admin, CATALOG_HOLD).await;
    };
    let command = format!("DO LANGUAGE quorate_slots 'hold {CATALOG_HOLD} {from} 0'");
    run(admin, "keep catalog rows for logical slots", &command).await
}

/// Sets the position from which Quorate's replication slot on a standby retains WAL. `None` drops the slot.
pub(super) async fn hold_log(admin: &Client, from: Option<WalPosition>) -> Result<(), EngineError> {
    let present = slots(admin).await?;
    if let Some(hold) = present.iter().find(|slot| slot.name == LOG_HOLD) {
        if from.is_none() || hold.wal_status.as_deref() == Some("lost") {
            drop_slot(admin, LOG_HOLD).await?;
        } else if hold.restart == from {
            return Ok(());
        }
    }
    let Some(WalPosition(from)) = from else {
        return Ok(());
    };
    let command = format!("DO LANGUAGE quorate_slots 'hold {LOG_HOLD} 0 {from}'");
    run(admin, "keep the log for logical slots", &command).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_from_before_the_wraparound_is_the_older_one() {
        for (older, newer) in [(700, 701), (700, 700), (u32::MAX - 5, 3)] {
            assert_eq!(Xid(older).older(Xid(newer)), Xid(older));
            assert_eq!(Xid(newer).older(Xid(older)), Xid(older));
        }
    }
}
