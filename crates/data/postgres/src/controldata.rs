//! The output of `pg_controldata` for a data folder.

use std::collections::BTreeMap;

use quorate_engines::{EngineError, MemberPaths, TimelineId, WalPosition};

use crate::config::REPLICATION_LINKS_MIN;

/// The relevant fields of a data folder's control file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlData {
    /// The database's state as `pg_controldata` prints it: `shut down`, `in production`, `shut down in recovery`, …
    pub state: String,
    /// The database system identifier, which a primary shares with all its physical copies.
    pub system_identifier: u64,
    /// The timeline of the last checkpoint.
    pub timeline: TimelineId,
    /// The WAL position of the last checkpoint.
    pub checkpoint: WalPosition,
    /// The WAL position at which crash recovery begins.
    pub redo: WalPosition,
    /// All transactions before this one had ended at the last checkpoint.
    pub oldest_running: u32,
    /// Whether the pages carry checksums.
    pub has_checksums: bool,
    /// How far recovery must go before the data is consistent; zero when it need not.
    pub min_recovery_end: WalPosition,
    /// The size of a WAL segment file.
    pub segment_bytes: u64,
    /// The primary's limits, such as `max_connections`, that a standby must at least match, by their names in the configuration
    /// file (PostgreSQL's manual, "Hot Standby", "Administrator's Overview").
    pub floors: BTreeMap<String, u64>,
}

/// The PostgreSQL settings that must be at least as high on a standby as on its primary. Each has its name in the control file, its
/// name in the configuration file, and its default.
const FLOORS: [(&str, &str, u64); 5] = [
    ("max_connections setting", "max_connections", 100),
    ("max_worker_processes setting", "max_worker_processes", 8),
    (
        "max_wal_senders setting",
        "max_wal_senders",
        REPLICATION_LINKS_MIN as u64,
    ),
    ("max_prepared_xacts setting", "max_prepared_transactions", 0),
    (
        "max_locks_per_xact setting",
        "max_locks_per_transaction",
        64,
    ),
];

/// Raises each setting to at least its minimum in `floors`.
///
/// A sufficient default is not written to the file: removing that line later would make the server report a pending restart.
pub fn raise_to(settings: &mut BTreeMap<String, String>, floors: &BTreeMap<String, u64>) {
    for (_, name, default) in FLOORS {
        let own = settings
            .get(name)
            .map_or(Some(default), |value| value.parse().ok());
        if let Some(floor) = floors
            .get(name)
            .filter(|floor| own.is_none_or(|own| own < **floor))
        {
            settings.insert(name.to_owned(), floor.to_string());
        }
    }
}

impl ControlData {
    /// Whether the server was shut down cleanly.
    #[must_use]
    pub fn shut_down(&self) -> bool {
        self.state == "shut down" || self.state == "shut down in recovery"
    }

    /// The minimum settings of a primary. It does not start if it finds more prepared transactions than it allows, in its files or
    /// in the WAL that it replays, and a restored database has the default parameter group.
    #[must_use]
    pub fn floors_of_primary(&self, paths: &MemberPaths) -> BTreeMap<String, u64> {
        let may_find_some = paths.may_have_prepared() || !self.shut_down();
        let mut floors = self.floors.clone();
        floors.retain(|name, floor| {
            may_find_some && name == "max_prepared_transactions" && *floor > 0
        });
        floors
    }

    /// Parses the output of `pg_controldata`, in the C locale.
    pub(crate) fn parse(text: &str) -> Result<ControlData, EngineError> {
        let field = |name: &'static str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
                .map(str::trim)
                .ok_or_else(|| unexpected(name, text))
        };
        fn read<T: std::str::FromStr>(name: &str, text: &str) -> Result<T, EngineError> {
            text.parse().map_err(|_| unexpected(name, text))
        }
        // A checkpoint at shutdown names no running transaction. The next one's number follows its epoch and a colon.
        let oldest_running = match field("Latest checkpoint's oldestActiveXID")? {
            "0" => field("Latest checkpoint's NextXID")?
                .rsplit(':')
                .next()
                .unwrap_or_default(),
            oldest => oldest,
        };
        Ok(ControlData {
            oldest_running: read("oldest running transaction", oldest_running)?,
            state: field("Database cluster state")?.to_owned(),
            system_identifier: read("system identifier", field("Database system identifier")?)?,
            timeline: TimelineId(read("timeline", field("Latest checkpoint's TimeLineID")?)?),
            checkpoint: read("checkpoint", field("Latest checkpoint location")?)?,
            redo: read("redo position", field("Latest checkpoint's REDO location")?)?,
            has_checksums: field("Data page checksum version")? != "0",
            min_recovery_end: read("recovery end", field("Minimum recovery ending location")?)?,
            segment_bytes: read("segment size", field("Bytes per WAL segment")?)?,
            floors: FLOORS
                .iter()
                .map(|(control, name, _)| Ok((String::from(*name), read(name, field(control)?)?)))
                .collect::<Result<_, EngineError>>()?,
        })
    }
}

fn unexpected(what: &str, answer: &str) -> EngineError {
    EngineError::Unexpected {
        doing: format!("read `{what}` from pg_controldata"),
        answer: answer.chars().take(400).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
pg_control version number:            1300
Database system identifier:           7300000000000000001
Database cluster state:               shut down in recovery
Latest checkpoint location:           0/3000060
Latest checkpoint's REDO location:    0/3000028
Latest checkpoint's NextXID:          0:750
Latest checkpoint's oldestActiveXID:  0
Data page checksum version:           1
Latest checkpoint's TimeLineID:       2
Minimum recovery ending location:     0/3000110
max_connections setting:              112
max_worker_processes setting:         8
max_wal_senders setting:              25
max_prepared_xacts setting:           0
max_locks_per_xact setting:           64
Bytes per WAL segment:                4194304
";

    #[test]
    fn the_tools_output_is_read() {
        let control = ControlData::parse(TEXT).unwrap();
        assert_eq!(control.timeline, TimelineId(2));
        assert_eq!(control.checkpoint.to_string(), "0/3000060");
        assert_eq!(control.system_identifier, 7_300_000_000_000_000_001);
        assert_eq!(control.segment_bytes, 4 << 20);
        assert!(control.shut_down());
        assert_eq!(control.floors["max_connections"], 112);
        assert_eq!(control.floors["max_locks_per_transaction"], 64);
        assert!(ControlData::parse("").is_err());
        assert!(ControlData::parse(&TEXT.replace("0/3000060", "mars")).is_err());
    }
}
