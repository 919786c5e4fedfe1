//! A snapshot of the catalog's records about a member's cluster.

use quorate_base::{Epoch, Revision, UnixMillis};
use quorate_control::{Catalog, CatalogError, StoredRecord, key_of, retry};
use quorate_rds::clusters::member_parameters::{
    AuroraMemberEffectiveParameters, member_parameters, merge_groups,
};
use quorate_rds::clusters::model::{
    Cluster, ClusterMajorUpgrade, ClusterMember, ClusterParameterGroup, VolumeRecord,
};
use quorate_rds::clusters::record_changes::{self, MemberAgentAtEpoch};
use quorate_rds::events::cluster_event;
use quorate_rds::model::ClientAccessLevel;
use quorate_rds::model::{EventCategory, ParameterGroup};
use quorate_rds_agent::ReconcileError;
use std::collections::BTreeSet;

use crate::agent::dependencies::AuroraAgentContext;

/// A snapshot of the catalog's records about a member's cluster.
pub(super) struct MemberCatalogSnapshot {
    stored: StoredRecord<Cluster>,
    name: String,
    cluster_group: Option<ClusterParameterGroup>,
    member_group: Option<ParameterGroup>,
    group_revisions: [Option<Revision>; 2],
}

impl MemberCatalogSnapshot {
    /// Reads the local catalog view; none when no cluster has a member with this resource id.
    pub(super) fn at(
        catalog: &Catalog,
        resource_id: &str,
    ) -> Result<Option<MemberCatalogSnapshot>, CatalogError> {
        let view = catalog.view();
        let has_it = |cluster: &Cluster| {
            cluster
                .members
                .values()
                .any(|m| m.resource_id == resource_id)
        };
        for stored in view.lookup(resource_id, has_it)? {
            let mut members = stored.record.members.iter();
            let Some((name, member)) = members.find(|(_, m)| m.resource_id == resource_id) else {
                continue;
            };
            let settings = &stored.record.settings;
            let cluster_group = view.read::<ClusterParameterGroup>(&settings.parameter_group)?;
            let member_group = view.read::<ParameterGroup>(&member.parameter_group)?;
            return Ok(Some(MemberCatalogSnapshot {
                name: name.clone(),
                group_revisions: [
                    cluster_group.as_ref().map(|group| group.revision),
                    member_group.as_ref().map(|group| group.revision),
                ],
                cluster_group: cluster_group.map(|group| group.record),
                member_group: member_group.map(|group| group.record),
                stored,
            }));
        }
        Ok(None)
    }

    /// The catalog keys whose changes wake this member at once. They include all that [`MemberCatalogSnapshot::is_current`] compares.
    pub(super) fn inputs(&self) -> Vec<String> {
        vec![
            key_of::<Cluster>(&self.stored.id),
            key_of::<VolumeRecord>(&self.cluster().resource_id),
            key_of::<ClusterParameterGroup>(&self.cluster().settings.parameter_group),
            key_of::<ParameterGroup>(&self.member().parameter_group),
        ]
    }

    /// Whether this snapshot still matches the catalog.
    pub(super) fn is_current(&self, catalog: &Catalog) -> bool {
        let view = catalog.view();
        let groups = [
            view.revision_of::<ClusterParameterGroup>(&self.cluster().settings.parameter_group),
            view.revision_of::<ParameterGroup>(&self.member().parameter_group),
        ];
        view.revision_of::<Cluster>(&self.stored.id) == Some(self.stored.revision)
            && groups == self.group_revisions
    }

    pub(super) fn cluster(&self) -> &Cluster {
        &self.stored.record
    }

    /// The DB cluster identifier.
    pub(super) fn cluster_id(&self) -> &str {
        &self.stored.id
    }

