//! Scans: all rows of a range of hash positions.

use quorate_dynamo_lang::Item;
use serde::{Deserialize, Serialize};

use crate::error::ReadError;
use crate::key_layout;
use crate::partition::Partition;
use crate::partition_spec::HashRange;
use crate::result_page::{self, PageReadOptions, ReadIndexSelector, ResultPage, ResultPageReader};

/// A scan of one page.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScanPageRequest {
    /// The table or LSI to read.
    pub index: ReadIndexSelector,
    /// The hash range to scan, intersected with this partition's range.
    pub range: HashRange,
    /// The exclusive start key: the previous page's `last`. It may lie before the range.
    pub start: Option<Item>,
    /// The scan's limits, filter and projection.
    pub wanted: PageReadOptions,
}

impl Partition {
    /// One page of a scan, in the order of hash positions. The rows that follow this partition's are not known here:
    /// without a `last`, the caller goes on with the partition of the next positions.
    ///
    /// # Errors
    /// When the start key does not fit the schema, or the store failed.
    pub fn scan(&self, plan: &ScanPageRequest) -> Result<ResultPage, ReadError> {
        let inner = &self.inner;
        let state = inner.serving()?;
        let spec = state.spec();
        let range = HashRange {
            first: plan.range.first.max(spec.range.first),
            last: plan.range.last.min(spec.range.last),
        };
        let space = result_page::space_of(spec, plan.index)?;
        let (mut from, to) = key_layout::positions(spec.table, space, range);
        if let Some(start) = &plan.start {
            let mut behind = result_page::start_row(spec, plan.index, start)?;
            behind.push(0);
            from = from.max(behind);
        }
        if range.first > range.last || from >= to {
            return Ok(ResultPage::default());
        }
        let db_snapshot = inner.shared.db.snapshot();
        let reader = ResultPageReader {
            inner,
            state: &state,
            db_snapshot: &db_snapshot,
            index: plan.index,
            wanted: &plan.wanted,
        };
        reader.page(from..to, true)
    }
}
