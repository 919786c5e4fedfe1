//! The database engine versions that the region's hosts have installed, and the choice among them for a request.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::{NodeId, ZoneName};
use quorate_control::StoredRecord;
use quorate_rds::model::HostEngineList;
use quorate_rds::offerings::{
    ApiEngine, EngineProgram, family_of, is_stand_in, lacks_modules, major_of, matches_version,
    nearest, program_version, series_of, split_family, version_asked, version_for, version_key,
};

use crate::{RdsError, RequestContext, Result};

/// Sorts an engine's versions by program, and the older ones first.
type VersionKey = (ApiEngine, EngineProgram, Vec<u64>);

/// The database engine versions that the region's hosts have installed.
pub(crate) struct AvailableEngines {
    /// The zones in which each engine version can run. Versions run by MySQL sort after those for which MariaDB substitutes.
    versions: BTreeMap<VersionKey, (String, BTreeSet<ZoneName>)>,
    zones_reported: BTreeSet<ZoneName>,
    /// Why users cannot log in with IAM tokens, by the engine program's version.
    without_tokens: BTreeMap<String, String>,
    takes_nearest: bool,
}

impl AvailableEngines {
    pub(crate) async fn read(context: &RequestContext<'_>) -> Result<AvailableEngines> {
        let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
        let mut engines = AvailableEngines {
            versions: BTreeMap::new(),
            zones_reported: BTreeSet::new(),
            without_tokens: BTreeMap::new(),
            takes_nearest: context.region.nearest_versions,
        };
        for host in hosts {
            let Ok(node) = host.id.parse::<NodeId>() else {
                continue;
            };
            engines.zones_reported.insert(node.zone());
            for (version, why) in host.record.without_tokens {
                let why = format!("On node {node}: {why}");
                engines.without_tokens.insert(version, why);
            }
            let found = host.record.engines.into_iter();
            for engine in found {
                for (api, program) in running(&engine.engine) {
                    for version in api.engine_versions(program, &engine.version) {
                        let entry = engines
                            .versions
                            .entry((api, program, version_key(&version)))
                            .or_insert_with(|| (version, BTreeSet::new()));
                        entry.1.insert(node.zone());
                    }
                }
            }
        }
        Ok(engines)
    }

    /// An engine's versions, newest first.
    pub(crate) fn versions(&self, engine: ApiEngine) -> impl Iterator<Item = &str> {
        let all = self.versions.iter().rev();
        all.filter(move |((of, ..), _)| *of == engine)
            .map(|(_, (version, _))| version.as_str())
    }

    /// Why users of an engine of this version cannot log in with IAM tokens; none where they can, on each host that has it.
    pub(crate) fn without_tokens(&self, engine_version: &str) -> Option<&str> {
        let version = program_version(engine_version);
        self.without_tokens.get(version).map(String::as_str)
    }

    /// Families of parameter groups, each with its newest version: by engine, newest first.
    pub(crate) fn families(&self) -> Vec<(String, &str)> {
        let engines = ApiEngine::ALL.into_iter();
        engines
            .flat_map(|engine| self.families_of(engine))
            .collect()
    }

    /// The newest installed version of each release series, for each database server that supports this parameter group family.
    /// MySQL's come before MariaDB's.
    pub(crate) fn versions_of_family(&self, family: &str) -> Vec<&str> {
        let of_engine = |engine: ApiEngine| {
            self.versions(engine)
                .filter(move |version| family_of(engine.name(), version) == family)
        };
        let mut versions: Vec<&str> = ApiEngine::ALL.into_iter().flat_map(of_engine).collect();
        versions.dedup_by_key(|version| {
            let program = EngineProgram::of_version(version);
            (program, series_of(program, program_version(version)))
        });
        versions
    }

    /// The parameter group families of clusters, each with its newest version.
    pub(crate) fn cluster_families(&self) -> Vec<(String, &str)> {
        let engines = ApiEngine::ALL.into_iter();
        let clusters = engines.filter(|e| e.is_clusters() || e.has_multi_az_clusters());
        clusters
            .flat_map(|engine| self.families_of(engine))
            .collect()
    }

    /// Families of an engine's parameter groups, newest first, each with its newest version.
    fn families_of(&self, engine: ApiEngine) -> Vec<(String, &str)> {
        let mut families: Vec<(String, &str)> = Vec::new();
        for version in self.versions(engine) {
            let family = family_of(engine.name(), version);
            if families.iter().all(|(known, _)| *known != family) {
                families.push((family, version));
            }
        }
        families
    }

    /// The version that a request means: the newest of all, the newest of a major version, or just that one.
    pub(crate) fn resolve(
        &self,
        context: &RequestContext<'_>,
        engine: ApiEngine,
        requested: Option<&str>,
    ) -> Result<String> {
        if self.zones_reported.is_empty() {
            return Err(RdsError::RegionStarting(context.region.name.clone()));
        }
        if self.versions(engine).next().is_none() {
            let program = engine.packaged_program();
            return Err(RdsError::InsufficientCapacity(format!(
                "No host of region {} has {}. Install it (apt-get install {}) and restart the zones.",
                context.region.name,
                program.title(),
                program.package()
            )));
        }
        self.versions(engine)
            .find(|version| Some(*version) == requested)
            .or_else(|| self.preferred(engine, requested))
            .or_else(|| self.substitute(engine, requested?))
            .map(str::to_owned)
            .ok_or_else(|| {
                let requested = requested.unwrap_or_default();
                let remedy = how_to_add(engine, requested);
                RdsError::InvalidCombination(format!(
                    "Cannot find version {requested} for {}{remedy}",
                    engine.name()
                ))
            })
    }

