//! Ranges of a global table's item keys. A range means the same in every region, whatever that region's partition boundaries.

use serde::{Deserialize, Serialize};

use crate::partition_spec::{HashRange, HashedItemKey};

/// A non-empty range of a global table's item keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySpan {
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
    pub rest: Option<KeySpan>,
}

impl From<HashRange> for KeySpan {
    fn from(range: HashRange) -> KeySpan {
        let key = |position: u64| HashedItemKey(position.to_be_bytes().to_vec());
        KeySpan {
            from: key(range.first),
            to: range.last.checked_add(1).map(key),
        }
    }
}

impl From<HashedItemKey> for KeySpan {
    fn from(key: HashedItemKey) -> KeySpan {
        KeySpan {
            to: Some(HashedItemKey([&key.0[..], &[0]].concat())),
            from: key,
        }
    }
}

impl KeySpan {
    /// The hash position at which the key range begins.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.from.position()
    }

    /// The part of this range from `key` on, if any.
    pub(super) fn starting_at(&self, key: HashedItemKey) -> Option<KeySpan> {
        let from = key.max(self.from.clone());
        self.to
            .as_ref()
            .is_none_or(|to| from < *to)
            .then(|| KeySpan {
                from,
                to: self.to.clone(),
            })
    }

    /// The intersection with a partition's hash range.
    pub(super) fn within(&self, range: HashRange) -> Option<KeySpan> {
        let own = KeySpan::from(range);
        let to = [self.to.clone(), own.to].into_iter().flatten().min();
        KeySpan { from: own.from, to }.starting_at(self.from.clone())
    }
}
