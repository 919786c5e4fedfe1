//! Reads, counts, filters and projects one page of a query or scan.

use std::ops::Range;

use fjall::Slice;
use quorate_dynamo_lang::{
    Condition, EncodedItem, Item, ItemDecodeError, KeySchema, Projection, ValidationError,
    key_codec,
};
use quorate_journal::encrypted::{DatabaseReadSnapshot, EncryptedRow};
use serde::{Deserialize, Serialize};

use crate::derived_rows;
use crate::error::{ReadError, StoreError};
use crate::key_layout::{self, TableRowKind};
use crate::partition::{PartitionInner, VisiblePartitionState};
use crate::partition_spec::{PartitionOwnerKind, PartitionSpec};
use crate::value_encoding;

/// Bytes of a read unit.
const UNIT_BYTES: u64 = 4_096;
/// Rows, including tombstones, in the first chunk that a page scans. Later chunks are larger.
const FIRST_STRETCH: usize = 128;

/// Whether a query or scan reads the partition's own rows or those of an LSI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadIndexSelector {
    /// The partition's own rows: a table's items, or a GSI's rows.
    Table,
    /// The rows of the LSI with this number.
    Local(u16),
}

/// The limits, filter and projection of a query or scan.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PageReadOptions {
    /// The most rows to read, before the filter.
    pub limit: Option<u32>,
    /// The size in bytes after which no further row is read. The default is the store's page size limit.
    pub bytes_max: Option<u64>,
    /// The filter on the rows read.
    pub filter: Option<Condition>,
    /// The projection of the returned items.
    pub projection: Option<Projection>,
    /// Whether to return only the count of items.
    pub count_only: bool,
    /// Whether a read of an LSI fetches the full items from the base table.
    pub whole_items: bool,
}

/// One page of the results of a DynamoDB query or scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResultPage<I = EncodedItem> {
    /// The page's items; empty if the request asks only for the count.
    pub items: Vec<I>,
    /// The number of rows that passed the filter.
    pub count: u32,
    /// The number of rows read, before the filter.
    pub scanned_count: u32,
    /// The size of the rows read, from which the consumed capacity is computed.
    pub bytes: u64,
    /// Additional read units (4 KB, strongly consistent) for full items that an LSI read fetched from the base table.
    pub fetched_units: u64,
    /// The key of the last row that was read or skipped as a tombstone, at which the next page resumes; none at the end.
    pub last: Option<Item>,
}

impl Default for ResultPage {
    fn default() -> ResultPage {
        ResultPage {
            items: Vec::new(),
            count: 0,
            scanned_count: 0,
            bytes: 0,
            fetched_units: 0,
            last: None,
        }
    }
}

impl ResultPage {
    /// The same page with its items decoded.
    ///
    /// # Errors
    /// When an item's bytes are not an item.
    pub fn decode(self) -> Result<ResultPage<Item>, ItemDecodeError> {
        let items: Result<_, _> = self.items.iter().map(EncodedItem::decode).collect();
        Ok(self.with_items(items?))
    }
}

impl From<ResultPage<Item>> for ResultPage {
    fn from(page: ResultPage<Item>) -> ResultPage {
        let items = page.items.iter().map(EncodedItem::from).collect();
        page.with_items(items)
    }
}

impl<I> ResultPage<I> {
    fn with_items<J>(self, items: Vec<J>) -> ResultPage<J> {
        ResultPage {
            items,
            count: self.count,
            scanned_count: self.scanned_count,
            bytes: self.bytes,
            fetched_units: self.fetched_units,
            last: self.last,
        }
    }
}

/// The section of the keyspace that holds the table's or the LSI's rows.
pub(crate) fn space_of(
    spec: &PartitionSpec,
    index: ReadIndexSelector,
) -> Result<TableRowKind, ValidationError> {
    match index {
        ReadIndexSelector::Table => Ok(TableRowKind::Items),
        ReadIndexSelector::Local(id) if spec.local_index(id).is_some() => {
            Ok(TableRowKind::Local(id))
        }
        ReadIndexSelector::Local(_) => Err(ValidationError::new(
            "The table does not have the specified index",
        )),
    }
}