    /// The installed version that substitutes for a missing one, if the region allows that.
    pub(crate) fn substitute(&self, engine: ApiEngine, requested: &str) -> Option<&str> {
        if !self.takes_nearest || self.preferred(engine, Some(requested)).is_some() {
            return None;
        }
        self.preferred(
            engine,
            Some(major_of(nearest(engine, requested, self.versions(engine))?)),
        )
    }

    /// The version to report to users, if a different installed version substitutes for the requested one.
    pub(crate) fn reported_version(
        &self,
        engine: ApiEngine,
        resolved: &str,
        requested: Option<&str>,
    ) -> Option<String> {
        let substituted =
            requested.filter(|requested| self.substitute(engine, requested).is_some());
        substituted
            .map(str::to_owned)
            .or_else(|| version_asked(resolved, requested))
    }

    /// An engine's installed versions, plus the requested version if an installed one can substitute for it.
    pub(crate) fn offered<'a>(
        &'a self,
        engine: ApiEngine,
        requested: Option<&'a str>,
    ) -> impl Iterator<Item = &'a str> {
        self.versions(engine)
            .chain(requested.filter(|requested| self.substitute(engine, requested).is_some()))
    }

    /// The parameter group family of the installed engine that runs in place of this family.
    pub(crate) fn running_family(&self, family: &str) -> String {
        let substituted = split_family(family).and_then(|(engine, major)| {
            Some(family_of(engine.name(), self.substitute(engine, major)?))
        });
        substituted.unwrap_or_else(|| family.to_owned())
    }

    /// The best installed version that matches the requested one; the newest among equally suitable ones.
    fn preferred(&self, engine: ApiEngine, requested: Option<&str>) -> Option<&str> {
        let is_match =
            |version: &str| requested.is_none_or(|requested| matches_version(version, requested));
        let all = self.versions.iter();
        let fitting = all.filter(|((of, ..), (version, _))| *of == engine && is_match(version));
        // Among equally suitable versions this picks the last, which is the newest.
        let best = fitting.max_by_key(|((_, program, _), (version, zones))| {
            let of_cluster = (engine == ApiEngine::AuroraMysql)
                .then(|| version_rank(*program, version, zones.len()));
            (!lacks_modules(version), of_cluster)
        });
        best.map(|(_, (version, _))| version.as_str())
    }

    /// The versions of MySQL itself in the series of `version`, newest first.
    pub(crate) fn mysql_of_series<'a>(&'a self, version: &'a str) -> impl Iterator<Item = &'a str> {
        self.versions(ApiEngine::Mysql)
            .filter(move |own| !is_stand_in(own) && major_of(own) == major_of(version))
    }

    /// Checks that hosts in the required zones have this engine version. The check passes while some zones have not reported yet:
    /// the instance is then placed once they have.
    pub(crate) fn check_capacity(
        &self,
        context: &RequestContext<'_>,
        version: &str,
        zone: Option<&ZoneName>,
        multi_az: bool,
    ) -> Result<()> {
        let zones_all = &context.region.zones;
        if !zones_all.iter().all(|z| self.zones_reported.contains(z)) {
            return Ok(());
        }
        let program = EngineProgram::of_version(version);
        let can_run = |present: &str| {
            let present = [program_version(present)];
            version_for(program, program_version(version), present).is_some()
        };
        let present = self.versions.iter();
        let able: BTreeSet<&ZoneName> = present
            .filter(|(_, (present, _))| {
                EngineProgram::of_version(present) == program && can_run(present)
            })
            .flat_map(|(_, (_, zones))| zones)
            .collect();
        let title = program.title();
        let version = program_version(version);
        if let Some(zone) = zone.filter(|zone| !able.contains(zone)) {
            return Err(RdsError::InsufficientCapacity(format!(
                "No host of zone {zone} has {title} {version}. Install it there (quorate engine add {}:{version}), or choose \
                 another zone or version.",
                program.name()
            )));
        }
        if able.is_empty() || (multi_az && able.len() < 2) {
            return Err(RdsError::InsufficientCapacity(format!(
                "Hosts of {} zone(s) have {title} {version}. A Multi-AZ instance needs two such zones; other instances need one.",
                able.len()
            )));
        }
        Ok(())
    }
}

/// Ranks a version for an `aurora-mysql` cluster; greater is better. The number of zones that have it counts first, since members
/// must replace each other, and MySQL may be on only a few hosts. Next, MySQL beats MariaDB. Last, the series closest to AWS's
/// 8.0 wins.
fn version_rank(
    program: EngineProgram,
    version: &str,
    zones: usize,
) -> (usize, EngineProgram, Reverse<Vec<u64>>) {
    let series = if is_stand_in(version) {
        Vec::new()
    } else {
        version_key(&series_of(program, program_version(version)))
    };
    (
        zones,
        program,
        Reverse([version_key(major_of(version)), series].concat()),
    )
}

/// Advice on how to install a missing version, for engines whose API versions equal those of their server binaries.
fn how_to_add(engine: ApiEngine, version: &str) -> String {
    if engine == ApiEngine::AuroraMysql {
        return if version.starts_with("8.4") {
            how_to_add(ApiEngine::Mysql, "8.4")
        } else {
            String::new()
        };
    }
    let image = engine.programs()[0].name();
    format!(". Add it on the hosts that should run it: quorate engine add {image}:{version}")
}

/// The API engines that a host's database server (`postgres`, `mysql` or `mariadb`) can run.
fn running(program: &str) -> impl Iterator<Item = (ApiEngine, EngineProgram)> {
    ApiEngine::ALL.into_iter().flat_map(move |engine| {
        let programs = engine.programs().iter();
        let runs = programs.filter(move |known| known.name() == program);
        runs.map(move |known| (engine, *known))
    })
}
