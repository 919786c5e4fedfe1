//! The archive's size limits, timeouts and retry settings.

use std::time::Duration;

/// Bytes of one part of an upload and of one read of a download. S3 wants 5 MiB at least.
pub const PART_BYTES: usize = 8 << 20;
/// Maximum parts in flight. A transfer holds these and one more in memory.
pub const PARTS_IN_FLIGHT_MAX: usize = 4;
/// Maximum object size: an S3 multipart upload has at most 10,000 parts, and this crate's part size is fixed.
pub const OBJECT_BYTES_MAX: u64 = 10_000 * PART_BYTES as u64;
/// Bytes of an object that S3 copies in one request; a larger one is streamed through this process.
pub(crate) const COPY_BYTES_MAX: u64 = 5 << 30;

/// Maximum bytes of an object name. S3 keys have 1,024 at most, prefix and suffix included.
pub const NAME_BYTES_MAX: usize = 512;
/// Maximum bytes of one path segment of an object name. File names have 255 at most, suffix included.
pub(crate) const SEGMENT_BYTES_MAX: usize = 128;
/// Bytes of the prefix that a configuration may set.
pub(crate) const PREFIX_BYTES_MAX: usize = 256;
/// Maximum size of a metadata file. A larger one counts as corrupt.
pub(crate) const DESCRIPTION_BYTES_MAX: u64 = 4096;
/// Maximum objects in one listing.
pub(crate) const LISTED_MAX: usize = 100_000;

/// Maximum retries of an S3 request after a transient failure.
pub(crate) const RETRIES_MAX: usize = 5;
/// Time after a request's start during which it may be retried. Each attempt may take `REQUEST_TIMEOUT`.
pub(crate) const RETRY_FOR: Duration = Duration::from_secs(600);
/// Initial retry backoff, which doubles with each attempt.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Maximum retry backoff.
pub(crate) const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Timeout for connecting to S3.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of one request, including its body.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The most attempts to create an archive object's metadata file, while S3 reports a conflicting concurrent write.
pub(crate) const CLAIMS_MAX: usize = 3;
