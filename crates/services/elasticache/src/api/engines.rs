//! The engines that hosts report, the choice of a version for a request, and `DescribeCacheEngineVersions`.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::{NodeId, ZoneName};
use quorate_control::StoredRecord;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::api::{ElastiCacheError, Reply, RequestContext, Result};
use crate::decide::serverless_memory_limit::capacity_of;
use crate::model::{CacheEngine, CacheSettings, HostEngineList};
use crate::offerings::{
    AWS_FAMILIES, aws_version, can_substitute_for, default_group, engine_of_family, family_of,
    reads_data_of, version_asked, version_key,
};

/// The fewest zones with Sentinels that automatic failover needs. A majority is two of three, or both of two.
const SENTINEL_ZONES_MIN: usize = 2;

const FIRST_VALKEY: &str = "7.2";

/// A sort key: an engine and its version's numeric components.
type VersionKey = (CacheEngine, Vec<u64>);

/// The cache engine versions that the region's hosts have installed, and the features that their Quorate releases support.
pub(crate) struct AvailableEngines {
    /// The zones in which each version of each engine can run.
    versions: BTreeMap<VersionKey, (String, BTreeSet<ZoneName>)>,
    zones_reported: BTreeSet<ZoneName>,
    sentinel_zones: BTreeSet<ZoneName>,
    /// Whether every host runs a Quorate release that can hide Redis's CONFIG command from clients.
    all_hide_config: bool,
    all_have_fronts: bool,
    /// The memory size of each host; none for a host that does not report it.
    memory_bytes: Vec<Option<u64>>,
    takes_nearest: bool,
}

impl AvailableEngines {
    pub(crate) async fn read(context: &RequestContext<'_>) -> Result<AvailableEngines> {
        let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
        let mut engines = AvailableEngines {
            versions: BTreeMap::new(),
            zones_reported: BTreeSet::new(),
            sentinel_zones: BTreeSet::new(),
            all_hide_config: true,
            all_have_fronts: true,
            memory_bytes: hosts.iter().map(|host| host.record.memory_bytes).collect(),
            takes_nearest: context.region.nearest_versions,
        };
        for host in hosts {
            let Ok(node) = host.id.parse::<NodeId>() else {
                continue;
            };
            engines.zones_reported.insert(node.zone());
            engines.all_hide_config &= host.record.hides_config;
            engines.all_have_fronts &= host.record.has_fronts;
            if host.record.sentinel {
                engines.sentinel_zones.insert(node.zone());
            }
            for found in host.record.engines {
                let key = (found.engine, version_key(&found.version));
                let entry = engines.versions.entry(key);
                let entry = entry.or_insert_with(|| (found.version, BTreeSet::new()));
                entry.1.insert(node.zone());
            }
        }
        Ok(engines)
    }

    /// Versions of an engine, newest first.
    fn versions(&self, engine: CacheEngine) -> impl Iterator<Item = &str> {
        let all = self.versions.iter().rev();
        all.filter(move |((of, _), _)| *of == engine)
            .map(|(_, (version, _))| version.as_str())
    }

    /// The cache parameter group families for which the region's hosts have an engine.
    pub(crate) fn families(&self) -> BTreeSet<String> {
        let of = |((engine, _), (version, _)): (&VersionKey, &(String, BTreeSet<ZoneName>))| {
            family_of(*engine, version)
        };
        // Any installed Valkey can substitute for version 7.2, so offer that version's parameter group family too.
        let first = self
            .versions(CacheEngine::Valkey)
            .next()
            .and_then(|_| family_of(CacheEngine::Valkey, FIRST_VALKEY));
        let has_engine = |family: &&str| {
            engine_of_family(family).is_some_and(|engine| self.versions(engine).next().is_some())
        };
        let substituted = AWS_FAMILIES
            .into_iter()
            .filter(|family| self.takes_nearest && has_engine(family));
        self.versions
            .iter()
            .filter_map(of)
            .chain(first)
            .chain(substituted.map(str::to_owned))
            .collect()
    }

    /// The engine version to use for a request that names only a parameter group of this family.
    pub(crate) fn of_family(&self, engine: CacheEngine, family: &str) -> Option<&str> {
        let first = (engine == CacheEngine::Valkey).then_some(FIRST_VALKEY);
        let mut versions = self.versions(engine).chain(first);
        let of_aws = AWS_FAMILIES
            .into_iter()
            .find(|known| self.takes_nearest && *known == family);
        versions
            .find(|version| family_of(engine, version).as_deref() == Some(family))
            .or_else(|| of_aws?.strip_prefix(engine.as_str()))
    }

