//! Finds what would stop a major upgrade, while the earlier version still serves.

use std::time::Duration;

use quorate_engines::EngineError;

use crate::admin::identifier;
use crate::bootstrap_accounts::has_recorded_password;
use crate::config::MysqlConfig;
use crate::data_folder_tools::install_in_place;
use crate::flavour::Flavour;
use crate::install::MysqlVersion;
use crate::password::{NATIVE, PasswordHash};
use crate::paths::MysqlPaths;
use crate::paused_copy::copy_tree;
use crate::pitr_replay::{START_MAX, STOP_MAX};
use crate::running_server::RunningMysql;
use crate::server::MysqlServer;
use crate::sql_server_impl::admin_password;
use crate::table_checksums::{SESSION, column};
use crate::table_name_case::LOWER_CASE;
use crate::unparsable_binlog_programs::StoredProgramDefinition;

/// The first MySQL version without native password authentication.
const WITHOUT_NATIVE: MysqlVersion = MysqlVersion(9, 0, 0);
const CHECK_MAX: Duration = Duration::from_secs(60);
const NAMED_MAX: usize = 5;
const PROGRAMS: &str = "SELECT * FROM (\
    SELECT CAST(routine_type AS CHAR) AS kind, CAST(routine_schema AS CHAR) AS db, CAST(routine_name AS CHAR) FROM information_schema.routines \
    UNION ALL SELECT 'TRIGGER', CAST(trigger_schema AS CHAR), CAST(trigger_name AS CHAR) FROM information_schema.triggers \
    UNION ALL SELECT 'EVENT', CAST(event_schema AS CHAR), CAST(event_name AS CHAR) FROM information_schema.events\
    ) AS programs WHERE CAST(db AS BINARY) NOT IN ('mysql', 'sys')";

fn refused(why: String) -> Result<(), EngineError> {
    Err(EngineError::Incompatible { why })
}

pub(crate) async fn check_transactions(running: &RunningMysql) -> Result<(), EngineError> {
    let prepared = running
        .ask_within(CHECK_MAX, "look for prepared transactions", "XA RECOVER")
        .await?;
    if prepared.is_empty() {
        return Ok(());
    }
    refused(format!(
        "{} prepared transactions are pending (XA RECOVER): commit them or roll them back",
        prepared.len()
    ))
}

/// `master` is the master user and its recorded hash, which the upgrade converts.
pub(crate) async fn check_accounts(
    running: &RunningMysql,
    later: &MysqlServer,
    master: &(String, PasswordHash),
) -> Result<(), EngineError> {
    let install = &later.host().install;
    if install.flavour == Flavour::Mariadb || install.version < WITHOUT_NATIVE {
        return Ok(());
    }
    let old = format!(
        "SELECT CAST(user AS CHAR) FROM mysql.user WHERE plugin = '{NATIVE}' AND NOT ({})",
        has_recorded_password(&master.0, &master.1)?
    );
    let old = running.ask("look for old accounts", &old).await?;
    let old: Vec<String> = old.iter().filter_map(|row| row.get(0)).collect();
    if old.is_empty() {
        return Ok(());
    }
    refused(format!(
        "accounts log in by {NATIVE}, which MySQL {} lacks ({}): ALTER USER … IDENTIFIED WITH caching_sha2_password BY …",
        install.version,
        old.join(", ")
    ))
}

/// Starts the later version on an empty database with its future parameters, and lets it parse the stored programs. MySQL does
/// not start on one that it cannot parse, and MariaDB fails at each call.
pub(crate) async fn check_on_later_version(
    running: &RunningMysql,
    later: &MysqlServer,
    config: MysqlConfig,
) -> Result<(), EngineError> {
    let paths = running.paths();
    paths.remove_upgrade_check(later.account())?;
    let scratch = later.with_paths(MysqlPaths::new(&paths.upgrade_check(), later.account())?);
    let found = async {
        install(&scratch, later.paths(), &config).await?;
        let scratch = scratch.launch(config, &admin_password()).await?;
        scratch.wait_ready(START_MAX).await?;
        let found = unparsable_programs(running, &scratch).await;
        scratch.process().stop(STOP_MAX).await?;
        found
    };
    let found = found.await;
    paths.remove_upgrade_check(later.account())?;
    let mut found = found?;
    if found.is_empty() {
        return Ok(());
    }
    let count = found.len();
    found.truncate(NAMED_MAX);
    refused(format!(
        "that version cannot parse {count} of the stored programs, as with a word that it reserves: {}",
        found.join("; ")
    ))
}

/// Gives a server an empty database, and the certificates of the one in `like`.
async fn install(
    server: &MysqlServer,
    like: &MysqlPaths,
    config: &MysqlConfig,
) -> Result<(), EngineError> {
    let (paths, account) = (server.paths(), server.account());
    paths.prepare(account)?;
    let [from, to] = [like, paths].map(|it| it.root().join("tls"));
    copy_tree(&from, &to, |_| false).map_err(EngineError::io("copy the certificates"))?;
    account.chown_tree(&to)?;
    account.make_private_dir(&paths.data())?;
    let lower_case = config.parameters.get(LOWER_CASE);
    install_in_place(server.host(), paths, lower_case.map(String::as_str)).await
}

/// Names each stored program that `running` parses and `later` does not, with the parser's words.
async fn unparsable_programs(
    running: &RunningMysql,
    later: &RunningMysql,
) -> Result<Vec<String>, EngineError> {
    const DOING: &str = "read the stored programs";
    let (reader, parser) = (running.session(), later.session());
    reader.ask(DOING, SESSION).await?;
    let mut found = Vec::new();
    for row in reader.ask_within(CHECK_MAX, DOING, PROGRAMS).await? {
        let [kind, database, name] = [0, 1, 2].map(|at| column(&row, at));
        let show = format!(
            "SHOW CREATE {kind} {}.{}",
            identifier(&database),
            identifier(&name)
        );
        let definitions = match reader.ask(DOING, &show).await {
            // It was dropped meanwhile, or its table is locked.
            Err(error) if error.mysql_code().is_some() => {
                tracing::info!(%error, "a stored program is not checked");
                continue;
            }
            answer => answer?,
        };
        // An event's time zone comes before its text.
        let text_at = if kind == "EVENT" { 3 } else { 2 };
        for row in definitions {
            let program = StoredProgramDefinition::new(column(&row, text_at), &column(&row, 1))?;
            if let Some(error) = program.syntax_error(&parser).await?
                && program.syntax_error(&running.session()).await?.is_none()
            {
                let place = error.split_once(" near ").map_or("", |it| it.1);
                let kind = kind.to_lowercase();
                found.push(format!("{kind} {database}.{name}, near {place}"));
            }
        }
    }
    Ok(found)
}
