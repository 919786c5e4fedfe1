//! Ranges of a global table's item keys. A range means the same in every region, whatever that region's partition boundaries.

use serde::{Deserialize, Serialize};

use crate::partition_spec::{HashRange, HashedItemKey};

/// A non-empty range of a global table's item keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalTableKeyRange {
    pub(super) from: HashedItemKey,
    /// The range's exclusive end; none at the table's end.
    pub(super) to: Option<HashedItemKey>,
}

/// One page of results from a scan of a range of item keys, with the part of the range that is still unread.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPage<T> {
    /// The page's results, in key order.
    pub found: Vec<T>,
    /// The unread remainder of the range.
    pub rest: Option<GlobalTableKeyRange>,
}

impl From<HashRange> for GlobalTableKeyRange {
    fn from(range: HashRange) -> GlobalTableKeyRange {
        let key = |position: u64| HashedItemKey(position.to_be_bytes().to_vec());
        GlobalTableKeyRange {
            from: key(range.first),
            to: range.last.checked_add(1).map(key),
        }
    }
}

impl From<HashedItemKey> for GlobalTableKeyRange {
    fn from(key: HashedItemKey) -> GlobalTableKeyRange {
        GlobalTableKeyRange {
            to: Some(HashedItemKey([&key.0[..], &[0]].concat())),
            from: key,
        }
    }
}

impl GlobalTableKeyRange {
    /// The hash position at which the key range begins.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.from.position()
    }

    /// The part of this range from `key` on, if any.
    pub(super) fn starting_at(&self, key: HashedItemKey) -> Option<GlobalTableKeyRange> {
        let from = key.max(self.from.clone());
        self.to
            .as_ref()
            .is_none_or(|to| from < *to)
            .then(|| GlobalTableKeyRange {
                from,
                to: self.to.clone(),
            })
    }

    /// The intersection with a partition's hash range.
    pub(super) fn within(&self, range: HashRange) -> Option<GlobalTableKeyRange> {
        let own = GlobalTableKeyRange::from(range);
        let to = [self.to.clone(), own.to].into_iter().flatten().min();
        GlobalTableKeyRange { from: own.from, to }.starting_at(self.from.clone())
    }
}
