//! Test-runs the engines in a root file system before they are added.

use std::collections::BTreeMap;

use anyhow::anyhow;
use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::smoke_test::{SmokeTestEnvironment, SmokeTestError};
use quorate_engines::{EngineRootfs, MemcachedInstall, RedisInstall, TlsPemBundle};
use quorate_installation::layout::DataFolder;
use quorate_mysql::{MysqlInstall, REPLICATION_USER, try_mysql};
use quorate_postgres::{PostgresInstall, try_postgres};
use quorate_rds::offerings::{EngineProgram, PRELOAD_LIBRARIES};
use quorate_region::{EngineCertificateIssuer, IssuedCertificate};

use crate::engines::{HostEngineFinder, of_redis};

/// Each engine's limitations, one sentence each, keyed by a name such as `postgres:17.4`.
pub(super) type LimitationsByEngine = BTreeMap<String, Vec<String>>;

/// Test-runs each engine in an unpacked root file system: starts a server, copies its data, and runs the copy as a replica. The
/// caller must hold the lock on the folder of added engines.
pub(super) async fn try_root(
    layout: &DataFolder,
    engines: &HostEngineFinder,
    root: &EngineRootfs,
) -> anyhow::Result<LimitationsByEngine> {
    let bench = bench(layout, engines)?;
    try_caches(&bench, root).await?;
    let mut limits = LimitationsByEngine::new();
    for install in PostgresInstall::open_in(root)? {
        let name = format!("postgres:{}", install.version());
        let mut lacks = try_postgres(&bench, &install)
            .await
            .map_err(|e| refusal(&name, &e))?;
        let libraries = PRELOAD_LIBRARIES.iter().map(|library| library.name);
        let missing: Vec<&str> = libraries
            .filter(|name| install.has_library(name) == Some(false))
            .collect();
        if !missing.is_empty() {
            lacks.push(format!(
                "Parameter groups cannot preload {}: not installed.",
                missing.join(", ")
            ));
        }
        limits.insert(name, lacks);
    }
    for install in MysqlInstall::open_in(root)? {
        let name = format!(
            "{}:{}",
            EngineProgram::from(install.flavour).name(),
            install.version
        );
        let lacks = try_mysql(&bench, &install)
            .await
            .map_err(|e| refusal(&name, &e))?;
        limits.insert(name, lacks);
    }
    Ok(limits)
}

/// Test-runs each cache engine of a root file system. One that fails is added with a warning, so that the databases there can still
/// be added.
async fn try_caches(bench: &SmokeTestEnvironment, root: &EngineRootfs) -> anyhow::Result<()> {
    let note = |name: String, tried: Result<(), SmokeTestError>| {
        if let Err(error) = tried {
            eprintln!("warning: {name} failed its trial, and caches may fail with it too: {error}");
        }
    };
    for install in RedisInstall::open_in(root)? {
        let name = format!("{}:{}", of_redis(&install).engine, install.version);
        note(name, bench.try_redis(&install).await);
    }
    for install in MemcachedInstall::open_in(root)? {
        let name = format!("memcached:{}", install.version);
        note(name, bench.try_memcached(&install).await);
    }
    Ok(())
}

fn refusal(name: &str, error: &SmokeTestError) -> anyhow::Error {
    anyhow!("nothing was added, because {name} failed its trial (--no-trial skips that): {error}")
}

fn bench(layout: &DataFolder, engines: &HostEngineFinder) -> anyhow::Result<SmokeTestEnvironment> {
    // Any region name will do: it appears only in a temporary certificate.
    let issuer = EngineCertificateIssuer::temporary(&"us-east-1".parse()?)?;
    let pem = |issued: IssuedCertificate| TlsPemBundle {
        cert: issued.chain_pem,
        key: issued.key_pem,
        ca: issued.root_pem,
    };
    Ok(SmokeTestEnvironment {
        folder: layout.root().join("engine-trial"),
        account: engines.account.clone(),
        guard: EngineGuardProgram::own(),
        server_tls: pem(issuer.server(vec![String::from("127.0.0.1")])?),
        follower_tls: pem(issuer.client(REPLICATION_USER)?),
        follower_subject: EngineCertificateIssuer::client_subject(REPLICATION_USER),
    })
}
