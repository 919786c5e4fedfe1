//! The names of endpoints, in the form of AWS's: `db1.quorate.us-east-1.rds.internal`.

use quorate_base::RegionName;

/// The domains that all names of endpoints lie in.
pub const NAME_DOMAINS: [&str; 2] = ["rds.internal", "cache.internal"];

/// The DNS label that replaces the part of AWS's endpoint names that identifies the account and the kind of endpoint.
const OWNER: &str = "quorate";

/// Kinds of endpoints: the prefix of their catalog ids, the prefix of the owner label in their names, and their domain.
const KINDS: [(&str, &str, &str); 11] = [
    ("rds", "", NAME_DOMAINS[0]),
    ("rds-cluster", "cluster-", NAME_DOMAINS[0]),
    ("rds-cluster-ro", "cluster-ro-", NAME_DOMAINS[0]),
    ("rds-cluster-custom", "cluster-custom-", NAME_DOMAINS[0]),
    ("rds-global", "global-", NAME_DOMAINS[0]),
    ("rds-proxy", "proxy-", NAME_DOMAINS[0]),
    ("rds-proxy-endpoint", "endpoint.proxy-", NAME_DOMAINS[0]),
    ("elasticache", "", NAME_DOMAINS[1]),
    ("elasticache-reader", "ro-", NAME_DOMAINS[1]),
    ("elasticache-cfg", "cfg.", NAME_DOMAINS[1]),
    ("elasticache-node", "node-", NAME_DOMAINS[1]),
];

/// The name of the endpoint with this id in the catalog. None if that kind of endpoint has no name.
#[must_use]
pub fn endpoint_name(region: &RegionName, id: &str) -> Option<String> {
    let (kind, resource) = id.split_once(':')?;
    let (kind, label) = match resource.strip_suffix(":reader") {
        Some(cache) => ("elasticache-reader", cache.to_owned()),
        // An id with slashes, as in `carts/0001/002`, names one node of a cache.
        None if resource.contains('/') => ("elasticache-node", resource.replace('/', "-")),
        None => (kind, resource.to_owned()),
    };
    let (_, before, domain) = KINDS.iter().find(|(known, ..)| *known == kind)?;
    Some(format!("{label}.{before}{OWNER}.{region}.{domain}"))
}

/// The name of a region's API. No endpoint's name has so few labels.
#[must_use]
pub fn api_name(region: &RegionName) -> String {
    format!("api.{region}.{}", NAME_DOMAINS[0])
}

/// The pseudo endpoint id for the second DNS name of a Memcached cluster's configuration endpoint. Clients switch auto discovery on
/// when a name contains `.cfg.`. None for an id that is not a cache's main endpoint.
#[must_use]
pub fn configuration_alias(id: &str) -> Option<String> {
    let cache = id.strip_prefix("elasticache:")?;
    (!cache.contains([':', '/'])).then(|| format!("elasticache-cfg:{cache}"))
}

/// The wildcard names with which certificates cover all endpoints of a region.
#[must_use]
pub fn name_patterns(region: &RegionName) -> Vec<String> {
    let kinds = KINDS.iter();
    kinds
        .map(|(_, before, domain)| format!("*.{before}{OWNER}.{region}.{domain}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_form_of_awss_and_certificates_hold_them() {
        let region: RegionName = "us-east-1".parse().unwrap();
        let patterns = name_patterns(&region);
        for (id, name) in [
            ("rds:db1", "db1.quorate.us-east-1.rds.internal"),
            (
                "rds-cluster:shop",
                "shop.cluster-quorate.us-east-1.rds.internal",
            ),
            (
                "rds-cluster-ro:shop",
                "shop.cluster-ro-quorate.us-east-1.rds.internal",
            ),
            (
                "rds-cluster-custom:all",
                "all.cluster-custom-quorate.us-east-1.rds.internal",
            ),
            (
                "elasticache:carts",
                "carts.quorate.us-east-1.cache.internal",
            ),
            (
                &configuration_alias("elasticache:carts").unwrap(),
                "carts.cfg.quorate.us-east-1.cache.internal",
            ),
            (
                "elasticache:carts:reader",
                "carts.ro-quorate.us-east-1.cache.internal",
            ),
            (
                "elasticache:carts/0001/002",
                "carts-0001-002.node-quorate.us-east-1.cache.internal",
            ),
        ] {
            assert_eq!(endpoint_name(&region, id).as_deref(), Some(name));
            let (_, rest) = name.split_once('.').unwrap();
            assert!(patterns.contains(&format!("*.{rest}")), "{name}");
        }
        assert_eq!(endpoint_name(&region, "example:relay"), None);
    }
}
