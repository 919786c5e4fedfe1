//! The segment store's settings.

use std::sync::Arc;

use quorate_cipher::Cipher;

use super::faults::InjectedFaults;

/// Maximum bytes queued for the log's writer thread. Further appends fail with `Overloaded`.
pub const QUEUE_BYTES_MAX: usize = 256 << 20;

/// The segment store's settings: size limits, cipher and injected faults.
#[derive(Debug, Clone)]
pub struct SegmentStoreOptions {
    /// Encrypts records and pages.
    pub cipher: Cipher,
    /// The size above which a log file is closed to further batches.
    pub log_file_bytes: u64,
    /// The minimum bytes of log to retain, even if obsolete, so that peers can catch up from it after an outage.
    pub log_bytes_kept: u64,
    /// Bytes of records that are kept in memory; others are read back from the log. Queued writes are in memory in any case, up
    /// to [`QUEUE_BYTES_MAX`].
    pub record_cache_bytes_max: u64,
    /// The size above which a page file is closed to further pages.
    pub page_file_bytes: u64,
    /// The size of the page index's block cache, in bytes.
    pub page_cache_bytes: u64,
    /// The injected faults.
    pub faults: Arc<InjectedFaults>,
}

impl Default for SegmentStoreOptions {
    fn default() -> SegmentStoreOptions {
        SegmentStoreOptions {
            cipher: Cipher::ephemeral(),
            log_file_bytes: 64 << 20,
            log_bytes_kept: 256 << 20,
            record_cache_bytes_max: 64 << 20,
            page_file_bytes: 16 << 20,
            page_cache_bytes: 64 << 20,
            faults: Arc::default(),
        }
    }
}
