//! `member.json`, which records the incarnation and port of a member's folder. It is replaced atomically.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use quorate_engines::EngineError;

const FORMAT: &str = "quorate-cache-member";
const VERSION: u32 = 1;

/// The content of `member.json` in a cache node's folder: its incarnation, its port, and whether its data on disk is complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberMarkerFile {
    format: String,
    version: u32,
    /// The cache node's incarnation, a counter that rises each time the node is rebuilt without its data.
    pub(crate) incarnation: u32,
    /// The port on which the cache node's server listens.
    pub(crate) port: u16,
    /// Whether the engine last shut down cleanly, and so persisted all its data.
    #[serde(default)]
    pub(crate) is_whole: bool,
    /// In cluster mode: the newest cluster epoch whose writes the engine had when it stopped.
    #[serde(default)]
    pub(crate) has_epoch: u64,
    /// The id of the disk's timeline when `is_whole` was written. A rollback of the disk starts a new timeline, and `is_whole` then
    /// no longer counts.
    #[serde(default)]
    pub(crate) disk_timeline: u64,
}

impl MemberMarkerFile {
    pub(crate) fn new(incarnation: u32, port: u16) -> MemberMarkerFile {
        MemberMarkerFile {
            format: FORMAT.to_owned(),
            version: VERSION,
            incarnation,
            port,
            is_whole: false,
            has_epoch: 0,
            disk_timeline: 0,
        }
    }

    pub(crate) fn on_disk(self, disk_timeline: u64) -> MemberMarkerFile {
        MemberMarkerFile {
            disk_timeline,
            ..self
        }
    }

    /// A copy of a cache node's on-disk state, with two fields updated: whether its data is complete, and the newest failover epoch
    /// whose writes it has.
    pub(crate) fn with_end(self, is_whole: bool, has_epoch: u64) -> MemberMarkerFile {
        MemberMarkerFile {
            is_whole,
            has_epoch,
            ..self
        }
    }

    /// Reads a folder's `member.json`. None if it is missing or malformed, which makes the folder unusable.
    pub(crate) fn read(root: &Path) -> Result<Option<MemberMarkerFile>, EngineError> {
        let path = root.join("member.json");
        match fs::read(&path) {
            Ok(bytes) => {
                let read = serde_json::from_slice::<MemberMarkerFile>(&bytes).ok();
                Ok(read.filter(|m| m.format == FORMAT && m.version == VERSION))
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(EngineError::io(format!("read {}", path.display()))(e)),
        }
    }

    /// Writes `member.json` atomically, by a temporary file, fsync and rename.
    pub(crate) fn write(&self, root: &Path) -> Result<(), EngineError> {
        let path = root.join("member.json");
        let temporary = root.join("member.json.tmp");
        let bytes = serde_json::to_vec(self).expect("a marker is plain data");
        let written = || -> io::Result<()> {
            let mut file = fs::File::create(&temporary)?;
            io::Write::write_all(&mut file, &bytes)?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            fs::File::open(root)?.sync_all()
        };
        written().map_err(EngineError::io(format!("write {}", path.display())))
    }
}
