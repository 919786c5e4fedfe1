//! Named immutable objects in a local folder or an S3 bucket.
//!
//! Owns how an object is laid out: its bytes, the description beside them, and the order of steps after which an acknowledged
//! object survives a crash. Objects of any size go from file to file, in parts; small ones may come from memory. Must not know
//! what an object is (a snapshot, a backup), who may read it, or when it may be deleted.

mod archive;
mod bucket_check;
mod config;
mod copy_object;
mod credentials;
mod delete_object;
mod download;
mod encryption;
mod error;
mod folder_durability;
mod list;
mod mirror;
mod missing_archive_check;
mod name;
mod object_fingerprint;
mod object_metadata;
mod object_owner_region;
mod size_retry_limits;
mod stream_checksum;
mod upload;
mod user_bucket;

pub use archive::Archive;
pub use config::{ArchiveBucketConfig, ArchiveConfig};
pub use credentials::AwsSigningCredentials;
pub use encryption::ArchiveKeyProvider;
pub use error::ArchiveError;
pub use name::ObjectName;
pub use object_fingerprint::{ObjectFingerprint, Sha256Sum};
pub use object_owner_region::ArchiveObjectOwnership;
pub use size_retry_limits::{NAME_BYTES_MAX, OBJECT_BYTES_MAX, PART_BYTES, PARTS_IN_FLIGHT_MAX};
pub use user_bucket::{UserBucket, UserBucketServer, is_bucket_name};
