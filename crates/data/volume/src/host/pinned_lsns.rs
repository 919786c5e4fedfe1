//! The LSNs at which views read a volume. A hold retains the page versions at its LSN, and optionally the records after it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::protocol::{Lsn, VolumeId};
use crate::segment_rpc::{PinLsnRequest, PinRetentionScope};

/// How long page versions stay retained for a read view that does not renew its request.
pub(crate) const HELD_FOR: Duration = Duration::from_secs(60);

/// The LSNs that read views have pinned on one node, so that their page versions are retained.
#[derive(Default)]
pub(super) struct PinnedLsns(Mutex<BTreeMap<(VolumeId, u64), PinnedLsn>>);

struct PinnedLsn {
    at: Lsn,
    keeps: PinRetentionScope,
    until: Instant,
}

impl PinnedLsns {
    pub(super) fn take(&self, hold: PinLsnRequest) {
        let mut holds = self.0.lock().expect("no holder panics");
        match hold.at {
            Some(at) => {
                let until = Instant::now() + HELD_FOR;
                let held = holds.entry((hold.volume, hold.view)).or_insert(PinnedLsn {
                    at,
                    keeps: hold.keeps,
                    until,
                });
                // A renewal asks only to retain pages, but must not end an earlier request to retain records.
                if hold.keeps == PinRetentionScope::Records {
                    held.keeps = PinRetentionScope::Records;
                }
                (held.at, held.until) = (at, until);
            }
            None => drop(holds.remove(&(hold.volume, hold.view))),
        }
    }

    /// The lowest LSN after which a reader needs this volume's log records, if any. Records above it must not be coalesced into
    /// pages.
    pub(super) fn records_from(&self, volume: &VolumeId) -> Option<Lsn> {
        let held = self.held(volume);
        let of_records = held
            .iter()
            .filter(|(_, keeps)| *keeps == PinRetentionScope::Records);
        of_records.map(|(at, _)| *at).min()
    }

    /// The LSNs that a volume's read views have pinned.
    pub(super) fn points(&self, volume: &VolumeId) -> Vec<Lsn> {
        self.held(volume).into_iter().map(|(at, _)| at).collect()
    }

    fn held(&self, volume: &VolumeId) -> Vec<(Lsn, PinRetentionScope)> {
        let mut holds = self.0.lock().expect("no holder panics");
        let now = Instant::now();
        holds.retain(|_, held| held.until > now);
        let of_volume = holds.iter().filter(|((of, _), _)| of == volume);
        of_volume.map(|(_, held)| (held.at, held.keeps)).collect()
    }
}
