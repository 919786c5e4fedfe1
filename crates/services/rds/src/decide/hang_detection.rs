//! Tells a hung engine from a busy one (`docs/design/region.md`).

use std::time::Duration;

use quorate_engines::OsThreadStates;

/// The time between two probes of an engine. Probes are counted, and not seconds: a host that was paused has seen nothing.
pub const PROBE_EVERY: Duration = Duration::from_secs(4);
const PROBES_OF_WRITER: u32 = 4;
/// No client's write waits for a follower for long, so it gets a minute.
const PROBES_OF_FOLLOWER: u32 = 15;

/// One probe of an engine that has not simply answered.
#[derive(Debug, Clone, Copy, Default)]
pub struct EngineHangSymptoms {
    /// Whether the administrator's open connection got any answer.
    pub answers_ping: bool,
    /// Whether a new connection got any answer, a refusal included.
    pub answers_login: bool,
    /// Whether a follower has whole records to replay, waits for nothing, and has replayed none since the last probe.
    pub is_replay_stuck: bool,
    /// The states of the engine's threads.
    pub vitals: OsThreadStates,
    /// Whether the engine's files are on a volume, which it may have to wait for without being at fault.
    pub is_on_volume: bool,
    /// Whether the engine is to end anyway, as for a reboot.
    pub is_to_end: bool,
    /// Whether the engine takes writes.
    pub writes: bool,
}

/// Whether a probe has found no progress at all.
#[must_use]
pub fn is_stalled(facts: EngineHangSymptoms) -> bool {
    let sleeps = !facts.answers_login && !facts.vitals.is_working && !facts.is_on_volume;
    facts.vitals.is_main_stopped
        || (facts.is_replay_stuck
            && !facts.is_on_volume
            && (facts.vitals.is_any_stopped || !facts.vitals.is_working))
        || (!facts.answers_ping && (facts.vitals.is_any_stopped || facts.is_to_end || sleeps))
}

/// Whether an engine that was stalled at this many probes in a row is killed.
#[must_use]
pub fn is_hung(facts: EngineHangSymptoms, stalled_probes: u32) -> bool {
    let is_urgent = facts.writes || facts.is_to_end;
    stalled_probes
        >= if is_urgent {
            PROBES_OF_WRITER
        } else {
            PROBES_OF_FOLLOWER
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_a_stall_only_without_a_reason_for_it() {
        type Change = fn(&mut EngineHangSymptoms);
        let cases: [(&str, Change, bool); 10] = [
            (
                "a replay that sleeps",
                |it| (it.answers_ping, it.is_replay_stuck) = (true, true),
                true,
            ),
            (
                "a replay that works on one record",
                |it| {
                    (it.answers_ping, it.is_replay_stuck, it.vitals.is_working) = (true, true, true)
                },
                false,
            ),
            ("a deadlock", |_| {}, true),
            (
                "a lock queue, or no free connection",
                |it| it.answers_login = true,
                false,
            ),
            (
                "a saturated disk or processor",
                |it| it.vitals.is_working = true,
                false,
            ),
            (
                "a volume without its quorum",
                |it| it.is_on_volume = true,
                false,
            ),
            (
                "a stopped process in the way",
                |it| (it.answers_login, it.vitals.is_any_stopped) = (true, true),
                true,
            ),
            (
                "a stopped process of one client",
                |it| (it.answers_ping, it.vitals.is_any_stopped) = (true, true),
                false,
            ),
            (
                "a stopped postmaster",
                |it| (it.answers_ping, it.vitals.is_main_stopped) = (true, true),
                true,
            ),
            (
                "a reboot of a spinning engine",
                |it| (it.is_to_end, it.vitals.is_working) = (true, true),
                true,
            ),
        ];
        for (case, change, expected) in cases {
            let mut facts = EngineHangSymptoms::default();
            change(&mut facts);
            assert_eq!(is_stalled(facts), expected, "{case}");
        }
    }

    #[test]
    fn a_writer_is_killed_sooner_than_a_follower() {
        let follower = EngineHangSymptoms::default();
        let writer = EngineHangSymptoms {
            writes: true,
            ..follower
        };
        assert!(!is_hung(writer, 3) && is_hung(writer, 4));
        assert!(!is_hung(follower, 14) && is_hung(follower, 15));
    }
}