    /// The groups `default.FAMILY` and `default.FAMILY.cluster.on`, each with its family.
    pub(crate) fn default_groups(&self) -> Vec<(String, String)> {
        let of = |family: String| {
            let plain = (default_group(&family, false), family.clone());
            let cluster = (default_group(&family, true), family.clone());
            let both = !family.starts_with(CacheEngine::Memcached.as_str());
            [Some(plain), both.then_some(cluster)]
        };
        self.families().into_iter().flat_map(of).flatten().collect()
    }

    /// The version that a request means: the newest of all, or the newest of those with the requested prefix.
    pub(crate) fn resolve(
        &self,
        context: &RequestContext<'_>,
        engine: CacheEngine,
        requested: Option<&str>,
    ) -> Result<String> {
        if self.zones_reported.is_empty() {
            let region = context.region.name.clone();
            return Err(ElastiCacheError::RegionStarting(region));
        }
        let offered: Vec<&str> = self.versions(engine).collect();
        if offered.is_empty() {
            return Err(ElastiCacheError::InsufficientCapacity(format!(
                "No host of region {} has {engine}. Add it with `quorate engine add`, or install the package {} and restart the zones.",
                context.region.name,
                package(engine)
            )));
        }
        let begins =
            |version: &&&str| requested.is_none_or(|requested| begins_with(version, requested));
        let stands =
            |version: &&&str| requested.is_some_and(|a| can_substitute_for(engine, version, a));
        let mut versions = offered.iter();
        let found = versions
            .find(begins)
            .or_else(|| offered.iter().find(stands));
        found.copied().or_else(|| self.substitute(engine, requested?)).map(str::to_owned).ok_or_else(|| {
            ElastiCacheError::InvalidCombination(format!(
                "Cannot find version {} for {engine}. Hosts of this region have: {}. Add others with `quorate engine add`.",
                requested.unwrap_or_default(),
                offered.join(", ")
            ))
        })
    }

    /// The installed version that substitutes for a missing one, if the region allows that: the next higher, or else the highest.
    fn substitute(&self, engine: CacheEngine, requested: &str) -> Option<&str> {
        let is_meant = |version| {
            begins_with(version, requested) || can_substitute_for(engine, version, requested)
        };
        if !self.takes_nearest || self.versions(engine).any(is_meant) {
            return None;
        }
        let requested = version_key(&aws_version(engine, requested)?);
        self.versions(engine)
            .filter(|version| version_key(version) > requested)
            .last()
            .or(self.versions(engine).next())
    }

    /// The version to report to users, if a different installed version stands in for the requested one.
    pub(crate) fn reported_version(
        &self,
        engine: CacheEngine,
        resolved: &str,
        requested: Option<&str>,
    ) -> Option<String> {
        match self.substitute(engine, requested?) {
            Some(_) => aws_version(engine, requested?),
            None => version_asked(engine, resolved, requested),
        }
    }

    /// Checks that the engine version is installed in the requested zones. The check passes while some zones have not reported
    /// their engines: cache nodes are then placed once they have.
    pub(crate) fn check_zones(
        &self,
        context: &RequestContext<'_>,
        engine: CacheEngine,
        version: &str,
        zones: &[ZoneName],
    ) -> Result<()> {
        if !self.has_reported(context) {
            return Ok(());
        }
        let none = BTreeSet::new();
        let able = self.versions.get(&(engine, version_key(version)));
        let able = able.map_or(&none, |(_, zones)| zones);
        match zones.iter().find(|zone| !able.contains(zone)) {
            None => Ok(()),
            Some(zone) => Err(ElastiCacheError::InsufficientCapacity(format!(
                "No host of zone {zone} has {engine} {version}. Add it there with `quorate engine add`, install the package {}, or choose another zone.",
                package(engine)
            ))),
        }
    }

    /// Checks that there are Sentinels enough for automatic failover.
    pub(crate) fn check_sentinels(&self, context: &RequestContext<'_>) -> Result<()> {
        if !self.has_reported(context) || self.sentinel_zones.len() >= SENTINEL_ZONES_MIN {
            return Ok(());
        }
        Err(ElastiCacheError::InsufficientCapacity(format!(
            "Automatic failover needs Sentinel on hosts of {SENTINEL_ZONES_MIN} zones, and {} zone(s) of region {} have \
             it. Install the package redis-sentinel (or valkey-sentinel), or set AutomaticFailoverEnabled to false.",
            self.sentinel_zones.len(),
            context.region.name
        )))
    }

