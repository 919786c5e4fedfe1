//! Lists the DB instances, standalone or in clusters, that have Performance Insights enabled or export logs.

use quorate_base::NodeId;
use quorate_control::{CatalogError, StoredRecord, View};
use quorate_engines::logs::EngineLogKind;

use crate::clusters::model::Cluster;
use crate::model::{Instance, StoredOptions, Tag, cluster_named};
use crate::offerings::{EngineProgram, find_class};

/// A DB instance that has Performance Insights or exports logs, under its user-visible names.
#[derive(Debug, Clone, PartialEq)]
pub struct InsightsOrLogExportInstance {
    /// The instance's `DBInstanceIdentifier`.
    pub name: String,
    /// The instance's `DbiResourceId`.
    pub resource_id: String,
    /// The `DBClusterIdentifier` of the instance's cluster, if it has one.
    pub cluster: Option<String>,
    /// The resource id under which nodes know this instance's server and data folder.
    pub server: String,
    /// The node on which the instance serves.
    pub node: Option<NodeId>,
    /// The nodes of the instance's standbys.
    pub standbys: Vec<NodeId>,
    /// The database server that the instance runs: PostgreSQL, MySQL or MariaDB.
    pub program: EngineProgram,
    /// Whether it is an Aurora instance.
    pub is_aurora: bool,
    /// The vCPUs of the instance's class. A serverless instance has those of its maximum capacity.
    pub vcpus: Option<u32>,
    /// The retention of Performance Insights; none if that is off.
    pub insights_days: Option<u32>,
    /// The exported logs, with AWS's names for them.
    pub logs: Vec<(&'static str, EngineLogKind)>,
    /// The instance's tags.
    pub tags: Vec<Tag>,
}

const LOGS: [(&str, EngineLogKind); 5] = [
    ("postgresql", EngineLogKind::Postgres),
    ("error", EngineLogKind::Mariadb),
    ("slowquery", EngineLogKind::SlowQuery),
    ("general", EngineLogKind::General),
    ("audit", EngineLogKind::Audit),
];

/// Whether this type of log is really exported. AWS's other types are accepted, but have no content here.
pub fn is_exportable(log: &str) -> bool {
    LOGS.iter().any(|(name, _)| *name == log)
}

fn is_monitored(settings: &StoredOptions) -> bool {
    settings.performance_insights.is_some() || !settings.log_exports.is_empty()
}

fn insights_days(settings: &StoredOptions) -> Option<u32> {
    settings
        .performance_insights
        .as_ref()
        .map(|it| it.retention_days)
}

fn logs(settings: &[&StoredOptions]) -> Vec<(&'static str, EngineLogKind)> {
    LOGS.into_iter()
        .filter(|(name, _)| {
            settings
                .iter()
                .flat_map(|it| &it.log_exports)
                .any(|it| it == name)
        })
        .collect()
}

impl InsightsOrLogExportInstance {
    /// Lists all monitored DB instances of a region.
    pub fn all(view: &View) -> Result<Vec<InsightsOrLogExportInstance>, CatalogError> {
        let mut all = Vec::from_iter(
            view.table::<Instance>()?
                .iter()
                .filter(|it| is_monitored(&it.record.settings.recorded))
                .flat_map(InsightsOrLogExportInstance::of_instance),
        );
        for StoredRecord { id, record, .. } in view.table::<Cluster>()?.iter() {
            let shared = &record.settings.recorded;
            let members = record
                .members
                .iter()
                .filter(|(_, member)| is_monitored(shared) || is_monitored(&member.recorded));
            all.extend(members.map(|(name, member)| InsightsOrLogExportInstance {
                name: name.clone(),
                resource_id: member.resource_id.clone(),
                cluster: Some(id.clone()),
                server: member.resource_id.clone(),
                node: member.node.clone(),
                standbys: Vec::new(),
                program: EngineProgram::of_version(&record.settings.engine_version),
                is_aurora: true,
                vcpus: record.class_of(member).map(|class| class.vcpus),
                insights_days: insights_days(&member.recorded).or(insights_days(shared)),
                logs: logs(&[shared, &member.recorded]),
                tags: member.tags.clone(),
            }));
        }
        Ok(all)
    }

    fn of_instance(
        StoredRecord { id, record, .. }: &StoredRecord<Instance>,
    ) -> Vec<InsightsOrLogExportInstance> {
        let nodes = || record.topology.members.keys();
        let primary = &record.topology.primary;
        let own = InsightsOrLogExportInstance {
            name: id.clone(),
            resource_id: record.resource_id.clone(),
            cluster: cluster_named(id).map(str::to_owned),
            server: record.resource_id.clone(),
            node: primary.clone(),
            standbys: nodes()
                .filter(|node| Some(*node) != primary.as_ref())
                .cloned()
                .collect(),
            program: record.program(),
            is_aurora: false,
            vcpus: find_class(&record.settings.class).map(|class| class.vcpus),
            insights_days: insights_days(&record.settings.recorded),
            logs: logs(&[&record.settings.recorded]),
            tags: record.tags.clone(),
        };
        let Some(form) = &record.cluster else {
            return vec![own];
        };
        form.instances
            .iter()
            .map(|(zone, it)| InsightsOrLogExportInstance {
                name: it.id.clone(),
                resource_id: it.resource_id.clone(),
                node: nodes().find(|node| node.zone() == *zone).cloned(),
                standbys: Vec::new(),
                ..own.clone()
            })
            .collect()
    }

    /// The name that AWS gives the CloudWatch Logs group for one of the instance's logs.
    pub fn log_group(&self, log: &str) -> String {
        match &self.cluster {
            Some(cluster) => format!("/aws/rds/cluster/{cluster}/{log}"),
            None => format!("/aws/rds/instance/{}/{log}", self.name),
        }
    }
}
