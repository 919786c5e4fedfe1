//! MariaDB servers for tests, and helpers that run SQL on them.

use std::net::SocketAddr;
use std::process::{Command, Output};

use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::{CgroupLimits, EngineOsAccount};
use quorate_mysql::{
    AuroraDriverInfo, Flavour, MysqlConfig, MysqlEnvironment, MysqlInitialAccounts, MysqlPaths,
    MysqlRole, MysqlServer, PasswordHash, RunningMysql, SemiSyncRole, bootstrap, find_mysql,
    install_in_place, password_hash, server_id,
};

use crate::bed::{READY, ServerFixture, free_port};

const ADMIN: &str = "0123456789abcdef";

pub(crate) struct TestServer {
    pub(crate) host: MysqlEnvironment,
    pub(crate) paths: MysqlPaths,
    pub(crate) config: MysqlConfig,
}

fn harness() -> &'static str {
    env!("CARGO_BIN_EXE_quorate-mysql-harness")
}

pub(crate) fn member(bed: &ServerFixture, name: &str, role: MysqlRole) -> TestServer {
    let host = MysqlEnvironment {
        install: find_mysql(Flavour::Mariadb, &[])
            .expect("these tests need MariaDB")
            .remove(0),
        account: EngineOsAccount::resolve(None).unwrap(),
        guard: EngineGuardProgram::new(harness(), ["guard".into()]),
        modules: bed.root().join("modules"),
    };
    let paths = MysqlPaths::new(&bed.root().join(name), &host.account).unwrap();
    paths.prepare(&host.account).unwrap();
    let server = bed.certificate("shop");
    let client = bed.certificate("rdsrepladmin");
    paths.write_tls(&host.account, &server, &client).unwrap();
    let parameters = [
        ("innodb_buffer_pool_size", "33554432"),
        ("long_query_time", "2"),
    ];
    TestServer {
        config: MysqlConfig {
            listen: SocketAddr::from(([127, 0, 0, 1], free_port())),
            server_id: server_id(name),
            parameters: parameters.map(|(n, v)| (n.to_owned(), v.to_owned())).into(),
            role,
            reads_only: false,
            aurora: Some(AuroraDriverInfo {
                instance: name.to_owned(),
                version: String::from("10.11"),
                members: format!("{name} abc,other def"),
            }),
            token_server: None,
        },
        host,
        paths,
    }
}

impl TestServer {
    pub(crate) async fn start(&self) -> RunningMysql {
        let server = MysqlServer::new(
            self.host.clone(),
            self.paths.clone(),
            CgroupLimits::default(),
        );
        let running = server.launch(self.config.clone(), ADMIN).await.unwrap();
        running.wait_ready(READY).await.unwrap();
        running
    }

    /// Runs SQL on the test server as the administrator.
    pub(crate) fn admin(&self, sql: &str) -> Output {
        Command::new("mariadb")
            .args(["--no-defaults", "-N", "-u", "rdsadmin", "-e", sql])
            .arg(format!("--socket={}", self.paths.socket().display()))
            .env("MYSQL_PWD", ADMIN)
            .output()
            .unwrap()
    }

    /// SQL as the master user, over TLS.
    pub(crate) fn sql(&self, bed: &ServerFixture, password: &str, sql: &str) -> Output {
        Command::new("mariadb")
            .args([
                "--no-defaults",
                "-N",
                "-h",
                "127.0.0.1",
                "-u",
                "app",
                "-e",
                sql,
            ])
            .arg(format!("-P{}", self.config.listen.port()))
            .arg(format!("--ssl-ca={}", bed.ca().display()))
            .arg("--ssl-verify-server-cert")
            .env("MYSQL_PWD", password)
            .output()
            .unwrap()
    }
}

pub(crate) fn said(output: &Output) -> String {
    let words = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub(crate) fn hash(password: &str) -> PasswordHash {
    PasswordHash::parse(&password_hash(password)).unwrap()
}

/// Starts a writable MariaDB test server that has the master user and a table with one row.
pub(crate) async fn writer(bed: &ServerFixture) -> (TestServer, RunningMysql) {
    let member = member(
        bed,
        "writer",
        MysqlRole::Writer {
            doublewrite: true,
            in_order: false,
            replicates: false,
            pair: SemiSyncRole::Apart,
        },
    );
    let data = member.paths.data();
    member.host.account.make_private_dir(&data).unwrap();
    install_in_place(&member.host, &member.paths, None)
        .await
        .unwrap();
    let running = member.start().await;
    let want = MysqlInitialAccounts {
        master_user: String::from("app"),
        master_hash: hash("secret99"),
        follower_subject: String::from("/CN=rdsrepladmin"),
        database: Some(String::from("shop")),
    };
    bootstrap(&running, &want).await.unwrap();
    bootstrap(&running, &want).await.unwrap();
    let table = "create table shop.t (n int primary key); insert into shop.t values (1)";
    said(&member.sql(bed, "secret99", table));
    (member, running)
}