    /// The member's DB instance identifier.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn member(&self) -> &ClusterMember {
        &self.stored.record.members[&self.name]
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.stored.record.epoch
    }

    pub(super) fn writes(&self) -> bool {
        self.stored.record.is_writer(&self.name)
    }

    /// The cluster topology that engines report to clients: the writer first, then the running readers, each with its name and its
    /// resource id's suffix. Empty while there is no writer.
    pub(super) fn reported_members(&self) -> String {
        let cluster = self.cluster();
        let Some(writer) = &cluster.writer else {
            return String::new();
        };
        let readers = cluster.readers().filter(|(_, member)| cluster.runs(member));
        std::iter::once(writer)
            .chain(readers.map(|(name, _)| name))
            .filter_map(|name| {
                let id = &cluster.members.get(name)?.resource_id;
                Some(format!(
                    "{name} {}",
                    id.trim_start_matches("db-").to_lowercase()
                ))
            })
            .collect::<Vec<_>>()
            .join(",")
    }

    /// The cluster's parameter group, overridden by the member's.
    pub(super) fn groups(&self) -> ParameterGroup {
        merge_groups(self.cluster_group.as_ref(), self.member_group.as_ref())
    }

    pub(super) fn parameters(&self) -> Result<AuroraMemberEffectiveParameters, ReconcileError> {
        self.parameters_without(&BTreeSet::new())
    }

    pub(super) fn parameters_without(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<AuroraMemberEffectiveParameters, ReconcileError> {
        let mut groups = self.groups();
        groups.withhold(names);
        member_parameters(self.cluster(), self.member(), &groups)
            .map_err(|e| ReconcileError::Configuration(e.to_string()))
    }

    /// The engine parameters that this member gets after the major upgrade `wanted`.
    pub(super) fn upgrade_target_parameters(
        &self,
        host: &AuroraAgentContext,
        wanted: &ClusterMajorUpgrade,
    ) -> Result<AuroraMemberEffectiveParameters, ReconcileError> {
        let view = host.base.catalog.view();
        let cluster_group = view.read::<ClusterParameterGroup>(&wanted.major.parameter_group)?;
        let member_group = match &wanted.member_group {
            Some(name) => view.read::<ParameterGroup>(name)?.map(|group| group.record),
            None => self.member_group.clone(),
        };
        let mut cluster = self.cluster().clone();
        // Allow writes, because the upgrade itself writes to the database.
        cluster.access = ClientAccessLevel::Open;
        cluster.settings.engine_version.clone_from(&wanted.major.to);
        let groups = merge_groups(
            cluster_group.map(|group| group.record).as_ref(),
            member_group.as_ref(),
        );
        member_parameters(&cluster, self.member(), &groups)
            .map_err(|e| ReconcileError::Configuration(e.to_string()))
    }

    /// Applies `change` to the cluster's record, and updates its endpoints to match. Writes nothing if `change` returns none.
    /// Rereads and retries on a write conflict.
    pub(super) async fn change(
        &self,
        host: &AuroraAgentContext,
        change: impl Fn(&Cluster, &MemberAgentAtEpoch<'_>) -> Option<Cluster>,
    ) -> Result<(), ReconcileError> {
        self.change_with_event(host, None, change).await
    }

    /// Applies `change` to the cluster's record and endpoints, and emits `event` if something changed.
    pub(super) async fn change_with_event(
        &self,
        host: &AuroraAgentContext,
        event: Option<(&str, EventCategory)>,
        change: impl Fn(&Cluster, &MemberAgentAtEpoch<'_>) -> Option<Cluster>,
    ) -> Result<(), ReconcileError> {
        self.try_change(host, event, change).await.map(|_| ())
    }

    /// Applies `change` to the cluster's record and endpoints, and emits `draft` as an event if something changed. Returns whether
    /// it did.
    pub(super) async fn try_change(
        &self,
        host: &AuroraAgentContext,
        draft: Option<(&str, EventCategory)>,
        change: impl Fn(&Cluster, &MemberAgentAtEpoch<'_>) -> Option<Cluster>,
    ) -> Result<bool, ReconcileError> {
        let catalog = &host.base.catalog;
        let written = retry(|| async {
            let read = catalog.read::<Cluster>(&self.stored.id).await?;
            let same =
                |r: &StoredRecord<Cluster>| r.record.resource_id == self.cluster().resource_id;
            let Some(read) = read.filter(same) else {
                return Ok(false);
            };
            let at = MemberAgentAtEpoch {
                member: &self.name,
                node: &host.base.config.node,
                epoch: self.epoch(),
                now: UnixMillis::now(),
            };
            let Some(record) = change(&read.record, &at).filter(|record| *record != read.record)
            else {
                return Ok(false);
            };
            let mut txn = record_changes::change(&read, &record);
            if let Some((message, category)) = draft {
                let owner = &host.base.config.owner;
                let (id, event) = cluster_event(at.now, owner, &read.id, message, category);
                txn = txn.put(&id, &event);
            }
            catalog.commit(txn).await.map(|_| true)
        });
        Ok(written.await?)
    }
}
