//! Derives a cache server's configuration from its parameter group and its node type.

use std::collections::BTreeMap;

use crate::model::{CacheEngine, InstalledCacheVersion};
use crate::offerings::node_types::NodeType;
use crate::offerings::parameters::{ParameterDefinition, parameters_of};
use crate::offerings::versions_and_families::{engine_of_family, family_of, version_key};

/// One line of a configuration file: `name` and `value` of `redis.conf`, or an option of `memcached` (`-m`, or `-o` with
/// the value `slab_reassign`; an empty value for an option that takes none).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigDirective {
    /// The directive or option.
    pub name: String,
    /// The directive's value; empty for a Memcached option that takes none.
    pub value: String,
    /// Whether a running server accepts a change of this directive through `CONFIG SET`.
    pub live: bool,
}

/// The engine's configuration directives: the parameter group's settings over its family's defaults. Ports, accounts, files and
/// replication are configured elsewhere.
#[must_use]
pub fn effective_parameters(
    engine: &InstalledCacheVersion,
    node_type: &NodeType,
    cluster_mode: bool,
    settings: &BTreeMap<String, String>,
) -> Vec<ConfigDirective> {
    let family = family_of(engine.engine, &engine.version).unwrap_or_default();
    let value = |parameter: &ParameterDefinition| {
        let set = settings.get(parameter.name).map(String::as_str);
        (parameter.name, set.unwrap_or(parameter.default).to_owned())
    };
    let version = version_key(&engine.version);
    let has = |parameter: &&&ParameterDefinition| {
        parameter.recorded.is_none() && version_key(parameter.since) <= version
    };
    let parameters = parameters_of(&family);
    let values: BTreeMap<&str, String> = parameters.iter().filter(has).map(|p| value(p)).collect();
    match engine_of_family(&family) {
        Some(CacheEngine::Memcached) => memcached(&values, &version, node_type),
        Some(CacheEngine::Redis | CacheEngine::Valkey) => {
            let live: BTreeMap<&str, bool> = parameters
                .iter()
                .map(|p| {
                    (
                        p.name,
                        p.change == crate::offerings::ParameterChangeType::Immediate,
                    )
                })
                .collect();
            redis(&values, &live, node_type, cluster_mode)
        }
        None => Vec::new(),
    }
}

/// The configuration directives of a serverless cache's server. They are sized for AWS's largest cache, because the agent sets the
/// real memory limit at run time.
#[must_use]
pub fn serverless_parameters(engine: &InstalledCacheVersion) -> Vec<ConfigDirective> {
    let largest = NodeType {
        name: "serverless",
        maxmemory_bytes: 5_000 << 30,
        max_cache_memory_mib: 5_000 << 10,
        vcpus: 2,
    };
    let settings = BTreeMap::from([(String::from("databases"), String::from("1"))]);
    effective_parameters(engine, &largest, false, &settings)
}

/// The settings of a cache parameter group that are not passed to this engine version, each with the reason.
#[must_use]
pub fn parameters_without_effect(
    engine: &InstalledCacheVersion,
    settings: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let family = family_of(engine.engine, &engine.version).unwrap_or_default();
    let set = parameters_of(&family)
        .into_iter()
        .filter(|parameter| settings.contains_key(parameter.name));
    let with_reason = set.filter_map(|parameter| {
        let is_too_new = version_key(parameter.since) > version_key(&engine.version);
        let why = parameter
            .recorded
            .or(is_too_new.then_some("the installed version does not have it"))?;
        Some((parameter.name.to_owned(), why.to_owned()))
    });
    with_reason.collect()
}

