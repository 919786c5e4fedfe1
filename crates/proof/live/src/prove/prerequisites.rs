//! The host prerequisites of each scenario of `quorate prove`.

use quorate_drills::ProveScenario;
use quorate_engines::{EngineError, RedisFlavour, find_memcached, find_redis};
use quorate_installation::config::InstallationConfig;
use quorate_postgres::find_postgres;
use quorate_views::doctor::{self, FindingSeverity};

use super::test_resources::ScenarioResourceKind;

/// Why the host cannot run a scenario, with the remedy; none if it can.
pub(super) fn unmet_prerequisite(
    row: ProveScenario,
    config: &InstallationConfig,
) -> Option<String> {
    let postgres = || {
        let found = find_postgres(&config.postgres_bin_dirs).map(|all| !all.is_empty());
        missing("PostgreSQL", "postgresql", found)
    };
    match ScenarioResourceKind::of(row)? {
        ScenarioResourceKind::Table => None,
        ScenarioResourceKind::Instance => postgres(),
        ScenarioResourceKind::Aurora => postgres().or_else(|| {
            let mounts = doctor::aurora();
            (mounts.level != FindingSeverity::Ok).then(|| mounts.sentences())
        }),
        ScenarioResourceKind::RedisGroup
        | ScenarioResourceKind::RedisCluster
        | ScenarioResourceKind::RedisDurable => {
            let found = find_redis(&config.cache_bin_dirs)
                .map(|all| all.iter().any(|one| one.flavour == RedisFlavour::Redis));
            missing("Redis", "redis-server", found)
        }
        ScenarioResourceKind::Memcached => {
            let found = find_memcached(&config.cache_bin_dirs).map(|all| !all.is_empty());
            missing("Memcached", "memcached", found)
        }
    }
}

/// The message for a missing engine, with the package to install. `quorate engine add` would not help, since the proof uses
/// another data folder.
fn missing(title: &str, package: &str, found: Result<bool, EngineError>) -> Option<String> {
    let why = match found {
        Ok(true) => return None,
        Ok(false) | Err(EngineError::NotInstalled { .. } | EngineError::ServerMissing { .. }) => {
            format!("{title} is not installed.")
        }
        Err(error) => format!("{title} cannot be used: {error}."),
    };
    Some(format!("{why} Run `sudo apt-get install {package}`."))
}
