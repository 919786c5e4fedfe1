//! The primary's side of logical slot failover: records the slots in a table, and retains the catalog rows that they need.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_engines::EngineError;
use tokio_postgres::{Client, Row};

use super::required_files::{first_snapshot, mappings_from};
use super::retention_slots::{LOG_HOLD, Xid, held_catalog, hold_catalog, hold_log, logs_logically};
use super::saved_slots::{LogicalSlotCopy, SavedLogicalSlot, SavedLogicalSlots, copies};
use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, get, position};

/// Interval for recording the slots' progress. After a failover, consumers may receive this much of the changes again.
const RECORD_EVERY: Duration = Duration::from_secs(2);
/// The most consecutive attempts to capture logical slots that keep advancing meanwhile.
const TRIES_MAX: u32 = 5;
/// The file that backends create to have the logical slots recorded at once (`module/slot_changes.c`).
const REQUEST: &str = "pg_stat_tmp/quorate_slots";

/// Records a primary's logical slots for a failover. Its state is valid until the server restarts.
#[derive(Debug, Default)]
pub struct SlotRecorder {
    /// Whether the server runs with `wal_level = logical`; none until that is first checked.
    is_logical: Option<bool>,
    /// The state of the logical slots as last saved to their failover table; none while the table's content is unknown.
    written: Option<LastSavedSlots>,
}

#[derive(Debug)]
struct LastSavedSlots {
    record: Option<SavedLogicalSlots>,
    compared_at: Instant,
}

impl SlotRecorder {
    /// Whether the server was found to run with `wal_level = logical`.
    #[must_use]
    pub fn is_logical(&self) -> bool {
        self.is_logical == Some(true)
    }

    /// Saves the logical slots' current state for a failover, if needed. `author` names this primary. It is none if there is no
    /// standby, and nothing is saved or retained then.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Io`], [`EngineError::Unexpected`]. The last saved state stays valid.
    pub async fn save_if_needed(
        &mut self,
        server: &RunningPostgres,
        author: Option<&str>,
    ) -> Result<(), EngineError> {
        let admin = server.admin().await?;
        if self.is_logical.is_none() {
            // Drop the WAL-retaining slot left from the server's time as a standby.
            hold_log(&admin, None).await?;
            self.is_logical = Some(logs_logically(&admin).await?);
        }
        let author = author.filter(|_| self.is_logical == Some(true));
        let request =
            take_request(server).map_err(EngineError::io("take a request to record slots"))?;
        if request.is_some() || self.is_due(author) {
            self.record(server, &admin, author).await?;
        }
        let answered = request.map_or(Ok(()), fs::remove_file);
        answered.map_err(EngineError::io("answer a request to record slots"))
    }

    fn is_due(&self, author: Option<&str>) -> bool {
        let Some(written) = &self.written else {
            return true;
        };
        let before = written.record.as_ref().map(|record| record.author.as_str());
        before != author || (author.is_some() && written.compared_at.elapsed() >= RECORD_EVERY)
    }

    async fn record(
        &mut self,
        server: &RunningPostgres,
        admin: &Client,
        author: Option<&str>,
    ) -> Result<(), EngineError> {
        let record = match author {
            Some(author) => Some(SavedLogicalSlots {
                author: author.to_owned(),
                slots: capture(server, admin).await?,
            }),
            None => None,
        };
        // Clear the cached slot state first: if the write fails, the content of the slots' failover table is unknown.
        if self
            .written
            .take()
            .is_none_or(|written| written.record != record)
        {
            match &record {
                Some(record) => record.write(admin).await?,
                None => SavedLogicalSlots::remove(admin).await?,
            }
        }
        // Advance the slot that retains catalog rows only after the record of logical slots is committed, so that `VACUUM`'s
        // removals follow the record in the WAL.
        let needed = record
            .as_ref()
            .and_then(|record| oldest_xmin(&record.slots));
        if held_catalog(admin).await? != needed {
            hold_catalog(admin, needed).await?;
        }
        let compared_at = Instant::now();
        self.written = Some(LastSavedSlots {
            record,
            compared_at,
        });
        Ok(())
    }
}

