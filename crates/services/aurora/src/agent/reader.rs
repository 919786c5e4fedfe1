//! A reader: an engine that runs on a snapshot (view) of the volume, and replays the writer's log from there.
//!
//! A new writer continues the same log, so a reader follows it without a rebuild. A reader is rebuilt only if it cannot get the log
//! that it needs, or if it started without a writer. While the volume is unwritable, a reader serves from its snapshot alone, with
//! or without a writer.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport, Cluster};
use quorate_rds::clusters::record_changes;
use quorate_rds::proxies::ProxyDrainCause;
use quorate_rds_agent::{ReconcileError, disk_of};

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineRole, EngineShutdownMode, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;
use crate::agent::writer_engine::forget_slots;

/// How long a reader may fail to stream from a serving writer before it is rebuilt.
pub(super) const STREAM_TIMEOUT: Duration = Duration::from_secs(10);

impl LocalMemberState {
    /// Starts a reader's engine on its snapshot (view) of the volume. If that fails, the next attempt gets a new snapshot:
    /// restarted segments may report an old LSN, from before the database was complete.
    pub(super) async fn start_reader(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let part = EngineRole::Reads(writer_address(assignment));
        self.source_slot = None;
        forget_slots(&self.paths.data())?;
        let started = self.start_engine(assignment, part).await;
        if started.is_err() {
            self.end_all(EngineShutdownMode::AtOnce).await;
            self.start_backoff();
        }
        started
    }

