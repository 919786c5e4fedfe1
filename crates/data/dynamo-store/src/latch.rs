//! Latches: in-memory key locks, held from a write's evaluation until its Raft proposal ends.
//!
//! Owns who holds which key on this node. Nothing of it is on disk: a latch says nothing to other replicas.
//!
//! Invariant: a key's mutex is in the table while anyone holds it or waits for it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use xxhash_rust::xxh3::xxh3_64;

use crate::partition_spec::HashedItemKey;

/// The timeout for acquiring the in-memory locks on all of a request's keys.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The error when waiting for key latches times out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the keys were held by other writers for too long")]
pub struct LatchTimeout;

type LatchMutexMap = Mutex<HashMap<u64, Arc<AsyncMutex<()>>>>;

/// The in-memory key locks (latches) of one partition.
#[derive(Debug, Default)]
pub(crate) struct LatchTable {
    held: Arc<LatchMutexMap>,
}

/// An exclusive in-memory lock for evaluating writes to some keys. Held until their proposals are applied, or known to have
/// failed.
#[derive(Debug)]
pub struct Latch {
    // The mutex guards. They are declared first so that they drop first: each holds a reference to its mutex, which the cleanup
    // counts.
    guards: Vec<OwnedMutexGuard<()>>,
    entries: Vec<LatchMutexRef>,
}

/// A reference to the mutex that latches an item's key, kept by a request that holds the latch or waits for it.
#[derive(Debug)]
struct LatchMutexRef {
    hash: u64,
    mutex: Arc<AsyncMutex<()>>,
    held: Arc<LatchMutexMap>,
}

impl Drop for LatchMutexRef {
    fn drop(&mut self) {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        // Only the lock table and this entry still refer to the mutex. So nobody waits for it, and nobody can start to while the
        // table is locked.
        if Arc::strong_count(&self.mutex) == 2 {
            held.remove(&self.hash);
        }
    }
}

impl Drop for Latch {
    fn drop(&mut self) {
        self.guards.clear();
    }
}

impl LatchTable {
    pub(crate) async fn lock(&self, keys: &[HashedItemKey]) -> Result<Latch, LatchTimeout> {
        let mut hashes: Vec<u64> = keys.iter().map(|key| xxh3_64(&key.0)).collect();
        // Lock in sorted order to avoid deadlocks.
        hashes.sort_unstable();
        hashes.dedup();
        tokio::time::timeout(WAIT_MAX, self.lock_all(&hashes))
            .await
            .map_err(|_| LatchTimeout)
    }

    async fn lock_all(&self, hashes: &[u64]) -> Latch {
        let mut latch = Latch {
            guards: Vec::with_capacity(hashes.len()),
            entries: Vec::with_capacity(hashes.len()),
        };
        for hash in hashes {
            let entry = self.entry(*hash);
            let mutex = Arc::clone(&entry.mutex);
            latch.entries.push(entry);
            latch.guards.push(mutex.lock_owned().await);
        }
        latch
    }

    fn entry(&self, hash: u64) -> LatchMutexRef {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        LatchMutexRef {
            hash,
            mutex: Arc::clone(held.entry(hash).or_default()),
            held: Arc::clone(&self.held),
        }
    }
}

impl Latch {
    /// Whether the key may be written under this latch.
    pub(crate) fn covers(&self, key: &HashedItemKey) -> bool {
        let hash = xxh3_64(&key.0);
        self.entries.iter().any(|entry| entry.hash == hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> HashedItemKey {
        HashedItemKey(vec![n])
    }

    #[tokio::test]
    async fn a_key_has_one_holder_and_leaves_nothing_behind() {
        let table = Arc::new(LatchTable::default());
        let first = table.lock(&[key(2), key(1), key(1)]).await.unwrap();
        assert!(first.covers(&key(1)) && !first.covers(&key(3)));
        let other = table.lock(&[key(3)]).await.unwrap();
        let waits = {
            let table = Arc::clone(&table);
            tokio::spawn(async move { table.lock(&[key(1), key(2)]).await.unwrap() })
        };
        tokio::task::yield_now().await;
        assert!(!waits.is_finished());
        drop(first);
        drop(waits.await.unwrap());
        drop(other);
        assert!(table.held.lock().unwrap().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_and_is_forgotten() {
        let table = LatchTable::default();
        let first = table.lock(&[key(1)]).await.unwrap();
        assert_eq!(table.lock(&[key(1)]).await.unwrap_err(), LatchTimeout);
        drop(first);
        assert!(table.held.lock().unwrap().is_empty());
    }
}