/// Claims the file by which backends ask for the logical slots to be saved. It is renamed, so that later requests create a new one.
/// Deleting the returned file releases the waiting backends.
fn take_request(server: &RunningPostgres) -> io::Result<Option<PathBuf>> {
    let request = server.paths().data().join(REQUEST);
    let taken = request.with_extension("taken");
    // An earlier attempt to save the logical slots may have claimed a request file and then failed. Serve that request first.
    if taken.try_exists()? {
        return Ok(Some(taken));
    }
    match fs::rename(request, &taken) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        renamed => renamed.map(|()| Some(taken)),
    }
}

fn oldest_xmin(slots: &[SavedLogicalSlot]) -> Option<Xid> {
    copies(slots)
        .map(|copy| copy.catalog_xmin)
        .reduce(Xid::older)
}

/// Captures the logical slots and their files, with their catalog rows protected by our retention slot.
///
/// Until our retention slot is set and the files are read, only the logical slot itself retains what it needs. So it must not
/// have advanced meanwhile.
async fn capture(
    server: &RunningPostgres,
    admin: &Client,
) -> Result<Vec<SavedLogicalSlot>, EngineError> {
    let mut seen = list(admin).await?;
    if !server.guards_commits() {
        return Ok(given_up(seen, "the primary ran without Quorate's module"));
    }
    for _ in 0..TRIES_MAX {
        let Some(needed) = oldest_xmin(&seen) else {
            return Ok(seen);
        };
        let held = held_catalog(admin).await?;
        if held.is_none_or(|held| held.older(needed) != held)
            && let Err(error) = hold_catalog(admin, Some(needed)).await
        {
            return Ok(given_up(seen, &format!("the primary could not {error}")));
        }
        let complete = with_files(server, seen.clone());
        let again = list(admin).await?;
        if starting_points(&seen).eq(starting_points(&again)) {
            return complete;
        }
        seen = again;
    }
    Err(EngineError::Unexpected {
        doing: String::from("read the logical slots"),
        answer: format!("they moved {TRIES_MAX} times in a row"),
    })
}

fn starting_points(slots: &[SavedLogicalSlot]) -> impl Iterator<Item = impl PartialEq> {
    copies(slots).map(|copy| (copy.catalog_xmin, copy.restart, &copy.state))
}

fn given_up(mut slots: Vec<SavedLogicalSlot>, why: &str) -> Vec<SavedLogicalSlot> {
    for slot in &mut slots {
        slot.copy = Err(why.to_owned());
    }
    slots
}

fn with_files(
    server: &RunningPostgres,
    mut slots: Vec<SavedLogicalSlot>,
) -> Result<Vec<SavedLogicalSlot>, EngineError> {
    for copy in slots.iter_mut().filter_map(|slot| slot.copy.as_mut().ok()) {
        copy.snapshot = first_snapshot(server.paths(), &(copy.restart..=copy.confirmed))?;
        copy.mappings = mappings_from(server.paths(), copy.restart)?;
    }
    Ok(slots)
}

/// Lists the logical slots, without their files. One that is still being created has confirmed nothing; one that is being dropped
/// has no state.
async fn list(admin: &Client) -> Result<Vec<SavedLogicalSlot>, EngineError> {
    const QUERY: &str = "
        SELECT slot_name::text, datoid, catalog_xmin::text::oid, restart_lsn::text, confirmed_flush_lsn::text,
               encode(state, 'hex'), wal_status IS NOT DISTINCT FROM 'lost'
          FROM pg_replication_slots, pg_read_binary_file('pg_replslot/' || slot_name || '/state', 0, 4096, true) state
         WHERE slot_type = 'logical' AND NOT temporary AND slot_name <> $1
           AND confirmed_flush_lsn IS NOT NULL AND state IS NOT NULL
         ORDER BY slot_name";
    let rows = ask(admin, "ask for the logical slots", QUERY, &[&LOG_HOLD]).await?;
    rows.iter().map(slot_of).collect()
}

fn slot_of(row: &Row) -> Result<SavedLogicalSlot, EngineError> {
    let is_lost: bool = get(row, 6)?;
    let copy = match (get(row, 2)?, position(row, 3)?, position(row, 4)?) {
        (Some(catalog_xmin), Some(restart), Some(confirmed)) if !is_lost => Ok(LogicalSlotCopy {
            database: get(row, 1)?,
            catalog_xmin: Xid(catalog_xmin),
            restart,
            confirmed,
            state: get(row, 5)?,
            snapshot: None,
            mappings: Vec::new(),
        }),
        _ => Err(String::from("the primary had already invalidated it")),
    };
    let name = get(row, 0)?;
    Ok(SavedLogicalSlot { name, copy })
}
