//! Decides the next step of a follower that has no replication stream.
//!
//! Invariants
//! - A silent source may be lost for good, leaving this follower as the last copy. So its data stays, and its engine keeps running,
//!   until a fresh copy is complete. Only a source that serves can be copied.
//! - The data of a follower that streams is not replaced.

use std::time::{Duration, Instant};

/// How long a follower may be without a stream before a fresh copy is begun.
pub const STREAM_TIMEOUT: Duration = Duration::from_secs(12);

/// The number of consecutive polls that must find a stream. An engine that is ahead of its upstream cannot follow it, but streams
/// briefly at each attempt.
const LASTING: u8 = 3;

/// Tracks a follower's replication stream across polls.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplicationStreamMonitor {
    polls_with_stream: u8,
    silent_since: Option<Instant>,
}

impl ReplicationStreamMonitor {
    /// Records one poll. Returns whether the stream is stable, and how long there has been no stable one.
    pub fn poll(&mut self, streaming: bool, has_upstream: bool, now: Instant) -> (bool, Duration) {
        self.polls_with_stream = if streaming {
            self.polls_with_stream.saturating_add(1)
        } else {
            0
        };
        let streams = self.polls_with_stream >= LASTING;
        if streams || !has_upstream {
            self.silent_since = None;
            return (streams, Duration::ZERO);
        }
        let since = *self.silent_since.get_or_insert(now);
        (streams, now.saturating_duration_since(since))
    }

    /// Resets the stream's timeout, because the engine has just started.
    pub fn started(&mut self) {
        *self = ReplicationStreamMonitor::default();
    }
}

/// The state of a fresh copy of the upstream's data, made to replace a follower's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecopyState {
    /// No base backup to replace the follower's data exists, or only one from an older source or epoch.
    None,
    /// The base backup that will replace the follower's data is being made.
    Growing,
    /// The base backup that will replace the follower's data is complete.
    Whole,
}

/// The agent's observations of a follower's stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecopyInputs {
    /// Whether the follower receives its upstream's log.
    pub streams: bool,
    /// Whether the catalog names a primary for this standby or replica to replicate from.
    pub has_upstream: bool,
    /// How long the follower has been without a replication stream.
    pub silent_for: Duration,
    /// The progress of the base backup that would replace the follower's data.
    pub fresh: RecopyState,
}

/// Whether a standby or replica keeps its data, or replaces it with a fresh base backup because it gets no replication stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecopyDecision {
    /// No action is needed.
    Keep,
    /// Start a fresh base backup beside the follower's existing data.
    Copy,
    /// Remove the fresh base backup, because the follower streams again with its existing data.
    Discard,
    /// Replace the follower's existing data with the fresh base backup.
    Take,
}

/// Decides whether to start, discard or switch to a follower's fresh copy.
#[must_use]
pub fn decide_stream(facts: RecopyInputs) -> RecopyDecision {
    let does = facts.streams || !facts.has_upstream;
    match facts.fresh {
        RecopyState::None if !does && facts.silent_for >= STREAM_TIMEOUT => RecopyDecision::Copy,
        RecopyState::None => RecopyDecision::Keep,
        _ if does => RecopyDecision::Discard,
        RecopyState::Growing => RecopyDecision::Keep,
        RecopyState::Whole => RecopyDecision::Take,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SILENT: RecopyInputs = RecopyInputs {
        streams: false,
        has_upstream: true,
        silent_for: STREAM_TIMEOUT,
        fresh: RecopyState::None,
    };

    /// Feeds a `ReplicationStreamMonitor` polls one second apart, each saying whether the follower streams. Returns whether the stream is
    /// stable, and how long it has not been.
    fn watched(polls: impl IntoIterator<Item = bool>) -> (bool, Duration) {
        let mut watch = ReplicationStreamMonitor::default();
        let mut now = Instant::now();
        let mut last = (false, Duration::ZERO);
        for streaming in polls {
            last = watch.poll(streaming, true, now);
            now += Duration::from_secs(1);
        }
        last
    }

    #[test]
    fn brief_streaming_counts_as_silence() {
        let polls = (0..14).map(|poll| poll % 3 != 0);
        assert_eq!(watched(polls), (false, Duration::from_secs(13)));
        assert_eq!(watched([false, true, true, true]), (true, Duration::ZERO));
        let broken = [true, true, true, true, false, true];
        assert_eq!(watched(broken), (false, Duration::from_secs(1)));
    }

    #[test]
    fn a_silent_follower_is_copied_afresh_and_then_replaced() {
        assert_eq!(decide_stream(SILENT), RecopyDecision::Copy);
        for (fresh, step) in [
            (RecopyState::Growing, RecopyDecision::Keep),
            (RecopyState::Whole, RecopyDecision::Take),
        ] {
            assert_eq!(decide_stream(RecopyInputs { fresh, ..SILENT }), step);
        }
        let briefly = RecopyInputs {
            silent_for: Duration::from_secs(11),
            ..SILENT
        };
        assert_eq!(decide_stream(briefly), RecopyDecision::Keep);
    }

    #[test]
    fn a_copy_is_replaced_by_nothing_but_a_whole_one_and_never_while_it_does() {
        for fresh in [RecopyState::None, RecopyState::Growing, RecopyState::Whole] {
            for (streams, has_upstream) in [(true, true), (false, false), (true, false)] {
                let facts = RecopyInputs {
                    streams,
                    has_upstream,
                    fresh,
                    ..SILENT
                };
                let step = decide_stream(facts);
                assert!(
                    matches!(step, RecopyDecision::Keep | RecopyDecision::Discard),
                    "{facts:?}"
                );
            }
        }
    }
}
