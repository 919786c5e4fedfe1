//! DynamoDB's limits that are configurable, because tests cannot reach their real values.

/// The most bytes of an item collection in a table with local indexes: 10 GB.
const COLLECTION_BYTES_MAX: u64 = 10 * 1_024 * 1_024 * 1_024;
/// The most bytes of items that one page of a query or a scan reads: 1 MB.
const PAGE_BYTES_MAX: u64 = 1_024 * 1_024;
/// The most items in one page of cross-region replication. It is not AWS's limit: the receiver's writes wait behind each page.
const SHARED_PAGE_ITEMS: usize = 500;
/// Tombstones that one page may skip. Our own limit: skipping this many takes about 0.1 s.
const PAGE_DEAD_ROWS: usize = 100_000;

/// Limits of a store. The default is DynamoDB's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreLimits {
    /// The most bytes of an item collection.
    pub collection_bytes_max: u64,
    /// The most bytes that one page reads; the first item is read whatever its size.
    pub page_bytes_max: u64,
    /// The approximate number of tombstones (deleted rows) that a query or scan skips before it ends its result page.
    pub page_dead_rows: usize,
    /// The most items that go to another region at once.
    pub shared_page_items: usize,
}

impl Default for StoreLimits {
    fn default() -> StoreLimits {
        StoreLimits {
            collection_bytes_max: COLLECTION_BYTES_MAX,
            page_bytes_max: PAGE_BYTES_MAX,
            page_dead_rows: PAGE_DEAD_ROWS,
            shared_page_items: SHARED_PAGE_ITEMS,
        }
    }
}
