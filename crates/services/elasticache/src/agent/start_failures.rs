//! Handles an engine that fails to start or exits at once. It is retried with exponential backoff, and its last log lines go into
//! an event and the member's report.

use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::time::timeout;

use quorate_base::Backoff;
use quorate_control::StoredRecord;
use quorate_engines::{EngineError, EngineExitKind};

use crate::agent::desired_config;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::events;
use crate::model::{Cache, Shard, ShardMember as MemberRecord};
use crate::offerings::ConfigDirective;

const START_BACKOFF: Backoff = Backoff::from_millis(200, 30_000);
/// How long an engine must run to count as started.
const STARTED_AFTER: Duration = Duration::from_secs(10);
/// How long a cache server must keep failing to start before users are notified, so that a briefly full disk causes no event.
const NOTIFY_AFTER: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The limits on the lines and characters quoted from an engine's log.
const LINES_MAX: usize = 3;
const CHARACTERS_MAX: usize = 400;

/// The settings that a cache server was started with, limited to those that users can change.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AttemptedStartSettings {
    directives: Vec<ConfigDirective>,
    version: String,
    restarts: u32,
    incarnation: u32,
}

/// The failed start attempts since the engine last ran.
#[derive(Debug)]
pub(crate) struct FailedStarts {
    since: Instant,
    retries: u64,
    last: Instant,
    why: String,
    is_notified: bool,
    /// Whether the member has already given up its files for these failures.
    is_emptied: bool,
    given: AttemptedStartSettings,
}

impl LocalMember {
    /// The reason for delaying the engine's start, during the backoff after a failure. Changed settings are tried at once.
    pub(crate) fn backoff_reason(
        &self,
        cache: &Cache,
        record: &MemberRecord,
    ) -> Result<Option<String>, ReconcileError> {
        let Some(failing) = &self.failing else {
            return Ok(None);
        };
        let pauses = failing.last.elapsed() < START_BACKOFF.pause(failing.retries)
            && failing.given == self.given(cache, record)?;
        Ok(pauses.then(|| failing.why.clone()))
    }

    /// Records that the cache server failed to start, and increases the retry backoff. Users are notified once, by an event.
    pub(crate) async fn note_failure(
        &mut self,
        cache: &StoredRecord<Cache>,
        record: &MemberRecord,
        why: String,
    ) -> Result<(), ReconcileError> {
        let given = self.given(&cache.record, record)?;
        let now = Instant::now();
        let failing = match self.failing.take().filter(|failing| failing.given == given) {
            Some(failing) => FailedStarts {
                retries: failing.retries + 1,
                last: now,
                why,
                ..failing
            },
            None => FailedStarts {
                since: now,
                retries: 0,
                last: now,
                why,
                is_notified: false,
                is_emptied: false,
                given,
            },
        };
        let failing = self.failing.insert(failing);
        if failing.since.elapsed() < NOTIFY_AFTER {
            return Ok(());
        }
        self.host
            .unstartable
            .send_modify(|all| drop(all.insert(self.id.clone(), failing.why.clone())));
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let message = format!(
            "The engine of {name} does not start and will be retried: {}",
            failing.why
        );
        if !failing.is_notified {
            self.host.record_event(cache, &message).await?;
            failing.is_notified = true;
        }
        // At each failure, as a change may have begun since the first.
        let note = |cache: &mut Cache| cache.note_unstartable(&message);
        Ok(self.host.change(cache, None, note).await?)
    }

    /// Retires the files of a replica that keeps ending at its start while its primary runs, once. They may be damaged.
    pub(crate) async fn empty_failing_replica(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let is_due = self
            .failing
            .as_ref()
            .is_some_and(|it| it.is_notified && !it.is_emptied);
        let primary = shard
            .primary_member()
            .filter(|_| is_due && shard.primary != Some(self.id.member));
        let Some(address) = primary.and_then(|primary| primary.address) else {
            return Ok(());
        };
        if !matches!(
            timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await,
            Ok(Ok(_))
        ) {
            return Ok(());
        }
        self.discard(&self.replaced("its engine did not start on it"))
            .await?;
        if let Some(failing) = &mut self.failing {
            (failing.is_emptied, failing.retries) = (true, 0);
        }
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let message = format!("The copy of {name} may be damaged, and is rebuilt from its primary");
        Ok(self.host.record_event(cache, &message).await?)
    }

    /// Forgets earlier failures once the engine has run for a while.
    pub(crate) fn note_running(&mut self) {
        self.host
            .unstartable
            .send_if_modified(|all| all.remove(&self.id).is_some());
        let runs = self.engine.as_ref().map(|engine| engine.since.elapsed());
        if runs.is_some_and(|runs| runs > STARTED_AFTER) {
            self.failing = None;
        }
    }

    fn given(
        &self,
        cache: &Cache,
        record: &MemberRecord,
    ) -> Result<AttemptedStartSettings, ReconcileError> {
        Ok(AttemptedStartSettings {
            directives: desired_config::directives(
                cache,
                &desired_config::group_settings(self.host.catalog.view(), cache)?,
            ),
            version: cache.settings.engine_version.clone(),
            restarts: record.restarts,
            incarnation: record.incarnation,
        })
    }
}

/// Why an engine that had just started has ended, if it ended by itself.
pub(crate) fn early_end(exit: &EngineExitKind, ran: Duration) -> Option<String> {
    let why = match exit {
        EngineExitKind::Crashed { exit, log_tail } => format!("{exit}: {}", last_words(log_tail)),
        EngineExitKind::NoSpace(_) => exit.to_string(),
        _ => return None,
    };
    (ran < STARTED_AFTER).then_some(why)
}

/// An error in the form shown to users, with only the last lines of an engine's log.
pub(crate) fn error_summary(error: &ReconcileError) -> String {
    match error {
        ReconcileError::Engine(EngineError::ExitedEarly { exit, log_tail }) => {
            format!("{exit}: {}", last_words(log_tail))
        }
        ReconcileError::Engine(EngineError::NotReady {
            waited_ms,
            phase,
            log_tail,
        }) => format!(
            "it is not ready after {waited_ms} ms ({phase}): {}",
            last_words(log_tail)
        ),
        other => other.to_string(),
    }
}

fn last_words(log: &str) -> String {
    let lines: Vec<&str> = log
        .lines()
        .map(str::trim)
        .filter(|l| !l.is_empty())
        .collect();
    let words = lines[lines.len().saturating_sub(LINES_MAX)..].join(" ");
    let skipped = words.chars().count().saturating_sub(CHARACTERS_MAX);
    words.chars().skip(skipped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_long_log_the_end_is_reported() {
        let log = "a\nb\n\n *** FATAL CONFIG FILE ERROR ***\nat line 3\n>>> 'x'\nBad directive\n";
        assert_eq!(last_words(log), "at line 3 >>> 'x' Bad directive");
        assert_eq!(
            last_words(&"é".repeat(1_000)).chars().count(),
            CHARACTERS_MAX
        );
        assert_eq!(last_words(""), "");
    }

    #[test]
    fn only_an_engine_that_ended_by_itself_soon_has_failed() {
        let crashed = EngineExitKind::Crashed {
            exit: String::from("exit status 1"),
            log_tail: String::from("Bad file format"),
        };
        let soon = Duration::from_secs(1);
        let reported = early_end(&crashed, soon);
        assert_eq!(reported.as_deref(), Some("exit status 1: Bad file format"));
        assert_eq!(early_end(&crashed, STARTED_AFTER), None);
        assert_eq!(early_end(&EngineExitKind::Killed, soon), None);
    }
}
