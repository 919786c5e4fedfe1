//! The copies of a DB instance or a Multi-AZ DB cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogRewriteDraft, StoredRecord};
use quorate_disposal::CopyOwner;
use quorate_engines::WalPosition;
use quorate_rds::events::RegionAccount;
use quorate_rds::model::{
    DesiredInstanceState, Instance, InstanceTopology, PrimaryOrStandby, Snapshot, id_of_cluster,
    reported_name,
};
use quorate_rds_agent::{
    COPY_METHOD, CopyMaintenanceOrder, InstanceCopyScrubStatus, LastCopyScrub,
    RETIRED_SNAPSHOT_METHOD,
};

use super::node_client::{CopyRepairRegionContext, READ_WAIT};
use super::output_rows::{CopyRow, ScrubRow, SuggestedSnapshotRestoreCall};

/// A node verifies the log of a copy that does not run, or writes a checkpoint, which may take a while.
const ANSWER_WAIT: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_millis(200);

pub(super) struct InstanceCopies {
    nodes: CopyRepairRegionContext,
    stored: StoredRecord<Instance>,
}

impl InstanceCopies {
    pub(super) fn all(nodes: &CopyRepairRegionContext) -> anyhow::Result<Vec<InstanceCopies>> {
        let all = nodes.catalog().view().list()?.into_iter();
        Ok(all
            .map(|stored| InstanceCopies {
                nodes: nodes.clone(),
                stored,
            })
            .collect())
    }

    pub(super) fn name(&self) -> &str {
        reported_name(&self.stored.id)
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.name() != self.stored.id
    }

    pub(super) fn owner(&self) -> CopyOwner {
        CopyOwner::Instance(self.stored.record.resource_id.clone())
    }

    fn topology(&self) -> &InstanceTopology {
        &self.stored.record.topology
    }

    fn role_of(&self, node: &NodeId) -> anyhow::Result<PrimaryOrStandby> {
        let role = self.topology().role_of(node);
        role.with_context(|| format!("{} has no copy on {node}", self.name()))
    }

    /// Whether positions are bytes of WAL, and not numbers of transactions.
    fn counts_bytes(&self) -> bool {
        self.stored.record.program().traits().replicates_pages
    }

    /// Gives a node an order for its copy, and returns the copy's state.
    async fn order(
        &self,
        node: &NodeId,
        order: CopyMaintenanceOrder,
    ) -> anyhow::Result<InstanceCopyScrubStatus> {
        let question = (&self.stored.record.resource_id, order);
        let within = if order == CopyMaintenanceOrder::Rebuild {
            READ_WAIT
        } else {
            ANSWER_WAIT
        };
        self.nodes.call(node, COPY_METHOD, &question, within).await
    }

    pub(super) async fn rows(&self) -> Vec<CopyRow> {
        let mut rows = Vec::new();
        for node in self.topology().members.keys() {
            let role = match self.topology().role_of(node) {
                Some(PrimaryOrStandby::Primary) if self.stored.record.source.is_some() => "replica",
                Some(PrimaryOrStandby::Primary) => "primary",
                _ => "standby",
            };
            let state = self.order(node, CopyMaintenanceOrder::Describe).await;
            let known = state.as_ref().ok();
            let position = known
                .and_then(|it| it.position)
                .map(|at| match self.counts_bytes() {
                    true => WalPosition(at).to_string(),
                    false => format!("transaction {at}"),
                });
            let scrubbed_at = known.and_then(|it| Some(it.scrub.as_ref()?.began_at));
            let health = state.map_or_else(
                |error| format!("unknown: {error}"),
                |it| health_of(self.topology(), node, &it),
            );
            rows.push(CopyRow::live(
                node,
                role.to_owned(),
                position,
                scrubbed_at,
                health,
            ));
        }
        rows
    }

    /// When a scrub last began that found a running copy intact, while the primary serves.
    pub(super) async fn last_intact(&self) -> Option<UnixMillis> {
        let mut last = None;
        for node in self
            .topology()
            .members
            .keys()
            .filter(|_| self.topology().is_serving())
        {
            let state = self
                .order(node, CopyMaintenanceOrder::Describe)
                .await
                .ok()
                .filter(|it| it.runs);
            let scrub = state
                .and_then(|it| it.scrub)
                .filter(|it| it.report.bad.is_empty());
            last = last.max(scrub.map(|it| it.began_at));
        }
        last
    }

