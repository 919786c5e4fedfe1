//! One partition's part of a distributed transaction: the locked keys and their pending writes.
//!
//! Owns the locks. Must not know the transaction's coordinator.
//!
//! Invariant: while a transaction is prepared its items do not change, so what was evaluated stays true.

use crate::error::{ItemWriteRejection, StoreError};
use crate::global_table::VersionPaxosMetadata;
use crate::key_layout::{self, TableRowKind};
use crate::latch::Latch;
use crate::partition::Partition;
use crate::partition_spec::{TxnId, position_of};
use crate::raft_log_entry::{
    ApplyOutcome, PartitionRaftLogEntry, PrepareTransactionEntry, StoredPreparedTransaction,
};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;
use crate::write::{ItemWriteResponse, WriteOp};
use crate::write_batch::StagedWriteBatch;
use crate::write_evaluation::{ItemEvaluationResult, WriteBaseImage, WriteEvalContext};

/// The result of evaluating a transaction's operations on one partition, in the prepare phase of two-phase commit.
#[derive(Debug)]
pub struct PrepareOutcome {
    /// The Raft log entry to propose. The in-memory key latch may be released once it is applied, because the transaction's stored
    /// locks then hold.
    pub effect: Vec<u8>,
    /// The answer of each operation, once the transaction is committed.
    pub answers: Vec<ItemWriteResponse>,
}

/// A transaction that is prepared on this partition, and holds locks on its items until it commits or aborts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreparedTransactionLocks {
    /// The transaction's id.
    pub txn: TxnId,
    /// When the transaction was prepared on this partition, in Unix milliseconds.
    pub at_ms: u64,
    /// The number of keys that the transaction has locked in this partition.
    pub keys: usize,
}

impl Partition {
    /// Evaluates a transaction's operations on this partition, for the prepare phase of two-phase commit. Each operation must have
    /// a different key.
    ///
    /// # Errors
    /// A list with one element for each operation: its error if it was refused, else none.
    pub fn prepare(
        &self,
        now_ms: u64,
        txn: TxnId,
        ops: &[WriteOp],
        latch: &Latch,
    ) -> Result<PrepareOutcome, Vec<Option<ItemWriteRejection>>> {
        let state = self.inner.serving();
        let state = state.map_err(|error| vec![Some(ItemWriteRejection::Store(error))])?;
        let evaluation = WriteEvalContext {
            inner: &self.inner,
            state: &state,
            now_ms,
            own: Some(txn),
            basis: WriteBaseImage::Stored,
        };
        let results: Vec<_> = ops.iter().map(|op| evaluation.run(op, latch)).collect();
        if results.iter().any(Result::is_err) {
            return Err(results.into_iter().map(Result::err).collect());
        }
        let mut record = StoredPreparedTransaction {
            at_ms: now_ms,
            writes: Vec::with_capacity(ops.len()),
            keys: Vec::with_capacity(ops.len()),
        };
        let mut answers = Vec::with_capacity(ops.len());
        for ItemEvaluationResult { key, write, answer } in results.into_iter().flatten() {
            record.keys.push(SerdeByteString(key.0));
            record.writes.extend(write);
            answers.push(answer);
        }
        let effect =
            PartitionRaftLogEntry::Prepare(PrepareTransactionEntry { txn, record }).encode();
        Ok(PrepareOutcome { effect, answers })
    }

    /// Transactions that were prepared before `before_ms` and have not ended: whoever prepared them may be gone.
    ///
    /// # Errors
    /// When the store failed.
    pub fn locks(&self, before_ms: u64) -> Result<Vec<PreparedTransactionLocks>, StoreError> {
        self.inner.serving()?;
        let prefix = key_layout::transactions(self.inner.id);
        let mut locks = Vec::new();
        for row in self.inner.shared.rows.prefix(&prefix) {
            let (key, value) = self
                .inner
                .poison_on_error(row.into_inner().map_err(StoreError::from))?;
            let record: StoredPreparedTransaction = self
                .inner
                .poison_on_error(value_encoding::decode(&value, "transaction"))?;
            if record.at_ms < before_ms {
                locks.push(PreparedTransactionLocks {
                    txn: self.inner.poison_on_error(txn_of(&key))?,
                    at_ms: record.at_ms,
                    keys: record.keys.len(),
                });
            }
        }
        Ok(locks)
    }
}

/// Extracts the transaction id from the storage key of a prepared transaction.
pub(crate) fn txn_of(row: &[u8]) -> Result<TxnId, StoreError> {
    let id = row.last_chunk().ok_or(StoreError::Damaged("transaction"))?;
    Ok(TxnId(u128::from_be_bytes(*id)))
}

impl StagedWriteBatch<'_> {
    fn lock_row(&self, key: &SerdeByteString) -> Vec<u8> {
        key_layout::row(self.spec().table, TableRowKind::Locks, &key.0)
    }

    pub(crate) fn apply_prepare(
        &mut self,
        prepare: PrepareTransactionEntry,
    ) -> Result<ApplyOutcome, StoreError> {
        let PrepareTransactionEntry { txn, record } = prepare;
        let range = self.spec().range;
        let inside = |key: &SerdeByteString| position_of(&key.0).is_some_and(|p| range.contains(p));
        if !record.keys.iter().all(inside) {
            return Ok(ApplyOutcome::WrongPartition);
        }
        let revision = self.described.revision;
        if record.writes.iter().any(|write| write.revision != revision) {
            return Ok(ApplyOutcome::Stale);
        }
        let row = key_layout::transaction_row(self.inner.id, txn);
        if self.get(&row)?.is_some() {
            return Ok(ApplyOutcome::Ignored);
        }
        if !self.head.sharing.takes_writes() {
            return Ok(ApplyOutcome::Refused);
        }
        for key in &record.keys {
            if self.get(&self.lock_row(key))?.is_some() {
                return Ok(ApplyOutcome::Refused);
            }
        }
        for key in &record.keys {
            self.put_value(self.lock_row(key), &txn);
        }
        self.head.locks += record.keys.len() as u64;
        self.put_value(row, &record);
        Ok(ApplyOutcome::Applied)
    }

    pub(crate) fn apply_commit(
        &mut self,
        txn: TxnId,
        stamp_ms: Option<u64>,
    ) -> Result<ApplyOutcome, StoreError> {
        let Some(record) = self.unlock(txn)? else {
            return Ok(ApplyOutcome::Ignored);
        };
        for write in record.writes {
            self.stamp_own(&write, VersionPaxosMetadata::default());
            self.note_change(&write, stamp_ms)?;
            self.write(write)?;
        }
        Ok(ApplyOutcome::Applied)
    }

    pub(crate) fn apply_abort(&mut self, txn: TxnId) -> Result<ApplyOutcome, StoreError> {
        Ok(match self.unlock(txn)? {
            Some(_) => ApplyOutcome::Applied,
            None => ApplyOutcome::Ignored,
        })
    }

    /// Releases a transaction's locks, and returns its prepared writes.
    fn unlock(&mut self, txn: TxnId) -> Result<Option<StoredPreparedTransaction>, StoreError> {
        let row = key_layout::transaction_row(self.inner.id, txn);
        let Some(bytes) = self.get(&row)? else {
            return Ok(None);
        };
        let record: StoredPreparedTransaction = value_encoding::decode(&bytes, "transaction")?;
        for key in &record.keys {
            self.remove(self.lock_row(key));
        }
        self.head.locks = self.head.locks.saturating_sub(record.keys.len() as u64);
        self.remove(row);
        Ok(Some(record))
    }
}
