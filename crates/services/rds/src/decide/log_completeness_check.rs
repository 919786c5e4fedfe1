//! Whether a copy would recover with all that it had acknowledged (`docs/design/damage.md`).

use std::fmt;

use quorate_integrity::RecoverableLogEnd;

/// The evidence about a copy's log before its engine starts.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogCompletenessEvidence {
    /// How far recovery would get, by the checksums; none if the files do not tell.
    pub scan: Option<RecoverableLogEnd>,
    /// A position that this copy's log is known to have reached.
    pub flushed: Option<u64>,
    /// Whether a standby's relay log ends before a transaction that it had received.
    pub lacks_received: bool,
    /// Whether the log ends before what was archived from it.
    pub is_behind_archive: bool,
    /// Whether the log ends before that of the standby in sync.
    pub is_behind_standby: bool,
    /// Whether another copy has every acknowledged commit, and can take this one's place.
    pub has_other_copy: bool,
}

/// The evidence that a copy would recover short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncompleteLogEvidence {
    /// Its intact log ends this many bytes before a position that it had flushed.
    BeforeFlushed(u64),
    /// Its relay log has lost its end.
    BeforeReceived,
    /// Its intact log ends before the archived log.
    BeforeArchive,
    /// Its intact log ends before the standby's.
    BeforeStandby,
    /// Intact records follow a bad one.
    Hole,
}

impl fmt::Display for IncompleteLogEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IncompleteLogEvidence::BeforeFlushed(bytes) => write!(
                f,
                "at least the last {bytes} bytes of its log cannot be replayed"
            ),
            IncompleteLogEvidence::BeforeReceived => {
                f.write_str("its relay log lacks transactions that it had received")
            }
            IncompleteLogEvidence::BeforeArchive => {
                f.write_str("its log ends before the archived log")
            }
            IncompleteLogEvidence::BeforeStandby => {
                f.write_str("its log ends before the standby's")
            }
            IncompleteLogEvidence::Hole => {
                f.write_str("its log has a bad record, with intact ones after it")
            }
        }
    }
}

/// Decides whether a copy would lack acknowledged commits after its recovery.
#[must_use]
pub fn decide_shortfall(facts: LogCompletenessEvidence) -> Option<IncompleteLogEvidence> {
    let missing = facts.scan.zip(facts.flushed);
    match missing.map(|(scan, flushed)| flushed.saturating_sub(scan.end)) {
        Some(bytes @ 1..) => Some(IncompleteLogEvidence::BeforeFlushed(bytes)),
        _ if facts.lacks_received => Some(IncompleteLogEvidence::BeforeReceived),
        _ if facts.is_behind_archive => Some(IncompleteLogEvidence::BeforeArchive),
        _ if facts.is_behind_standby => Some(IncompleteLogEvidence::BeforeStandby),
        // A hole beyond all that is known as flushed may be a torn write, which nobody had acknowledged. That doubt is worth a
        // rebuild, but must not stop an only copy after every power cut. A copy that has never run has acknowledged nothing, and
        // the next one would look the same.
        _ => (has_hole(facts) && facts.has_other_copy && facts.flushed.is_some())
            .then_some(IncompleteLogEvidence::Hole),
    }
}

/// Whether to fill a log up from the archive. The archive lacks the last seconds, so it is no match for another copy, unless the
/// log's own end is still there.
#[must_use]
pub fn is_mended_from_archive(facts: LogCompletenessEvidence) -> bool {
    has_hole(facts) || !facts.has_other_copy
}

fn has_hole(facts: LogCompletenessEvidence) -> bool {
    facts.scan.is_some_and(|scan| scan.has_hole)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(end: u64, has_hole: bool, has_other_copy: bool) -> LogCompletenessEvidence {
        LogCompletenessEvidence {
            scan: Some(RecoverableLogEnd { end, has_hole }),
            flushed: Some(100),
            has_other_copy,
            ..LogCompletenessEvidence::default()
        }
    }

    #[test]
    fn a_log_is_short_by_what_was_flushed_or_by_a_hole_that_another_copy_covers() {
        for (facts, shortfall, is_mended) in [
            (facts(100, false, true), None, false),
            (
                facts(60, false, true),
                Some(IncompleteLogEvidence::BeforeFlushed(40)),
                false,
            ),
            (
                facts(60, true, true),
                Some(IncompleteLogEvidence::BeforeFlushed(40)),
                true,
            ),
            (
                facts(60, false, false),
                Some(IncompleteLogEvidence::BeforeFlushed(40)),
                true,
            ),
            (
                facts(120, true, true),
                Some(IncompleteLogEvidence::Hole),
                true,
            ),
            (facts(120, true, false), None, true),
        ] {
            assert_eq!(decide_shortfall(facts), shortfall, "{facts:?}");
            assert_eq!(is_mended_from_archive(facts), is_mended, "{facts:?}");
        }
    }

    #[test]
    fn other_copies_testify_without_a_flushed_position() {
        let unknown = LogCompletenessEvidence::default();
        let archive = LogCompletenessEvidence {
            is_behind_archive: true,
            ..unknown
        };
        let standby = LogCompletenessEvidence {
            is_behind_standby: true,
            ..unknown
        };
        let fresh = LogCompletenessEvidence {
            flushed: None,
            ..facts(60, true, true)
        };
        assert_eq!(decide_shortfall(unknown), None);
        assert_eq!(decide_shortfall(fresh), None);
        assert_eq!(
            decide_shortfall(archive),
            Some(IncompleteLogEvidence::BeforeArchive)
        );
        assert_eq!(
            decide_shortfall(standby),
            Some(IncompleteLogEvidence::BeforeStandby)
        );
    }
}
