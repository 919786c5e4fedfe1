//! The write-ahead log on its way to an archive, and back.
//!
//! A slot keeps the files that are not archived yet. What goes to the archive ends with a transaction of the administrator's:
//! a server that replays the log up to a moment stops before the first transaction after it, and refuses when there is none.

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;

use super::admin::Commits;
use super::config::PostgresConfig;
use super::position::{TimelineId, WalPosition};
use super::probe::{ask, get};
use super::running::{RunningPostgres, StopMode};
use super::server::PostgresServer;
use super::timelines::{Ancestry, WalPlace, history_file};
use crate::error::EngineError;
use crate::logged::{LogPart, Logged};
use crate::process::millis;

/// The slot that keeps what is not archived.
pub const ARCHIVE_SLOT: &str = "quorate_archive";
/// The folder of the log in a data folder.
const LOG_FOLDER: &str = "pg_wal";
/// An empty transaction reaches the disk with the next round of the server's log writer.
const FLUSH_MAX: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long the replay of a log may take.
const REPLAY_MAX: Duration = Duration::from_secs(24 * 3_600);
const STOP_MAX: Duration = Duration::from_secs(600);
const ENDED: &str = "SELECT pg_current_snapshot()::text";

impl RunningPostgres {
    /// A text that is another one once any transaction has ended since.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn ended_transactions(&self) -> Result<String, EngineError> {
        let rows = ask(&*self.admin().await?, "look for transactions", ENDED, &[]).await?;
        get(&rows[0], 0)
    }

    /// Commits an empty transaction, and tells up to where the log, which is on disk by then, has it.
    /// With it comes what [`RunningPostgres::ended_transactions`] says as long as no transaction ends beyond that place.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Timeout`].
    pub async fn mark_log(&self) -> Result<(WalPlace, String), EngineError> {
        const PLACE: &str = "SELECT pg_current_wal_insert_lsn()::text, left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)";
        const FLUSHED: &str = "SELECT pg_current_wal_flush_lsn() >= $1::text::pg_lsn";
        let doing = "mark the log";
        let admin = self.admin().await?;
        ask(&admin, doing, "SELECT pg_current_xact_id()::text", &[]).await?;
        // Before the place is read: a commit in between is news at the next look, and not forgotten.
        let ended = get(&ask(&admin, doing, ENDED, &[]).await?[0], 0)?;
        let rows = ask(&admin, doing, PLACE, &[]).await?;
        let (position, timeline): (String, String) = (get(&rows[0], 0)?, get(&rows[0], 1)?);
        let unexpected = |answer: &str| EngineError::Unexpected {
            doing: doing.to_owned(),
            answer: answer.to_owned(),
        };
        let place = WalPlace {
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
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok((place, ended))
    }

    /// Where the log lies that follows `after` and reaches to `end`, which is on disk: some `bytes_max` of it.
    ///
    /// # Errors
    /// [`EngineError::Unexpected`] when the server's history has never been at `after`.
    pub async fn logged(
        &self,
        after: WalPlace,
        end: WalPlace,
        bytes_max: u64,
    ) -> Result<Logged<WalPlace>, EngineError> {
        const SEGMENT: &str =
            "SELECT setting::bigint FROM pg_settings WHERE name = 'wal_segment_size'";
        let doing = "look for the log";
        let rows = ask(&*self.admin().await?, doing, SEGMENT, &[]).await?;
        let segment_bytes = u64::try_from(get::<i64>(&rows[0], 0)?).unwrap_or(16 << 20);
        let folder = self.paths().data().join(LOG_FOLDER);
        let history = read_history(&folder, end.timeline)?;
        let ancestry = Ancestry::parse(&history, end.timeline);
        let parts = ancestry
            .and_then(|ancestry| ancestry.parts(segment_bytes, after, end.position, bytes_max));
        let (segments, end) = parts.ok_or_else(|| EngineError::Unexpected {
            doing: doing.to_owned(),
            answer: format!(
                "timeline {} does not descend from {}",
                end.timeline, after.timeline
            ),
        })?;
        let part = |name: String, at, bytes| LogPart {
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
        Ok(Logged {
            parts,
            end,
            left_at,
        })
    }

    /// Lets the server remove what lies before `archived`.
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

impl RunningPostgres {
    /// Waits until the server answers, be it that nobody may come in yet: before that a signal would end it.
    async fn wait_listening(&self) -> Result<(), EngineError> {
        loop {
            match self.admin.connect_somewhere(Commits::Local).await {
                Err(error) if error.as_db_error().is_none() => {}
                _ => return Ok(()),
            }
            if let Some(kind) = self.process().exit() {
                return Err(self.process().explain_end(&kind));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// What the history file of a timeline says; nothing for the first one.
fn read_history(folder: &Path, timeline: TimelineId) -> Result<String, EngineError> {
    if timeline.0 <= 1 {
        return Ok(String::new());
    }
    let path = folder.join(history_file(timeline));
    fs::read_to_string(&path).map_err(EngineError::io(format!("read {}", path.display())))
}

impl PostgresServer {
    /// Brings a copy, into whose log archived parts were laid, to the state of a moment: it has every transaction of then and
    /// none that came later. Without a moment it gets all of the log. No server runs on it before or afterwards.
    ///
    /// # Errors
    /// As [`PostgresServer::launch`] and [`RunningPostgres::promote`]; [`EngineError::ExitedEarly`] with the server's
    /// reason when the log does not fit.
    pub async fn replay(
        &self,
        mut config: PostgresConfig,
        to: Option<UnixMillis>,
    ) -> Result<(), EngineError> {
        let folder = self.paths().data().join(LOG_FOLDER);
        let failed = || EngineError::io(format!("look through {}", folder.display()));
        write_ancestors(&folder).map_err(failed())?;
        fill_segments(&folder).map_err(failed())?;
        self.account().chown_tree(&folder)?;
        config.waits_for_upstream = true;
        if let Some(to) = to {
            let target = [
                ("recovery_target_time", timestamp(to)),
                ("recovery_target_action", String::from("promote")),
            ];
            config
                .parameters
                .extend(target.map(|(name, value)| (name.to_owned(), value)));
        }
        let running = self.launch(config, None).await?;
        running.wait_listening().await?;
        // A server that is promoted at once goes through all of the log that it finds first.
        running
            .promote(REPLAY_MAX)
            .await
            .map_err(|e| match running.process().exit() {
                Some(kind) => running.process().explain_end(&kind),
                None => e,
            })?;
        running.stop(StopMode::Fast, STOP_MAX).await?;
        Ok(())
    }
}

/// A moment as the server's configuration takes it.
fn timestamp(moment: UnixMillis) -> String {
    let text = moment.to_iso8601().replace('T', " ");
    format!("{}+00", text.trim_end_matches('Z'))
}

/// Writes the history files that are missing between the first timeline and the newest: a server looks for them one after
/// the other. The newest one has what they say.
fn write_ancestors(folder: &Path) -> io::Result<()> {
    let names = fs::read_dir(folder)?
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let timeline = |name: String| u32::from_str_radix(name.strip_suffix(".history")?, 16).ok();
    let Some(newest) = names.filter_map(timeline).max() else {
        return Ok(());
    };
    let history = fs::read_to_string(folder.join(history_file(TimelineId(newest))))?;
    let mut before = String::new();
    for line in history.lines() {
        let id = line
            .split_whitespace()
            .next()
            .and_then(|id| id.parse().ok());
        let Some(id) = id.map(TimelineId) else {
            continue;
        };
        let path = folder.join(history_file(id));
        if id.0 > 1 && !path.exists() {
            fs::write(path, &before)?;
        }
        before.push_str(line);
        before.push('\n');
    }
    Ok(())
}

/// Gives the last segment, of which less was archived, the length of the others: servers read whole pages.
fn fill_segments(folder: &Path) -> io::Result<()> {
    let is_segment = |name: &str| name.len() == 24 && name.bytes().all(|b| b.is_ascii_hexdigit());
    let mut segments = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_segment) {
            segments.push((entry.path(), entry.metadata()?.len()));
        }
    }
    // The copy itself brings a whole one.
    let whole = segments.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
    for (path, _) in segments.iter().filter(|(_, bytes)| *bytes < whole) {
        fs::OpenOptions::new()
            .write(true)
            .open(path)?
            .set_len(whole)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_written_as_the_configuration_has_it() {
        let moment = UnixMillis::from_iso8601("2026-11-24T10:00:07.25Z").unwrap();
        assert_eq!(timestamp(moment), "2026-11-24 10:00:07.250+00");
    }

    #[test]
    fn missing_histories_are_written_from_the_newest() {
        let folder = tempfile::tempdir().unwrap();
        let at = |id| folder.path().join(history_file(TimelineId(id)));
        write_ancestors(folder.path()).unwrap();
        let (first, second) = ("1\t0/3000000\tx\n", "2\t0/5000000\tx\n");
        fs::write(at(4), format!("{first}{second}3\t0/7000000\tx\n")).unwrap();
        write_ancestors(folder.path()).unwrap();
        assert!(!at(1).exists());
        assert_eq!(fs::read_to_string(at(2)).unwrap(), first);
        assert_eq!(
            fs::read_to_string(at(3)).unwrap(),
            format!("{first}{second}")
        );
    }

    #[test]
    fn the_last_segment_gets_the_length_of_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let (whole, part) = (
            at("000000010000000000000001"),
            at("000000010000000000000002"),
        );
        for (path, bytes) in [(&whole, 64), (&part, 3), (&at("00000002.history"), 1)] {
            fs::write(path, vec![7; bytes]).unwrap();
        }
        fill_segments(folder.path()).unwrap();
        let lengths = [whole, part.clone(), at("00000002.history")]
            .map(|path| fs::metadata(path).unwrap().len());
        assert_eq!(lengths, [64, 64, 1]);
        assert_eq!(fs::read(part).unwrap()[..4], [7, 7, 7, 0]);
    }
}
