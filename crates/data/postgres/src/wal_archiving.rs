//! WAL archiving.
//!
//! A slot keeps the files that are not archived yet. Each archived range ends with a transaction of the administrator's: so a
//! restore to an earlier point in time always finds a transaction that tells it where to stop. A read replica archives what it has
//! replayed, without such a transaction.

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_engines::{
    ArchivedWalPosition, EngineError, TimelineId, TransactionLogByteRange, TransactionLogTail,
    WalPosition, blocking, millis,
};
use quorate_integrity::TimelineWalReader;

use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, get};
use crate::wal_segment_ranges::{TimelineHistory, history_file};

/// The replication slot that retains unarchived WAL.
pub const ARCHIVE_SLOT: &str = "quorate_archive";
/// The folder of the log in a data folder.
pub(crate) const LOG_FOLDER: &str = "pg_wal";
/// Timeout for an empty transaction's commit record to be flushed, which happens in the WAL writer's next cycle.
const FLUSH_MAX: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_millis(20);
/// A token, and then the replay position of a server in recovery. A primary's token also changes with its segment of WAL: a new
/// standby begins with a new one, and could not archive those before it after a failover.
const ENDED: &str = "SELECT concat(pg_current_snapshot(), CASE WHEN NOT pg_is_in_recovery() THEN pg_walfile_name(pg_current_wal_insert_lsn()) END), \
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()::text END";

