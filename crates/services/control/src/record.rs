//! The records that services keep in the catalog, and their versioned envelope.
//!
//! A record is stored as JSON `{"v": VERSION, "r": …}` under `TABLE/id`. A record of an older version
//! is brought forward by `migrate` when it is read; nothing rewrites the catalog in bulk.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use quorate_base::Revision;

use crate::error::CatalogError;

/// A type of record that a service stores in the catalog.
pub trait Record: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// The table's name, which is the first part of its records' keys, as in `rds/instance`. No id may contain a character below
    /// `/`.
    const TABLE: &'static str;
    /// The version of this record type's stored format that this build writes.
    const VERSION: u32;

    /// Brings the JSON of an older version to `VERSION`. `None` when there is no way.
    fn migrate(version: u32, old: Value) -> Option<Value> {
        let _ = (version, old);
        None
    }

    /// Values other than its id under which a [`DecodedTableCache`](crate::DecodedTableCache) finds this record.
    fn index_keys(&self) -> Vec<&str> {
        Vec::new()
    }
}

/// A record with its place in the catalog and the revision that wrote it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRecord<R> {
    /// Id within the record's table.
    pub id: String,
    /// The revision that wrote this version of the record. A replacement is conditional on it.
    pub revision: Revision,
    /// The catalog record's decoded value.
    pub record: R,
}

/// The catalog key of a record.
#[must_use]
pub fn key_of<R: Record>(id: &str) -> String {
    format!("{}/{id}", R::TABLE)
}

#[derive(Serialize)]
struct VersionedRecordEnvelope<'a, R> {
    v: u32,
    r: &'a R,
}

#[derive(Deserialize)]
struct DeserializedEnvelope {
    v: u32,
    r: Value,
}

/// The stored form of a record.
pub(crate) fn encode<R: Record>(record: &R) -> Bytes {
    let encoded = serde_json::to_vec(&VersionedRecordEnvelope {
        v: R::VERSION,
        r: record,
    });
    encoded
        .expect("records are plain data with string keys")
        .into()
}

/// Reads the stored form back.
///
/// # Errors
/// `Unreadable` when the bytes are no envelope, come from a newer build, or have no migration.
pub(crate) fn decode<R: Record>(key: &str, bytes: &[u8]) -> Result<R, CatalogError> {
    let unreadable = |why: String| CatalogError::Unreadable {
        key: key.to_owned(),
        why,
    };
    let envelope: DeserializedEnvelope =
        serde_json::from_slice(bytes).map_err(|e| unreadable(e.to_string()))?;
    let value = match envelope.v {
        v if v == R::VERSION => envelope.r,
        v if v > R::VERSION => {
            return Err(unreadable(format!(
                "version {v} is newer than this build's {}",
                R::VERSION
            )));
        }
        v => R::migrate(v, envelope.r)
            .ok_or_else(|| unreadable(format!("no migration from version {v}")))?,
    };
    serde_json::from_value(value).map_err(|e| unreadable(e.to_string()))
}
