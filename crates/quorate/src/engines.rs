//! The engines that this host's nodes run: those installed on the host, and those added as unpacked images (roots).

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_control::next_tick;
use quorate_elasticache::agent as elasticache;
use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::{
    AddedEngineVersion, EngineError, EngineOsAccount, EngineRootfs, EngineVersionStore,
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
use quorate_installation::config::InstallationConfig;
use quorate_mysql::{Flavour, MysqlInstall, find_mysql};
use quorate_postgres::{PostgresInstall, find_postgres};
use quorate_rds::offerings::{EngineProgram, version_key};
use quorate_rds_agent as rds;

use crate::confinement::engine_account;

/// The polling interval for added engines.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// An engine installation that was discovered on this host.
#[derive(Debug)]
pub(crate) struct DiscoveredEngine {
    /// The engine's name: `postgres`, `mysql`, `mariadb`, `redis`, `valkey` or `memcached`.
    pub(crate) engine: &'static str,
    /// The engine's version, as in `17.5`.
    pub(crate) version: String,
    /// The engine's executable or its folder. For an engine in an unpacked image, the path is inside that image.
    pub(crate) program: PathBuf,
    /// The folder of the engine's unpacked image (root); none for an engine installed on the host.
    pub(crate) root: Option<PathBuf>,
}

impl DiscoveredEngine {
    fn new(
        engine: &'static str,
        version: String,
        program: &Path,
        root: Option<&EngineRootfs>,
    ) -> DiscoveredEngine {
        DiscoveredEngine {
            engine,
            version,
            program: program.to_path_buf(),
            root: root.map(|root| root.folder().to_path_buf()),
        }
    }

    /// The registry entry with which this engine was added; none for one installed on the host. Its minor version may differ by
    /// now, since an unpacked image's packages can be upgraded in place.
    pub(crate) fn entry<'a>(
        &self,
        added: &'a [AddedEngineVersion],
    ) -> Option<&'a AddedEngineVersion> {
        let major = |version: &str| version_key(version).first().copied();
        let of_root = |one: &&AddedEngineVersion| {
            one.engine == self.engine && Some(&one.root) == self.root.as_ref()
        };
        let mut exact = added.iter().filter(of_root);
        let mut near = added.iter().filter(of_root);
        exact
            .find(|one| one.version == self.version)
            .or_else(|| near.find(|one| major(&one.version) == major(&self.version)))
    }
}

/// Finds the database and cache engines of this host: in the configured folders, and in images that `quorate engine add` unpacked.
#[derive(Debug, Clone)]
pub(crate) struct HostEngineFinder {
    pub(crate) store: EngineVersionStore,
    /// The engines that `quorate engine add` had added at the last poll.
    pub(crate) known: Vec<AddedEngineVersion>,
    pub(crate) account: EngineOsAccount,
    postgres_bin_dirs: Vec<PathBuf>,
    mariadb_bin_dirs: Vec<PathBuf>,
    mysql_bin_dirs: Vec<PathBuf>,
    cache_bin_dirs: Vec<PathBuf>,
}

impl HostEngineFinder {
    /// The engines in the configured folders, and the added ones in `known`. Does not scan for them yet.
    pub(crate) fn new(
        config: &InstallationConfig,
        account: EngineOsAccount,
        store: EngineVersionStore,
        known: Vec<AddedEngineVersion>,
    ) -> HostEngineFinder {
        HostEngineFinder {
            store,
            known,
            account,
            postgres_bin_dirs: config.postgres_bin_dirs.clone(),
            mariadb_bin_dirs: config.mariadb_bin_dirs.clone(),
            mysql_bin_dirs: config.mysql_bin_dirs.clone(),
            cache_bin_dirs: config.cache_bin_dirs.clone(),
        }
    }

    /// The engines of the node in `folder`; `added` has the host's list of added engines. An unreadable list does not block
    /// databases that use the host's own engines.
    pub(crate) fn of_node(
        folder: &Path,
        config: &InstallationConfig,
        added: PathBuf,
    ) -> anyhow::Result<HostEngineFinder> {
        let store = EngineVersionStore::new(added);
        let known = store.list().unwrap_or_else(|e| {
            tracing::error!(error = %e, "this node runs without the engines that were added");
            Vec::new()
        });
        let account = engine_account(folder, config)?;
        Ok(HostEngineFinder::new(config, account, store, known))
    }

    /// Describes the unpacked engine image in `folder`, with this host's OS account and supervisor program for running it.
    pub(crate) fn root(&self, folder: PathBuf) -> EngineRootfs {
        EngineRootfs::new(folder, self.account.clone(), EngineGuardProgram::own())
    }

