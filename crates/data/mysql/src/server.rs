//! Starts a MySQL or MariaDB server on its folder.

use std::ffi::OsString;
use std::path::PathBuf;

use quorate_engines::guard::{EngineGuardProgram, Signal};
use quorate_engines::{
    CgroupLimits, EngineError, EngineLaunchOptions, EngineMountSpec, EngineOsAccount, EngineProcess,
};

use crate::admin::{plain_session, quiet_session};
use crate::binlog_retention::BinlogRetentionStartTimes;
use crate::buffer_pool_check::require_fit;
use crate::config::{EVENT_SCHEDULER, MysqlConfig};
use crate::flavour::Flavour;
use crate::install::MysqlInstall;
use crate::internal_account_repair::AdminAccount;
use crate::live_parameter_apply::ParameterStatus;
use crate::parameter_translation::fitting;
use crate::paths::MysqlPaths;
use crate::pitr_replay::START_MAX;
use crate::read_only::UNLOGGED;
use crate::running_server::RunningMysql;
use crate::server_extensions::AddedServerExtensions;
use crate::table_name_case::{self, LOWER_CASE};
use crate::{memory_tables, server_plugins};

/// The installation, account and supervisor program that all MySQL or MariaDB servers of a node share.
#[derive(Debug, Clone)]
pub struct MysqlEnvironment {
    /// The engine's executables.
    pub install: MysqlInstall,
    /// The account that the servers run as.
    pub account: EngineOsAccount,
    /// The supervisor program under which the servers and tools run.
    pub guard: EngineGuardProgram,
    /// The folder of Quorate's plugins and libraries that servers load.
    pub modules: PathBuf,
}

impl MysqlEnvironment {
    /// Describes the mounts with which the engine's executables run. They include the server's folder, its socket folder, and
    /// Quorate's plugins.
    pub(crate) fn view(&self, paths: &MysqlPaths) -> EngineMountSpec {
        let folder = paths.home();
        let socket = paths.folder().socket();
        let MysqlInstall {
            place,
            server,
            installer,
            ..
        } = &self.install;
        place.view(&[server, installer], &[folder, socket, &self.modules])
    }
}

/// One MySQL or MariaDB server, running or not.
#[derive(Debug, Clone)]
pub struct MysqlServer {
    host: MysqlEnvironment,
    paths: MysqlPaths,
    limits: CgroupLimits,
    is_rehearsal: bool,
}

impl MysqlServer {
    /// Describes a server on `paths`, without I/O.
    #[must_use]
    pub fn new(host: MysqlEnvironment, paths: MysqlPaths, limits: CgroupLimits) -> MysqlServer {
        MysqlServer {
            host,
            paths,
            limits,
            is_rehearsal: false,
        }
    }

    /// Makes this a server that touches nothing outside: it opens no connection, and runs no event. Its data is a copy of a
    /// database that has those, and may still be running them.
    #[must_use]
    pub fn for_rehearsal(self) -> MysqlServer {
        MysqlServer {
            is_rehearsal: true,
            ..self
        }
    }

    /// The same server with other programs.
    pub(crate) fn with_install(&self, install: MysqlInstall) -> MysqlServer {
        let mut server = self.clone();
        server.host.install = install;
        server
    }

    /// The same server on another folder.
    pub(crate) fn with_paths(&self, paths: MysqlPaths) -> MysqlServer {
        MysqlServer {
            paths,
            ..self.clone()
        }
    }

    /// The paths of the server's files.
    #[must_use]
    pub fn paths(&self) -> &MysqlPaths {
        &self.paths
    }

    /// The account that the server runs as.
    pub(crate) fn account(&self) -> &EngineOsAccount {
        &self.host.account
    }

    /// The server's installation, account and supervisor program.
    pub(crate) fn host(&self) -> &MysqlEnvironment {
        &self.host
    }

    /// Starts a server on a copy that is made anew for each attempt, and waits until it answers.
    ///
    /// # Errors
    /// As [`MysqlServer::launch`] and [`RunningMysql::wait_ready`].
    pub async fn start(
        &self,
        config: MysqlConfig,
        admin_password: &str,
    ) -> Result<RunningMysql, EngineError> {
        let attempt = async |config| {
            let running = self.launch(config, admin_password).await?;
            running.wait_ready(START_MAX).await?;
            Ok(running)
        };
        match attempt(config.clone()).await {
            // The first attempt has recorded the value that the data needs.
            Err(error) if table_name_case::named_by(&error).is_some() => attempt(config).await,
            started => started,
        }
    }

