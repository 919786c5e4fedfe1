//! The smoke test of a MySQL or MariaDB installation.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_engines::smoke_test::{
    STEP_WAIT, SmokeTestEnvironment, SmokeTestError, during, free_address, secret, wait_followed,
};
use quorate_engines::{CgroupLimits, EngineError, EngineParameterInfo};

use crate::{
    FollowerSourceSettings, MysqlConfig, MysqlEnvironment, MysqlInitialAccounts, MysqlInstall,
    MysqlPaths, MysqlRole, MysqlServer, PasswordHash, RunningMysql, SemiSyncRole, bootstrap,
    follow, follow_state, install_in_place, password_hash, server_id, sha2_hash,
};

/// Smoke-tests a MySQL or MariaDB installation. Returns the features that it lacks, one sentence each.
///
/// # Errors
/// When the server cannot start, be copied, or replicate to its copy.
pub async fn try_mysql(
    bench: &SmokeTestEnvironment,
    install: &MysqlInstall,
) -> Result<Vec<String>, SmokeTestError> {
    let host = mysql_host(bench, install);
    bench
        .run(async {
            let [folder, _] = bench.members();
            let made = async {
                let paths = prepare_mysql(bench, &folder)?;
                install_in_place(&host, &paths, None).await?;
                let mut losses = host.missing_features(&paths).await;
                let source = start(&host, paths, false).await?;
                let lack = source.lacks_for_hot_copy(&host).await?;
                losses.extend(lack.map(|why| {
                    format!("Snapshots and new followers pause a large instance: {why}.")
                }));
                Ok((source, losses))
            };
            let (source, losses) = made.await.map_err(during("start"))?;
            let followed = follow_mysql(bench, &host, &source).await;
            source.process().kill().await;
            followed.map(|()| losses)
        })
        .await
}

/// Lists the system variables of a MySQL or MariaDB installation, by querying a temporary server.
///
/// # Errors
/// When it cannot start or does not answer.
pub async fn describe_mysql(
    bench: &SmokeTestEnvironment,
    install: &MysqlInstall,
) -> Result<Vec<EngineParameterInfo>, SmokeTestError> {
    let host = mysql_host(bench, install);
    let described = async {
        let [folder, _] = bench.members();
        let paths = prepare_mysql(bench, &folder)?;
        install_in_place(&host, &paths, None).await?;
        let server = start(&host, paths, false).await?;
        let variables = server.describe_variables(install).await;
        server.process().kill().await;
        variables
    };
    bench
        .run(async { described.await.map_err(during("describe its parameters")) })
        .await
}

fn mysql_host(bench: &SmokeTestEnvironment, install: &MysqlInstall) -> MysqlEnvironment {
    MysqlEnvironment {
        install: install.clone(),
        account: bench.account.clone(),
        guard: bench.guard.clone(),
        modules: bench.folder.join("modules"),
    }
}

async fn follow_mysql(
    bench: &SmokeTestEnvironment,
    host: &MysqlEnvironment,
    source: &RunningMysql,
) -> Result<(), SmokeTestError> {
    make_accounts(bench, source)
        .await
        .map_err(during("create its accounts"))?;
    let copy = async {
        let [_, folder] = bench.members();
        let paths = prepare_mysql(bench, &folder)?;
        source.copy_paused(&paths.data()).await?;
        bench.account.chown_tree(&paths.data())?;
        Ok(paths)
    };
    let paths = copy.await.map_err(during("be backed up"))?;
    let follower = start(host, paths, true)
        .await
        .map_err(during("start from a backup"))?;
    let has_it = || async {
        match follow_state(&follower)
            .await?
            .and_then(|state| state.trouble)
        {
            Some(trouble) => Err(EngineError::NotRunning {
                detail: format!("the follower has stopped with the error {trouble:?}"),
            }),
            None => follower.has_trial_mark().await,
        }
    };
    let followed = async {
        source.write_trial_mark().await?;
        follow(
            &follower,
            &FollowerSourceSettings::new(source.config().await.listen),
        )
        .await?;
        wait_followed(has_it).await
    };
    let followed = followed.await;
    follower.process().kill().await;
    followed.map_err(during("replicate"))
}

async fn make_accounts(
    bench: &SmokeTestEnvironment,
    server: &RunningMysql,
) -> Result<(), EngineError> {
    let password = secret();
    let hash = format!("{} {}", sha2_hash(&password), password_hash(&password));
    let want = MysqlInitialAccounts {
        master_user: String::from("trial"),
        master_hash: PasswordHash::parse(&hash)?,
        follower_subject: bench.follower_subject.clone(),
        database: None,
    };
    bootstrap(server, &want).await
}

fn prepare_mysql(bench: &SmokeTestEnvironment, folder: &Path) -> Result<MysqlPaths, EngineError> {
    let paths = MysqlPaths::new(folder, &bench.account)?;
    paths.prepare(&bench.account)?;
    paths.write_tls(&bench.account, &bench.server_tls, &bench.follower_tls)?;
    bench.account.make_private_dir(&paths.data())?;
    Ok(paths)
}

async fn start(
    host: &MysqlEnvironment,
    paths: MysqlPaths,
    replicates: bool,
) -> Result<RunningMysql, EngineError> {
    let config = MysqlConfig {
        listen: free_address()?,
        server_id: server_id(&paths.root().to_string_lossy()),
        parameters: BTreeMap::new(),
        role: MysqlRole::Writer {
            doublewrite: true,
            in_order: false,
            replicates,
            pair: SemiSyncRole::Apart,
        },
        reads_only: false,
        aurora: None,
        token_server: None,
    };
    let server = MysqlServer::new(host.clone(), paths, CgroupLimits::default());
    let running = server.launch(config, &secret()).await?;
    if let Err(error) = running.wait_ready(STEP_WAIT).await {
        running.process().kill().await;
        return Err(error);
    }
    Ok(running)
}
