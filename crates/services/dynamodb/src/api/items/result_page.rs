//! One page of a query or scan, put together from the pages of partitions.

use std::time::Duration;

use tokio::time::Instant;

use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{Condition, EncodedItem, Item, KeyCondition, KeySchema};
use quorate_dynamo_store::{
    PageReadOptions, QueryPageRequest, ReadIndexSelector, ResultPage, ScanPageRequest,
};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::CapacityUnits;
use crate::api::items::read_source::{QueryOrScanSource, ReadSourceKind};
use crate::api::items::selection::AttributeSelection;
use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency};
use crate::model::HashRange;
use crate::routing::{PartitionCallError, TableHashPosition};

/// The maximum bytes that one page of a `Query` or `Scan` reads.
pub(crate) const PAGE_BYTES_MAX: u64 = 1 << 20;
/// The longest time that a query or scan waits for a partition split to finish.
const MOVE_WAIT: Duration = Duration::from_secs(8);
/// The delay before retrying a partition that has moved.
const MOVE_PAUSE: Duration = Duration::from_millis(10);

/// Reads one result page of a `Query` or `Scan` from the partitions. Holds the request's parameters other than its keys.
pub(crate) struct ResultPageReader<'a> {
    pub(crate) context: &'a RequestContext<'a>,
    pub(crate) name: &'a str,
    pub(crate) source: &'a QueryOrScanSource<'a>,
    pub(crate) filter: Option<Condition>,
    pub(crate) selection: AttributeSelection,
    pub(crate) freshness: ReadConsistency,
    pub(crate) limit: Option<u32>,
}

/// One page of a `Query`'s or `Scan`'s results, with its counts.
#[derive(Debug, Default)]
pub(crate) struct QueryOrScanPage {
    pub(crate) items: Vec<EncodedItem>,
    pub(crate) count: u64,
    pub(crate) scanned: u64,
    /// The size of the rows that this page read, in bytes.
    pub(crate) bytes: u64,
    /// The extra read units for the full items that an LSI query fetched from the base table.
    pub(crate) fetched_units: u64,
    pub(crate) last: Option<Item>,
}

impl QueryOrScanPage {
    /// The page's total read units, including items fetched from the base table. Only LSI reads fetch, so all units count against
    /// one throughput limit.
    pub(crate) fn units(&self, strong: bool) -> CapacityUnits {
        let fetched = CapacityUnits::whole(self.fetched_units);
        let fetched = if strong { fetched } else { fetched.halved() };
        CapacityUnits::read(self.bytes, strong).plus(fetched)
    }

    fn add(&mut self, page: ResultPage) {
        self.items.extend(page.items);
        self.count += u64::from(page.count);
        self.scanned += u64::from(page.scanned_count);
        self.bytes += page.bytes;
        self.fetched_units += page.fetched_units;
        self.last = page.last;
    }
}

impl ResultPageReader<'_> {
    /// Queries one page of the rows that have one partition key.
    pub(crate) async fn query(
        &self,
        condition: KeyCondition,
        forward: bool,
        start: Option<Item>,
    ) -> Result<QueryOrScanPage, ApiError> {
        let hash: Item = condition.hash.iter().cloned().collect();
        let position = position_of(&self.source.keys, &hash)?;
        let plan = QueryPageRequest {
            index: self.index(),
            condition,
            forward,
            start,
            wanted: self.wanted(self.limit, PAGE_BYTES_MAX),
        };
        let op = PartitionRpcOperation::Query {
            plan,
            freshness: self.freshness,
        };
        let mut searched = QueryOrScanPage::default();
        searched.add(page(self.ask(position, op).await?)?);
        Ok(searched)
    }

    /// Scans one page of this hash range, in hash order.
    pub(crate) async fn scan(
        &self,
        segment: HashRange,
        start: Option<Item>,
    ) -> Result<QueryOrScanPage, ApiError> {
        let mut searched = QueryOrScanPage::default();
        let mut start = start;
        let mut from = match &start {
            Some(start) => position_of(&self.source.keys, start)?,
            None => segment.first,
        };
        let deadline = Instant::now() + MOVE_WAIT;
        loop {
            let to = self.end_of_partition(from)?.min(segment.last);
            let read = u32::try_from(searched.scanned).unwrap_or(u32::MAX);
            let limit = self.limit.map(|limit| limit.saturating_sub(read));
            let space = PAGE_BYTES_MAX.saturating_sub(searched.bytes).max(1);
            let plan = ScanPageRequest {
                index: self.index(),
                range: quorate_dynamo_store::HashRange {
                    first: from,
                    last: to,
                },
                start: start.clone(),
                wanted: self.wanted(limit, space),
            };
            let op = PartitionRpcOperation::Scan {
                plan,
                freshness: self.freshness,
            };
            match self.ask(from, op).await {
                Ok(answer) => searched.add(page(answer)?),
                // The partition has split, and covers a smaller hash range.
                Err(PartitionCallError::Moved) if Instant::now() < deadline => {
                    tokio::time::sleep(MOVE_PAUSE).await;
                    continue;
                }
                Err(e) => return Err(e.into()),
            }
            if searched.last.is_some() || to >= segment.last {
                return Ok(searched);
            }
            start = None;
            from = to + 1;
        }
    }

    /// The upper end of the hash range of the partition that owns the hash position `position`.
    fn end_of_partition(&self, position: u64) -> Result<u64, ApiError> {
        let table = self.context.region.calls.table(self.name)?;
        let table = table.ok_or_else(ApiError::no_table)?;
        let route = table.at(self.source.partitions_of(), position);
        Ok(route.ok_or_else(ApiError::no_table)?.range.last)
    }

    async fn ask(
        &self,
        position: u64,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, PartitionCallError> {
        let to = TableHashPosition {
            table: self.name.to_owned(),
            index: self.source.partitions_of(),
            position,
        };
        let calls = &self.context.region.calls;
        calls.read(&to.into(), self.freshness, op).await
    }

    fn index(&self) -> ReadIndexSelector {
        match self.source.rows {
            ReadSourceKind::Local { number, .. } => ReadIndexSelector::Local(number.0),
            ReadSourceKind::Table | ReadSourceKind::Global { .. } => ReadIndexSelector::Table,
        }
    }

    fn wanted(&self, limit: Option<u32>, bytes_max: u64) -> PageReadOptions {
        PageReadOptions {
            limit,
            bytes_max: Some(bytes_max),
            filter: self.filter.clone(),
            projection: self.selection.paths.clone(),
            count_only: self.selection.counts_only,
            whole_items: self.selection.fetches,
        }
    }
}

fn page(answer: PartitionResponse) -> Result<ResultPage, ApiError> {
    match answer {
        PartitionResponse::Page(page) => Ok(page),
        _ => Err(PartitionCallError::unexpected().into()),
    }
}

fn position_of(keys: &KeySchema, item: &Item) -> Result<u64, ApiError> {
    let hash = KeySchema {
        hash: keys.hash.clone(),
        range: Vec::new(),
    };
    let encoded = hash.encode(item).ok_or_else(|| {
        ApiError::validation(
            "One or more parameter values were invalid: Condition parameter type does not match schema type",
        )
    })?;
    Ok(hash_position(&encoded.hash))
}
