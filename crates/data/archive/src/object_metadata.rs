//! The description of an object, `NAME.meta`: a small JSON file with format name, version and checksum.
//!
//! ```json
//! {"format":"quorate-archive-object","version":1,"data":"5f…","size_bytes":12,"sha256":"ab…","crc32":123}
//! ```
//!
//! `data` names the file of bytes in `NAME.data/`; `crc32` is over the other values, so that a damaged description is told from
//! damaged bytes. Version 2 describes an encrypted object, and adds `key` and `replaces`.

use rand::TryRng;
use rand::rngs::SysRng;
use serde::{Deserialize, Serialize};

use crate::encryption::stored_bytes;
use crate::{ArchiveError, ObjectFingerprint, ObjectName, Sha256Sum};

const FORMAT: &str = "quorate-archive-object";
const VERSION: u32 = 1;
const ENCRYPTED_VERSION: u32 = 2;

/// An object's metadata, stored in `NAME.meta`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectSidecarRecord {
    /// The id of the file that holds the archive object's bytes.
    pub(crate) data: ObjectDataFileName,
    /// The archive object's size and checksum.
    pub(crate) info: ObjectFingerprint,
    /// The id of the key that encrypts the archive object; none if it is unencrypted.
    pub(crate) key: Option<String>,
    /// The earlier, unencrypted data file, which a crash may have left behind.
    pub(crate) replaces: Option<ObjectDataFileName>,
}

/// The name of an object's data file. It is random, so that two writers of one object name never write the same file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectDataFileName(String);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MetadataJson {
    format: String,
    version: u32,
    data: String,
    size_bytes: u64,
    sha256: Sha256Sum,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<String>,
    crc32: u32,
}

/// The prefix of a data file's id whose next eight hex digits identify its writer. Older releases treat such an id like any other.
const MARKED: &str = "0b1ec7ed";

impl ObjectDataFileName {
    pub(crate) fn random(mark: Option<u32>) -> Result<ObjectDataFileName, ArchiveError> {
        let mut bytes = [0; 16];
        SysRng.try_fill_bytes(&mut bytes).map_err(|error| {
            ArchiveError::io("generating an object id")(std::io::Error::other(error))
        })?;
        Ok(ObjectDataFileName(match mark {
            Some(mark) => format!("{MARKED}{mark:08x}{}", hex::encode(&bytes[8..])),
            None => hex::encode(bytes),
        }))
    }

    pub(crate) fn mark(&self) -> Option<u32> {
        u32::from_str_radix(self.0.strip_prefix(MARKED)?.get(..8)?, 16).ok()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl ObjectSidecarRecord {
    pub(crate) fn stored_bytes(&self) -> u64 {
        stored_bytes(self.info.size_bytes, self.key.is_some())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut written = MetadataJson {
            format: FORMAT.to_owned(),
            version: if self.key.is_some() {
                ENCRYPTED_VERSION
            } else {
                VERSION
            },
            key: self.key.clone(),
            replaces: self.replaces.clone().map(|id| id.0),
            data: self.data.0.clone(),
            size_bytes: self.info.size_bytes,
            sha256: self.info.sha256,
            crc32: 0,
        };
        written.crc32 = checksum(&written);
        serde_json::to_vec(&written).expect("text and numbers are always JSON")
    }

    /// Reads what [`ObjectSidecarRecord::encode`] wrote; anything else is [`ArchiveError::Corrupt`].
    pub(crate) fn decode(
        name: &ObjectName,
        bytes: &[u8],
    ) -> Result<ObjectSidecarRecord, ArchiveError> {
        let corrupt = |expected: String, found: String| ArchiveError::Corrupt {
            name: name.clone(),
            expected,
            found,
        };
        let written: MetadataJson = serde_json::from_slice(bytes)
            .map_err(|error| corrupt(String::from("a description"), error.to_string()))?;
        if written.format != FORMAT || !(VERSION..=ENCRYPTED_VERSION).contains(&written.version) {
            return Err(corrupt(
                format!("a description in format {FORMAT} {VERSION}"),
                format!("{} {}", written.format, written.version),
            ));
        }
        let sum = checksum(&written);
        if sum != written.crc32
            || !is_data_id(&written.data)
            || !written.replaces.as_deref().is_none_or(is_data_id)
        {
            return Err(corrupt(
                format!("a description with CRC {sum}"),
                written.crc32.to_string(),
            ));
        }
        Ok(ObjectSidecarRecord {
            data: ObjectDataFileName(written.data),
            key: written.key,
            replaces: written.replaces.map(ObjectDataFileName),
            info: ObjectFingerprint {
                size_bytes: written.size_bytes,
                sha256: written.sha256,
            },
        })
    }
}

fn is_data_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit())
}

fn checksum(w: &MetadataJson) -> u32 {
    let mut text = format!(
        "{} {} {} {} {}",
        w.format, w.version, w.data, w.size_bytes, w.sha256
    );
    text.extend(
        [&w.key, &w.replaces]
            .into_iter()
            .flatten()
            .map(|value| format!(" {value}")),
    );
    crc32fast::hash(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A metadata file in format 1, which existing archives hold and so must stay readable.
    const VERSION_1: &str = concat!(
        r#"{"format":"quorate-archive-object","version":1,"data":"000102030405060708090a0b0c0d0e0f","size_bytes":5,"#,
        r#""sha256":"0707070707070707070707070707070707070707070707070707070707070707","crc32":2853199394}"#
    );

    fn description() -> ObjectSidecarRecord {
        ObjectSidecarRecord {
            data: ObjectDataFileName(String::from("000102030405060708090a0b0c0d0e0f")),
            key: None,
            replaces: None,
            info: ObjectFingerprint {
                size_bytes: 5,
                sha256: Sha256Sum::from([7; 32]),
            },
        }
    }

    fn decode(bytes: &[u8]) -> Result<ObjectSidecarRecord, ArchiveError> {
        ObjectSidecarRecord::decode(&"a".parse().unwrap(), bytes)
    }

    #[test]
    fn version_1_is_written_and_read() {
        let written = description().encode();
        assert_eq!(String::from_utf8(written).unwrap(), VERSION_1);
        assert_eq!(decode(VERSION_1.as_bytes()).unwrap(), description());
    }

    #[test]
    fn a_changed_or_torn_description_is_found() {
        for (from, to) in [
            ("\":5,", "\":6,"),
            ("0707", "0708"),
            ("0001", "0002"),
            (":1,", ":2,"),
        ] {
            let changed = VERSION_1.replacen(from, to, 1);
            assert_ne!(changed, VERSION_1);
            let error = decode(changed.as_bytes()).unwrap_err();
            assert!(matches!(error, ArchiveError::Corrupt { .. }), "{error}");
        }
        for length in 0..VERSION_1.len() {
            assert!(decode(&VERSION_1.as_bytes()[..length]).is_err(), "{length}");
        }
    }
}
