//! Major version upgrade of a cluster's data. The upgraded copy is built in the volume itself, so any writer can continue from
//! there.
//!
//! Invariants
//! - The current data is untouched until the catalog commits the upgraded copy.
//! - That transaction allocates the next epoch. The copy replaces the data when the volume is opened at that epoch or a later one
//!   (see `upgraded`).

use quorate_backup::end_chain;
use quorate_base::UnixMillis;
use quorate_control::{DatabaseMemberReconcileOutcome, retry};
use quorate_engines::{EngineError, MemberPaths};
use quorate_rds::clusters::model::{
    AuroraEngineState, Cluster, ClusterContinuousBackup, ClusterMajorUpgrade,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::clusters::record_changes::MemberAgentAtEpoch;
use quorate_rds::events::cluster_event;
use quorate_rds::model::{EventCategory, MajorUpgradeStage};
use quorate_rds_agent::{
    AnalyzeTask, LocalUpgradePhase, MajorUpgradeTask, ReconcileError, prepare_folder,
};

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineShutdownMode, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;
use crate::agent::upgraded_data_folder;

impl LocalMemberState {
    /// Runs one supervision round of an upgrade while the old version serves. Returns true if the server was stopped for the
    /// upgrade.
    pub(super) async fn keep_upgrade(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        let Some(wanted) = &assignment.cluster().upgrades.present else {
            // The abandoned upgrade's files are removed before the engine's next start.
            self.upgrading = None;
            return Ok(false);
        };
        let Some(upgrading) = &mut self.upgrading else {
            match self.begin_check(assignment, wanted, server).await {
                Err(ReconcileError::Catalog(e)) => return Err(e.into()),
                Err(e) => self.give_up_upgrade(assignment, &e.reason()).await?,
                Ok(()) => {}
            }
            return Ok(false);
        };
        match upgrading.poll().await {
            Ok(LocalUpgradePhase::Checking) => return Ok(false),
            Ok(_) => {}
            Err(e) => {
                self.give_up_upgrade(assignment, &e.reason()).await?;
                return Ok(false);
            }
        }
        match wanted.major.stage {
            MajorUpgradeStage::Checking => {
                let message =
                    "The pre-check finished for the database cluster engine version upgrade.";
                let event = Some((message, EventCategory::Maintenance));
                assignment
                    .change_with_event(&self.host, event, |cluster, at| {
                        let mut record = written_by(cluster, at)?;
                        let major = &mut record.upgrades.present.as_mut()?.major;
                        let is_news = major.stage == MajorUpgradeStage::Checking;
                        major.stage = MajorUpgradeStage::Checked;
                        is_news.then_some(record)
                    })
                    .await?;
                Ok(false)
            }
            MajorUpgradeStage::Changing => {
                self.begin_offline_upgrade(assignment).await?;
                Ok(true)
            }
            MajorUpgradeStage::Checked | MajorUpgradeStage::Saving(_) => Ok(false),
        }
    }

    /// Starts a major upgrade's compatibility check: creates an empty data folder of the target version, and checks the data
    /// against it.
    async fn begin_check(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        server: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        tracing::info!(member = %assignment.name(), to = wanted.major.to, "an upgrade of the cluster is checked");
        self.settle(None).await?;
        let base = &self.host.base;
        let place = MemberPaths::new(
            &self.paths.data().join(upgraded_data_folder::FOLDER),
            &base.account,
        )?;
        prepare_folder(base, &place, &assignment.cluster().resource_id)?;
        let tool = server
            .cluster
            .clone()
            .upgrade_tool(self, assignment, wanted, &place)?;
        self.upgrading = Some(MajorUpgradeTask::begin(tool, place, self.wakeup.clone()));
        Ok(())
    }

    /// Stops the server, and starts upgrading its data. Readers keep serving their current data.
    async fn begin_offline_upgrade(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        if let Some(upgrading) = &self.upgrading {
            upgrading.before_stop().await?;
        }
        let message = "Upgrade in progress: Upgrading writer.";
        let event = Some((message, EventCategory::Maintenance));
        assignment
            .change_with_event(&self.host, event, record_changes::member_builds)
            .await?;
        self.end_engine(EngineShutdownMode::InOrder).await;
        match &mut self.upgrading {
            Some(upgrading) if self.mount.is_some() => upgrading.change(),
            // If the engine had to be killed, the volume's mount ended with it. The next writer then restarts the upgrade from its
            // compatibility check.
            _ => self.upgrading = None,
        }
        Ok(())
    }

    /// Runs one reconcile pass of a cluster's major version upgrade, in the phase where the writer's server is stopped.
    pub(super) async fn go_on_upgrading(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let why = String::from("upgrading the data to another major version");
        self.report_state(assignment, AuroraEngineState::Starting, Some(why));
        let wanted = assignment.cluster().upgrades.present.as_ref();
        let Some(upgrading) = self.upgrading.as_mut().filter(|_| wanted.is_some()) else {
            self.upgrading = None;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        };
        match upgrading.poll().await {
            Ok(LocalUpgradePhase::Whole) => {}
            Ok(_) => return Ok(DatabaseMemberReconcileOutcome::Waiting),
            Err(e) => {
                self.give_up_upgrade(assignment, &e.reason()).await?;
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
        }
        upgraded_data_folder::mark(&self.paths.data(), assignment.epoch().next())
            .map_err(EngineError::io("mark the upgraded copy"))?;
        self.declare_upgraded(assignment).await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Commits the major upgrade in the catalog. Log cannot be replayed across versions, so the current chain of archived log ends.
    async fn declare_upgraded(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let base = &self.host.base;
        let resource_id = &assignment.cluster().resource_id;
        let declared = retry(|| async {
            let clusters = base.catalog.list::<Cluster>().await?;
            let mut clusters = clusters.into_iter();
            let Some(read) = clusters.find(|c| c.record.resource_id == *resource_id) else {
                return Ok(());
            };
            let at = MemberAgentAtEpoch {
                member: assignment.name(),
                node: &base.config.node,
                epoch: assignment.epoch(),
                now: UnixMillis::now(),
            };
            let Some(record) = record_changes::upgraded(&read.record, &at) else {
                return Ok(());
            };
            let mut txn = record_changes::change(&read, &record);
            let backup = base
                .catalog
                .read::<ClusterContinuousBackup>(resource_id)
                .await?;
            if let Some(backup) = backup {
                let mut ended = backup.record.clone();
                if end_chain(
                    &mut ended.chains,
                    "the cluster was upgraded to another major version",
                ) {
                    txn = txn.replace(&backup, &ended);
                }
            }
            let message = "Database cluster engine major version has been upgraded.";
            let owner = &base.config.owner;
            let category = EventCategory::Maintenance;
            let (id, event) = cluster_event(at.now, owner, &read.id, message, category);
            base.catalog.commit(txn.put(&id, &event)).await.map(|_| ())
        });
        Ok(declared.await?)
    }

    /// Replaces the cluster's data with its upgraded copy, if the catalog has committed that major version upgrade. Removes the
    /// leftovers of uncommitted upgrades.
    pub(super) async fn settle_upgrade(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        if self.settle(assignment.cluster().upgrades.last).await? {
            tracing::info!(member = %assignment.name(), "the upgraded copy has replaced the cluster's data");
        }
        Ok(())
    }

    async fn settle(&self, last: Option<quorate_base::Epoch>) -> Result<bool, EngineError> {
        let volume = self.paths.data();
        let settling =
            tokio::task::spawn_blocking(move || upgraded_data_folder::settle(&volume, last));
        let settled = settling.await.map_err(std::io::Error::other);
        settled
            .and_then(|settled| settled)
            .map_err(EngineError::io("settle an upgrade"))
    }

    /// Abandons the upgrade: the earlier version keeps running, and an event gives the reason.
    async fn give_up_upgrade(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        why: &str,
    ) -> Result<(), ReconcileError> {
        let wanted = assignment.cluster().upgrades.present.as_ref();
        let message = format!(
            "The DB cluster is not upgraded to version {}, and keeps version {}: {why}",
            wanted.map_or("", |wanted| wanted.major.to.as_str()),
            assignment.cluster().settings.engine_version
        );
        tracing::warn!(member = %assignment.name(), message);
        let event = Some((message.as_str(), EventCategory::Failure));
        assignment
            .change_with_event(&self.host, event, |cluster, at| {
                let mut record = written_by(cluster, at)?;
                record.upgrades.present.take()?;
                Some(record)
            })
            .await?;
        self.upgrading = None;
        Ok(())
    }

    /// Rebuilds optimizer statistics while clients work, and starts over if interrupted.
    pub(super) async fn keep_statistics(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        if !assignment.cluster().upgrades.unfinished {
            return Ok(());
        }
        let Some(analyzing) = &mut self.analyzing else {
            self.analyzing = Some(AnalyzeTask::begin(server.sql.clone(), self.wakeup.clone()));
            return Ok(());
        };
        let over = analyzing.is_over().await;
        if !matches!(over, Ok(false)) {
            self.analyzing = None;
        }
        if !over? {
            return Ok(());
        }
        assignment
            .change(&self.host, |cluster, at| {
                let mut record = written_by(cluster, at)?;
                record.upgrades.unfinished = false;
                Some(record)
            })
            .await
    }
}

/// Returns a copy of the cluster's record to modify, if the instance in `at` is still its writer at that epoch. A node that was
/// paused must not interfere with a later writer.
fn written_by(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let writes = cluster.is_writer(at.member) && cluster.epoch == at.epoch;
    writes.then(|| cluster.clone())
}