/// The key schemas whose values, concatenated in this order, form a row's storage key.
fn schemas(spec: &PartitionSpec, index: ReadIndexSelector) -> Vec<KeySchema> {
    let mut schemas = match index {
        ReadIndexSelector::Table => vec![spec.schema.clone()],
        ReadIndexSelector::Local(id) => {
            let local = spec.local_index(id).map(|local| local.range.clone());
            let indexed = KeySchema {
                hash: spec.schema.hash.clone(),
                range: local.into_iter().collect(),
            };
            let table = KeySchema {
                hash: Vec::new(),
                range: spec.schema.range.clone(),
            };
            vec![indexed, table]
        }
    };
    if let PartitionOwnerKind::IndexOf { base } = &spec.kind {
        schemas.push(base.clone());
    }
    schemas
}

/// Decodes the key attributes from a storage key, which starts with the hash position.
pub(crate) fn decode_key(
    spec: &PartitionSpec,
    index: ReadIndexSelector,
    key: &[u8],
) -> Result<Item, StoreError> {
    decode_parts(&schemas(spec, index), key)
}

/// Decodes the key attributes from a storage key that concatenates these schemas' values in order.
pub(crate) fn decode_parts(schemas: &[KeySchema], key: &[u8]) -> Result<Item, StoreError> {
    let mut rest = key.get(8..).ok_or(StoreError::Damaged("row key"))?;
    let mut item = Item::new();
    for schema in schemas {
        for (name, kind) in schema.attributes() {
            let value = key_codec::decode(kind, &mut rest);
            let value = value.map_err(|_| StoreError::Damaged("row key"))?;
            item.insert(name.to_owned(), value);
        }
    }
    Ok(item)
}

/// The storage key of the row that an `ExclusiveStartKey` names.
pub(crate) fn start_row(
    spec: &PartitionSpec,
    index: ReadIndexSelector,
    start: &Item,
) -> Result<Vec<u8>, ValidationError> {
    let invalid = || ValidationError::new("The provided starting key is invalid");
    let mut names = spec.key_attributes();
    let key = spec.item_key(start).ok_or_else(invalid)?;
    let key = match index {
        ReadIndexSelector::Table => key.0,
        ReadIndexSelector::Local(id) => {
            let local = spec.local_index(id).ok_or_else(invalid)?;
            if !names.contains(&local.range.0.as_str()) {
                names.push(&local.range.0);
            }
            let parts = spec.schema.encode(start).ok_or_else(invalid)?;
            derived_rows::local_key(local, key.position(), &parts, start).ok_or_else(invalid)?
        }
    };
    if start.len() != names.len() {
        return Err(invalid());
    }
    Ok(key_layout::row(spec.table, space_of(spec, index)?, &key))
}

/// Reads a partition's rows into one page of a query's or scan's results.
pub(crate) struct ResultPageReader<'a> {
    pub(crate) inner: &'a PartitionInner,
    pub(crate) state: &'a VisiblePartitionState,
    pub(crate) db_snapshot: &'a DatabaseReadSnapshot,
    pub(crate) index: ReadIndexSelector,
    pub(crate) wanted: &'a PageReadOptions,
}

