//! Bringing a copy to a moment by the binary log that was archived after it.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::UnixMillis;

use super::ADMIN_USER;
use super::archiving::{BinlogLeg, logged_by, number};
use super::config::{EVENT_SCHEDULER, MysqlConfig};
use super::flavour::Flavour;
use super::follow::text;
use super::paths::MysqlPaths;
use super::server::{MysqlHost, MysqlServer};
use super::tools::{option, run_beside};
use crate::error::EngineError;

pub(super) const START_MAX: Duration = Duration::from_secs(3_600);
pub(super) const STOP_MAX: Duration = Duration::from_secs(600);
/// The place in every log of MySQL's that lies behind the beginning of its second event, which says what was logged before, and
/// before that of the third.
const WITHIN_SECOND_EVENT: u64 = 130;

impl MysqlServer {
    /// Brings a copy to the state of a moment by what was archived of the logs that follow it: it has every transaction that
    /// began before the moment's second was over, or before the moment where that is a whole second. Without a moment it gets
    /// all. No server runs on it before or afterwards.
    ///
    /// # Errors
    /// As [`MysqlServer::launch`] and `RunningMysql::wait_ready`; [`EngineError::Tool`] when the log does not fit.
    pub async fn replay(
        &self,
        mut config: MysqlConfig,
        admin_password: &str,
        legs: &[BinlogLeg],
        to: Option<UnixMillis>,
    ) -> Result<(), EngineError> {
        let settings = [
            (EVENT_SCHEDULER, "OFF"),
            ("max_allowed_packet", "1073741824"),
        ];
        config
            .parameters
            .extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let running = self.launch(config, admin_password).await?;
        running.wait_ready(START_MAX).await?;
        let account = write_account(self, admin_password)?;
        let flavour = self.host().install.flavour;
        for (at, leg) in legs.iter().enumerate() {
            let logged = running.ask("look for the log", logged_by(flavour)).await?;
            let logged = text(&logged, "at").unwrap_or_default().replace('\n', "");
            let has = number(flavour, &logged);
            if leg.left_at.is_some_and(|last| last <= has) {
                continue;
            }
            let replay = Replay {
                host: self.host(),
                paths: self.paths(),
                to,
            };
            let range = match flavour {
                Flavour::Mariadb => by_position(&logged, leg.left_at),
                Flavour::Mysql => {
                    let next = legs.get(at + 1).and_then(|next| next.files.first());
                    replay
                        .by_set(&logged, next.filter(|_| leg.left_at.is_some()))
                        .await?
                }
            };
            replay.apply(leg, range).await?;
        }
        running.process().stop(STOP_MAX).await?;
        fs::remove_file(&account).map_err(EngineError::io("remove the account of the replay"))
    }
}

/// A MariaDB's options for what comes after `logged`, and up to the last transaction that counts.
fn by_position(logged: &str, last: Option<u64>) -> Vec<OsString> {
    // A log that has nothing beyond what the copy has is no error.
    let mut options: Vec<OsString> = vec!["--skip-gtid-strict-mode".into()];
    if !logged.is_empty() {
        options.push(format!("--start-position={logged}").into());
    }
    if let Some(last) = last {
        options.push(format!("--stop-position=0-1-{last}").into());
    }
    options
}

struct Replay<'a> {
    host: &'a MysqlHost,
    paths: &'a MysqlPaths,
    to: Option<UnixMillis>,
}