    pub(super) async fn scrub(&self) -> Vec<ScrubRow> {
        let topology = self.topology();
        // A follower can write its pages only up to a checkpoint of its primary.
        for node in topology.primary.iter().chain(topology.followers()) {
            if let Err(error) = self.order(node, CopyMaintenanceOrder::PrepareScrub).await {
                tracing::debug!(%error, "the scrub reports a copy that does not answer");
            }
        }
        let mut rows = Vec::new();
        // One after the other, and the primary last: a damaged primary fails over, which would interrupt the others.
        for node in topology.followers().chain(&topology.primary) {
            rows.push(scrub_row(node, self.scrub_on(node).await));
        }
        rows
    }

    async fn scrub_on(&self, node: &NodeId) -> anyhow::Result<LastCopyScrub> {
        let ordered_at = self.order(node, CopyMaintenanceOrder::Describe).await?.now;
        let mut order = CopyMaintenanceOrder::Scrub;
        loop {
            let state = self.order(node, order).await?;
            match state.scrub {
                Some(scrub) if scrub.began_at >= ordered_at => return Ok(scrub),
                _ if !state.runs => bail!("its engine does not run"),
                // A scrub that had begun before the order has just ended.
                _ if !state.is_scrub_wanted => order = CopyMaintenanceOrder::Scrub,
                _ => order = CopyMaintenanceOrder::Describe,
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Its name, and those that it had when its snapshots were taken.
    pub(super) fn names_of_backups(&self) -> Vec<String> {
        let is_own = |it: &Snapshot| it.instance_resource_id == self.stored.record.resource_id;
        // The node that scrubs reports records that cannot be read.
        let snapshots = self
            .nodes
            .catalog()
            .view()
            .select(is_own)
            .unwrap_or_default();
        let former = snapshots
            .iter()
            .map(|it| reported_name(&it.record.instance));
        let names = BTreeSet::from_iter(former.chain([self.name()]));
        names.into_iter().map(str::to_owned).collect()
    }

    /// Has a standby or a read replica copied afresh.
    pub(super) async fn rebuild(&self, node: &NodeId) -> anyhow::Result<()> {
        let is_replica = self.stored.record.source.is_some();
        ensure!(
            self.role_of(node)? == PrimaryOrStandby::Standby || is_replica,
            "{node} has the primary, which the others are rebuilt from. Fail over first"
        );
        self.order(node, CopyMaintenanceOrder::Rebuild)
            .await
            .map(drop)
    }

    pub(super) async fn continue_from(
        &self,
        node: &NodeId,
        accepts_loss: bool,
    ) -> anyhow::Result<Vec<String>> {
        let (record, name) = (&self.stored.record, self.name());
        self.role_of(node)?;
        ensure!(
            record.source.is_none(),
            "{name} is a read replica: promote it instead"
        );
        ensure!(
            record.desired == DesiredInstanceState::Running,
            "{name} is stopped or being deleted"
        );
        let chosen = self.order(node, CopyMaintenanceOrder::Describe).await?;
        ensure!(chosen.holds_data, "{node} has no whole copy of {name}");
        let unit = if self.counts_bytes() {
            "bytes of log"
        } else {
            "transactions"
        };
        let mut sentences = Vec::new();
        for other in record.topology.members.keys() {
            let state = self.order(other, CopyMaintenanceOrder::Describe).await;
            let is_primary = record.topology.primary.as_ref() == Some(other);
            let is_well = |it: &InstanceCopyScrubStatus| {
                it.runs
                    && (other == node
                        || it.scrub.as_ref().is_none_or(|it| it.report.bad.is_empty()))
            };
            ensure!(
                !(is_primary && state.as_ref().is_ok_and(is_well)),
                "the primary of {name} runs on {other}. Use a failover if it has a standby: that loses nothing"
            );
            let ahead = state
                .as_ref()
                .ok()
                .and_then(|state| Some(state.position?.saturating_sub(chosen.position?)));
            sentences.push(match ahead {
                _ if other == node => continue,
                Some(0) => format!("The copy on {other} can replay no more than this one."),
                Some(more) => format!("The copy on {other} has {more} {unit} more, which would be lost."),
                None if state.is_err() => format!(
                    "The copy on {other} does not answer. It may have more, which would be lost. Make sure that its host is off."
                ),
                None => format!("The copy on {other} cannot be compared. It may have more, which would be lost."),
            });
        }
        if record.topology.is_behind(node) {
            sentences.push(format!(
                "The copy on {node} is damaged, or lacks commits that it had acknowledged."
            ));
        }
        sentences.push(String::from(
            "A restore to a point in time may have more: see `quorate backups`. The other copies would be retired and rebuilt, read replicas too.",
        ));
        if accepts_loss {
            self.commit_choice(node).await?;
        }
        Ok(sentences)
    }

    async fn commit_choice(&self, node: &NodeId) -> anyhow::Result<()> {
        let catalog = self.nodes.catalog();
        let before = CatalogRewriteDraft::of(catalog.current_view().await?);
        let is_as_shown = |now: &StoredRecord<Instance>| {
            now.id == self.stored.id && now.record.topology.epoch == self.topology().epoch
        };
        let stored = before.list()?.into_iter().find(is_as_shown);
        let stored = stored.context("the DB instance has changed meanwhile: look again")?;
        let mut after = before.clone();
        let owner = RegionAccount {
            region: self.nodes.region.name().clone(),
            account: self.nodes.account.clone(),
        };
        quorate_rds::disk_rollback::continue_from(&mut after, &owner, &stored, node)?;
        Ok(catalog
            .commit(after.changes_since(&before))
            .await
            .map(drop)?)
    }

    pub(super) async fn snapshot_retired(
        &self,
        node: &NodeId,
        at: UnixMillis,
        name: &str,
    ) -> anyhow::Result<SuggestedSnapshotRestoreCall> {
        let (id, action, nouns) = match self.is_cluster() {
            true => (
                id_of_cluster(name),
                "RestoreDBClusterFromSnapshot",
                ["DBClusterIdentifier", "SnapshotIdentifier"],
            ),
            false => (
                name.to_owned(),
                "RestoreDBInstanceFromDBSnapshot",
                ["DBInstanceIdentifier", "DBSnapshotIdentifier"],
            ),
        };
        let record = &self.stored.record;
        self.nodes
            .call::<_, ()>(
                node,
                RETIRED_SNAPSHOT_METHOD,
                &(&record.resource_id, at, &id),
                READ_WAIT,
            )
            .await?;
        let mut parameters = Vec::from(nouns.map(|noun| (noun, name.to_owned())));
        parameters.push(("Engine", record.settings.engine.clone()));
        parameters.extend(
            self.is_cluster()
                .then(|| ("DBClusterInstanceClass", record.settings.class.clone())),
        );
        // The data may need its parameters to start. A copy from before an upgrade is of another family.
        let snapshot = self.nodes.catalog().read::<Snapshot>(&id).await?;
        if snapshot
            .is_some_and(|it| it.record.settings.engine_version == record.settings.engine_version)
        {
            let name = if self.is_cluster() {
                "DBClusterParameterGroupName"
            } else {
                "DBParameterGroupName"
            };
            parameters.push((name, record.settings.parameter_group.clone()));
        }
        Ok(SuggestedSnapshotRestoreCall {
            service: "rds",
            action,
            parameters: parameters.into_iter().collect(),
        })
    }
}

fn scrub_row(node: &NodeId, scrub: anyhow::Result<LastCopyScrub>) -> ScrubRow {
    let report = match scrub {
        Ok(scrub) => scrub.report,
        Err(error) => return ScrubRow::of(node, Err(error)),
    };
    let bad = Vec::from_iter(report.bad.iter().map(ToString::to_string));
    let mut row = ScrubRow::of(node, Ok((!bad.is_empty()).then(|| bad.join("; "))));
    let mib = report.bytes >> 20;
    row.result = match (report.unchecked_files, &report.omission) {
        _ if !row.is_intact => return row,
        (_, Some(why)) => {
            format!("the checksums are right, but lost pages were not looked for: {why}")
        }
        (0, _) => format!("intact: {mib} MiB"),
        (files, _) => format!(
            "intact: {mib} MiB, but {files} compressed, encrypted or new files were passed over"
        ),
    };
    row.is_intact = report.omission.is_none();
    row
}

fn health_of(
    topology: &InstanceTopology,
    node: &NodeId,
    state: &InstanceCopyScrubStatus,
) -> String {
    if let Some(bad) = state
        .scrub
        .as_ref()
        .and_then(|scrub| scrub.report.bad.first())
    {
        return format!("damaged: {bad}");
    }
    String::from(if !state.holds_data {
        "no data"
    } else if state.is_rebuild_wanted {
        "being rebuilt"
    } else if topology.is_behind(node) {
        "damaged, or behind what it had acknowledged"
    } else if !state.runs {
        "not running"
    } else if topology.role_of(node) == Some(PrimaryOrStandby::Primary) {
        "running"
    } else if topology.is_promotable(node) {
        "in sync"
    } else {
        "not in sync"
    })
}
