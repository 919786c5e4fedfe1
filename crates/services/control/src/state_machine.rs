//! The catalog as a Raft state machine: transactions in, outcomes and changes out.

use std::collections::VecDeque;
use std::sync::Mutex;

use quorate_base::Revision;
use quorate_consensus::InMemoryStateMachine;

use crate::key_value_map::{CatalogKeyValueMap, KeyChange, TxnOutcome};
use crate::local_catalog_copy::View;
use crate::messages::WatchResponse;
use crate::txn::Txn;

/// The number of changes kept for watches. A watcher that lags further gets the whole catalog.
const CHANGES_KEPT_MAX: usize = 4_096;
/// Version of the snapshot's encoding: postcard of `CatalogKeyValueMap`.
const SNAPSHOT_FORMAT: u8 = 1;

/// A voter's copy of the catalog.
#[derive(Default)]
pub(crate) struct CatalogStateMachine {
    view: View,
    recent: Mutex<RecentCatalogChanges>,
}

/// The catalog's most recent changes, kept for watchers, and the revision above which none is missing.
#[derive(Default)]
struct RecentCatalogChanges {
    complete_above: Revision,
    changes: VecDeque<(Revision, KeyChange)>,
}

impl CatalogStateMachine {
    pub(crate) fn view(&self) -> &View {
        &self.view
    }

    /// The catalog's changes after the revision `since`, for a watcher. Returns the whole catalog if those changes are no longer
    /// kept.
    pub(crate) fn changes_since(&self, since: Revision) -> WatchResponse {
        // Read the revision first, so that later changes are delivered twice rather than missed.
        let revision = self.view.revision();
        let recent = self.recent.lock().expect("no holder of the lock panics");
        if since < recent.complete_above {
            // Release the lock on recent changes before reading the catalog view. `apply` locks them in the opposite order, so
            // holding it could deadlock.
            drop(recent);
            return WatchResponse::Whole(self.view.snapshot());
        }
        let first = recent
            .changes
            .partition_point(|(revision, _)| *revision <= since);
        let changes: Vec<KeyChange> = recent
            .changes
            .range(first..)
            .map(|(_, change)| change.clone())
            .collect();
        WatchResponse::Changes(revision, changes)
    }

    fn remember(&self, revision: Revision, changes: Vec<KeyChange>) {
        let mut recent = self.recent.lock().expect("no holder of the lock panics");
        recent
            .changes
            .extend(changes.into_iter().map(|change| (revision, change)));
        while recent.changes.len() > CHANGES_KEPT_MAX {
            if let Some((dropped, _)) = recent.changes.pop_front() {
                recent.complete_above = dropped;
            }
        }
    }
}

impl InMemoryStateMachine for CatalogStateMachine {
    fn apply(&self, index: u64, command: &[u8]) -> Vec<u8> {
        let revision = Revision(index);
        let outcome = match postcard::from_bytes::<Txn>(command) {
            // Record the change before notifying, so that a woken watcher finds it.
            Ok(txn) => self
                .view
                .apply(revision, &txn, |changes| self.remember(revision, changes)),
            Err(_) => {
                self.view.advance(revision);
                TxnOutcome::Conflict(String::from("(a transaction that this build cannot read)"))
            }
        };
        postcard::to_vec(&outcome).expect("outcomes are plain data")
    }

    fn advance(&self, index: u64) {
        self.view.advance(Revision(index));
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = vec![SNAPSHOT_FORMAT];
        postcard::to_extend(&self.view.snapshot(), &mut bytes).expect("the catalog is plain data");
        bytes
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), String> {
        let store: CatalogKeyValueMap = match snapshot.split_first() {
            Some((&SNAPSHOT_FORMAT, rest)) => {
                postcard::from_bytes(rest).map_err(|e| e.to_string())?
            }
            other => {
                return Err(format!(
                    "snapshot format {:?} is unknown",
                    other.map(|o| o.0)
                ));
            }
        };
        let mut recent = self.recent.lock().expect("no holder of the lock panics");
        *recent = RecentCatalogChanges {
            complete_above: store.revision(),
            changes: VecDeque::new(),
        };
        self.view.replace(store);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_watcher_that_needs_the_whole_catalog_does_not_block_commits() {
        let machine = Arc::new(CatalogStateMachine::default());
        machine.advance(1);
        machine.restore(&machine.snapshot()).unwrap();
        let (done, finished) = mpsc::channel();
        let voter = machine.clone();
        let commits = std::thread::spawn(move || {
            let command = postcard::to_vec(&Txn::new()).unwrap();
            for index in 2..50_000 {
                voter.apply(index, &command);
            }
        });
        std::thread::spawn(move || {
            while !commits.is_finished() {
                let answer = machine.changes_since(Revision(0));
                assert!(matches!(answer, WatchResponse::Whole(_)));
            }
            done.send(machine.view().revision()).unwrap();
        });
        assert_eq!(
            finished.recv_timeout(Duration::from_secs(30)),
            Ok(Revision(49_999))
        );
    }
}
