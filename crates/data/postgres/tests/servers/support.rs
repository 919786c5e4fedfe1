//! PostgreSQL servers for tests: members, psql, processes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{CgroupLimits, EngineOsAccount, MemberPaths};
use quorate_postgres::{
    PostgresConfig, PostgresInitialRoles, PostgresInstall, PostgresNodeContext, PostgresServer,
    PostgresTools, RunningPostgres, UpstreamSettings, bootstrap, create_slot, find_postgres,
};

use crate::bed::{self, READY, free_port};

pub(crate) const MASTER: &str = "app";
pub(crate) const PASSWORD: &str = "secret";
/// The verifier of [`PASSWORD`].
pub(crate) const VERIFIER: &str = "SCRAM-SHA-256$4096:MDEyMzQ1Njc4OWFiY2RlZg==$bpSY5Ze9NUH+I35LC3gVq+DpBfK46iXBxvhAKqVu9pE=:VpYlBuxyzeCI1KnctrefdljpB1mk3Gp7sBI/t11+NkQ=";
pub(crate) const DATABASE: &str = "orders";

/// The shared test fixture, with a PostgreSQL installation.
pub(crate) struct PostgresFixture {
    shared: bed::ServerFixture,
    pub(crate) host: PostgresNodeContext,
}

/// One server's folder and configuration in a test fixture.
pub(crate) struct TestServer {
    pub(crate) paths: MemberPaths,
    pub(crate) port: u16,
    pub(crate) server: PostgresServer,
    pub(crate) tools: PostgresTools,
    name: String,
}

pub(crate) fn harness() -> &'static str {
    env!("CARGO_BIN_EXE_quorate-postgres-harness")
}

pub(crate) fn install() -> PostgresInstall {
    match find_postgres(&[]) {
        Ok(mut found) => found.remove(0),
        Err(error) => panic!("these tests need a real PostgreSQL: {error}"),
    }
}

impl PostgresFixture {
    pub(crate) fn new() -> PostgresFixture {
        let shared = bed::ServerFixture::new();
        PostgresFixture {
            host: PostgresNodeContext {
                install: install(),
                account: EngineOsAccount::resolve(None).unwrap(),
                guard: EngineGuardProgram::new(harness(), ["guard".into()]),
                modules: shared.root().join("modules"),
            },
            shared,
        }
    }

    pub(crate) fn root(&self) -> &Path {
        self.shared.root()
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.shared.ca()
    }

    /// Creates a server's folder with certificates and no data.
    pub(crate) fn member(&self, name: &str) -> TestServer {
        let account = &self.host.account;
        let paths = MemberPaths::new(&self.shared.root().join(name), account).unwrap();
        paths.prepare(account).unwrap();
        paths
            .write_server_tls(account, &self.shared.certificate("orders"))
            .unwrap();
        paths
            .write_client_tls(account, &self.shared.certificate("rdsrepladmin"))
            .unwrap();
        TestServer {
            port: free_port(),
            server: PostgresServer::new(self.host.clone(), paths.clone(), CgroupLimits::default()),
            tools: PostgresTools::new(self.host.clone(), paths.clone()),
            paths,
            name: name.to_owned(),
        }
    }

    /// A running primary with the master user and its database.
    pub(crate) async fn primary(&self, name: &str) -> (TestServer, RunningPostgres) {
        let member = self.member(name);
        member.tools.initdb().await.unwrap();
        let running = member
            .server
            .start(member.config(), None, READY)
            .await
            .unwrap();
        bootstrap(&running, &self.wanted()).await.unwrap();
        (member, running)
    }

    /// A running copy of `of` that follows it through a slot; replication is still asynchronous.
    pub(crate) async fn standby(
        &self,
        of: &TestServer,
        primary: &RunningPostgres,
        name: &str,
    ) -> (TestServer, RunningPostgres) {
        let member = self.member(name);
        create_slot(&primary.admin().await.unwrap(), name)
            .await
            .unwrap();
        member
            .tools
            .base_backup(&member.upstream(of))
            .await
            .unwrap();
        let running = member
            .server
            .start(member.following(of), None, READY)
            .await
            .unwrap();
        (member, running)
    }

    pub(crate) fn wanted(&self) -> PostgresInitialRoles {
        PostgresInitialRoles {
            version: self.host.install.version(),
            master_user: MASTER.to_owned(),
            master_verifier: VERIFIER.to_owned(),
            database: Some(DATABASE.to_owned()),
            in_each_database: "",
        }
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.paths.socket());
    }
}

impl TestServer {
    pub(crate) fn config(&self) -> PostgresConfig {
        PostgresConfig {
            listen: ([127, 0, 0, 1], self.port).into(),
            cluster_name: self.name.clone(),
            parameters: [
                ("max_connections", "40"),
                ("max_prepared_transactions", "5"),
            ]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
            tls: self.paths.server_tls(),
            force_ssl: true,
            token_logins: TokenLoginMode::Off,
            upstream: None,
            synchronous_standby: None,
            full_page_writes: true,
            shares_files: false,
            waits_for_upstream: false,
        }
    }

    /// Sends a signal to every process of the server, to freeze and thaw it.
    pub(crate) fn signal_all(&self, signal: nix::sys::signal::Signal) {
        for pid in processes_in(&self.paths.data()) {
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), signal);
        }
    }

    /// The settings with which this server connects to `source` for replication.
    pub(crate) fn upstream(&self, source: &TestServer) -> UpstreamSettings {
        UpstreamSettings {
            host: String::from("127.0.0.1"),
            port: source.port,
            server_name: Some(String::from("localhost")),
            slot: Some(self.name.clone()),
            application_name: self.name.clone(),
            tls: self.paths.client_tls(),
            connect_timeout: Duration::from_secs(3),
        }
    }

    pub(crate) fn following(&self, source: &TestServer) -> PostgresConfig {
        PostgresConfig {
            upstream: Some(self.upstream(source)),
            ..self.config()
        }
    }

    /// psql as the master user, over TLS.
    pub(crate) fn psql(&self, ca: &Path, sql: &str) -> Output {
        psql(self.port, ca, sql)
    }
}

/// psql as the master user, over TLS.
pub(crate) fn psql(port: u16, ca: &Path, sql: &str) -> Output {
    psql_command(port, ca).args(["-c", sql]).output().unwrap()
}

/// psql as the master user, over TLS, with nothing to do yet.
pub(crate) fn psql_command(port: u16, ca: &Path) -> Command {
    let url = format!(
        "host=localhost hostaddr=127.0.0.1 port={port} user={MASTER} dbname={DATABASE} \
         sslmode=verify-full sslrootcert={}",
        ca.display()
    );
    let mut command = Command::new(install().program("psql"));
    command
        .args(["-X", "-At", "-v", "ON_ERROR_STOP=1", "-d", &url])
        .env("PGPASSWORD", PASSWORD);
    command
}

pub(crate) fn stdout(output: &Output) -> String {
    assert!(
        output.status.success(),
        "psql failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Every process whose working folder is `data`.
pub(crate) fn processes_in(data: &Path) -> Vec<i32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries
        .filter_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let workdir = fs::read_link(entry.path().join("cwd")).ok()?;
            (workdir == data).then_some(pid)
        })
        .collect()
}

/// Waits until the condition holds; fails the test after `within`. Returns how long it took.
pub(crate) async fn eventually(
    what: &str,
    within: Duration,
    mut holds: impl FnMut() -> bool,
) -> Duration {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < within, "{what}: not within {within:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    since.elapsed()
}