    /// Starts the server and returns while it may still recover. The configuration is written; processes and files of an earlier
    /// run are cleared away. The administrator logs in with `admin_password` until the server ends: letters and digits that
    /// nobody can guess.
    ///
    /// # Errors
    /// [`EngineError::DataUnusable`], [`EngineError::AlreadyServed`], [`EngineError::Parameter`],
    /// [`EngineError::ExitedEarly`] when the program could not be started at all, [`EngineError::Io`].
    pub async fn launch(
        &self,
        config: MysqlConfig,
        admin_password: &str,
    ) -> Result<RunningMysql, EngineError> {
        let paths = &self.paths;
        let account = &self.host.account;
        if !paths.holds_data() {
            return Err(EngineError::DataUnusable {
                data: paths.data(),
                why: String::from("there is no database in it"),
            });
        }
        let flavour = self.host.install.flavour;
        let (mut parameters, unfitting) =
            fitting((flavour, self.host.install.version), config.parameters);
        require_fit(flavour, &parameters)?;
        let mut view = self.host.view(paths);
        if self.is_rehearsal {
            view.is_offline = true;
            parameters.insert(EVENT_SCHEDULER.to_owned(), String::from("OFF"));
        }
        let table_case =
            table_name_case::needed(flavour, &paths.data(), parameters.get(LOWER_CASE))?;
        let (config, outcome) = ParameterStatus::at_start(
            MysqlConfig {
                parameters,
                ..config
            },
            unfitting,
            table_case,
        );
        let answers = config.role.acknowledges_commits();
        paths.clear(account, flavour, answers).await?;
        let additions =
            AddedServerExtensions::provide(&self.host, paths, config.aurora.is_some()).await;
        paths.empty_tmp(account)?;
        let text = config.render(flavour, paths, &additions)?;
        account.write_private(&paths.config(), &text)?;
        let lacks_rows = config.role.follows()
            && memory_tables::has_memory_tables(&paths.data())
                .map_err(EngineError::io("look for MEMORY tables"))?;
        let admin = AdminAccount::new(flavour, admin_password);
        let first = first_statements(flavour, &additions, &admin, lacks_rows);
        account.write_private(&paths.init_file(), &first)?;
        if flavour == Flavour::Mysql {
            let identity = format!("[auto]\nserver-uuid={}\n", uuid(config.server_id));
            account.write_private(&paths.data().join("auto.cnf"), &identity)?;
        }
        let mut command = self.command(&additions);
        if lacks_rows {
            command.extend(memory_tables::options(flavour));
        }
        let started = BinlogRetentionStartTimes::now(&paths.data());
        let process = EngineProcess::launch(EngineLaunchOptions {
            guard: &self.host.guard,
            account,
            folder: paths.folder(),
            command,
            data: paths.data(),
            log: paths.log(),
            limits: &self.limits,
            lease: None,
            listen: config.listen,
            stop: Signal::Terminate,
            view,
        });
        let process = process.await?;
        Ok(RunningMysql::adopt(
            process,
            self.host.install.clone(),
            paths.clone(),
            account.clone(),
            (config, outcome, additions, started),
            lacks_rows,
            (admin, admin_password),
        ))
    }

    fn command(&self, additions: &AddedServerExtensions) -> Vec<OsString> {
        let mut defaults = OsString::from("--defaults-file=");
        defaults.push(self.paths.config());
        let mut command: Vec<OsString> = Vec::new();
        if let Some(module) = &additions.in_step {
            let mut preload = OsString::from("LD_PRELOAD=");
            preload.push(module);
            let mut totals = OsString::from("QUORATE_IO_TOTALS=");
            totals.push(self.paths.io_totals());
            command.extend(["/usr/bin/env".into(), preload, totals]);
        }
        command.extend([self.host.install.server.clone().into(), defaults]);
        command.extend(self.host.install.options());
        command
    }
}

/// The `server_uuid` of a MySQL server: its followers know it by that, and its GTIDs begin with it. Its data folder may be
/// a copy of
/// another server's.
pub(crate) fn uuid(server_id: u32) -> String {
    format!("00000000-0000-4000-8000-0000{server_id:08x}")
}

/// The statements that the server runs before it accepts connections. They are not replicated: each server runs its own.
fn first_statements(
    flavour: Flavour,
    additions: &AddedServerExtensions,
    admin: &AdminAccount,
    lacks_memory_rows: bool,
) -> String {
    let mut statements = format!(
        "{UNLOGGED};\n{};\n{};\n{};\n",
        quiet_session(flavour),
        plain_session(flavour),
        admin.statements().join(";\n")
    );
    if additions.plugins.as_ref().is_some_and(|p| p.aurora) {
        // Load `aurora_version`, then delete its row in `mysql.func`. The function stays loaded, but does not appear in dumps.
        let function = format!(
            "CREATE FUNCTION IF NOT EXISTS aurora_version RETURNS STRING SONAME '{}';\n\
             DELETE FROM mysql.func WHERE name = 'aurora_version';\n",
            server_plugins::AURORA_FILE
        );
        statements.push_str(&function);
    }
    if lacks_memory_rows {
        statements.push_str(&memory_tables::open_all(flavour));
    }
    statements
}
