//! DB cluster parameter groups, and the one that a cluster names.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, ClusterParameterGroup};
use quorate_rds::model::{Instance, ParameterGroup};

use crate::engines::AvailableEngines;
use crate::parameter_group::{ParameterGroupKind, ResolvedParameterGroup, find};
use crate::{RdsError, RequestContext, Result};

impl ParameterGroupKind for ClusterParameterGroup {
    const ELEMENT: &'static str = "DBClusterParameterGroup";
    const LIST: &'static str = "DBClusterParameterGroups";
    const NAME: &'static str = "DBClusterParameterGroupName";
    const ARN: &'static str = "DBClusterParameterGroupArn";
    const IN_ARN: &'static str = "cluster-pg";
    const OF: &'static str = " of DB clusters";
    const WORDS: &'static str = "cluster parameter group";

    fn new(group: ParameterGroup) -> ClusterParameterGroup {
        ClusterParameterGroup(group)
    }

    fn group(&self) -> &ParameterGroup {
        &self.0
    }

    fn families(engines: &AvailableEngines) -> Vec<String> {
        let families = engines.cluster_families().into_iter();
        families.map(|(family, _)| family).collect()
    }

    fn not_found(name: &str) -> RdsError {
        RdsError::ClusterGroupNotFound(name.to_owned())
    }

    async fn in_use(context: &RequestContext<'_>, name: &str) -> Result<Option<String>> {
        let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
        let is_used = clusters.iter().any(|StoredRecord { record, .. }| {
            let upgrades = record
                .upgrades
                .present
                .iter()
                .chain(&record.pending.upgrade);
            let mut next = upgrades.map(|upgrade| &upgrade.major.parameter_group);
            record.settings.parameter_group == name || next.any(|next| next == name)
        });
        let instances: Vec<StoredRecord<Instance>> = context.list().await?;
        let is_used = is_used
            || instances
                .iter()
                .any(|i| i.record.cluster.is_some() && i.record.settings.parameter_group == name);
        Ok(is_used.then(|| {
            format!(
                "One or more database clusters are still members of this parameter group {name}, so the group cannot be deleted"
            )
        }))
    }
}

/// Looks up the DB cluster parameter group with this name.
pub(crate) async fn named(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<ResolvedParameterGroup<ClusterParameterGroup>> {
    match find(context, name).await {
        Err(RdsError::ClusterGroupNotFound(name)) => {
            Err(RdsError::ClusterParameterGroupNotFound(name))
        }
        found => found,
    }
}

/// Looks up a DB cluster parameter group, and checks that it fits this engine and version.
pub(crate) async fn for_version(
    context: &RequestContext<'_>,
    name: &str,
    engine: &str,
    version: &str,
) -> Result<ResolvedParameterGroup<ClusterParameterGroup>> {
    named(context, name)
        .await?
        .for_version(context, engine, version)
        .await
}
