//! The writer of a replica cluster: it replicates another cluster's writer into its own volume, and rejects client writes.
//!
//! The replica follows the source's writer through failovers. A promotion restarts the engine, except on the green side of a
//! blue/green deployment and in a global cluster.

use std::net::SocketAddr;

use quorate_engines::EngineError;
use quorate_rds::clusters::model::{Cluster, CrossRegionClusterSource};
use quorate_rds::model::{Instance, SourceRegionContact};
use quorate_rds::offerings::EngineProgram;
use quorate_rds_agent::{ReconcileError, replica_slot};

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineRole, ReaderReplicationStatus, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;
use crate::agent::reader::address_of_writer;

impl LocalMemberState {
    /// The role in which the writer's engine is to start.
    pub(super) async fn role_of_writer(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<EngineRole, ReconcileError> {
        self.relay = None;
        Ok(match assignment.cluster().followed() {
            None if self.resumes_promotion(assignment)? => EngineRole::Replicates(None),
            None => EngineRole::Writes,
            Some(source) => EngineRole::Replicates(self.writer_of(assignment, source).await?),
        })
    }

    /// Whether a green side's PostgreSQL stopped before it was promoted. It must start as a standby and be promoted then: crash
    /// recovery begins no timeline, so nothing would record the fork. One that was promoted must not begin a second timeline, whose
    /// later start would be taken for the fork. PostgreSQL removes the signal file in its promotion, and other engines have none.
    fn resumes_promotion(&self, assignment: &MemberCatalogSnapshot) -> Result<bool, EngineError> {
        let cluster = assignment.cluster();
        if cluster.replicates.is_none() || cluster.access.is_open() || cluster.global.is_some() {
            return Ok(false);
        }
        let signal = self.paths.data().join("standby.signal");
        let failed = EngineError::io(format!("look for {}", signal.display()));
        signal.try_exists().map_err(failed)
    }

    /// Whether the writer's engine must restart to change between accepting writes and replicating from another cluster.
    pub(super) fn restarts_for_role(&self, assignment: &MemberCatalogSnapshot) -> bool {
        let cluster = assignment.cluster();
        if cluster.followed().is_some() {
            // A former primary must restart to replicate from another cluster: readers can share files only with a writer that is
            // not in recovery.
            let is_of_primary = self.follows_volume()
                || self.engine.as_ref().is_some_and(|engine| engine.is_demoted);
            return is_of_primary && cluster.demotion().is_none();
        }
        self.is_promoted(assignment) && cluster.access.is_open() && cluster.global.is_none()
    }

    /// Promotes a replica cluster's running writer. That is quicker than a restart, and PostgreSQL's new timeline records where it
    /// diverged from its source.
    pub(super) async fn promote_replica(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        server.cluster.promote_replica().await?;
        self.relay = None;
        if let Some(engine) = &mut self.engine {
            engine.part = EngineRole::Writes;
            engine.is_demoted = false;
            // Clear the cached list of cluster members, so that the next supervision pass gives the engine a writer's
            // configuration.
            engine.members.clear();
        }
        self.open_endpoints(assignment, server).await
    }

    /// Whether the replica cluster was promoted while its engine still replicates from the former source.
    pub(super) fn is_promoted(&self, assignment: &MemberCatalogSnapshot) -> bool {
        let replicates = |part| matches!(part, EngineRole::Replicates(_));
        let engine = self.engine.as_ref();
        assignment.cluster().followed().is_none()
            && engine.is_some_and(|engine| replicates(engine.part))
    }

    /// Keeps the engine replicating from the source cluster's writer, and returns the replication status. None if the engine
    /// accepts writes itself.
    pub(super) async fn follow_source(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<Option<ReaderReplicationStatus>, ReconcileError> {
        let Some(source) = assignment.cluster().followed() else {
            return Ok(None);
        };
        let writer = self.writer_of(assignment, source).await?;
        if let Some(writer) = writer {
            server.cluster.keep_source(self, writer).await?;
        }
        let mut following = server.cluster.following().await?;
        if writer.is_none() {
            following.trouble = Some(String::from(
                "its replication source has no writer that is running and can be reached",
            ));
        } else if !following.streams {
            let why = || String::from("it receives nothing from its replication source");
            following.trouble = following.trouble.or_else(|| Some(why()));
        }
        Ok(Some(following))
    }

    /// The replication address of another cluster's writer, or of a DB instance's primary.
    async fn writer_of(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        resource_id: &str,
    ) -> Result<Option<SocketAddr>, ReconcileError> {
        if assignment.cluster().demotion().is_some() {
            self.relay = None;
            return Ok(None);
        }
        let host = &self.host.base;
        let replica = &assignment.cluster().resource_id;
        if let Some(far) = host
            .catalog
            .view()
            .read::<CrossRegionClusterSource>(replica)?
        {
            let CrossRegionClusterSource {
                region,
                source,
                contact,
            } = &far.record;
            if *contact != SourceRegionContact::Made || !source.writer_runs() {
                return Ok(None);
            }
            let writer = (
                region,
                source.epoch,
                EngineProgram::of_version(&source.settings.engine_version),
            );
            return Ok(Some(
                host.keep_relay(&mut self.relay, replica, writer).await?,
            ));
        }
        if let Some(instance) = host
            .catalog
            .view()
            .lookup(resource_id, |it: &Instance| it.resource_id == resource_id)?
            .pop()
        {
            self.source_slot = Some(replica_slot(replica));
            let topology = &instance.record.topology;
            return Ok(topology
                .primary_member()
                .filter(|_| topology.is_followable())
                .and_then(|primary| primary.address));
        }
        let clusters = host.catalog.view().list::<Cluster>()?;
        let mut clusters = clusters.iter().map(|stored| &stored.record);
        let source = clusters.find(|cluster| cluster.resource_id == resource_id);
        Ok(source.and_then(address_of_writer))
    }
}
