//! Starts a PostgreSQL server on its folder.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_engines::guard::{EngineGuardProgram, Signal};
use quorate_engines::{
    CgroupLimits, DataFolderState, EngineError, EngineLaunchOptions, EngineMountSpec,
    EngineOsAccount, EngineProcess, LeaseDeadline, MemberPaths,
};

use crate::bundled_preload_libraries::PreloadModulePaths;
use crate::config::PostgresConfig;
use crate::installations::PostgresInstall;
use crate::running_server::{NewlyStartedPostgres, RunningPostgres};
use crate::{bundled_locales, logical_slots};

/// The settings of a [server for a rehearsal](PostgresServer::for_rehearsal). They also hold on hosts without seccomp.
const REHEARSAL: [(&str, &str); 3] = [
    ("cron.launch_active_jobs", "off"),
    ("max_logical_replication_workers", "0"),
    (crate::APPLY_DELAY, "0"),
];

/// The installation, account and supervisor program that all PostgreSQL members of a node share.
#[derive(Debug, Clone)]
pub struct PostgresNodeContext {
    /// The engine's executables.
    pub install: PostgresInstall,
    /// The OS account that the programs run as.
    pub account: EngineOsAccount,
    /// The supervisor program under which the engine's executables run.
    pub guard: EngineGuardProgram,
    /// The folder of the libraries that the node builds for servers to preload. The engine account must be able to reach it, but
    /// not to write it.
    pub modules: PathBuf,
}

impl PostgresNodeContext {
    /// Describes the mounts with which PostgreSQL's executables run. They include the server's folder, its socket folder, Quorate's
    /// libraries, and the folders in `also`.
    pub(crate) fn view(&self, paths: &MemberPaths, also: &[&Path]) -> EngineMountSpec {
        let [folder, socket] = paths.folder().visible_folders();
        self.install
            .view(&[&[folder, socket, &self.modules], also].concat())
    }
}

/// One PostgreSQL server, running or not.
#[derive(Debug, Clone)]
pub struct PostgresServer {
    host: PostgresNodeContext,
    paths: MemberPaths,
    limits: CgroupLimits,
    is_rehearsal: bool,
}

impl PostgresServer {
    /// Describes a server on `paths`, without I/O.
    #[must_use]
    pub fn new(
        host: PostgresNodeContext,
        paths: MemberPaths,
        limits: CgroupLimits,
    ) -> PostgresServer {
        PostgresServer {
            host,
            paths,
            limits,
            is_rehearsal: false,
        }
    }

    /// Makes this a server that touches nothing outside: it opens no connection, and runs no subscription or job. Its data is a
    /// copy of a database that has those, and may still be running them.
    #[must_use]
    pub fn for_rehearsal(self) -> PostgresServer {
        PostgresServer {
            is_rehearsal: true,
            ..self
        }
    }

    /// The paths of the server's files.
    pub(crate) fn paths(&self) -> &MemberPaths {
        &self.paths
    }

    /// The OS account that the server runs as.
    pub(crate) fn account(&self) -> &EngineOsAccount {
        &self.host.account
    }

    /// Starts the server and waits until it accepts connections, at most `within`; kills it
    /// otherwise.
    ///
    /// # Errors
    /// Those of [`PostgresServer::launch`] and [`RunningPostgres::wait_ready`].
    pub async fn start(
        &self,
        config: PostgresConfig,
        lease: Option<LeaseDeadline>,
        within: Duration,
    ) -> Result<RunningPostgres, EngineError> {
        let running = self.launch(config, lease).await?;
        running.wait_ready(within).await?;
        Ok(running)
    }

    /// Starts the server and returns while it may still recover, so that the caller can renew the lease meanwhile. It first writes
    /// the configuration, and removes an earlier server's leftover processes and files.
    ///
    /// # Errors
    /// [`EngineError::DataUnusable`], [`EngineError::AlreadyServed`], [`EngineError::Parameter`], [`EngineError::ExitedEarly`] when
    /// the program could not be started at all, [`EngineError::Io`].
    pub async fn launch(
        &self,
        mut config: PostgresConfig,
        lease: Option<LeaseDeadline>,
    ) -> Result<RunningPostgres, EngineError> {
        let paths = &self.paths;
        let account = &self.host.account;
        let unusable = |why: &str| EngineError::DataUnusable {
            data: paths.data(),
            why: why.to_owned(),
        };
        match paths.data_state() {
            DataFolderState::Whole => {}
            DataFolderState::Missing => return Err(unusable("there is no database in it")),
            DataFolderState::HalfRewound => return Err(unusable("a rewind was interrupted")),
        }
        paths.clear(account).await?;
        let mut view = self.host.view(paths, &config.tls.folders());
        if self.is_rehearsal {
            view.is_offline = true;
            let settings = REHEARSAL.map(|(name, value)| (name.to_owned(), value.to_owned()));
            config.parameters.extend(settings);
        }
        if !config.is_logical() {
            logical_slots::remove_log_hold(paths)?;
            if let Some(slot) = logical_slots::any_logical_slot(paths) {
                return Err(EngineError::Parameter {
                    parameter: String::from("rds.logical_replication"),
                    why: format!("it must be 1 until the replication slot {slot} is dropped"),
                });
            }
        }
        // Load the modules on a standby too: it may be promoted, and libraries are only loaded at startup.
        let modules = PreloadModulePaths::provide(&self.host, paths).await;
        config.write(
            paths,
            account,
            &modules,
            Some(config.upstream.is_some() || config.waits_for_upstream),
        )?;
        let data = paths.data();
        let mut command = bundled_locales::before_command_on(&self.host, &data)
            .map_err(EngineError::io("unpack the locales"))?;
        command.extend(postgres_command(&self.host.install, &data));
        let process = EngineProcess::launch(EngineLaunchOptions {
            guard: &self.host.guard,
            account,
            folder: paths.folder(),
            command,
            data,
            log: paths.log(),
            limits: &self.limits,
            lease,
            listen: config.listen,
            stop: Signal::Interrupt,
            view,
        });
        Ok(RunningPostgres::adopt(NewlyStartedPostgres {
            process: process.await?,
            paths: paths.clone(),
            account: account.clone(),
            config,
            modules,
        }))
    }
}

fn postgres_command(install: &PostgresInstall, data: &Path) -> Vec<OsString> {
    let program: PathBuf = install.program("postgres");
    vec![program.into(), "-D".into(), data.as_os_str().to_owned()]
}