impl Replay<'_> {
    /// A MySQL's options for what is not in `logged`, and was logged before the log `next` begins.
    async fn by_set(
        &self,
        logged: &str,
        next: Option<&PathBuf>,
    ) -> Result<Vec<OsString>, EngineError> {
        let mut options: Vec<OsString> = Vec::new();
        if !logged.is_empty() {
            options.push(format!("--exclude-gtids={logged}").into());
        }
        if let Some(next) = next {
            let before = self.set_before(next).await?;
            options.push(format!("--include-gtids={before}").into());
        }
        Ok(options)
    }

    /// What was logged before a log begins, as that says itself.
    async fn set_before(&self, log: &Path) -> Result<String, EngineError> {
        let told = self.paths.root().join("previous.sql");
        let mut reader = self.reader(&told);
        reader.push(format!("--stop-position={WITHIN_SECOND_EVENT}").into());
        reader.push(log.into());
        run_beside(self.host, self.paths, "mysqlbinlog", reader).await?;
        let doing = || EngineError::io("read the previous GTID set");
        let text = fs::read_to_string(&told).map_err(doing())?;
        fs::remove_file(&told).map_err(doing())?;
        previous_set(&text).ok_or_else(|| EngineError::Unexpected {
            doing: String::from("look for the previous GTID set"),
            answer: format!("{} does not contain it", log.display()),
        })
    }

    /// Has the server run what a log says.
    async fn apply(&self, leg: &BinlogLeg, range: Vec<OsString>) -> Result<(), EngineError> {
        let (reads, runs) = match self.host.install.flavour {
            Flavour::Mariadb => ("mariadb-binlog", "mariadb"),
            Flavour::Mysql => ("mysqlbinlog", "mysql"),
        };
        let statements = self.paths.root().join("replay.sql");
        let mut reader = self.reader(&statements);
        reader.extend(range);
        if let Some(to) = self.to {
            reader.push(format!("--stop-datetime={}", first_second_after(to)).into());
        }
        reader.extend(leg.files.iter().map(OsString::from));
        run_beside(self.host, self.paths, reads, reader).await?;
        // The shell gives the client its first word as input.
        let mut client: Vec<OsString> = ["/bin/sh", "-c", "exec \"$@\" <\"$0\""]
            .map(OsString::from)
            .into();
        client.extend([
            statements.clone().into(),
            self.host.install.program(runs).into(),
        ]);
        client.push(option("defaults-file", &account_file(self.paths)));
        client.extend(["--binary-mode", "--max-allowed-packet=1073741824"].map(OsString::from));
        run_beside(self.host, self.paths, runs, client).await?;
        fs::remove_file(&statements).map_err(EngineError::io("remove the replayed logs"))
    }

    /// The program that writes a log's statements to a file.
    fn reader(&self, to: &Path) -> Vec<OsString> {
        let reads = match self.host.install.flavour {
            Flavour::Mariadb => "mariadb-binlog",
            Flavour::Mysql => "mysqlbinlog",
        };
        let program = self.host.install.program(reads);
        let mut reader: Vec<OsString> = vec!["/usr/bin/env".into(), "TZ=UTC".into()];
        reader.extend([program.into(), "--no-defaults".into()]);
        reader.push(option("result-file", to));
        reader
    }
}

/// Reads the lines that follow `Previous-GTIDs`: a set, or `[empty]`.
fn previous_set(text: &str) -> Option<String> {
    let (_, rest) = text.split_once("Previous-GTIDs")?;
    let lines = rest.lines().skip(1);
    let lines = lines.map_while(|line| line.strip_prefix("# "));
    let set: Vec<&str> = lines.take_while(|line| !line.starts_with("at ")).collect();
    let set = set.concat();
    Some(if set.starts_with('[') {
        String::new()
    } else {
        set
    })
}

/// Writes down how a client comes into a running server as the administrator.
pub(super) fn write_account(
    server: &MysqlServer,
    admin_password: &str,
) -> Result<PathBuf, EngineError> {
    let account = account_file(server.paths());
    let entry = format!(
        "[client]\nuser={ADMIN_USER}\npassword={admin_password}\nsocket=\"{}\"\n",
        server.paths().socket().display()
    );
    server.account().write_private(&account, &entry)?;
    Ok(account)
}

fn account_file(paths: &MysqlPaths) -> PathBuf {
    paths.root().join("replay.cnf")
}

/// The log has whole seconds, of when a transaction's statement began.
fn first_second_after(moment: UnixMillis) -> String {
    let second = UnixMillis(moment.0.div_ceil(1_000) * 1_000);
    second
        .to_iso8601()
        .chars()
        .take(19)
        .collect::<String>()
        .replace('T', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_says_what_was_logged_before_it() {
        let told = "#261224 server id 1  end_log_pos 198 CRC32 0x1 \tPrevious-GTIDs\n# 0a:1-5,\n# 0b:1-2\n# at 198\n";
        assert_eq!(previous_set(told).as_deref(), Some("0a:1-5,0b:1-2"));
        let none = "# Previous-GTIDs\n# [empty]\nDELIMITER ;\n";
        assert_eq!(previous_set(none).as_deref(), Some(""));
        assert_eq!(previous_set("DELIMITER ;\n"), None);
    }

    #[test]
    fn a_moment_within_a_second_has_all_of_that_second() {
        let at = |text| first_second_after(UnixMillis::from_iso8601(text).unwrap());
        assert_eq!(at("2026-11-24T10:00:07Z"), "2026-11-24 10:00:07");
        assert_eq!(at("2026-11-24T10:00:07.001Z"), "2026-11-24 10:00:08");
    }
}
