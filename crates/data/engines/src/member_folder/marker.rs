//! The marker file that identifies a member's folder: its resource, incarnation and last role.
//!
//! `member.json` is `{"format":"quorate-member","version":1,"member":{…},"checksum":"…"}`; the
//! checksum is FNV-1a of the member as this version writes it. It is replaced whole, so a crash
//! leaves the older one.

use std::fs;
use std::io;

use quorate_base::Epoch;
use serde::{Deserialize, Serialize};

use super::paths::MemberPaths;
use crate::durable_files;
use crate::engine_folder_layout::fnv1a;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

const FORMAT: &str = "quorate-member";
const VERSION: u32 = 1;

/// The replication role in which a database server last ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// The server accepted writes.
    Primary,
    /// The server replicated as a failover target.
    Standby,
    /// The server replicated to serve reads.
    Replica,
}

/// The content of `member.json`, which identifies a database server's folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberMarker {
    /// The id of the DB instance or cluster that the data belongs to.
    pub resource: String,
    /// Distinguishes this resource from a deleted one with the same name.
    pub incarnation: String,
    /// The failover epoch in which the server last ran.
    pub epoch: Epoch,
    /// The server's last replication role.
    pub role: MemberRole,
}

#[derive(Serialize, Deserialize)]
struct MarkerFileEnvelope {
    format: String,
    version: u32,
    member: MemberMarker,
    checksum: String,
}

impl MemberMarker {
    /// Writes `member.json`, which identifies the member's folder, durably.
    ///
    /// # Errors
    /// [`EngineError::Io`]; the previous file is then unchanged.
    pub fn write(&self, paths: &MemberPaths, account: &EngineOsAccount) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("write {}", paths.marker().display()));
        let envelope = MarkerFileEnvelope {
            format: FORMAT.to_owned(),
            version: VERSION,
            member: self.clone(),
            checksum: self.checksum(),
        };
        let text = serde_json::to_vec_pretty(&envelope).map_err(|e| failed()(e.into()))?;
        durable_files::write_atomically(&paths.marker(), &text, 0o600, account).map_err(failed())
    }

    /// Reads `member.json`, which identifies the member's folder; `None` if it is missing.
    ///
    /// # Errors
    /// [`EngineError::Io`] when it cannot be read, [`EngineError::Unexpected`] when it is of another version or damaged.
    pub fn read(paths: &MemberPaths) -> Result<Option<MemberMarker>, EngineError> {
        let path = paths.marker();
        let wrong = |answer: String| EngineError::Unexpected {
            doing: format!("read {}", path.display()),
            answer,
        };
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(EngineError::io(format!("read {}", path.display()))(error)),
        };
        let envelope: MarkerFileEnvelope =
            serde_json::from_slice(&bytes).map_err(|e| wrong(e.to_string()))?;
        if envelope.format != FORMAT || envelope.version != VERSION {
            return Err(wrong(format!(
                "{} version {}",
                envelope.format, envelope.version
            )));
        }
        if envelope.checksum != envelope.member.checksum() {
            return Err(wrong(String::from("its checksum does not match")));
        }
        Ok(Some(envelope.member))
    }

    /// Whether `member.json` is there, and its content is lost. One of a later version is not damaged.
    #[must_use]
    pub fn is_damaged(paths: &MemberPaths) -> bool {
        match fs::read(paths.marker()) {
            Ok(bytes) => match serde_json::from_slice::<MarkerFileEnvelope>(&bytes) {
                Ok(it) => it.version == VERSION && it.checksum != it.member.checksum(),
                Err(_) => serde_json::from_slice::<serde_json::Value>(&bytes).is_err(),
            },
            Err(error) => error.raw_os_error() == Some(nix::libc::EIO),
        }
    }

    fn checksum(&self) -> String {
        let text = serde_json::to_vec(self).unwrap_or_default();
        format!("{:016x}", fnv1a(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test fixture of a `member.json` in format 1, as existing disks have it.
    const VERSION_1: &str = include_str!("../../tests/fixtures/member-v1.json");

    fn marker() -> MemberMarker {
        MemberMarker {
            resource: String::from("orders"),
            incarnation: String::from("db-1"),
            epoch: Epoch(7),
            role: MemberRole::Standby,
        }
    }

    #[test]
    fn a_marker_reads_what_it_wrote_and_sees_damage() {
        let account = EngineOsAccount::resolve(None).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = MemberPaths::new(root.path(), &account).unwrap();
        assert_eq!(MemberMarker::read(&paths).unwrap(), None);
        marker().write(&paths, &account).unwrap();
        assert_eq!(MemberMarker::read(&paths).unwrap(), Some(marker()));
        let text = fs::read_to_string(paths.marker()).unwrap();
        fs::write(paths.marker(), text.replace("\"epoch\": 7", "\"epoch\": 8")).unwrap();
        assert!(MemberMarker::read(&paths).is_err());
        fs::write(paths.marker(), "{").unwrap();
        assert!(MemberMarker::read(&paths).is_err());
    }

    #[test]
    fn version_1_stays_readable() {
        let account = EngineOsAccount::resolve(None).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = MemberPaths::new(root.path(), &account).unwrap();
        fs::write(paths.marker(), VERSION_1).unwrap();
        assert_eq!(MemberMarker::read(&paths).unwrap(), Some(marker()));
    }
}