    /// Runs one periodic supervision pass over a running reader.
    pub(super) async fn supervise_reader(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let Some(server) = self.server() else {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        };
        let following = server.cluster.following().await?;
        self.send_report(AuroraMemberReport {
            engine: AuroraEngineState::Reading,
            epoch: assignment.epoch(),
            gave_up: false,
            is_idle: self.is_idle(assignment),
            lag_ms: following.lag_ms,
            detail: following.trouble,
        });
        if self.crash_on_order().await {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let writer = writer_address(assignment);
        if self.is_alone && writer.is_some() {
            tracing::info!(member = %assignment.name(), "the cluster has a writer again: the reader restarts on the current volume");
            assignment
                .change(&self.host, record_changes::member_builds)
                .await?;
            self.end_all(EngineShutdownMode::AtOnce).await;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if writer.is_some() && self.view_follows != assignment.cluster().unrepeatable_at {
            tracing::info!(member = %assignment.name(), "the writer's log does not give its data: the reader restarts on a newer view");
            assignment
                .change(&self.host, record_changes::member_builds)
                .await?;
            self.end_all(EngineShutdownMode::AtOnce).await;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if let Some(writer) = writer
            && server.cluster.keep_source(self, writer).await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.reconcile_replacement(assignment, &server).await {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.is_current |= following.streams;
        server
            .cluster
            .end_blockers(following.lag_ms != Some(0))
            .await?;
        if assignment.cluster().unwritable.is_some() && !following.streams {
            return self.supervise_without_writer(assignment, &server).await;
        }
        let Some(writer) = writer else {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        };
        if following.paused && server.cluster.is_outgrown(self, assignment).await? {
            return self.drain_for_higher_limits(assignment, &server).await;
        }
        if self.is_overlay_full()
            && !self.can_have_successor(assignment, &server).await?
            && !self.stays_for_clients(&server).await?
            && self.leave_for_a_newer_view(assignment).await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if !following.streams {
            return self.watch_stream(assignment).await;
        }
        self.silent_since = None;
        if assignment.cluster().replicates.is_none() {
            self.refresh_view_if_due(assignment, &server, writer)?;
        }
        self.keep_reading(assignment, &server).await
    }

    /// Drains DB proxies' transactions, then stops a reader that must restart because its writer has a higher limit, such as
    /// `max_connections`.
    async fn drain_for_higher_limits(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let restart = ProxyDrainCause::of_reader(
            assignment.cluster(),
            assignment.member(),
            &self.host.base.config.node,
        );
        if !restart.request(&self.host.base.catalog).await? {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        self.stops_for_higher_limits(assignment, server).await?;
        restart.finish(&self.host.base.catalog).await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Stops an engine whose replay is blocked because its source has a higher limit, such as `max_connections`. It then restarts
    /// with that limit. Returns true if it was stopped.
    pub(super) async fn stops_for_higher_limits(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        if !server.cluster.is_outgrown(self, assignment).await? {
            return Ok(false);
        }
        tracing::info!(member = %assignment.name(), "the writer has higher limits than this reader: the reader restarts");
        assignment
            .change(&self.host, record_changes::member_builds)
            .await?;
        self.end_for_restart().await;
        Ok(true)
    }

    /// Supervises a reader while the volume is unwritable and there is no writer. The reader keeps its snapshot (view) of the
    /// volume, since a newer one has no more data. A reader on a stale snapshot restarts.
    async fn supervise_without_writer(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.silent_since = None;
        if self.is_current {
            return self.keep_reading(assignment, server).await;
        }
        if assignment.cluster().writer_runs() {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        tracing::info!(member = %assignment.name(), "the reader's view is old and there is no writer to follow: the reader restarts");
        self.end_all(EngineShutdownMode::AtOnce).await;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Reports to the catalog that the reader serves queries, and reconciles its parameters.
    async fn keep_reading(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let address = server.sql.address().await;
        let draining = self.succession.draining();
        let member = assignment.member();
        if !assignment.cluster().runs(member)
            || member.address != Some(address)
            || member.draining != draining
        {
            assignment
                .change(&self.host, |cluster, at| {
                    let mut record = record_changes::reader_runs(cluster, at, address)?;
                    record.members.get_mut(at.member)?.draining = draining;
                    Some(record)
                })
                .await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.keep_parameters(assignment, server).await
    }

    pub(super) fn overlay_bytes(&self) -> u64 {
        self.mount_state().map_or(0, |state| state.overlay_bytes)
    }

    fn is_overlay_full(&self) -> bool {
        self.overlay_bytes() > self.host.config.overlay_bytes_max && !self.has_moved_lately()
    }

    /// Whether the reader postpones its restart on a newer snapshot of the volume, because it has client sessions and the disk has
    /// space. Its disk use is bounded: its locally written pages never exceed the size of its files.
    async fn stays_for_clients(
        &self,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        Ok(self.has_disk_space() && server.cluster.has_clients().await?)
    }

    pub(super) fn has_disk_space(&self) -> bool {
        disk_of(self.paths.root()).is_some_and(|disk| {
            disk.has_space_for_promotion() && disk.free_bytes > self.overlay_bytes()
        })
    }

    /// Restarts a reader with too many locally written pages (its overlay) on a newer snapshot of the volume, which has those
    /// pages. Readers restart one at a time to keep reads available, unless an overlay reaches twice its limit. Returns true if
    /// this reader was stopped.
    async fn leave_for_a_newer_view(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        let bytes = self.overlay_bytes();
        let cannot_wait = bytes / 2 > self.host.config.overlay_bytes_max;
        let ours = AtomicBool::new(false);
        assignment
            .change(&self.host, |cluster, at| {
                let mut others = cluster.members.iter().filter(|(id, _)| *id != at.member);
                let may = cannot_wait
                    || others.all(|(_, member)| cluster.runs(member) || member.is_paused());
                ours.store(may, Ordering::Relaxed);
                may.then(|| record_changes::member_builds(cluster, at))
                    .flatten()
            })
            .await?;
        if !ours.into_inner() {
            return Ok(false);
        }
        tracing::info!(member = %assignment.name(), bytes, "the reader's overlay is too large: the reader restarts on a newer view");
        self.end_all(EngineShutdownMode::AtOnce).await;
        Ok(true)
    }

    /// Restarts a reader on a newer snapshot (view) of the volume if it cannot stream from a serving writer: the log that it needs
    /// is gone.
    async fn watch_stream(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let now = Instant::now();
        let since = *self.silent_since.get_or_insert(now);
        if now.saturating_duration_since(since) < STREAM_TIMEOUT {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        tracing::warn!(member = %assignment.name(), "the reader receives no stream although the writer is running: the reader is rebuilt");
        assignment
            .change(&self.host, record_changes::member_builds)
            .await?;
        self.end_all(EngineShutdownMode::AtOnce).await;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }
}

/// The writer's replication address, once it serves at the present epoch and while its node is not silent.
fn writer_address(assignment: &MemberCatalogSnapshot) -> Option<SocketAddr> {
    address_of_writer(assignment.cluster())
}

/// The replication address of a cluster's writer, while it serves at the current epoch and its node responds.
pub(super) fn address_of_writer(cluster: &Cluster) -> Option<SocketAddr> {
    cluster
        .writer_member()
        .filter(|_| cluster.writer_runs())?
        .address
}
