//! Recreates the former primary's logical slots at a promotion, before any client is admitted.

use std::io;

use quorate_engines::{EngineError, durable_files};
use tokio_postgres::Client;

use super::required_files::{mappings_from, missing_segments, slot_folder, snapshots};
use super::retention_slots::{CATALOG_HOLD, Xid, hold_catalog, hold_log, logs_logically};
use super::saved_slots::{LogicalSlotCopy, SavedLogicalSlots};
use crate::bootstrap_roles::run;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, drop_slot, get, position, server_state};

/// The transfer of logical slots to a standby that is being promoted. Both of its steps are idempotent.
#[derive(Debug)]
pub struct SlotTakeover {
    /// Why no logical slot can survive this failover, if so.
    obstacle: Option<String>,
}

/// The outcome of a promotion for the former primary's logical slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SlotTakeoverOutcome {
    /// All logical slots were recreated on the new primary, except these.
    AllBut(Vec<SlotLostInFailover>),
    /// The former primary may have had logical slots, but did not save their state.
    Unrecorded,
}

/// A logical slot that did not survive a failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotLostInFailover {
    /// The slot's name.
    pub name: String,
    /// Why the logical slot was lost, as a clause for a message.
    pub why: String,
}

impl SlotTakeover {
    /// Retains what the logical slots need, before the promotion lets `VACUUM` and checkpoints run. A failure loses the slots,
    /// but does not block the promotion.
    pub async fn prepare(server: &RunningPostgres) -> SlotTakeover {
        let mut held = hold_everything(server).await;
        if let Err(error) = &held {
            // Retry once: a standby may cancel a query because of a recovery conflict.
            tracing::warn!(%error, "the standby tries once more to keep what logical slots need");
            held = hold_everything(server).await;
        }
        let obstacle = match held {
            Ok(obstacle) => obstacle.map(str::to_owned),
            Err(error) => Some(format!("the standby could not {error}")),
        };
        SlotTakeover { obstacle }
    }

    /// After the promotion, recreates the logical slots whose state the former primary `author` saved.
    ///
    /// # Errors
    /// [`EngineError::Sql`] when the server does not answer.
    pub async fn finish(
        self,
        server: &RunningPostgres,
        author: &str,
    ) -> Result<SlotTakeoverOutcome, EngineError> {
        let admin = server.admin().await?;
        let record = match SavedLogicalSlots::read(&admin).await {
            // Give up if the logical slots' saved state is unparsable: a retry would fail too, and the instance must come up.
            Err(error @ EngineError::Unexpected { .. }) => {
                tracing::warn!(%error, "the record of logical slots is unreadable");
                None
            }
            record => record?,
        };
        let Some(record) = record.filter(|record| record.author == author) else {
            return Ok(match logs_logically(&admin).await? {
                true => SlotTakeoverOutcome::Unrecorded,
                false => SlotTakeoverOutcome::AllBut(Vec::new()),
            });
        };
        let mut lost = Vec::new();
        for slot in record.slots {
            // Drop an existing slot of this name, left by an earlier attempt or by PostgreSQL's own slot synchronization.
            drop_slot(&admin, &slot.name).await?;
            let why = match (&slot.copy, &self.obstacle) {
                (Err(why), _) | (_, Some(why)) => why.clone(),
                (Ok(copy), None) => match restore(server, &admin, &slot.name, copy).await {
                    Ok(None) => continue,
                    Ok(Some(why)) => why.to_owned(),
                    Err(error) if admin.is_closed() => return Err(error),
                    Err(error) => format!("the new primary could not {error}"),
                },
            };
            lost.push(SlotLostInFailover {
                name: slot.name,
                why,
            });
        }
        Ok(SlotTakeoverOutcome::AllBut(lost))
    }
}

/// Retains all WAL and catalog rows that the latest slot record may need, even if it is not replayed yet. Returns why the slots
/// cannot be carried, if so.
async fn hold_everything(server: &RunningPostgres) -> Result<Option<&'static str>, EngineError> {
    const QUERY: &str = "SELECT oldest_xid::text::oid, redo_lsn::text, pg_is_in_recovery() FROM pg_control_checkpoint()";
    let admin = server.admin().await?;
    if !logs_logically(&admin).await? {
        return Ok(Some("the standby ran without rds.logical_replication"));
    }
    if !server.guards_commits() {
        return Ok(Some("the standby ran without Quorate's module"));
    }
    let checkpoint = admin.query_one(QUERY, &[]).await;
    let checkpoint = checkpoint.map_err(sql_error("ask for the last checkpoint"))?;
    if !get::<bool>(&checkpoint, 2)? {
        // An earlier attempt has already promoted the server.
        let is_held = slot_folder(server.paths(), CATALOG_HOLD).exists();
        return Ok((!is_held).then_some("the new primary has not kept its catalog rows"));
    }
    let recorded = SavedLogicalSlots::read(&admin)
        .await?
        .and_then(|record| record.restart());
    hold_log(
        &admin,
        recorded.into_iter().chain(position(&checkpoint, 1)?).min(),
    )
    .await?;
    hold_catalog(&admin, Some(Xid(get(&checkpoint, 0)?))).await?;
    Ok(None)
}

/// Recreates one logical slot, or returns why that would be unsafe.
async fn restore(
    server: &RunningPostgres,
    admin: &Client,
    name: &str,
    copy: &LogicalSlotCopy,
) -> Result<Option<&'static str>, EngineError> {
    const DATABASE: &str = "SELECT FROM pg_database WHERE oid = $1 AND datconnlimit <> -2";
    let paths = server.paths();
    if ask(
        admin,
        "look for the slot's database",
        DATABASE,
        &[&copy.database],
    )
    .await?
    .is_empty()
    {
        return Ok(Some("its database was dropped"));
    }
    let end = server_state(admin).await?.position();
    if !missing_segments(paths, &(copy.restart..end))?.is_empty() {
        return Ok(Some(
            "the standby lacked write-ahead log that the slot needs",
        ));
    }
    let mappings = mappings_from(paths, copy.restart)?;
    if !copy.mappings.iter().all(|file| mappings.contains(file)) {
        return Ok(Some(
            "the standby lacked the files that a rewrite of a system catalog had left for it",
        ));
    }
    if let Some(snapshot) = &copy.snapshot {
        let file = snapshots(paths).join(&snapshot.name);
        hex::decode(&snapshot.hex)
            .map_err(io::Error::other)
            .and_then(|bytes| {
                durable_files::write_atomically(&file, &bytes, 0o600, &server.account)
            })
            .map_err(EngineError::io("write the slot's snapshot"))?;
    }
    let command = format!(
        "DO LANGUAGE quorate_slots 'restore {name} {} {} {} {}'",
        copy.catalog_xmin.0, copy.restart.0, copy.confirmed.0, copy.state
    );
    run(admin, "create the slot", &command).await?;
    Ok(None)
}