impl RunningPostgres {
    /// A token that changes whenever a transaction ends, or a primary begins a segment of WAL.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn ended_transactions(&self) -> Result<String, EngineError> {
        let rows = ask(&*self.admin().await?, "look for transactions", ENDED, &[]).await?;
        get(&rows[0], 0)
    }

    /// Commits an empty transaction, and returns a flushed WAL position that includes it. Also returns the value that
    /// [`RunningPostgres::ended_transactions`] keeps until a transaction ends beyond that position.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Timeout`].
    pub async fn mark_log(&self) -> Result<(ArchivedWalPosition, String), EngineError> {
        const PLACE: &str = "SELECT pg_current_wal_insert_lsn()::text, left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)";
        const FLUSHED: &str = "SELECT pg_current_wal_flush_lsn() >= $1::text::pg_lsn";
        let doing = "mark the log";
        let admin = self.admin().await?;
        let rows = ask(&admin, doing, ENDED, &[]).await?;
        if let Some(replayed) = get::<Option<String>>(&rows[0], 1)? {
            return Ok((self.replayed_place(&replayed)?, get(&rows[0], 0)?));
        }
        ask(&admin, doing, "SELECT pg_current_xact_id()::text", &[]).await?;
        // Read the token of ended transactions before the WAL position, so that the next poll notices a commit in between.
        let ended = get(&ask(&admin, doing, ENDED, &[]).await?[0], 0)?;
        let rows = ask(&admin, doing, PLACE, &[]).await?;
        let (position, timeline): (String, String) = (get(&rows[0], 0)?, get(&rows[0], 1)?);
        let unexpected = |answer: &str| EngineError::Unexpected {
            doing: doing.to_owned(),
            answer: answer.to_owned(),
        };
        let place = ArchivedWalPosition {
            timeline: TimelineId(
                u32::from_str_radix(&timeline, 16).map_err(|_| unexpected(&timeline))?,
            ),
            position: position.parse().map_err(|_| unexpected(&position))?,
        };
        let since = Instant::now();
        while !get::<bool>(&ask(&admin, doing, FLUSHED, &[&position]).await?[0], 0)? {
            if since.elapsed() > FLUSH_MAX {
                return Err(EngineError::Timeout {
                    doing: String::from("wait for the log to reach the disk"),
                    waited_ms: millis(FLUSH_MAX),
                });
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok((place, ended))
    }

    /// Adds the timeline to a replay position. No function tells that in recovery.
    fn replayed_place(&self, position: &str) -> Result<ArchivedWalPosition, EngineError> {
        let folder = self.paths().data().join(LOG_FOLDER);
        let newest = newest_timeline(&folder).map_err(EngineError::io("list the timelines"))?;
        let ancestry = TimelineHistory::parse(&read_history(&folder, newest)?, newest);
        let place = ancestry.zip(position.parse().ok());
        let place = place.map(|(ancestry, position)| ancestry.place_of_end(position));
        place.ok_or_else(|| EngineError::Unexpected {
            doing: String::from("find the timeline"),
            answer: position.to_owned(),
        })
    }

    /// The WAL's byte ranges from `after` towards the flushed position `end`, about `bytes_max` in all.
    ///
    /// # Errors
    /// [`EngineError::Unexpected`] when `after` is not in the server's timeline history; [`EngineError::LogGap`] if a record is bad.
    pub async fn logged(
        &self,
        after: ArchivedWalPosition,
        end: ArchivedWalPosition,
        bytes_max: u64,
    ) -> Result<TransactionLogTail<ArchivedWalPosition>, EngineError> {
        const SEGMENT: &str = "SELECT pg_size_bytes(current_setting('wal_segment_size'))";
        let doing = "look for the log";
        let rows = ask(&*self.admin().await?, doing, SEGMENT, &[]).await?;
        let segment_bytes = u64::try_from(get::<i64>(&rows[0], 0)?).unwrap_or(16 << 20);
        let folder = self.paths().data().join(LOG_FOLDER);
        let history = read_history(&folder, end.timeline)?;
        let ancestry = TimelineHistory::parse(&history, end.timeline);
        let parts = ancestry
            .and_then(|it| Some((it.parts(segment_bytes, after, end.position, bytes_max)?, it)));
        let ((segments, end), ancestry) = parts.ok_or_else(|| EngineError::Unexpected {
            doing: doing.to_owned(),
            answer: format!(
                "timeline {} does not descend from {}",
                end.timeline, after.timeline
            ),
        })?;
        let bytes: u64 = segments.iter().map(|it| it.bytes).sum();
        let (files, range) = (folder.clone(), end.position.0 - bytes..end.position.0);
        let verify = move || {
            let path_of = |number| files.join(ancestry.segment_file(number, segment_bytes));
            TimelineWalReader::new(&path_of, segment_bytes).first_bad_record(range)
        };
        if bytes > 0
            && let Some(at) = blocking(verify)
                .await
                .map_err(EngineError::io("verify the log"))?
        {
            return Err(EngineError::LogGap {
                why: format!("the WAL is damaged or missing at {}", WalPosition(at)),
            });
        }
        let part = |name: String, at, bytes| TransactionLogByteRange {
            path: folder.join(&name),
            name,
            at,
            bytes,
        };
        let mut parts = Vec::new();
        let mut left_at = None;
        if end.timeline != after.timeline {
            parts.push(part(history_file(end.timeline), 0, history.len() as u64));
            left_at = Some(after.position.0);
        }
        parts.extend(segments.into_iter().map(|s| part(s.file, s.at, s.bytes)));
        Ok(TransactionLogTail {
            parts,
            end,
            left_at,
        })
    }

    /// Lets the server remove the WAL before `archived`.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn release_log(&self, archived: WalPosition) -> Result<(), EngineError> {
        const ADVANCE: &str = "SELECT pg_replication_slot_advance(slot_name, $2::text::pg_lsn)
                                 FROM pg_replication_slots WHERE slot_name = $1 AND restart_lsn < $2::text::pg_lsn";
        let parameters: [&(dyn tokio_postgres::types::ToSql + Sync); 2] =
            [&ARCHIVE_SLOT, &archived.to_string()];
        ask(
            &*self.admin().await?,
            "release archived log",
            ADVANCE,
            &parameters,
        )
        .await?;
        Ok(())
    }
}

/// Reads a timeline's history file. The first timeline has none.
pub(crate) fn read_history(folder: &Path, timeline: TimelineId) -> Result<String, EngineError> {
    if timeline.0 <= 1 {
        return Ok(String::new());
    }
    let path = folder.join(history_file(timeline));
    fs::read_to_string(&path).map_err(EngineError::io(format!("read {}", path.display())))
}

/// The newest timeline that a WAL folder has the history of.
pub(crate) fn newest_timeline(folder: &Path) -> io::Result<TimelineId> {
    let names = fs::read_dir(folder)?
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let timeline = |name: String| u32::from_str_radix(name.strip_suffix(".history")?, 16).ok();
    Ok(TimelineId(names.filter_map(timeline).max().unwrap_or(1)))
}