impl ResultPageReader<'_> {
    /// Reads one page of results, scanning in chunks of growing size. Each chunk needs a search for tombstones, so a page that
    /// fills quickly stays cheap.
    pub(crate) fn page(
        &self,
        mut rows: Range<Vec<u8>>,
        forward: bool,
    ) -> Result<ResultPage, ReadError> {
        let shared = &self.inner.shared;
        let mut page = ResultPage::default();
        let mut stretch = FIRST_STRETCH;
        let mut walked = 0;
        while !rows.is_empty() {
            let fence = self
                .inner
                .poison_on_error(shared.scan_limit_key(&rows, forward, stretch))?;
            let mut read = rows.clone();
            match &fence {
                Some(key) if forward => {
                    read.end = [&key[..], &[0]].concat();
                    rows.start.clone_from(&read.end);
                }
                Some(key) => (read.start, rows.end) = (key.to_vec(), key.to_vec()),
                None => {}
            }
            let found = self.db_snapshot.range(&shared.rows, read);
            match forward {
                true => self.fill(&mut page, found)?,
                false => self.fill(&mut page, found.rev())?,
            }
            let Some(fence) = fence.filter(|_| page.last.is_none()) else {
                break;
            };
            walked += stretch;
            if walked >= page.scanned_count as usize + shared.limits.page_dead_rows {
                shared.dead.note_in_the_way();
                page.last = Some(self.key_of(&fence)?);
                break;
            }
            stretch *= 2;
        }
        Ok(page)
    }

    fn fill<'r>(
        &self,
        page: &mut ResultPage,
        rows: impl Iterator<Item = EncryptedRow<'r>>,
    ) -> Result<(), ReadError> {
        let page_bytes_max = self.inner.shared.limits.page_bytes_max;
        let bytes_max = self
            .wanted
            .bytes_max
            .unwrap_or(page_bytes_max)
            .min(page_bytes_max);
        for row in rows {
            let row = row.into_inner().map_err(StoreError::from);
            let (key, value) = self.inner.poison_on_error(row)?;
            let record = self
                .inner
                .poison_on_error(value_encoding::split_record(&value))?;
            page.bytes += u64::from(record.bytes);
            page.scanned_count += 1;
            self.take(record.item, page)?;
            // As AWS does, the row that fills the page is still part of it.
            if page.bytes >= bytes_max || self.wanted.limit == Some(page.scanned_count) {
                page.last = Some(self.key_of(&key)?);
                break;
            }
        }
        Ok(())
    }

    fn take(&self, mut item: EncodedItem, page: &mut ResultPage) -> Result<(), StoreError> {
        let wanted = self.wanted;
        if wanted.whole_items && self.index != ReadIndexSelector::Table {
            item = self.whole(&self.inner.decode(&item)?, page)?;
        }
        if wanted.filter.is_some() || wanted.projection.is_some() {
            let decoded = self.inner.decode(&item)?;
            if let Some(filter) = &wanted.filter
                && !filter.eval(Some(&decoded))
            {
                return Ok(());
            }
            if let Some(projection) = &wanted.projection {
                item = EncodedItem::from(&projection.project(&decoded));
            }
        }
        page.count += 1;
        if !wanted.count_only {
            page.items.push(item);
        }
        Ok(())
    }

    fn whole(&self, row: &Item, page: &mut ResultPage) -> Result<EncodedItem, StoreError> {
        let spec = self.state.spec();
        let key = spec.item_key(row);
        let key = self
            .inner
            .poison_on_error(key.ok_or(StoreError::Damaged("index row")))?;
        let row = key_layout::row(spec.table, TableRowKind::Items, &key.0);
        let found = self
            .inner
            .found(self.db_snapshot.get(&self.inner.shared.rows, row))?;
        let found = self
            .inner
            .poison_on_error(found.ok_or(StoreError::Damaged("index row")))?;
        let record = self
            .inner
            .poison_on_error(value_encoding::split_record(&found))?;
        page.fetched_units += u64::from(record.bytes).div_ceil(UNIT_BYTES);
        Ok(record.item)
    }

    fn key_of(&self, row: &Slice) -> Result<Item, ReadError> {
        let spec = self.state.spec();
        let start = key_layout::space(spec.table, space_of(spec, self.index)?).len();
        let key = decode_key(spec, self.index, row.get(start..).unwrap_or_default());
        Ok(self.inner.poison_on_error(key)?)
    }
}
