//! Binlog archiving.
//!
//! Each copy of an instance's data has a binary log of its own, and after a promotion, archiving continues in another copy's. All
//! of them have the same transactions in the same order: the transaction count says where to switch from one binlog to the next.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use mysql_async::Row;
use quorate_engines::{
    BinlogPosition, EngineError, TransactionLogByteRange, TransactionLogTail, blocking,
};
use quorate_integrity::first_bad_event_in;

use crate::admin::literal;
use crate::binlog::{BinlogReader, log_files};
use crate::binlog_retention::is_held_back;
use crate::flavour::Flavour;
use crate::gtid_domains::{of_primaries, sequence};
use crate::install::MysqlVersion;
use crate::nondeterministic_statements::{UNREPEATABLE, is_unrepeatable};
use crate::replication::{text, transactions};
use crate::running_server::RunningMysql;
use crate::server::uuid;
use crate::standby_binlog_loss::LOG_HOLE;
use crate::unparsable_binlog_programs::{StoredProgramDefinition, UNPARSABLE, has_unparsable};

const DOING: &str = "look for the log";
/// The first MySQL version that needs `SHOW BINARY LOG STATUS` instead of `SHOW MASTER STATUS`.
const LOG_STATUS_SINCE: MysqlVersion = MysqlVersion(8, 2, 0);

impl RunningMysql {
    /// The end position of the durable binlog. `copy` names the copy of the database that this server runs on.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Unexpected`].
    pub async fn log_end(&self, copy: &str) -> Result<BinlogPosition, EngineError> {
        // Read the transaction count before the position: the count may lag the position, but must not lead it.
        let flavour = self.flavour();
        let is_renamed = flavour == Flavour::Mysql && self.version() >= LOG_STATUS_SINCE;
        let status = if is_renamed {
            "SHOW BINARY LOG STATUS"
        } else {
            "SHOW MASTER STATUS"
        };
        let numbered = self.ask_log(DOING, logged_by(flavour)).await?;
        let rows = self.ask_log(DOING, status).await?;
        let position = text(&rows, "Position").and_then(|position| position.parse().ok());
        let (Some(file), Some(position)) = (text(&rows, "File"), position) else {
            return Err(unexpected("it has no binary log"));
        };
        Ok(BinlogPosition {
            copy: copy.to_owned(),
            file,
            position,
            transaction: number(flavour, &text(&numbered, "at").unwrap_or_default()),
        })
    }

    /// The binlog's byte ranges from `after` towards `end`, about `bytes_max` in all. After a promotion it begins with a file of
    /// this server's.
    ///
    /// # Errors
    /// [`EngineError::Mysql`]; [`EngineError::LogGap`] when the server has no binlog that continues the archive, or replaying it
    /// would not reproduce the data.
    pub async fn logged(
        &self,
        after: &BinlogPosition,
        end: &BinlogPosition,
        bytes_max: u64,
    ) -> Result<TransactionLogTail<BinlogPosition>, EngineError> {
        let files = self.log_files()?;
        let mut at = after.clone();
        let goes_on = after.copy == end.copy;
        let mut left_at = None;
        let is_behind = end.file == after.file && end.position < after.position;
        if goes_on && (end.transaction < after.transaction || is_behind) {
            return Err(gap("the binary log was reset"));
        }
        if !goes_on {
            if self.has_log_hole()? {
                return Err(gap(&format!("a standby was promoted, and {LOG_HOLE}")));
            }
            let (file, before) = self.first_after(&files, after.transaction).await?;
            left_at = Some(before);
            at = BinlogPosition {
                copy: end.copy.clone(),
                file,
                position: 0,
                transaction: before,
            };
        }
        let from = files.iter().position(|file| *file == at.file);
        let from = from.ok_or_else(|| removed(&at.file))?;
        let mut parts = Vec::new();
        let mut bytes = 0;
        for file in &files[from..] {
            let path = self.paths().data().join(file);
            let is_last = *file == end.file;
            let length = if is_last {
                end.position
            } else {
                length(&path)?
            };
            let begin = if *file == at.file { at.position } else { 0 };
            if length > begin {
                parts.push(TransactionLogByteRange {
                    name: format!("{}/{file}", end.copy),
                    path,
                    at: begin,
                    bytes: length - begin,
                });
                bytes += length - begin;
            }
            at.file.clone_from(file);
            at.position = length;
            if is_last {
                at = end.clone();
                break;
            }
            if bytes >= bytes_max {
                break;
            }
        }
        if let Some(damage) = first_damage(parts.clone(), &end.file).await? {
            // The next chain begins with the start of the open file, and so does a crash recovery.
            self.ask_log(DOING, "FLUSH BINARY LOGS").await?;
            return Err(gap(&damage));
        }
        self.check_statements(&parts, after.transaction).await?;
        Ok(TransactionLogTail {
            parts,
            end: at,
            left_at,
        })
    }