    /// Finds the installations of database engines. Those of the host take precedence over added ones of the same version.
    pub(crate) fn databases(
        &self,
        added: &[AddedEngineVersion],
    ) -> anyhow::Result<rds::InstalledEngines> {
        let own = found(
            find_postgres(&self.postgres_bin_dirs),
            "no PostgreSQL of its own",
        )?;
        let more = self.added(added, &["postgres"], PostgresInstall::open_in, of_postgres);
        let mut postgres = joined(own, more, |a, b| a.version() == b.version());
        postgres.sort_by_key(|install| Reverse(install.version()));
        let mut own = found(
            find_mysql(Flavour::Mariadb, &self.mariadb_bin_dirs),
            "no MariaDB of its own",
        )?;
        // A missing MySQL is not worth a warning: few hosts have it, and MariaDB substitutes for it.
        match find_mysql(Flavour::Mysql, &self.mysql_bin_dirs) {
            Err(EngineError::ServerMissing { .. }) => {}
            found => own.extend(found?),
        }
        let more = self.added(
            added,
            &["mariadb", "mysql"],
            MysqlInstall::open_in,
            of_mysql,
        );
        let mut mysql = joined(own, more, |a, b| {
            (a.flavour, a.version) == (b.flavour, b.version)
        });
        mysql.sort_by_key(|install| (install.flavour, Reverse(install.version)));
        Ok(rds::InstalledEngines { postgres, mysql })
    }

    /// Finds the installations of cache engines. Those of the host take precedence over added ones of the same version.
    pub(crate) fn caches(
        &self,
        added: &[AddedEngineVersion],
    ) -> anyhow::Result<elasticache::InstalledEngines> {
        let own = found(
            find_redis(&self.cache_bin_dirs),
            "no Redis or Valkey of its own",
        )?;
        let more = self.added(added, &["redis", "valkey"], RedisInstall::open_in, of_redis);
        let mut redis = joined(own, more, |a, b| {
            (a.flavour, &a.version) == (b.flavour, &b.version)
        });
        redis.sort_by_key(|install| (install.flavour, Reverse(version_key(&install.version))));
        let own = found(
            find_memcached(&self.cache_bin_dirs),
            "no Memcached of its own",
        )?;
        let more = self.added(
            added,
            &["memcached"],
            MemcachedInstall::open_in,
            of_memcached,
        );
        let mut memcached = joined(own, more, |a, b| a.version == b.version);
        memcached.sort_by_key(|install| Reverse(version_key(&install.version)));
        Ok(elasticache::InstalledEngines { redis, memcached })
    }

    /// Every engine that this host's nodes run.
    pub(crate) fn all(
        &self,
        added: &[AddedEngineVersion],
    ) -> anyhow::Result<Vec<DiscoveredEngine>> {
        let databases = self.databases(added)?;
        let caches = self.caches(added)?;
        Ok(all_of(&databases, &caches))
    }

    /// The engines in an unpacked image (root).
    pub(crate) fn in_root(&self, root: &EngineRootfs) -> anyhow::Result<Vec<DiscoveredEngine>> {
        let databases = rds::InstalledEngines {
            postgres: PostgresInstall::open_in(root)?,
            mysql: MysqlInstall::open_in(root)?,
        };
        let caches = elasticache::InstalledEngines {
            redis: RedisInstall::open_in(root)?,
            memcached: MemcachedInstall::open_in(root)?,
        };
        Ok(all_of(&databases, &caches))
    }

    /// Why some servers in an unpacked image (root) cannot be used as engines.
    pub(crate) fn skipped_in(root: &EngineRootfs) -> anyhow::Result<Vec<String>> {
        let mut skipped = RedisInstall::skipped_in(root)?;
        skipped.extend(MysqlInstall::skipped_in(root));
        Ok(skipped)
    }

    /// The installations of these engines in the unpacked images (roots) that were added for them. An unusable image is logged and
    /// skipped.
    fn added<I>(
        &self,
        added: &[AddedEngineVersion],
        engines: &[&str],
        open: impl Fn(&EngineRootfs) -> Result<Vec<I>, EngineError>,
        found: impl Fn(&I) -> DiscoveredEngine,
    ) -> Vec<I> {
        let mut folders: Vec<&PathBuf> = added
            .iter()
            .filter(|one| engines.contains(&one.engine.as_str()))
            .map(|one| &one.root)
            .collect();
        folders.sort();
        folders.dedup();
        let mut all = Vec::new();
        for folder in folders {
            match open(&self.root(folder.clone())) {
                Ok(installs) => {
                    let mut installs = installs;
                    installs.retain(|install| found(install).entry(added).is_some());
                    all.extend(installs);
                }
                Err(e) => tracing::error!(error = %e, "engines that were added cannot be run"),
            }
        }
        all
    }
}

/// The union of both lists; `first` wins for duplicates.
fn joined<I>(first: Vec<I>, second: Vec<I>, is_same: impl Fn(&I, &I) -> bool) -> Vec<I> {
    let mut all = first;
    for one in second {
        if !all.iter().any(|known| is_same(known, &one)) {
            all.push(one);
        }
    }
    all
}

