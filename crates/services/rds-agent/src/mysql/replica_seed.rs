//! The initial data (seed) of a MySQL or MariaDB follower: a snapshot that its source's agent puts into the archive for it.

use quorate_base::UnixMillis;
use quorate_control::{DatabaseMemberReconcileOutcome, Txn, retry};
use quorate_engines::{MemberMarker, MemberRole, StopMode};
use quorate_mysql::{MysqlPaths, apply_received, number_log_apart};
use quorate_rds::decide::member::UpstreamPrimary;
use quorate_rds::model::{InstanceRestoreSource, Snapshot, SnapshotStatus, resource_id};
use quorate_rds::offerings::major_of;

use crate::assignment::MemberAssignment;
use crate::disposal_reasons::FRESH_COPY;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// Seeds this follower from its source's snapshot, once that is in the archive. Any existing data stays until then, and the
    /// engine may run on it.
    pub(super) async fn seed(
        &mut self,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let source = match (&assignment.source, &assignment.instance().source) {
            (Some(source), Some(id)) => (id.as_str(), source),
            (None, Some(_)) => return Ok(DatabaseMemberReconcileOutcome::Waiting),
            (_, None) => (assignment.id(), assignment.instance()),
        };
        let own = &assignment.instance().settings;
        let others = &source.1.settings;
        if major_of(&own.engine_version) != major_of(&others.engine_version) {
            return Err(ReconcileError::Host(format!(
                "it cannot continue from its position, and it needs the data of {}, which has version {}: create another replica",
                source.0, others.engine_version
            )));
        }
        let catalog = &self.host.catalog;
        let taken_for = self.seeded(assignment);
        let id = format!("seed:{taken_for}");
        let Some(stored) = catalog.read::<Snapshot>(&id).await? else {
            let (name, source) = source;
            let resource = resource_id("dbsnapshot");
            let seed = Snapshot {
                replica: Some(taken_for),
                ..Snapshot::of(name, source, resource, UnixMillis::now())
            };
            catalog.commit(Txn::new().insert(&id, &seed)).await?;
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        };
        match (stored.record.status, &stored.record.object) {
            (SnapshotStatus::Available, Some(_))
                if assignment
                    .instance()
                    .topology
                    .is_promotable(&self.host.config.node) =>
            {
                // The catalog still lists this standby as promotable, so its data cannot be replaced yet. Make it stop
                // acknowledging commits, so that the primary stops relying on it.
                if let Some(server) = self.host.mysql_server(&self.resource_id) {
                    apply_received(&server).await?;
                }
                Ok(DatabaseMemberReconcileOutcome::Waiting)
            }
            (SnapshotStatus::Available, Some(object)) => {
                let restore = InstanceRestoreSource {
                    snapshot: id.clone(),
                    object: object.clone(),
                    log: None,
                };
                let replaces = self.mysql_paths()?.holds_data();
                self.install_seed(assignment, from, &restore, replaces)
                    .await?;
                self.end_seed(&id).await?;
                Ok(DatabaseMemberReconcileOutcome::Done)
            }
            (SnapshotStatus::Failed, _) => {
                // Delete the failed snapshot that was to supply this follower's initial data, so that its source takes a new one.
                self.end_seed(&id).await?;
                Err(ReconcileError::Host(format!(
                    "the node of {} could not take a snapshot of its data: see that node's log",
                    source.0
                )))
            }
            _ => Ok(DatabaseMemberReconcileOutcome::Waiting),
        }
    }

    /// The name under which the snapshot with this server's initial data is recorded. For a standby it is the name of its data
    /// copy, and for a read replica its resource id.
    fn seeded(&self, assignment: &MemberAssignment) -> String {
        let copy = assignment.instance().copy_name(&self.host.config.node);
        copy.filter(|_| assignment.instance().source.is_none())
            .unwrap_or_else(|| self.resource_id.clone())
    }

    /// Installs a snapshot of the source as the initial data (seed) of a standby or read replica. It replaces any existing data.
    async fn install_seed(
        &mut self,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
        seed: &InstanceRestoreSource,
        replaces: bool,
    ) -> Result<(), ReconcileError> {
        self.prepare_folder()?;
        let place = self.fetch(assignment, seed).await?;
        let role = if assignment.instance().source.is_some() {
            MemberRole::Replica
        } else {
            let paths = MysqlPaths::new(place.root(), &self.host.account)?;
            let zone = self.host.config.node.zone();
            number_log_apart(&paths, &self.host.account, from.lineage.epoch, &zone)?;
            MemberRole::Standby
        };
        if !replaces {
            self.paths.take_image(&self.replaced(FRESH_COPY))?;
            return Ok(self.mark(assignment, &from.lineage, role)?);
        }
        // The standby or replica stops here to get new data. From then on, no commit of the primary relies on its old data.
        self.end_engine(StopMode::Fast).await;
        let Some(incarnation) = self.begin_incarnation(assignment).await? else {
            return Ok(self.paths.discard_image()?);
        };
        self.paths.take_image(&self.replaced(FRESH_COPY))?;
        let marker = MemberMarker {
            resource: from.lineage.resource_id.clone(),
            incarnation: incarnation.to_string(),
            epoch: from.lineage.epoch,
            role,
        };
        marker.write(&self.paths, &self.host.account)?;
        self.starts.came_up();
        Ok(())
    }

    async fn end_seed(&self, id: &str) -> Result<(), ReconcileError> {
        let ended = retry(|| async {
            let seed = self.host.catalog.read::<Snapshot>(id).await?;
            // Ignore a seed snapshot that is being deleted. The controller removes those of a follower's past incarnations.
            let Some(seed) = seed.filter(|s| s.record.status != SnapshotStatus::Deleting) else {
                return Ok(());
            };
            let gone = Snapshot {
                status: SnapshotStatus::Deleting,
                ..seed.record.clone()
            };
            let txn = Txn::new().replace(&seed, &gone);
            self.host.catalog.commit(txn).await.map(|_| ())
        });
        Ok(ended.await?)
    }
}
