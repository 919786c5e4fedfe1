//! The smoke test of a PostgreSQL installation.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_engines::smoke_test::{
    STEP_WAIT, SmokeTestEnvironment, SmokeTestError, during, free_address, wait_followed,
};
use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{CgroupLimits, EngineError, EngineParameterInfo, MemberPaths};

use crate::error_conversion::sql_error;
use crate::installations::PostgresInstall;
use crate::{
    PostgresConfig, PostgresNodeContext, PostgresServer, PostgresTools, REPLICATION_ROLE,
    RunningPostgres, UpstreamSettings, describe_settings,
};

const CONNECT_WAIT: Duration = Duration::from_secs(10);

/// Smoke-tests a PostgreSQL installation. Returns the features that it lacks, one sentence each.
///
/// # Errors
/// When the server cannot start, be copied, or replicate to its copy.
pub async fn try_postgres(
    bench: &SmokeTestEnvironment,
    install: &PostgresInstall,
) -> Result<Vec<String>, SmokeTestError> {
    let host = postgres_host(bench, install);
    bench
        .run(async {
            let source = start_source(bench, &host).await.map_err(during("start"))?;
            let followed = follow_postgres(bench, &host, &source).await;
            source.process().kill().await;
            followed?;
            let modules = source
                .missing_features()
                .map(|loss| format!("Quorate's module does not load, so {loss}."));
            Ok(modules.chain(install.lacks_tokens()).collect())
        })
        .await
}

/// Lists the settings of a PostgreSQL installation, by querying a temporary server.
///
/// # Errors
/// When it cannot start or does not answer.
pub async fn describe_postgres(
    bench: &SmokeTestEnvironment,
    install: &PostgresInstall,
) -> Result<Vec<EngineParameterInfo>, SmokeTestError> {
    let described = async {
        let server = start_source(bench, &postgres_host(bench, install)).await?;
        let settings = async { describe_settings(&*server.admin().await?).await }.await;
        server.process().kill().await;
        settings
    };
    bench
        .run(async { described.await.map_err(during("describe its parameters")) })
        .await
}

fn postgres_host(bench: &SmokeTestEnvironment, install: &PostgresInstall) -> PostgresNodeContext {
    PostgresNodeContext {
        install: install.clone(),
        account: bench.account.clone(),
        guard: bench.guard.clone(),
        modules: bench.folder.join("modules"),
    }
}

async fn start_source(
    bench: &SmokeTestEnvironment,
    host: &PostgresNodeContext,
) -> Result<RunningPostgres, EngineError> {
    let [folder, _] = bench.members();
    let paths = prepare_postgres(bench, &folder)?;
    PostgresTools::new(host.clone(), paths.clone())
        .initdb()
        .await?;
    start(host, paths, None).await
}

async fn follow_postgres(
    bench: &SmokeTestEnvironment,
    host: &PostgresNodeContext,
    source: &RunningPostgres,
) -> Result<(), SmokeTestError> {
    let copy = async {
        let [_, folder] = bench.members();
        let paths = prepare_postgres(bench, &folder)?;
        let listen = source.config().await.listen;
        let upstream = UpstreamSettings {
            host: listen.ip().to_string(),
            port: listen.port(),
            server_name: None,
            slot: None,
            application_name: String::from("trial"),
            tls: paths.client_tls(),
            connect_timeout: CONNECT_WAIT,
        };
        execute(
            source,
            &format!("CREATE ROLE {REPLICATION_ROLE} LOGIN REPLICATION"),
        )
        .await?;
        PostgresTools::new(host.clone(), paths.clone())
            .base_backup(&upstream)
            .await?;
        Ok((paths, upstream))
    };
    let (paths, upstream) = copy.await.map_err(during("be backed up"))?;
    let follower = start(host, paths, Some(upstream))
        .await
        .map_err(during("start from a backup"))?;
    let has_it = || async {
        check_log(&follower)?;
        let admin = follower.admin().await?;
        let rows = admin
            .query("SELECT FROM pg_roles WHERE rolname = 'trial'", &[])
            .await;
        Ok(!rows.map_err(sql_error("query the follower"))?.is_empty())
    };
    let followed = async {
        execute(source, "CREATE ROLE trial").await?;
        wait_followed(has_it).await
    };
    let followed = followed.await;
    follower.process().kill().await;
    followed.map_err(during("replicate"))
}

fn prepare_postgres(
    bench: &SmokeTestEnvironment,
    folder: &Path,
) -> Result<MemberPaths, EngineError> {
    let paths = MemberPaths::new(folder, &bench.account)?;
    paths.prepare(&bench.account)?;
    paths.write_server_tls(&bench.account, &bench.server_tls)?;
    paths.write_client_tls(&bench.account, &bench.follower_tls)?;
    Ok(paths)
}

async fn start(
    host: &PostgresNodeContext,
    paths: MemberPaths,
    upstream: Option<UpstreamSettings>,
) -> Result<RunningPostgres, EngineError> {
    let config = PostgresConfig {
        listen: free_address()?,
        cluster_name: String::from("trial"),
        parameters: BTreeMap::from([(String::from("shared_buffers"), String::from("16MB"))]),
        tls: paths.server_tls(),
        force_ssl: true,
        token_logins: TokenLoginMode::Off,
        upstream,
        waits_for_upstream: false,
        synchronous_standby: None,
        full_page_writes: true,
        shares_files: false,
    };
    let server = PostgresServer::new(host.clone(), paths, CgroupLimits::default());
    server.start(config, None, STEP_WAIT).await
}

async fn execute(server: &RunningPostgres, sql: &str) -> Result<(), EngineError> {
    let done = server.admin().await?.batch_execute(sql).await;
    done.map_err(sql_error("write to the server"))
}

/// Fails if the replica's log shows a replication error. A replica that cannot stream retries forever, and reports the reason
/// only there.
fn check_log(follower: &RunningPostgres) -> Result<(), EngineError> {
    let path = follower.paths().log();
    let log = fs::read(&path).map_err(EngineError::io(format!("read {}", path.display())))?;
    // Ignore errors of client sessions, such as a rejected login. Their log lines have `USER@DATABASE` before the level.
    let is_failure = |line: &&str| {
        line.split_once("FATAL:")
            .is_some_and(|(prefix, _)| !prefix.contains('@'))
    };
    match String::from_utf8_lossy(&log).lines().find(is_failure) {
        Some(line) => Err(EngineError::Tool {
            tool: "walreceiver",
            exit: String::from("it has ended"),
            detail: line.to_owned(),
        }),
        None => Ok(()),
    }
}
