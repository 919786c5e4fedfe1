//! Runs `pg_upgrade`, and prepares the empty target database and the servers that it expects.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_engines::guard::{GuardedCommand, GuardedEngineExit};
use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{
    CgroupLimits, EngineError, EngineStartupLog, MemberPaths, NO_SPACE, StopMode, stray_processes,
};

use super::failure_reason;
use super::object_inventory::{confirm_census, take_census};
use super::old_program_wrappers::OldVersionBinaries;
use super::subscriptions::{KEPT_SINCE, SubscriptionRestoreSql};
use crate::admin_connection::CommitWaitMode;
use crate::bootstrap_roles::{identifier, run};
use crate::bundled_preload_libraries::PreloadModulePaths;
use crate::config::{PRELOAD, PostgresConfig};
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;
use crate::server::{PostgresNodeContext, PostgresServer};
use crate::tools::PostgresTools;
use crate::{ADMIN_ROLE, bundled_locales};

/// How long a private server may take to start, and to stop.
const PRIVATE_WAIT: Duration = Duration::from_secs(600);
/// Overrides what users may have set for their databases, or in the parameter group.
const TOOLS_SESSION: &str = "PGOPTIONS=-c default_transaction_read_only=off -c role=none -c statement_timeout=0 -c lock_timeout=0 \
    -c idle_session_timeout=0 -c idle_in_transaction_session_timeout=0";
const LOGIN_TRIGGERS_SINCE: u32 = 17;

/// The major version upgrade of one PostgreSQL server's data.
#[derive(Debug, Clone)]
pub struct PostgresUpgrade {
    old: PostgresNodeContext,
    new: PostgresNodeContext,
    paths: MemberPaths,
    place: MemberPaths,
    built_in: &'static str,
}

impl PostgresUpgrade {
    /// Describes an upgrade of the data at `paths` from the installation `old` to `new`, into the folder `place`. See
    /// [`MemberPaths::prepare_upgrade`].
    #[must_use]
    pub fn new(
        old: PostgresNodeContext,
        new: PostgresNodeContext,
        paths: MemberPaths,
        place: MemberPaths,
    ) -> PostgresUpgrade {
        PostgresUpgrade {
            old,
            new,
            paths,
            place,
            built_in: "",
        }
    }

    /// Adds SQL that creates objects in `pg_catalog`, on which users' views and functions may depend.
    #[must_use]
    pub fn with_built_in(self, built_in: &'static str) -> PostgresUpgrade {
        PostgresUpgrade { built_in, ..self }
    }

