//! Named immutable objects in a local folder or an S3 bucket.
//!
//! Owns how an object is laid out: its bytes, the description beside them, and the order of steps after which an acknowledged
//! object survives a crash. Objects of any size go from file to file, in parts; small ones may come from memory. Must not know
//! what an object is (a snapshot, a backup), who may read it, or when it may be deleted.

mod archive;
mod bucket_check;
mod config;
mod copy;
mod credentials;
mod download;
mod encryption;
mod error;
mod folder_durability;
mod identity_check;
mod limits;
mod list;
mod mirror;
mod name;
mod object_fingerprint;
mod object_metadata;
mod object_ownership;
mod remove;
mod stream_checksum;
mod upload;
mod user_bucket;

pub use archive::Archive;
pub use config::{ArchiveBucketConfig, ArchiveConfig};
pub use credentials::AwsSigningCredentials;
pub use encryption::ArchiveKeyProvider;
pub use error::ArchiveError;
pub use limits::{NAME_BYTES_MAX, OBJECT_BYTES_MAX, PART_BYTES, PARTS_IN_FLIGHT_MAX};
pub use name::ObjectName;
pub use object_fingerprint::{ObjectFingerprint, Sha256Sum};
pub use object_ownership::ArchiveObjectOwnership;
pub use user_bucket::{UserBucket, UserBucketServer, is_bucket_name};