fn redis(
    values: &BTreeMap<&str, String>,
    live: &BTreeMap<&str, bool>,
    node_type: &NodeType,
    cluster_mode: bool,
) -> Vec<ConfigDirective> {
    let percent = number(values, "reserved-memory-percent").min(100);
    let all = node_type.maxmemory_bytes;
    let maxmemory = match number(values, "reserved-memory") {
        0 => all / 100 * (100 - percent) + all % 100 * (100 - percent) / 100,
        reserved => all.saturating_sub(reserved),
    };
    let mut directives = Vec::new();
    for (name, value) in values {
        let value = match *name {
            // At least 1, because a `maxmemory` of zero would mean no limit at all.
            "maxmemory" => maxmemory.max(1).to_string(),
            "maxclients" => node_type.clients_max().to_string(),
            "cluster-enabled" => if cluster_mode { "yes" } else { "no" }.to_owned(),
            "databases" if cluster_mode => String::from("1"),
            "cluster-allow-reads-when-down"
            | "cluster-require-full-coverage"
            | "cluster-allow-pubsubshard-when-down"
                if !cluster_mode =>
            {
                continue;
            }
            // These parameters are specific to AWS, and unknown to the engine.
            "rename-commands" | "reserved-memory" | "reserved-memory-percent" => continue,
            // One directive for each class of clients, below. The replicas' output buffer limit depends on the node type.
            name if name.starts_with("client-output-buffer-limit-") => continue,
            // Skip the old `ziplist` names where the family has their replacements, from version 7 on.
            name if name.contains("-ziplist-") && values.contains_key(listpack(name).as_str()) => {
                continue;
            }
            _ => value.clone(),
        };
        directives.push(ConfigDirective {
            name: (*name).to_owned(),
            value,
            live: live.get(name).copied().unwrap_or(false) && *name != "cluster-enabled",
        });
    }
    for class in ["normal", "pubsub"] {
        let part = |part: &str| {
            let name = format!("client-output-buffer-limit-{class}-{part}");
            values.get(name.as_str()).cloned().unwrap_or_default()
        };
        directives.push(ConfigDirective {
            name: String::from("client-output-buffer-limit"),
            value: format!(
                "{class} {} {} {}",
                part("hard-limit"),
                part("soft-limit"),
                part("soft-seconds")
            ),
            live: true,
        });
    }
    directives
}

fn listpack(name: &str) -> String {
    name.replace("-ziplist-", "-listpack-")
}

fn memcached(
    values: &BTreeMap<&str, String>,
    version: &[u64],
    node_type: &NodeType,
) -> Vec<ConfigDirective> {
    let is_on = |name: &str| values.get(name).is_some_and(|value| value == "1");
    let text = |name: &str| values.get(name).cloned().unwrap_or_default();
    let overhead = number(values, "memcached_connections_overhead");
    let memory = node_type.max_cache_memory_mib.saturating_sub(overhead);
    let memory = memory.max(64);
    let (item_bytes, chunk_bytes) = item_and_chunk(values, memory);
    let mut directives = vec![
        option("-m", memory),
        option("-t", node_type.vcpus),
        option("-c", text("max_simultaneous_connections")),
        option("-b", text("backlog_queue_limit")),
        option("-R", text("requests_per_event")),
        option("-I", item_bytes),
        option("-n", number(values, "chunk_size").min(chunk_bytes / 2)),
        option("-f", text("chunk_size_growth_factor")),
        option("-B", text("binding_protocol")),
    ];
    for (name, flag) in [
        ("error_on_memory_exhausted", "-M"),
        ("cas_disabled", "-C"),
        ("disable_flush_all", "-F"),
    ] {
        if is_on(name) {
            directives.push(option(flag, ""));
        }
    }
    if text("watch") == "disabled" {
        directives.push(option("-W", ""));
    }
    for name in [
        "hash_algorithm",
        "idle_timeout",
        "slab_automove",
        "watcher_logbuf_size",
    ] {
        directives.push(option("-o", format!("{name}={}", text(name))));
    }
    let chunk = match version >= CHUNK_IN_KIB_SINCE.as_slice() {
        true => chunk_bytes >> 10,
        false => chunk_bytes,
    };
    directives.push(option("-o", format!("slab_chunk_max={chunk}")));
    for (name, on, off) in [
        ("lru_crawler", "lru_crawler", "no_lru_crawler"),
        ("lru_maintainer", "lru_maintainer", "no_lru_maintainer"),
        ("maxconns_fast", "maxconns_fast", "no_maxconns_fast"),
        ("slab_reassign", "slab_reassign", "no_slab_reassign"),
    ] {
        directives.push(option("-o", if is_on(name) { on } else { off }));
    }
    if is_on("track_sizes") {
        directives.push(option("-o", "track_sizes"));
    }
    directives
}

/// The first Memcached version that takes the largest chunk size in KiB, as its help always said. Older versions took bytes
/// (github.com/memcached/memcached/issues/1094).
const CHUNK_IN_KIB_SINCE: [u64; 3] = [1, 6, 24];

/// Memcached's maximum item size and slab chunk size, in bytes. The chunk size must divide both the page (1 MiB) and the item size,
/// so it is rounded to a power of two, and the item size to a multiple of it. An item may take at most half of the memory.
fn item_and_chunk(values: &BTreeMap<&str, String>, memory_mib: u64) -> (u64, u64) {
    let item = number(values, "max_item_size").clamp(1_024, memory_mib << 19);
    let chunk = number(values, "slab_chunk_max").clamp(1_024, item.min(1 << 19));
    let chunk = 1 << chunk.ilog2();
    (item.next_multiple_of(chunk), chunk)
}