    /// Initializes the empty database that `pg_upgrade` fills, and briefly runs a server of the new version on it with `config`.
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`] when that server does not start; those of [`PostgresTools::initdb`].
    pub async fn prepare(&self, config: PostgresConfig) -> Result<(), EngineError> {
        let tools = PostgresTools::new(self.new.clone(), self.place.clone());
        // Use the old WAL segment size: `pg_upgrade` refuses a different one.
        let old = PostgresTools::new(self.old.clone(), self.paths.clone())
            .controldata()
            .await?;
        tools.with_segment_bytes(old.segment_bytes).initdb().await?;
        let running = start_privately(&self.new, &self.place, config.clone()).await?;
        let mut additions = String::from(self.built_in);
        if bundled_locales::are_used(&self.place.data()) {
            additions += &bundled_locales::collations();
        }
        if !additions.is_empty() {
            // `pg_upgrade` creates users' databases from the templates, and does not dump objects in `pg_catalog`.
            for database in ["template1", "postgres", "template0"] {
                add_to_catalog(&running, database, &additions).await?;
            }
        }
        running.stop(StopMode::Fast, PRIVATE_WAIT).await?;
        // Keep users' preload libraries for the upgrade, since some cannot be loaded later. Of our own code, only
        // `module/upgrade.c` is needed.
        let modules = PreloadModulePaths {
            commit_guard: None,
            ..PreloadModulePaths::provide(&self.new, &self.place).await
        };
        config.write(&self.place, &self.new.account, &modules, Some(false))
    }

    /// Checks that the data can be upgraded, while its server runs.
    ///
    /// # Errors
    /// [`EngineError::Tool`] says why the data cannot be upgraded.
    pub async fn check(&self, server: &RunningPostgres) -> Result<(), EngineError> {
        refuse_logical_slots(server).await?;
        SubscriptionRestoreSql::read(server).await?;
        self.run(&self.place, |old| self.pg_upgrade(old, &["--check"]))
            .await?;
        // Also rehearse restoring the schema: `pg_upgrade --check` misses errors that only appear then.
        let port = server.config().await.listen.port();
        self.run(&self.place, |_| self.rehearsal(port)).await
    }

    /// Upgrades the data with `pg_upgrade`; the result is durable on return. No server may run on the data. `config` is the old
    /// server's configuration, and `later` that of a private server of the new version. The result is compared with the data.
    ///
    /// # Errors
    /// [`EngineError::Tool`], [`EngineError::Differs`], [`EngineError::NoSpace`].
    pub async fn upgrade_data(
        &self,
        config: PostgresConfig,
        later: PostgresConfig,
    ) -> Result<(), EngineError> {
        let mut config = PostgresConfig {
            listen: later.listen,
            upstream: None,
            synchronous_standby: None,
            token_logins: TokenLoginMode::Off,
            ..config
        };
        let old = start_privately(&self.old, &self.paths, config.clone()).await?;
        let census = take_census(&old).await;
        let subscriptions = SubscriptionRestoreSql::read(&old).await;
        let had_default_database = has_default_database(&old).await;
        // Also after a failure: a crash would empty the unlogged tables.
        old.stop(StopMode::Fast, PRIVATE_WAIT).await?;
        let (census, subscriptions) = (census?, subscriptions?);
        let had_default_database = had_default_database?;
        // The old server preloads nothing: it serves only `pg_upgrade`, and runs among the new version's libraries.
        config.parameters.remove(PRELOAD);
        if self.old.install.version().major >= LOGIN_TRIGGERS_SINCE {
            // Without our module, a user's login trigger would run as the administrator.
            let (name, value) = (String::from("event_triggers"), String::from("off"));
            config.parameters.insert(name, value);
        }
        let account = &self.old.account;
        self.paths.clear(account).await?;
        config.write(
            &self.paths,
            account,
            &PreloadModulePaths::default(),
            Some(false),
        )?;
        self.run(&self.paths, |old| self.pg_upgrade(old, &[]))
            .await?;
        let new = start_privately(&self.new, &self.place, later).await?;
        if self.old.install.version().major < KEPT_SINCE {
            subscriptions.restore(&new).await?;
        }
        if !had_default_database {
            let doing = "leave out a database that was dropped";
            run(&*new.admin().await?, doing, "DROP DATABASE postgres").await?;
        }
        confirm_census(&new, &census).await?;
        new.stop(StopMode::Fast, PRIVATE_WAIT).await.map(drop)
    }

    fn pg_upgrade(&self, old_bin: &Path, options: &[&str]) -> Vec<OsString> {
        let new = &self.new.install;
        let mut command = vec![new.program("pg_upgrade").into()];
        for (name, value) in [
            ("--old-bindir", old_bin),
            ("--new-bindir", new.bin()),
            ("--old-datadir", &self.paths.data()),
            ("--new-datadir", &self.place.data()),
            ("--socketdir", self.place.socket()),
            ("--username", Path::new(ADMIN_ROLE)),
        ] {
            command.extend([OsString::from(name), value.into()]);
        }
        command.extend(options.iter().map(OsString::from));
        command
    }

    fn rehearsal(&self, port: u16) -> Vec<OsString> {
        let mut command = ["/bin/sh", "-c", include_str!("rehearse.sh"), "rehearse"]
            .map(OsString::from)
            .to_vec();
        // Put the copy for the upgrade's dry run beside the data folder, which keeps it off an Aurora cluster's volume.
        let copy = self.paths.root().join("rehearsal");
        command.extend(
            [
                self.new.install.bin(),
                &self.place.data(),
                &copy,
                self.place.socket(),
                self.paths.socket(),
            ]
            .map(OsString::from),
        );
        command.extend([port.to_string().into(), ADMIN_ROLE.into()]);
        command
    }

    /// Runs a command of a major version upgrade, while holding the lock file of the server folder `locked`. `tool` is given the
    /// folder of the old version's executables, and returns the command line.
    async fn run(
        &self,
        locked: &MemberPaths,
        tool: impl FnOnce(&Path) -> Vec<OsString>,
    ) -> Result<(), EngineError> {
        let paths = &self.paths;
        let place = &self.place;
        let [folder, socket] = paths.folder().visible_folders();
        let visible = [folder, socket, place.socket(), &self.new.modules];
        let old = &self.old.install;
        let new = &self.new.install;
        let account = &self.new.account;
        let mut programs = OldVersionBinaries::provide(old, new, place.root(), account, &visible)?;
        // Let the sandboxed tool signal the running server. PostgreSQL considers a server dead if it cannot signal it, and would
        // start a second one on its data.
        programs.view.signals_server = locked != paths;
        // This command prefix lets both the old and the new server find the bundled locales.
        let mut command = match [paths, place]
            .into_iter()
            .find(|of| bundled_locales::are_used(&of.data()))
        {
            Some(_) => bundled_locales::before_command(&self.new)
                .map_err(EngineError::io("unpack the locales"))?,
            None => Vec::new(),
        };
        command.extend(["/usr/bin/env", TOOLS_SESSION].map(OsString::from));
        command.extend(tool(&programs.bin));
        stray_processes::wait_unlocked(locked.folder(), &locked.data()).await?;
        let log = place.root().join("log/pg_upgrade.log");
        let (output, tail) = EngineStartupLog::open(&log, account)?;
        let guarded = GuardedCommand {
            guard: &self.new.guard,
            account,
            command,
            workdir: place.root().to_path_buf(),
            lock: Some(locked.lock()),
            cgroup: None,
            lease: None,
            output,
            view: programs.view,
        };
        let guarded = guarded.spawn().await;
        let guarded = guarded.map_err(EngineError::io("start the guard of pg_upgrade"))?;
        match guarded.wait().await {
            GuardedEngineExit::Ended(0) => Ok(()),
            exit => Err(self.failure(exit, &tail.read())),
        }
    }

    fn failure(&self, exit: GuardedEngineExit, said: &str) -> EngineError {
        if said.contains(NO_SPACE) {
            return EngineError::NoSpace {
                data: self.place.data(),
                detail: said.to_owned(),
            };
        }
        // The engine account owns the folder, so never read a symlink's target outside it.
        let within = |file: &Path| file.starts_with(self.place.data());
        let read = |file: &Path| {
            let is_file = fs::symlink_metadata(file).is_ok_and(|found| found.is_file());
            (is_file && within(file))
                .then(|| fs::read_to_string(file).ok())
                .flatten()
        };
        EngineError::Tool {
            tool: "pg_upgrade",
            exit: exit.to_string(),
            detail: failure_reason::refusal(said, read),
        }
    }
}

/// Whether the database `postgres` exists. The upgrade's target has one from `initdb` in any case.
async fn has_default_database(server: &RunningPostgres) -> Result<bool, EngineError> {
    const QUERY: &str = "SELECT FROM pg_database WHERE datname = 'postgres'";
    let rows = server.admin().await?.query(QUERY, &[]).await;
    Ok(!rows.map_err(sql_error("ask for the databases"))?.is_empty())
}

/// Rejects an upgrade with logical slots, as AWS does: `pg_upgrade` would silently drop them.
async fn refuse_logical_slots(server: &RunningPostgres) -> Result<(), EngineError> {
    const QUERY: &str =
        "SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'logical' ORDER BY 1";
    let rows = server.admin().await?.query(QUERY, &[]).await;
    let rows = rows.map_err(sql_error("ask for logical replication slots"))?;
    let names: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(EngineError::Tool {
        tool: "pg_upgrade",
        exit: String::from("logical replication slots would be lost"),
        detail: format!("drop {} first", names.join(", ")),
    })
}

/// Runs SQL in a database, also in a closed template. The server must have no other clients.
async fn add_to_catalog(
    server: &RunningPostgres,
    database: &str,
    sql: &str,
) -> Result<(), EngineError> {
    let admin = server.admin().await?;
    let name = identifier(database);
    let is_closed = database == "template0";
    let allow = |allowed| format!("ALTER DATABASE {name} ALLOW_CONNECTIONS {allowed}");
    if is_closed {
        run(&admin, "open a template", &allow(true)).await?;
    }
    let client = server.admin.connect(database, CommitWaitMode::Local).await;
    let client = client.map_err(sql_error(format!("connect to {database}")))?;
    run(&client, "add collations and functions", sql).await?;
    if is_closed {
        run(&admin, "close a template", &allow(false)).await?;
    }
    Ok(())
}

async fn start_privately(
    host: &PostgresNodeContext,
    paths: &MemberPaths,
    config: PostgresConfig,
) -> Result<RunningPostgres, EngineError> {
    let server = PostgresServer::new(host.clone(), paths.clone(), CgroupLimits::default());
    server
        .for_rehearsal()
        .start(config, None, PRIVATE_WAIT)
        .await
}
