//! Versions and families of parameter groups.

use crate::model::CacheEngine;

/// The number of components in the versions that AWS reports.
const VERSION_NUMBERS: usize = 3;

/// A version's numbers, to compare versions by: `7.0.15` is above `7.0.9`.
#[must_use]
pub fn version_key(version: &str) -> Vec<u64> {
    let numbers = version.split('.').map(|part| part.parse().unwrap_or(0));
    numbers.collect()
}

/// The family of an engine's version: `redis7`, `redis6.x`, `valkey8`, `memcached1.6`. None for versions that no family is
/// known for.
#[must_use]
pub fn family_of(engine: CacheEngine, version: &str) -> Option<String> {
    let key = version_key(version);
    let major = *key.first()?;
    let minor = key.get(1).copied().unwrap_or(0);
    match engine {
        CacheEngine::Redis if major == 6 => Some(String::from("redis6.x")),
        CacheEngine::Redis if major >= 7 => Some(format!("redis{major}")),
        CacheEngine::Valkey if major >= 7 => Some(format!("valkey{major}")),
        CacheEngine::Memcached if major >= 1 => Some(format!("memcached{major}.{minor}")),
        _ => None,
    }
}

/// The parameter group families that AWS has or had. The nearest installed engine version can substitute for each.
pub const AWS_FAMILIES: [&str; 12] = [
    "memcached1.4",
    "memcached1.5",
    "memcached1.6",
    "redis2.8",
    "redis3.2",
    "redis4.0",
    "redis5.0",
    "redis6.x",
    "redis7",
    "valkey7",
    "valkey8",
    "valkey9",
];

/// The parameter group family of an engine version, as [`family_of`] gives it, but also for versions that are too old for Quorate
/// to run.
#[must_use]
pub fn family_of_any_version(engine: CacheEngine, version: &str) -> Option<String> {
    let old = || {
        AWS_FAMILIES
            .into_iter()
            .find(|family| format!("{engine}{version}.").starts_with(&format!("{family}.")))
    };
    family_of(engine, version).or_else(|| old().map(str::to_owned))
}

/// A version of one of AWS's families, in full as AWS writes it.
#[must_use]
pub fn aws_version(engine: CacheEngine, requested: &str) -> Option<String> {
    let requested = if requested == "6.x" { "6.2" } else { requested };
    let missing = VERSION_NUMBERS.checked_sub(version_key(requested).len())?;
    let is_known = requested.split('.').all(|part| part.parse::<u8>().is_ok())
        && AWS_FAMILIES.contains(&&*family_of_any_version(engine, requested)?);
    is_known.then(|| format!("{requested}{}", ".0".repeat(missing)))
}

/// The requested version to report when another one substitutes for it, in AWS's full form such as `7.1.0`.
#[must_use]
pub fn version_asked(
    engine: CacheEngine,
    version: &str,
    requested: Option<&str>,
) -> Option<String> {
    let requested = requested.filter(|requested| can_substitute_for(engine, version, requested))?;
    let missing = VERSION_NUMBERS.saturating_sub(version_key(requested).len());
    Some(format!("{requested}{}", ".0".repeat(missing)))
}

/// Whether the installed `version` can substitute for the requested one. It can for an older version of its family, for AWS's own
/// Redis 7.1, and for Valkey 7.2. Few distributions package the last.
#[must_use]
pub fn can_substitute_for(engine: CacheEngine, version: &str, requested: &str) -> bool {
    let is_number = |part: &str| part.parse::<u32>().is_ok();
    let is_full = requested.contains('.') && requested.split('.').all(is_number);
    let of_aws = engine == CacheEngine::Redis && version_key(requested).starts_with(&[7, 1]);
    let is_first_valkey =
        engine == CacheEngine::Valkey && version_key(requested).starts_with(&[7, 2]);
    is_full
        && !version.starts_with(&format!("{requested}."))
        && (is_first_valkey || family_of(engine, requested) == family_of(engine, version))
        && (of_aws || version_key(requested) < version_key(version))
}

