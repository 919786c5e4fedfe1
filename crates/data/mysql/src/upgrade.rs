//! Bringing a copy of the data to another major version. MySQL's server does it as it starts, MariaDB's tables need a tool besides.

use std::ffi::OsString;
use std::fs;
use std::time::Duration;

use quorate_engines::{Census, EngineError, blocking, durable};

use crate::accounts::{convert_master_password, has_recorded_password};
use crate::census::{confirm_census, take_census};
use crate::config::MysqlConfig;
use crate::flavour::Flavour;
use crate::install::MysqlVersion;
use crate::password::{NATIVE, PasswordHash};
use crate::paths::MysqlPaths;
use crate::replay::{START_MAX, STOP_MAX};
use crate::running::RunningMysql;
use crate::server::MysqlServer;
use crate::still::copy_tree;
use crate::tools::{option, run_beside};

/// The first MySQL version without native password authentication.
const WITHOUT_NATIVE: MysqlVersion = MysqlVersion(9, 0, 0);
const MARIADB_TOOL: &str = "mariadb-upgrade";
const CHECK_MAX: Duration = Duration::from_secs(60);

/// A major version upgrade of one server's data, into a separate folder.
#[derive(Debug, Clone)]
pub struct MysqlUpgrade {
    from: MysqlPaths,
    later: MysqlServer,
    config: MysqlConfig,
    master: (String, PasswordHash),
}

impl MysqlUpgrade {
    /// Describes a major version upgrade of MySQL or MariaDB, without I/O. `later` is a private server of the target version, whose
    /// folder receives the copy of the data. `master` is the master user and its recorded password hash, which versions store differently.
    #[must_use]
    pub fn new(
        from: MysqlPaths,
        later: MysqlServer,
        config: MysqlConfig,
        master: (String, PasswordHash),
    ) -> MysqlUpgrade {
        MysqlUpgrade {
            from,
            later: later.for_rehearsal(),
            config,
            master,
        }
    }

    /// Checks for anything that is incompatible with the target version.
    ///
    /// # Errors
    /// [`EngineError::Incompatible`] says what was found; [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn check(&self, running: &RunningMysql) -> Result<(), EngineError> {
        let prepared = running
            .ask_within(CHECK_MAX, "look for prepared transactions", "XA RECOVER")
            .await?;
        let refused = |why| Err(EngineError::Incompatible { why });
        if !prepared.is_empty() {
            return refused(format!(
                "{} prepared transactions are pending (XA RECOVER): commit them or roll them back",
                prepared.len()
            ));
        }
        let install = &self.later.host().install;
        if install.flavour == Flavour::Mariadb || install.version < WITHOUT_NATIVE {
            return Ok(());
        }
        let old = format!(
            "SELECT CAST(user AS CHAR) FROM mysql.user WHERE plugin = '{NATIVE}' AND NOT ({})",
            has_recorded_password(&self.master.0, &self.master.1)?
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

    /// Copies the data of the `earlier` server, which has ended, upgrades the copy and compares it; durable when this returns.
    /// `admin_password` as in [`MysqlServer::launch`].
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`] with the server's message when the version does not take the data; [`EngineError::Tool`],
    /// [`EngineError::Differs`], [`EngineError::NoSpace`], [`EngineError::Io`].
    pub async fn bring_over(
        &self,
        earlier: &RunningMysql,
        admin_password: &str,
    ) -> Result<(), EngineError> {
        let from = self.from.data();
        let to = self.later.paths().data();
        let doing = format!("copy {}", from.display());
        let copied = blocking(move || copy_tree(&from, &to, |_| false)).await;
        copied.map_err(EngineError::io(doing))?;
        self.later
            .account()
            .chown_tree(&self.later.paths().data())?;
        let census = self.census_of_copy(earlier, admin_password).await?;
        let config = self.config.clone();
        let running = self.later.launch(config, admin_password).await?;
        running.wait_ready(START_MAX).await?;
        if self.later.host().install.flavour == Flavour::Mariadb {
            let account = self.later.paths().root().join("upgrade.cnf");
            running.write_account(&account)?;
            let tool = self.later.host().install.program(MARIADB_TOOL);
            let command: Vec<OsString> = vec![tool.into(), option("defaults-file", &account)];
            run_beside(self.later.host(), self.later.paths(), MARIADB_TOOL, command).await?;
            fs::remove_file(&account).map_err(EngineError::io("remove the account of the tool"))?;
        }
        confirm_census(&running, &census).await?;
        convert_master_password(&running, &self.master.0, &self.master.1).await?;
        running.process().stop(STOP_MAX).await?;
        // Sync the whole copy: the server has synced only the files that it changed.
        let data = self.later.paths().data();
        let synced = blocking(move || durable::sync_below(&data)).await;
        synced.map_err(EngineError::io("sync the copy"))
    }

    /// Reads the copy with the earlier version. On the data itself, clients could write after the census.
    async fn census_of_copy(
        &self,
        earlier: &RunningMysql,
        admin_password: &str,
    ) -> Result<Census, EngineError> {
        let config = MysqlConfig {
            parameters: earlier.config().await.parameters,
            ..self.config.clone()
        };
        let server = self.later.with_install(earlier.install().clone());
        let running = server.launch(config, admin_password).await?;
        running.wait_ready(START_MAX).await?;
        let census = take_census(&running).await?;
        running.process().stop(STOP_MAX).await?;
        Ok(census)
    }
}
