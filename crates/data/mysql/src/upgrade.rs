//! Bringing a copy of the data to another major version. MySQL's server does it as it starts, MariaDB's tables need a tool besides.

use std::ffi::OsString;
use std::fs;

use quorate_engines::{EngineError, ObjectInventory, blocking, durable_files};

use crate::bootstrap_accounts::convert_master_password;
use crate::config::MysqlConfig;
use crate::data_folder_tools::{option, run_beside};
use crate::flavour::Flavour;
use crate::object_inventory::{confirm_census, take_census};
use crate::password::PasswordHash;
use crate::paths::MysqlPaths;
use crate::paused_copy::copy_tree;
use crate::pitr_replay::STOP_MAX;
use crate::running_server::RunningMysql;
use crate::server::MysqlServer;
use crate::upgrade_check::{check_accounts, check_on_later_version, check_transactions};

const MARIADB_TOOL: &str = "mariadb-upgrade";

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
    /// [`EngineError::Incompatible`] says what was found; [`EngineError::ExitedEarly`] if that version refuses the parameters;
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn check(&self, running: &RunningMysql) -> Result<(), EngineError> {
        check_transactions(running).await?;
        check_accounts(running, &self.later, &self.master).await?;
        check_on_later_version(running, &self.later, self.config.clone()).await
    }

    /// Copies the data of the `earlier` server, which has ended, upgrades the copy and compares it; durable when this returns.
    /// `admin_password` as in [`MysqlServer::launch`].
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`] with the server's message when the version does not take the data; [`EngineError::Tool`],
    /// [`EngineError::Differs`], [`EngineError::NoSpace`], [`EngineError::Io`].
    pub async fn upgrade_data(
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
        let running = self.later.start(config, admin_password).await?;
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
        let synced = blocking(move || durable_files::sync_below(&data)).await;
        synced.map_err(EngineError::io("sync the copy"))
    }

    /// Reads the copy with the earlier version. On the data itself, clients could write after the census.
    async fn census_of_copy(
        &self,
        earlier: &RunningMysql,
        admin_password: &str,
    ) -> Result<ObjectInventory, EngineError> {
        let config = MysqlConfig {
            parameters: earlier.config().await.parameters,
            ..self.config.clone()
        };
        let server = self.later.with_install(earlier.install().clone());
        let running = server.start(config, admin_password).await?;
        let census = take_census(&running).await?;
        running.process().stop(STOP_MAX).await?;
        Ok(census)
    }
}
