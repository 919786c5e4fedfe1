//! The parameters that a cluster member's engine should run with: the cluster's parameter group, overridden by the member's own.

use std::collections::BTreeMap;

use crate::clusters::model::{
    CapacityInHalfAcus, Cluster, ClusterMember, ClusterParameterGroup, ServerlessScaling,
};
use crate::desired_parameters::DesiredParameters;
use crate::effective_parameters::{EffectiveParametersError, effective_for, force_ssl_over};
use crate::model::ParameterGroup;
use crate::offerings::{EngineProgram, FORCE_SSL, find_aurora_default, find_default};

/// The parameters for the engine of an Aurora DB instance, except those that depend on its role as writer or reader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuroraMemberEffectiveParameters {
    /// The engine's settings by name, with formulas such as `{DBInstanceClassMemory/32768}` evaluated.
    pub settings: BTreeMap<String, String>,
    /// Whether connections without TLS are refused.
    pub force_ssl: bool,
    /// Whether users may log in with IAM tokens.
    pub token_logins: bool,
    /// The parameters' digest, which `EngineParameterStatus::digest` holds.
    pub digest: String,
}

/// Merges a cluster's and a member's parameter groups. A parameter that both set has the member's value.
#[must_use]
pub fn merge_groups(
    cluster_group: Option<&ClusterParameterGroup>,
    member_group: Option<&ParameterGroup>,
) -> ParameterGroup {
    let mut settings = cluster_group.map_or_else(BTreeMap::new, |group| group.0.settings.clone());
    settings.extend(member_group.iter().flat_map(|group| group.settings.clone()));
    ParameterGroup {
        family: String::new(),
        description: String::new(),
        settings,
        tags: Vec::new(),
    }
}

/// Sizes a serverless member's buffer cache for its minimum capacity, whatever a group says. InnoDB's cache then grows with the
/// capacity; with PostgreSQL, the kernel's page cache does.
fn size_for_serverless(
    settings: &mut BTreeMap<String, String>,
    program: EngineProgram,
    scaling: ServerlessScaling,
) {
    const SMALL_CONNECTIONS_MAX: u64 = 2_000;
    let (name, unit_bytes) = program.traits().cache_size;
    settings.insert(
        name.to_owned(),
        (CapacityInHalfAcus::STEP.cache_bytes() / unit_bytes).to_string(),
    );
    if let Some(name) = program.traits().cache_size_max {
        settings.insert(name.to_owned(), scaling.max.cache_bytes().to_string());
    }
    // As at AWS, cap `max_connections` if the minimum serverless capacity is very small. The shared memory for more connections
    // would not fit into it.
    if let Some(count) = settings
        .get_mut("max_connections")
        .filter(|_| scaling.min <= CapacityInHalfAcus::STEP)
        && count
            .parse()
            .is_ok_and(|count: u64| count > SMALL_CONNECTIONS_MAX)
    {
        *count = SMALL_CONNECTIONS_MAX.to_string();
    }
}

/// The parameters that a member's class and its merged groups ask for.
///
/// # Errors
/// As [`crate::effective_parameters::effective_parameters`].
pub fn member_parameters(
    cluster: &Cluster,
    member: &ClusterMember,
    merged: &ParameterGroup,
) -> Result<AuroraMemberEffectiveParameters, EffectiveParametersError> {
    let version = &cluster.settings.engine_version;
    let class = cluster
        .class_of(member)
        .ok_or_else(|| EffectiveParametersError::UnknownClass(member.class.clone()))?;
    let tls_default = match cluster.settings.has_aurora_tls_default {
        true => find_aurora_default(version, FORCE_SSL),
        false => find_default(version, FORCE_SSL),
    };
    let mut wanted = DesiredParameters {
        settings: effective_for(version, &class, Some(merged))?,
        force_ssl: force_ssl_over(tls_default, Some(merged)),
        token_logins: cluster.settings.iam_authentication,
    };
    // Readers share the writer's pages, so they cannot stay behind.
    wanted
        .settings
        .retain(|name, _| !quorate_postgres::holds_replay_back(name));
    let later = EngineProgram::of_version(version)
        .traits()
        .later_defaults_of_clusters;
    for (name, value) in later.iter().filter(|_| cluster.settings.has_later_defaults) {
        wanted
            .settings
            .entry((*name).to_owned())
            .or_insert_with(|| (*value).to_owned());
    }
    if let Some(scaling) = cluster.scaling_of(member) {
        size_for_serverless(
            &mut wanted.settings,
            EngineProgram::of_version(version),
            scaling,
        );
    }
    cluster
        .access
        .restrict(EngineProgram::of_version(version), &mut wanted.settings);
    let digest = wanted.digest();
    Ok(AuroraMemberEffectiveParameters {
        settings: wanted.settings,
        force_ssl: wanted.force_ssl,
        token_logins: wanted.token_logins,
        digest,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clusters::fixture;
    use crate::model::{ApplyMethod, ParameterSetting};

    fn settings(of: &[(&str, &str)]) -> BTreeMap<String, ParameterSetting> {
        let setting = |value: &str| ParameterSetting {
            ignored: None,
            value: value.to_owned(),
            apply_method: ApplyMethod::PendingReboot,
        };
        of.iter()
            .map(|(name, value)| ((*name).to_owned(), setting(value)))
            .collect()
    }

    #[test]
    fn a_members_own_group_goes_before_the_clusters() {
        let cluster = fixture::cluster(1);
        let of_cluster = ClusterParameterGroup(ParameterGroup {
            family: "aurora-postgresql15".into(),
            description: "d".into(),
            settings: settings(&[("work_mem", "1000"), ("max_connections", "70")]),
            tags: Vec::new(),
        });
        let of_member = ParameterGroup {
            family: "aurora-postgresql15".into(),
            description: "d".into(),
            settings: settings(&[("work_mem", "2000")]),
            tags: Vec::new(),
        };
        let member = &cluster.members["m1"];
        let both = member_parameters(
            &cluster,
            member,
            &merge_groups(Some(&of_cluster), Some(&of_member)),
        );
        let both = both.unwrap();
        assert_eq!(both.settings["work_mem"], "2000");
        assert_eq!(both.settings["max_connections"], "70");
        let neither = member_parameters(&cluster, member, &merge_groups(None, None)).unwrap();
        assert_ne!(neither.digest, both.digest);
    }
}
