//! Item images after in-flight writes, so that writes to one item can be pipelined.
//!
//! A pipelined write is correct only if its predecessor comes first in the log and is not lost alone. The caller ensures that: it
//! proposes in the order of evaluation, within one term of the leader, in which a lost command takes all later ones with it. The
//! *epoch* names that term; images from other terms are ignored.
//!
//! Invariant: an in-flight write's image stays registered until its command is applied or its leader term is known to be over.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::partition_spec::HashedItemKey;
use crate::serde_byte_string::SerdeByteString;

/// The state that an item will have once its newest in-flight write is applied.
#[derive(Debug, Clone)]
pub(crate) struct InFlightWriteImage {
    serial: u64,
    pub(crate) epoch: u64,
    /// The revision of the index definitions when the in-flight write was evaluated.
    pub(crate) revision: u32,
    /// The encoded item after the in-flight write; none if the item will not exist then.
    pub(crate) stored: Option<SerdeByteString>,
}

/// For each item of a partition with uncommitted writes, the state that it will have once they are applied.
#[derive(Debug, Default)]
pub(crate) struct PendingItemImages {
    by_key: Mutex<HashMap<Vec<u8>, InFlightWriteImage>>,
    serial: AtomicU64,
}

impl PendingItemImages {
    fn held(&self) -> MutexGuard<'_, HashMap<Vec<u8>, InFlightWriteImage>> {
        self.by_key.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn of(&self, key: &HashedItemKey) -> Option<InFlightWriteImage> {
        self.held().get(&key.0).cloned()
    }

    pub(crate) fn expect(
        self: &Arc<Self>,
        key: &HashedItemKey,
        epoch: u64,
        revision: u32,
        stored: Option<SerdeByteString>,
    ) -> PipelinedWriteGuard {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        let image = InFlightWriteImage {
            serial,
            epoch,
            revision,
            stored,
        };
        self.held().insert(key.0.clone(), image);
        PipelinedWriteGuard {
            images: self.clone(),
            key: key.0.clone(),
            serial,
        }
    }
}

/// A guard for a pipelined write. While it lives, later writes of the item are evaluated against that write's result.
#[derive(Debug)]
pub struct PipelinedWriteGuard {
    images: Arc<PendingItemImages>,
    key: Vec<u8>,
    serial: u64,
}

impl Drop for PipelinedWriteGuard {
    fn drop(&mut self) {
        let mut held = self.images.held();
        if held.get(&self.key).is_some_and(|i| i.serial == self.serial) {
            held.remove(&self.key);
        }
    }
}
