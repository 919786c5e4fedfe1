//! The keys that a catalog view's latest changes wrote, so that readers need not compare whole tables.

use std::collections::{BTreeSet, VecDeque};

use quorate_base::Revision;

use crate::key_value_map::KeyChange;
use crate::record::Record;

/// The maximum number of recently changed keys that a catalog view remembers. A reader that lags further rereads everything.
const KEYS_MAX: usize = 4_096;

#[derive(Default)]
pub(crate) struct ChangedKeyLog {
    complete_above: Revision,
    keys: VecDeque<(Revision, String)>,
}

impl ChangedKeyLog {
    pub(crate) fn starting_at(revision: Revision) -> ChangedKeyLog {
        ChangedKeyLog {
            complete_above: revision,
            keys: VecDeque::new(),
        }
    }

    pub(crate) fn append(&mut self, revision: Revision, changes: &[KeyChange]) {
        self.keys
            .extend(changes.iter().map(|change| (revision, change.key.clone())));
        let surplus = self.keys.len().saturating_sub(KEYS_MAX);
        if let Some((dropped, _)) = self.keys.drain(..surplus).next_back() {
            self.complete_above = dropped;
        }
    }

    /// The keys written after `revision`, with repetitions; none if the log does not reach back so far.
    pub(crate) fn since(&self, revision: Revision) -> Option<impl Iterator<Item = &str>> {
        let newer = self
            .keys
            .iter()
            .rev()
            .take_while(move |(at, _)| *at > revision);
        (revision >= self.complete_above).then(|| newer.map(|(_, key)| key.as_str()))
    }
}

/// The catalog keys that were written or removed since some revision.
#[derive(Debug)]
pub struct ChangedKeys(pub(crate) BTreeSet<String>);

impl ChangedKeys {
    /// The ids of the changed records of one table.
    pub fn ids<R: Record>(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|key| id_in::<R>(key))
    }
}

pub(crate) fn id_in<R: Record>(key: &str) -> Option<&str> {
    key.strip_prefix(R::TABLE)?.strip_prefix('/')
}