/// Whether an engine's version reads the data that another one wrote, as a file or as its replica.
#[must_use]
pub fn reads_data_of(reader: (CacheEngine, &str), writer: (CacheEngine, &str)) -> bool {
    // The last RDB format that Redis and Valkey share. Each numbers its later formats independently.
    const SHARED: u32 = 11;
    let format = |(engine, version): (CacheEngine, &str)| match version_key(version) {
        key if engine == CacheEngine::Valkey && key >= vec![9] => 80,
        key if engine == CacheEngine::Redis && key >= vec![7, 4] => 12,
        key if key >= vec![7, 2] => SHARED,
        _ => 10,
    };
    format(writer) <= format(reader) && (reader.0 == writer.0 || format(writer) <= SHARED)
}

/// The cache engine that a parameter group family belongs to, as Redis for `redis7`.
#[must_use]
pub fn engine_of_family(family: &str) -> Option<CacheEngine> {
    let engines = [
        CacheEngine::Redis,
        CacheEngine::Valkey,
        CacheEngine::Memcached,
    ];
    let of = |engine: &CacheEngine| {
        let rest = family.strip_prefix(engine.as_str());
        rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    engines.into_iter().find(of)
}

/// The default parameter group of a family.
#[must_use]
pub fn default_group(family: &str, cluster_mode: bool) -> String {
    let suffix = if cluster_mode { ".cluster.on" } else { "" };
    format!("default.{family}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_have_the_names_of_aws() {
        let cases = [
            (CacheEngine::Redis, "7.0.15", Some("redis7")),
            (CacheEngine::Redis, "6.2.7", Some("redis6.x")),
            (CacheEngine::Redis, "5.0.6", None),
            (CacheEngine::Valkey, "8.1.1", Some("valkey8")),
            (CacheEngine::Memcached, "1.6.18", Some("memcached1.6")),
        ];
        for (engine, version, family) in cases {
            assert_eq!(family_of(engine, version).as_deref(), family, "{version}");
            if let Some(family) = family {
                assert_eq!(engine_of_family(family), Some(engine));
            }
        }
        assert_eq!(engine_of_family("redis"), None);
        assert!(version_key("7.0.15") > version_key("7.0.9"));
    }

    #[test]
    fn data_goes_only_to_engines_that_read_its_format() {
        let redis = |v| (CacheEngine::Redis, v);
        let valkey = |v| (CacheEngine::Valkey, v);
        for (writer, reader, reads) in [
            (redis("7.0.15"), valkey("7.2.7"), true),
            (redis("7.2.5"), valkey("9.0.0"), true),
            (redis("7.4.0"), valkey("8.1.1"), false),
            (redis("8.0.2"), valkey("9.0.0"), false),
            (redis("8.0.2"), redis("7.0.15"), false),
            (valkey("8.1.1"), redis("8.0.2"), true),
            (valkey("9.0.0"), valkey("8.1.1"), false),
        ] {
            assert_eq!(
                reads_data_of(reader, writer),
                reads,
                "{writer:?} {reader:?}"
            );
        }
    }

    /// Columns: engine, installed version, requested version, reported version.
    #[test]
    fn a_version_stands_for_older_ones_of_its_family_and_for_that_of_aws() {
        let cases = [
            (CacheEngine::Redis, "7.0.15", "7.1", Some("7.1.0")),
            (CacheEngine::Redis, "7.0.15", "7.1.0", Some("7.1.0")),
            (CacheEngine::Redis, "7.0.15", "7.0.7", Some("7.0.7")),
            (CacheEngine::Redis, "6.2.14", "6.0", Some("6.0.0")),
            (CacheEngine::Memcached, "1.6.18", "1.6.17", Some("1.6.17")),
            (CacheEngine::Valkey, "8.1.1", "7.2", Some("7.2.0")),
            (CacheEngine::Valkey, "9.0.0", "8.1", None),
            (CacheEngine::Redis, "7.0.15", "7.0", None),
            (CacheEngine::Redis, "7.0.15", "7", None),
            (CacheEngine::Redis, "7.0.15", "7.0.15", None),
            (CacheEngine::Redis, "7.0.15", "7.2", None),
            (CacheEngine::Redis, "7.0.15", "6.2", None),
            (CacheEngine::Memcached, "1.6.18", "1.6.22", None),
            (CacheEngine::Memcached, "1.6.18", "1.5.16", None),
            (CacheEngine::Memcached, "1.6.18", "1.6.x", None),
        ];
        for (engine, version, requested, reported) in cases {
            let said = version_asked(engine, version, Some(requested));
            assert_eq!(
                said.as_deref(),
                reported,
                "{requested} of {engine} {version}"
            );
        }
    }
}
