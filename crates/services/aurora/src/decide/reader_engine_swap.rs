//! Decides when a MySQL reader starts a replacement engine on a newer snapshot (view) of the volume, and when its old engine stops.

use std::time::Duration;

/// The backoff after a reader's replacement engine has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// The minimum time to drain a replaced engine. Gateways that lag behind the catalog may still open connections to the former
/// engine.
const DRAIN_MIN: Duration = Duration::from_secs(3);

/// The inputs for deciding whether a reader starts a replacement engine.
#[derive(Debug, Clone, Copy)]
pub struct ReaderEngineSwapInputs {
    /// The size of the reader's locally written pages (its overlay).
    pub overlay_bytes: u64,
    /// The size of the reader's locally written pages (its overlay) when the current engine took over from the previous one.
    pub first_bytes: u64,
    /// The limit on the reader's locally written pages: the setting `aurora_overlay_bytes`.
    pub bytes_max: u64,
    /// The time since a replacement engine of this reader last failed.
    pub since_failure: Option<Duration>,
}

/// Whether a reader should start a replacement engine. Recovery alone may fill a small overlay (the locally written pages), and
/// the next engine's too. So the overlay must also have grown.
#[must_use]
pub fn is_successor_due(facts: ReaderEngineSwapInputs) -> bool {
    facts.overlay_bytes > facts.bytes_max.max(facts.first_bytes + facts.bytes_max / 2)
        && facts.since_failure.is_none_or(|time| time > RETRY_AFTER)
}

/// The observed state of a draining engine, which gets no new connections.
#[derive(Debug, Clone, Copy)]
pub struct DrainingEngineState {
    /// The time since the catalog switched the reader to its replacement engine.
    pub elapsed: Duration,
    /// How long idle sessions may stay on the draining engine: the setting `aurora_drain_ms`.
    pub drain_time: Duration,
    /// Whether a user is still connected to the reader's draining engine.
    pub has_clients: bool,
    /// Whether the engine has stopped replicating from a running writer.
    pub is_stale: bool,
    /// Whether the disk has space for the engine's locally written pages to grow.
    pub has_disk_space: bool,
}

/// The next step for a draining engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineDrainStep {
    /// Leave the draining engine's sessions alone.
    Wait,
    /// Close the sessions that are between transactions.
    CloseIdle,
    /// Stop the draining engine, even if it still has sessions.
    End,
}

/// Decides the next step for a draining engine.
#[must_use]
pub fn decide_drain(facts: DrainingEngineState) -> EngineDrainStep {
    if facts.elapsed < DRAIN_MIN {
        EngineDrainStep::Wait
    } else if !facts.has_clients || facts.is_stale || !facts.has_disk_space {
        EngineDrainStep::End
    } else if facts.elapsed > facts.drain_time {
        EngineDrainStep::CloseIdle
    } else {
        EngineDrainStep::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_starts_when_it_would_shrink_a_full_overlay() {
        for (overlay_bytes, first_bytes, failed_s, expected) in [
            (100, 0, None, false),
            (101, 0, None, true),
            (160, 120, None, false),
            (171, 120, None, true),
            (500, 0, Some(5), false),
            (500, 0, Some(31), true),
        ] {
            let facts = ReaderEngineSwapInputs {
                overlay_bytes,
                first_bytes,
                bytes_max: 100,
                since_failure: failed_s.map(Duration::from_secs),
            };
            assert_eq!(is_successor_due(facts), expected, "{facts:?}");
        }
    }

    #[test]
    fn sessions_are_cut_only_on_stale_data_or_a_full_disk() {
        for (elapsed_s, has_clients, is_stale, has_disk_space, expected) in [
            (1, false, false, true, EngineDrainStep::Wait),
            (9, false, false, true, EngineDrainStep::End),
            (9, true, false, true, EngineDrainStep::Wait),
            (9, true, true, true, EngineDrainStep::End),
            (9, true, false, false, EngineDrainStep::End),
            (61, true, false, true, EngineDrainStep::CloseIdle),
        ] {
            let facts = DrainingEngineState {
                elapsed: Duration::from_secs(elapsed_s),
                drain_time: Duration::from_secs(60),
                has_clients,
                is_stale,
                has_disk_space,
            };
            assert_eq!(decide_drain(facts), expected, "{facts:?}");
        }
    }
}