fn option(name: &str, value: impl ToString) -> ConfigDirective {
    ConfigDirective {
        name: name.to_owned(),
        value: value.to_string(),
        live: false,
    }
}

fn number(values: &BTreeMap<&str, String>, name: &str) -> u64 {
    let value = values.get(name).and_then(|value| value.parse().ok());
    value.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offerings::find_node_type;

    fn of(
        engine: CacheEngine,
        version: &str,
        cluster: bool,
        set: &[(&str, &str)],
    ) -> Vec<ConfigDirective> {
        let settings = set.iter().map(|(k, v)| ((*k).into(), (*v).into()));
        let engine = InstalledCacheVersion {
            engine,
            version: version.into(),
        };
        let micro = find_node_type("cache.t3.micro").unwrap();
        effective_parameters(&engine, micro, cluster, &settings.collect())
    }

    fn value<'d>(directives: &'d [ConfigDirective], name: &str) -> Option<&'d str> {
        let found = directives.iter().find(|directive| directive.name == name);
        found.map(|directive| directive.value.as_str())
    }

    #[test]
    fn memory_follows_the_node_type_less_what_is_reserved() {
        let default = of(CacheEngine::Redis, "7.0.15", false, &[]);
        // AWS's own example of cache.t3.micro.
        assert_eq!(value(&default, "maxmemory"), Some("402653184"));
        assert_eq!(value(&default, "maxclients"), Some("20000"));
        let none = of(
            CacheEngine::Redis,
            "7.0.15",
            false,
            &[("reserved-memory-percent", "0")],
        );
        assert_eq!(value(&none, "maxmemory"), Some("536870912"));
        let all = of(
            CacheEngine::Redis,
            "7.0.15",
            false,
            &[("reserved-memory-percent", "100")],
        );
        assert_eq!(value(&all, "maxmemory"), Some("1"));
        assert_eq!(value(&default, "reserved-memory-percent"), None);
    }

    #[test]
    fn settings_of_the_group_stand_over_defaults() {
        let set = [
            ("maxmemory-policy", "allkeys-lfu"),
            ("min-replicas-to-write", "1"),
        ];
        let directives = of(CacheEngine::Valkey, "8.0.1", true, &set);
        assert_eq!(value(&directives, "maxmemory-policy"), Some("allkeys-lfu"));
        assert_eq!(value(&directives, "min-replicas-to-write"), Some("1"));
        assert_eq!(value(&directives, "cluster-enabled"), Some("yes"));
        assert_eq!(value(&directives, "databases"), Some("1"));
        let before = &of(CacheEngine::Valkey, "8.0.1", true, &[]);
        assert_ne!(&directives, before);
    }

    #[test]
    fn a_version_is_given_only_what_it_knows() {
        let six = of(CacheEngine::Redis, "6.0.16", false, &[]);
        assert_eq!(value(&six, "hash-max-ziplist-entries"), Some("512"));
        assert_eq!(value(&six, "lazyfree-lazy-user-flush"), None);
        assert_eq!(value(&six, "cluster-require-full-coverage"), None);
        let seven = of(CacheEngine::Redis, "7.0.15", false, &[]);
        assert_eq!(value(&seven, "hash-max-ziplist-entries"), None);
        assert_eq!(value(&seven, "hash-max-listpack-entries"), Some("512"));
    }

    #[test]
    fn memcached_has_options() {
        let directives = of(
            CacheEngine::Memcached,
            "1.6.18",
            false,
            &[("disable_flush_all", "1")],
        );
        assert_eq!(value(&directives, "-m"), Some("412"));
        assert_eq!(value(&directives, "-t"), Some("2"));
        assert_eq!(value(&directives, "-F"), Some(""));
        assert_eq!(value(&directives, "-M"), None);
        assert_eq!(value(&directives, "-I"), Some("1048576"));
        let odd = of(
            CacheEngine::Memcached,
            "1.6.18",
            false,
            &[("max_item_size", "1500000")],
        );
        assert_eq!(value(&odd, "-I"), Some("1572864"));
        assert!(odd.iter().any(|d| d.value == "slab_chunk_max=524288"));
        let newer = of(CacheEngine::Memcached, "1.6.38", false, &[]);
        assert!(newer.iter().any(|d| d.value == "slab_chunk_max=512"));
    }
}
