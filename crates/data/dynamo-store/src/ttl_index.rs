//! The TTL index: items ordered by expiration time.

use quorate_dynamo_lang::Item;

use crate::derived_rows;
use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition::Partition;
use crate::partition_spec::position_of;
use crate::result_page::{ReadIndexSelector, decode_key};
use crate::value_encoding;
use crate::write_batch::StagedWriteBatch;

/// A TTL further in the past counts as a mistake, and the item is kept. AWS: "Time to Live", five years.
const PAST_S_MAX: u64 = 5 * 365 * 86_400;

impl Partition {
    /// Keys of at most `limit` items whose TTL was before `now_s`, the earliest first. Each is to be deleted with
    /// [`crate::WriteOp::Expire`], which checks the TTL again.
    ///
    /// # Errors
    /// When the store failed.
    pub fn expired(&self, now_s: u64, limit: usize) -> Result<Vec<Item>, StoreError> {
        let state = self.inner.serving()?;
        let spec = state.spec();
        if spec.ttl_attribute.is_none() {
            return Ok(Vec::new());
        }
        let from = key_layout::ttl_row(spec.table, now_s.saturating_sub(PAST_S_MAX), &[]);
        let to = key_layout::ttl_row(spec.table, now_s, &[]);
        let key_start = to.len();
        let mut keys = Vec::new();
        for row in self.inner.shared.rows.range(from..to) {
            if keys.len() >= limit {
                break;
            }
            let row = self
                .inner
                .poison_on_error(row.key().map_err(StoreError::from))?;
            let key = row.get(key_start..).unwrap_or_default();
            if position_of(key).is_some_and(|position| spec.range.contains(position)) {
                let key = decode_key(spec, ReadIndexSelector::Table, key);
                keys.push(self.inner.poison_on_error(key)?);
            }
        }
        Ok(keys)
    }
}

impl StagedWriteBatch<'_> {
    /// Rebuilds the TTL index after the TTL attribute has changed.
    pub(crate) fn index_ttl(&mut self) -> Result<(), StoreError> {
        let table = self.spec().table;
        let range = self.spec().range;
        let prefix = key_layout::space(table, TableRowKind::Expiry);
        for (row, _) in self.prefix(&prefix)? {
            let position = position_of(row.get(prefix.len() + 8..).unwrap_or_default());
            if position.is_some_and(|position| range.contains(position)) {
                self.remove(row);
            }
        }
        if self.spec().ttl_attribute.is_none() {
            return Ok(());
        }
        let (from, to) = key_layout::positions(table, TableRowKind::Items, range);
        let start = key_layout::space(table, TableRowKind::Items).len();
        for (row, value) in self.range(&from, &to, usize::MAX)? {
            let record = value_encoding::decode_record(&value)?;
            if let Some(expiry) = derived_rows::expiry(self.spec(), &record.item) {
                let key = row.get(start..).unwrap_or_default();
                self.put(key_layout::ttl_row(table, expiry, key), Vec::new());
            }
        }
        Ok(())
    }
}
