//! A standby whose tables have transactions that its binary log has lost. It serves all data, and the server sees no fault.
//!
//! But a restore takes the start of a promoted standby's log as proof of what that never got, and would leave those transactions out.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use quorate_engines::{EngineError, blocking};

use crate::binlog_end::last_listed;
use crate::flavour::Flavour;
use crate::gtid_domains::sequence;
use crate::gtid_set::GtidSet;
use crate::running_server::RunningMysql;
use crate::server::uuid;

/// Why such a standby is rebuilt, and why the archived log ends if it is promoted first.
pub const LOG_HOLE: &str = "its binary log has lost transactions";
/// It holds the inode of its data folder, and so says nothing about the copies that are made of that.
const MARKER: &str = "quorate-log-hole";
const DOING: &str = "compare the binary log with the tables";

fn identity(data: &Path) -> io::Result<String> {
    Ok(fs::metadata(data)?.ino().to_string())
}

impl RunningMysql {
    /// Marks the data if its log lacks transactions that it has applied from the primary with this server id. Call it before
    /// replication starts: later transactions hide the hole.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Io`].
    pub async fn find_log_hole(&self, primary_id: u32) -> Result<(), EngineError> {
        let (gtids, primary) = (
            self.applied_gtids().await?,
            uuid(primary_id).replace('-', ""),
        );
        let applied = match self.flavour() {
            Flavour::Mariadb => sequence(&gtids).unwrap_or(0),
            Flavour::Mysql => GtidSet::parse(&gtids).last_of(&primary),
        };
        let data = self.paths().data();
        let find = move || {
            // A new copy may begin with an empty log.
            if (1..applied).contains(&last_listed(&data, "binlog.index", &primary)?) {
                let mut marker = File::create(data.join(MARKER))?;
                marker.write_all(identity(&data)?.as_bytes())?;
                marker.sync_all()?;
                File::open(&data)?.sync_all()?;
            }
            Ok(())
        };
        blocking(find).await.map_err(EngineError::io(DOING))
    }

    /// Whether [`RunningMysql::find_log_hole`] has marked this data.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn has_log_hole(&self) -> Result<bool, EngineError> {
        let data = self.paths().data();
        let is_marked = || match fs::read(data.join(MARKER)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            marked => Ok(marked? == identity(&data)?.as_bytes()),
        };
        is_marked().map_err(EngineError::io(DOING))
    }
}
