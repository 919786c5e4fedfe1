//! PITR: replays archived WAL onto a base backup.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, RestoreCheckChecksums, StopMode, TimelineId, WalPosition};

use crate::admin_connection::CommitWaitMode;
use crate::config::PostgresConfig;
use crate::controldata::{ControlData, raise_to};
use crate::mvcc_snapshot::MvccSnapshot;
use crate::running_server::RunningPostgres;
use crate::server::PostgresServer;
use crate::wal_archiving::{LOG_FOLDER, newest_timeline, read_history};
use crate::wal_record_reader::{BackupStartPositions, RestoreTargetWalScan, WalReader};
use crate::wal_segment_ranges::{TimelineHistory, history_file};

const POLL_EVERY: Duration = Duration::from_millis(20);
/// How long the replay of a log may take.
const REPLAY_MAX: Duration = Duration::from_secs(24 * 3_600);
const STOP_MAX: Duration = Duration::from_secs(600);

impl RunningPostgres {
    /// Waits until the server responds, even if it still rejects logins. A signal before that would kill it.
    async fn wait_listening(&self) -> Result<(), EngineError> {
        loop {
            match self.admin.connect_somewhere(CommitWaitMode::Local).await {
                Err(error) if error.as_db_error().is_none() => {}
                _ => return Ok(()),
            }
            if let Some(kind) = self.process().exit() {
                return Err(self.process().explain_end(&kind));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}

impl PostgresServer {
    /// Replays the WAL restored into a copy up to a point in time, or else to its end. The result has every transaction up to
    /// that time and no later one. `control` is the copy's. No server runs on it before or afterwards.
    /// With `is_marked` a later transaction must follow, as in a primary's archived WAL. A read replica cannot add one.
    ///
    /// # Errors
    /// As [`PostgresServer::launch`] and [`RunningPostgres::promote`]; [`EngineError::ExitedEarly`] with the server's
    /// reason when the log does not fit.
    pub async fn replay(
        &self,
        config: PostgresConfig,
        control: &ControlData,
        to: Option<UnixMillis>,
        is_marked: bool,
    ) -> Result<(), EngineError> {
        let survey = self.read_log(control, move |wal, backup| wal.survey(backup, to));
        let survey = survey.await?;
        // If no transaction follows the restore's target time, pass that time itself. The server then reports that the WAL ends
        // too early.
        let late = to.filter(|_| is_marked);
        let target =
            (survey.last.map(target_at)).or(late.map(|to| ("recovery_target_time", timestamp(to))));
        self.recover(config, &survey, target).await
    }

    /// Recovers a copy of a read replica as far as that had replayed. The copy has whole segments of WAL, and so also what a
    /// delayed or paused replica had received and was to keep out.
    ///
    /// # Errors
    /// As [`PostgresServer::replay`].
    pub async fn replay_to_end_of_backup(
        &self,
        config: PostgresConfig,
        control: &ControlData,
    ) -> Result<(), EngineError> {
        let read = self.read_log(control, |wal, backup| {
            let is_all_needed = wal.ends_at(backup.consistent_at, 0)?;
            Ok((wal.survey(backup, None)?, is_all_needed))
        });
        let (survey, is_all_needed) = read.await?;
        // The server notices this target only at the next record, and fails if there is none.
        let target = (!is_all_needed).then(|| ("recovery_target", String::from("immediate")));
        self.recover(config, &survey, target).await
    }

    /// As [`PostgresServer::replay`], up to the snapshot at which checksums were taken. They are marked as uncertain if the log
    /// has no such position.
    ///
    /// # Errors
    /// As [`PostgresServer::replay`].
    pub async fn replay_to_checksums(
        &self,
        config: PostgresConfig,
        control: &ControlData,
        sums: &mut RestoreCheckChecksums,
    ) -> Result<(), EngineError> {
        let unreached = || EngineError::Replay {
            why: String::from("the log does not have the time of the checksums"),
        };
        let seen = MvccSnapshot::parse(&sums.seen).ok_or_else(unreached)?;
        let read = self.read_log(control, move |wal, backup| {
            Ok((
                wal.survey(backup, None)?,
                wal.last_visible_commit(backup, &seen)?,
            ))
        });
        let (survey, last) = read.await?;
        let target = target_at(last.at.ok_or_else(unreached)?);
        sums.mark_unreliable(|_| last.has_others);
        self.recover(config, &survey, Some(target)).await
    }

    async fn read_log<T: Send + 'static>(
        &self,
        control: &ControlData,
        read: impl FnOnce(&mut WalReader<'_>, BackupStartPositions) -> io::Result<T> + Send + 'static,
    ) -> Result<T, EngineError> {
        let data = self.paths().data();
        let consistent_at = control.min_recovery_end;
        let read = tokio::task::spawn_blocking(move || prepare_log(&data, consistent_at, read));
        let ended = |e| EngineError::io("read the archived log")(io::Error::from(e));
        read.await.map_err(ended)?
    }

    async fn recover(
        &self,
        mut config: PostgresConfig,
        survey: &RestoreTargetWalScan,
        target: Option<(&str, String)>,
    ) -> Result<(), EngineError> {
        self.account()
            .chown_tree(&self.paths().data().join(LOG_FOLDER))?;
        config.waits_for_upstream = true;
        raise_to(&mut config.parameters, &survey.limits);
        if let Some(target) = target {
            let settings = [target, ("recovery_target_action", String::from("promote"))];
            let settings = settings.map(|(name, value)| (name.to_owned(), value));
            config.parameters.extend(settings);
        }
        let running = self.launch(config, None).await?;
        running.wait_listening().await?;
        // Promoting the restored server right away is safe: PostgreSQL first replays all available WAL.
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

fn target_at(last: WalPosition) -> (&'static str, String) {
    ("recovery_target_lsn", last.to_string())
}

/// Prepares the restored WAL files for replay, and scans them. Blocks.
fn prepare_log<T>(
    data: &Path,
    consistent_at: WalPosition,
    read: impl FnOnce(&mut WalReader<'_>, BackupStartPositions) -> io::Result<T>,
) -> Result<T, EngineError> {
    let folder = data.join(LOG_FOLDER);
    let failed = || EngineError::io(format!("look through {}", folder.display()));
    let newest = write_ancestors(&folder).map_err(failed())?;
    let segment_bytes = fill_segments(&folder).map_err(failed())?;
    let label = fs::read_to_string(data.join("backup_label")).map_err(failed())?;
    let ancestry = TimelineHistory::parse(&read_history(&folder, newest)?, newest);
    let (Some(start), Some(ancestry), 1..) = (backup_start(&label), ancestry, segment_bytes) else {
        let why = String::from("the snapshot does not say where its log begins");
        return Err(EngineError::Replay { why });
    };
    let backup = BackupStartPositions {
        start,
        consistent_at,
    };
    read(
        &mut WalReader::new(&folder, ancestry, segment_bytes),
        backup,
    )
    .map_err(failed())
}

/// Reads `START WAL LOCATION: 0/2000028 (file …)`.
fn backup_start(label: &str) -> Option<WalPosition> {
    let (_, rest) = label.split_once("START WAL LOCATION: ")?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Formats a timestamp for the server's configuration.
fn timestamp(at: UnixMillis) -> String {
    let text = at.to_iso8601().replace('T', " ");
    format!("{}+00", text.trim_end_matches('Z'))
}

/// Recreates missing timeline history files from the newest one, since a server probes them in sequence. Returns the newest
/// timeline.
fn write_ancestors(folder: &Path) -> io::Result<TimelineId> {
    let newest = newest_timeline(folder)?;
    if newest == TimelineId(1) {
        return Ok(newest);
    }
    let history = fs::read_to_string(folder.join(history_file(newest)))?;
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
    Ok(newest)
}

/// Pads partly archived WAL segments to full size, since servers read whole pages. Returns the segment size.
fn fill_segments(folder: &Path) -> io::Result<u64> {
    let is_segment = |name: &str| name.len() == 24 && name.bytes().all(|b| b.is_ascii_hexdigit());
    let mut segments = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_segment) {
            segments.push((entry.path(), entry.metadata()?.len()));
        }
    }
    // The largest file gives the segment size: the base backup always includes a complete segment.
    let whole = segments.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
    for (path, _) in segments.iter().filter(|(_, bytes)| *bytes < whole) {
        fs::OpenOptions::new()
            .write(true)
            .open(path)?
            .set_len(whole)?;
    }
    Ok(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_in_time_is_written_as_the_configuration_has_it() {
        let at = UnixMillis::from_iso8601("2026-11-24T10:00:07.25Z").unwrap();
        assert_eq!(timestamp(at), "2026-11-24 10:00:07.250+00");
    }

    #[test]
    fn missing_histories_are_written_from_the_newest() {
        let folder = tempfile::tempdir().unwrap();
        let at = |id| folder.path().join(history_file(TimelineId(id)));
        write_ancestors(folder.path()).unwrap();
        let first = "1\t0/3000000\tx\n";
        let second = "2\t0/5000000\tx\n";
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
        let whole = at("000000010000000000000001");
        let part = at("000000010000000000000002");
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