fn all_of(
    databases: &rds::InstalledEngines,
    caches: &elasticache::InstalledEngines,
) -> Vec<DiscoveredEngine> {
    let postgres = databases.postgres.iter().map(of_postgres);
    let mysql = databases.mysql.iter().map(of_mysql);
    let redis = caches.redis.iter().map(of_redis);
    let memcached = caches.memcached.iter().map(of_memcached);
    postgres
        .chain(mysql)
        .chain(redis)
        .chain(memcached)
        .collect()
}

fn of_postgres(install: &PostgresInstall) -> DiscoveredEngine {
    let version = install.version().to_string();
    DiscoveredEngine::new("postgres", version, install.bin(), install.root())
}

fn of_mysql(install: &MysqlInstall) -> DiscoveredEngine {
    let version = install.version.to_string();
    DiscoveredEngine::new(
        EngineProgram::from(install.flavour).name(),
        version,
        &install.server,
        install.root(),
    )
}

pub(crate) fn of_redis(install: &RedisInstall) -> DiscoveredEngine {
    let engine = match install.flavour {
        RedisFlavour::Redis => "redis",
        RedisFlavour::Valkey => "valkey",
    };
    DiscoveredEngine::new(
        engine,
        install.version.clone(),
        &install.program,
        install.root(),
    )
}

fn of_memcached(install: &MemcachedInstall) -> DiscoveredEngine {
    let version = install.version.clone();
    DiscoveredEngine::new("memcached", version, &install.program, install.root())
}

/// Updates a running node when engines are added or removed. Runs until dropped.
pub(crate) async fn follow_engines(
    mut engines: HostEngineFinder,
    databases: Arc<rds::NodeAgentContext>,
    caches: Arc<elasticache::SharedAgentContext>,
) {
    loop {
        next_tick(POLL_EVERY).await;
        let looking = engines.clone();
        let now = match blocking(move || looking.store.list()).await {
            Ok(now) if now == engines.known => continue,
            Ok(now) => now,
            Err(e) => {
                tracing::debug!(error = %e, "reading the list of added engines will be retried");
                continue;
            }
        };
        let looking = engines.clone();
        let added = now.clone();
        let polled =
            blocking(move || anyhow::Ok((looking.databases(&added)?, looking.caches(&added)?)));
        let reported = async {
            let (its_databases, its_caches) = polled.await?;
            databases.take_installs(its_databases).await?;
            caches.take_installs(its_caches).await?;
            anyhow::Ok(())
        };
        match reported.await {
            Ok(()) => {
                tracing::info!(added = now.len(), "the engines of this host have changed");
                engines.known = now;
            }
            Err(e) => tracing::warn!(error = %e, "discovery of changed engines will be retried"),
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let polled = tokio::task::spawn_blocking(work).await;
    polled.expect("looking at engines does not panic")
}

/// Turns "not installed" into a warning and an empty list, so that a node runs even without these engines.
fn found<T>(found: Result<Vec<T>, EngineError>, without: &str) -> anyhow::Result<Vec<T>> {
    match found {
        Ok(installs) => Ok(installs),
        Err(e @ (EngineError::NotInstalled { .. } | EngineError::ServerMissing { .. })) => {
            tracing::warn!(error = %e, "this node has {without}");
            Ok(Vec::new())
        }
        Err(e) => Err(e.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_that_was_upgraded_in_its_root_is_still_the_one_that_was_added() {
        let entry = |engine: &str, version: &str, root: &str| AddedEngineVersion {
            engine: engine.to_owned(),
            version: version.to_owned(),
            root: PathBuf::from(root),
            image: None,
        };
        let added = [
            entry("postgres", "16.9", "/srv/a"),
            entry("postgres", "17.5", "/srv/a"),
            entry("valkey", "8.0.1", "/srv/a"),
        ];
        let of = |engine, version: &str, root: Option<&str>| {
            let found = DiscoveredEngine {
                engine,
                version: version.to_owned(),
                program: PathBuf::new(),
                root: root.map(PathBuf::from),
            };
            let entry = found.entry(&added);
            entry.map(|entry| entry.version.clone()).unwrap_or_default()
        };
        assert_eq!(of("postgres", "17.5", Some("/srv/a")), "17.5");
        assert_eq!(of("postgres", "17.6", Some("/srv/a")), "17.5");
        assert_eq!(of("postgres", "15.1", Some("/srv/a")), "");
        assert_eq!(of("postgres", "17.5", Some("/srv/b")), "");
        assert_eq!(of("postgres", "17.5", None), "");
        // An unpacked image may hold two engines, of which only one is registered.
        assert_eq!(of("redis", "8.0.1", Some("/srv/a")), "");
    }
}