    /// Bytes of binlog that are past their normal retention, and are kept only because archiving has reached no further than
    /// `archived`.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn held_back_bytes(&self, archived: &BinlogPosition) -> Result<u64, EngineError> {
        let files = self.log_files()?;
        // The archived file may be missing here: after a promotion, the position refers to the former primary's binlog.
        let from = files.iter().position(|file| *file == archived.file);
        let data = self.paths().data();
        let found = files[from.unwrap_or(0)..].iter();
        // A file that is gone takes no space.
        let found = found.filter_map(|file| fs::metadata(data.join(file)).ok());
        Ok(found.filter(is_held_back).map(|file| file.len()).sum())
    }

    /// Fails if these binlog ranges have a statement whose replay would not reproduce the server's data. Skips the first
    /// `archived` transactions.
    async fn check_statements(
        &self,
        parts: &[TransactionLogByteRange],
        archived: u64,
    ) -> Result<(), EngineError> {
        let flavour = self.flavour();
        for part in parts {
            let path = part.path.clone();
            let from = part.at;
            let end = part.at + part.bytes;
            let read = blocking(move || {
                let mut has_unrepeatable = false;
                let mut programs = Vec::new();
                let mut log = BinlogReader::open(&path)?;
                log.go_to(from)?;
                log.each_statement(end, archived, |statement| {
                    has_unrepeatable |= is_unrepeatable(flavour, statement.text);
                    programs.extend(StoredProgramDefinition::of(statement));
                })?;
                Ok((has_unrepeatable, programs))
            });
            let (has_unrepeatable, programs) = read.await.map_err(EngineError::io(DOING))?;
            if has_unrepeatable {
                return Err(gap(UNREPEATABLE));
            }
            if has_unparsable(self, &programs).await? {
                return Err(gap(UNPARSABLE));
            }
        }
        Ok(())
    }

    fn log_files(&self) -> Result<Vec<String>, EngineError> {
        log_files(&self.paths().data()).map_err(EngineError::io(DOING))
    }

    /// Finds the newest binlog file that starts at or before `transaction`, and before this server's first own write. Also
    /// returns the number of transactions before that file.
    async fn first_after(
        &self,
        files: &[String],
        transaction: u64,
    ) -> Result<(String, u64), EngineError> {
        let flavour = self.flavour();
        let own = self.config().await.server_id;
        for file in files.iter().rev() {
            let query = format!("SHOW BINLOG EVENTS IN {} LIMIT 3", literal(file)?);
            let events = self.ask_log(DOING, &query).await?;
            let column =
                |row: &Row, name| text(std::slice::from_ref(row), name).unwrap_or_default();
            let list = events
                .iter()
                .find(|row| matches!(&*column(row, "Event_type"), "Gtid_list" | "Previous_gtids"));
            let Some(list) = list.map(|row| column(row, "Info")) else {
                continue;
            };
            let list = list.trim_matches(['[', ']']);
            let has_own = match flavour {
                Flavour::Mariadb => of_primaries(list).split('-').nth(1) == Some(&*own.to_string()),
                Flavour::Mysql => list.contains(&uuid(own)),
            };
            let before = number(flavour, list);
            if before <= transaction && !has_own {
                return Ok((file.clone(), before));
            }
        }
        Err(gap(
            "the primary's binary log starts after the end of the archived log",
        ))
    }
}

/// The query for the GTIDs that a server has logged.
pub(crate) fn logged_by(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "SELECT @@GLOBAL.gtid_binlog_pos AS at",
        Flavour::Mysql => "SELECT @@GLOBAL.gtid_executed AS at",
    }
}

/// The number of transactions in a MariaDB GTID position or a MySQL GTID set.
fn number(flavour: Flavour, at: &str) -> u64 {
    match flavour {
        Flavour::Mariadb => sequence(at).unwrap_or(0),
        Flavour::Mysql => transactions(at),
    }
}

/// Names the first event that lacks its checksum. A crash may have torn the end of any file but the open one.
async fn first_damage(
    parts: Vec<TransactionLogByteRange>,
    open: &str,
) -> Result<Option<String>, EngineError> {
    for part in parts {
        let file = part
            .path
            .file_name()
            .unwrap_or_default()
            .display()
            .to_string();
        let may_be_torn = file != open;
        let verify = move || match first_bad_event_in(
            &part.path,
            part.at..part.at + part.bytes,
            may_be_torn,
        ) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Some(part.at)),
            verified => verified,
        };
        if let Some(at) = blocking(verify).await.map_err(EngineError::io(DOING))? {
            return Ok(Some(format!("{file} is damaged at byte {at}")));
        }
    }
    Ok(None)
}

fn gap(why: &str) -> EngineError {
    EngineError::LogGap {
        why: why.to_owned(),
    }
}

fn removed(file: &str) -> EngineError {
    gap(&format!("the server has removed {file}"))
}

fn unexpected(answer: &str) -> EngineError {
    EngineError::Unexpected {
        doing: DOING.to_owned(),
        answer: answer.to_owned(),
    }
}

fn length(path: &Path) -> Result<u64, EngineError> {
    match fs::metadata(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => Err(removed(
            &path.file_name().unwrap_or_default().to_string_lossy(),
        )),
        found => Ok(found.map_err(EngineError::io(DOING))?.len()),
    }
}