    /// Refuses a setting that needs a proxy in front of the cache server, while any host runs a Quorate release without such
    /// proxies. That release would drop the setting from the cache's record.
    pub(crate) fn check_fronts(&self) -> Result<()> {
        if self.all_have_fronts {
            return Ok(());
        }
        Err(ElastiCacheError::InvalidCombination(String::from(
            "A node of this region runs an earlier version of Quorate that does not support this setting. Upgrade all nodes first.",
        )))
    }

    /// The bytes that a serverless cache can hold wherever its members are placed. Fails while a node runs a release without
    /// serverless caches.
    pub(crate) fn serverless_capacity(&self) -> Result<u64> {
        let smallest = self.memory_bytes.iter().min().copied().flatten();
        smallest.map(capacity_of).ok_or_else(|| ElastiCacheError::InvalidCombination(String::from(
"A node of this region runs an earlier version of Quorate that does not support serverless caches. Upgrade all nodes first.",
)))
    }

    /// Whether a new cache can hide the CONFIG command from clients: a Sentinel of an earlier release could not fail the cache
    /// over.
    pub(crate) fn hide_config(&self, context: &RequestContext<'_>) -> bool {
        self.has_reported(context) && self.all_hide_config
    }

    fn has_reported(&self, context: &RequestContext<'_>) -> bool {
        let mut zones = context.region.zones.iter();
        zones.all(|zone| self.zones_reported.contains(zone))
    }
}

/// Refuses to give a cache's data to an engine that cannot read it.
pub(crate) fn check_reads(engine: CacheEngine, version: &str, from: &CacheSettings) -> Result<()> {
    let is_related = (engine == CacheEngine::Memcached) == (from.engine == CacheEngine::Memcached);
    if is_related && reads_data_of((engine, version), (from.engine, &from.engine_version)) {
        return Ok(());
    }
    Err(ElastiCacheError::InvalidCombination(format!(
        "{engine} {version} cannot read the data of {} {}.",
        from.engine, from.engine_version
    )))
}

/// Parses the request parameter `Engine`: `redis`, `valkey` or `memcached`, in any case.
pub(crate) fn engine(name: &str) -> Result<CacheEngine> {
    CacheEngine::from_name(&name.to_ascii_lowercase()).ok_or_else(|| {
        ElastiCacheError::InvalidValue(format!(
            "Invalid value '{name}' for Engine. Valid values are: redis, valkey, memcached."
        ))
    })
}

/// `DescribeCacheEngineVersions`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let engines = AvailableEngines::read(context).await?;
    let default_only = context.params.flag("DefaultOnly")?;
    let mut rows: Vec<(CacheEngine, String, String)> = Vec::new();
    for ((engine, _), (version, _)) in engines.versions.iter().rev() {
        let family = family_of(*engine, version).unwrap_or_default();
        let wanted = params
            .text("Engine")
            .is_none_or(|requested| requested.eq_ignore_ascii_case(engine.as_str()))
            && params.text("EngineVersion").is_none_or(|requested| {
                begins_with(version, requested) || can_substitute_for(*engine, version, requested)
            })
            && params
                .text("CacheParameterGroupFamily")
                .is_none_or(|requested| requested == family);
        let newest = rows.iter().all(|(of, ..)| of != engine);
        if wanted && (newest || !default_only) {
            rows.push((*engine, version.clone(), family));
        }
    }
    let page = page.cut(rows, |(engine, version, _)| {
        let numbers = version_key(version).into_iter();
        let numbers: Vec<String> = numbers.map(|n| format!("{n:06}")).collect();
        format!("{engine}/{}", numbers.join("."))
    });
    Ok(
        page.into_result("CacheEngineVersions", |(engine, version, family)| {
            XmlElement::new("CacheEngineVersion")
                .field("Engine", engine)
                .field("EngineVersion", &version)
                .field("CacheParameterGroupFamily", family)
                .field("CacheEngineDescription", title(engine))
                .field(
                    "CacheEngineVersionDescription",
                    format!("{engine} version {version}"),
                )
        }),
    )
}

/// Whether a version is the one asked for: in full, by its first numbers, or as in `6.x`.
fn begins_with(version: &str, requested: &str) -> bool {
    let requested = requested.strip_suffix(".x").unwrap_or(requested);
    let rest = version.strip_prefix(requested);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn title(engine: CacheEngine) -> &'static str {
    match engine {
        CacheEngine::Redis => "Redis",
        CacheEngine::Valkey => "Valkey",
        CacheEngine::Memcached => "memcached",
    }
}

/// The Debian package of an engine.
fn package(engine: CacheEngine) -> &'static str {
    match engine {
        CacheEngine::Redis => "redis-server",
        CacheEngine::Valkey => "valkey-server",
        CacheEngine::Memcached => "memcached",
    }
}
