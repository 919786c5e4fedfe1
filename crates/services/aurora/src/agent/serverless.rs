//! A serverless member: its capacity follows its load, and its engine stops while it is paused.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_control::{DatabaseMemberReconcileOutcome, Txn};
use quorate_engines::{EngineError, HostCapacity};
use quorate_rds::clusters::model::{AuroraEngineState, CapacityInHalfAcus};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::instance_event;
use quorate_rds::model::{EventCategory, InstanceMemberLifecycle};
use quorate_rds_agent::{ReconcileError, metric_subjects};
use quorate_volume::protocol::VolumeId;
use quorate_volume::redo_backup::BackupRedoReader;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineShutdownMode, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;
use crate::agent::segment_locations::layout_of;
use crate::decide::serverless_capacity::CapacityDemandHistory;

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// The delay before a pausing member's engine stops. It lets gateways learn of the pause, and lets a connection that they already
/// passed on log in.
const DRAIN: Duration = Duration::from_secs(1);
/// The polling interval while a pausing writer waits for its last log records to become durable. It is longer than a mount buffers
/// unsynced records.
const SETTLE_EVERY: Duration = Duration::from_millis(100);
const SETTLE_WITHIN: Duration = Duration::from_secs(3);

/// The load and idleness measurements of one running serverless engine.
#[derive(Default)]
pub(super) struct ServerlessLoadMeter {
    demand: CapacityDemandHistory,
    /// The time of the last load measurement, the engine's CPU time until then, and the capacity granted since.
    last: Option<(Instant, f64, CapacityInHalfAcus)>,
    /// The capacity that the engine's buffer cache was sized for.
    cache: Option<CapacityInHalfAcus>,
    resizing: JoinSet<Result<(), EngineError>>,
    /// The last cumulative session counts. An increase reveals connections that were too short for a poll to see.
    sessions: [Option<f64>; 3],
    idle_since: Option<Instant>,
    draining_since: Option<Instant>,
    has_outgrown_host: bool,
}

impl ServerlessLoadMeter {
    async fn poll_clients(&mut self, server: &ServerProcessHandle) -> Result<(), EngineError> {
        // Take the idle timestamp first, so that a failed query clears it: an engine that does not answer is not known to be idle.
        let since = self.idle_since.take();
        let activity = server.sql.activity().await?;
        let highest = self
            .sessions
            .into_iter()
            .flatten()
            .reduce(f64::max)
            .unwrap_or(activity.sessions);
        if activity.connections == 0.0 && activity.sessions <= highest {
            self.idle_since = since.or_else(|| Some(Instant::now()));
        }
        self.sessions.rotate_right(1);
        self.sessions[0] = Some(activity.sessions);
        Ok(())
    }

    fn resize_cache(&mut self, server: &ServerProcessHandle, capacity: CapacityInHalfAcus) {
        if let Some(Ok(Err(error))) = self.resizing.try_join_next() {
            tracing::info!(%error, "the cache is not resized yet");
            self.cache = None;
        }
        if self.cache != Some(capacity)
            && self.resizing.is_empty()
            && let Some(work) = server.cluster.resize_cache(capacity.cache_bytes())
        {
            self.resizing.spawn(work);
            self.cache = Some(capacity);
        }
    }
}

impl LocalMemberState {
    pub(super) async fn keep_capacity(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let (Some(server), Some(meter), Some(scaling)) = (
            self.server(),
            &mut self.meter,
            assignment.cluster().scaling_of(assignment.member()),
        ) else {
            return Ok(());
        };
        if meter.draining_since.take().is_some() {
            meter.idle_since = None;
        }
        if meter
            .last
            .is_some_and(|(at, ..)| at.elapsed() < MEASURE_EVERY)
        {
            return Ok(());
        }
        let usage = server.process().usage().await?;
        let host = HostCapacity::read().map_err(EngineError::io("measure the host"))?;
        if let Some((at, cpu_s, granted)) = meter.last {
            meter.demand.note(
                granted,
                (usage.cpu_s - cpu_s) / at.elapsed().as_secs_f64(),
                usage.memory_bytes,
            );
        }
        let of_host = CapacityInHalfAcus(
            (host.memory_bytes / CapacityInHalfAcus::STEP.memory_bytes() as f64) as u16,
        )
        .max(CapacityInHalfAcus::STEP);
        let wanted = meter.demand.wanted(scaling);
        let measured_at = Instant::now();
        let granted = wanted.min(of_host);
        if meter.last.is_none_or(|(.., before)| before != granted) {
            server
                .process()
                .set_limits(granted.cpus(), granted.memory_bytes())
                .await?;
        }
        let is_first = meter
            .last
            .replace((measured_at, usage.cpu_s, granted))
            .is_none();
        let recorder = &self.host.base.recorder;
        let figures = [
            ("ServerlessDatabaseCapacity", "Count", Some(granted.acus())),
            (
                "ACUUtilization",
                "Percent",
                Some(100.0 * granted.acus() / scaling.max.acus()),
            ),
        ];
        recorder.sample(
            &metric_subjects(
                assignment.name(),
                Some((assignment.cluster_id(), assignment.writes())),
            ),
            recorder.period().0,
            &figures,
        );
        // Skip the remaining checks in the first supervision pass after a start, so as not to delay the client that the engine was
        // started for.
        if is_first {
            return Ok(());
        }
        if scaling.pauses() {
            meter.poll_clients(&server).await?;
        }
        meter.resize_cache(&server, granted);
        if wanted > granted && !std::mem::replace(&mut meter.has_outgrown_host, true) {
            let message = format!(
                "The DB instance gets {} ACUs and not {}, because its host has no more memory.",
                granted.acus(),
                wanted.acus()
            );
            self.announce(assignment, &message).await?;
        }
        Ok(())
    }

    pub(super) fn is_idle(&self, assignment: &MemberCatalogSnapshot) -> bool {
        let since = self.meter.as_ref().and_then(|meter| meter.idle_since);
        since
            .zip(assignment.cluster().settings.scaling)
            .is_some_and(|(since, scaling)| {
                scaling.pauses()
                    && since.elapsed().as_secs()
                        >= u64::from(scaling.pause_after_s) * self.host.base.recorder.minute_s()
                            / 60
            })
    }

    /// Takes one step towards pausing the member, or polls it while it is paused.
    pub(super) async fn pause(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if assignment.member().state == InstanceMemberLifecycle::Running
            && let (Some(server), Some(meter)) = (self.server(), &mut self.meter)
        {
            let is_followed = assignment.writes()
                && assignment
                    .cluster()
                    .readers()
                    .any(|(_, reader)| reader.state == InstanceMemberLifecycle::Running);
            let is_drained = meter
                .draining_since
                .get_or_insert_with(Instant::now)
                .elapsed()
                >= DRAIN;
            if !is_drained || is_followed {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            meter.poll_clients(&server).await?;
            if !self.is_idle(assignment) {
                self.announce(assignment, "Pause was canceled for the DB instance.")
                    .await?;
                return self.resume(assignment).await;
            }
            // Pause only if the cluster's record is unchanged: any change may have been a resume for a waiting client.
            let unchanged = |cluster: &_, at: &record_changes::MemberAgentAtEpoch<'_>| {
                record_changes::member_falls_asleep(cluster, at)
                    .filter(|_| cluster == assignment.cluster())
            };
            assignment.change(&self.host, unchanged).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if !assignment.member().sleeps() || self.mount.is_some() {
            if assignment.writes()
                && self
                    .mount_state()
                    .is_some_and(|state| state.ended.is_none())
            {
                self.end_engine(EngineShutdownMode::InOrder).await;
                self.await_segments_durable(assignment).await?;
            }
            self.end_all(EngineShutdownMode::InOrder).await;
            self.report_state(
                assignment,
                AuroraEngineState::Down,
                Some(String::from("paused")),
            );
            if assignment
                .try_change(&self.host, None, record_changes::member_sleeps)
                .await?
            {
                self.announce(assignment, "Successfully paused the DB instance.")
                    .await?;
            }
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if assignment.parameters()?.digest != assignment.member().parameters_applied.digest {
            return self.resume(assignment).await;
        }
        Ok(DatabaseMemberReconcileOutcome::Asleep)
    }

    /// Waits until the segments learn from the writer's heartbeat that its last records are durable. Otherwise those cannot be
    /// archived.
    async fn await_segments_durable(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let catalog = &self.host.base.catalog;
        let volume = VolumeId(assignment.cluster().resource_id.clone());
        let Some(layout) = layout_of(catalog.view(), &volume)? else {
            return Ok(());
        };
        let source = BackupRedoReader::new(
            self.host.caller.clone(),
            layout,
            self.host.base.config.node.clone(),
            rand::random(),
        );
        let learned = async {
            let mut before = None;
            // Stop waiting when the catalog changes, so that a connection that resumes the member is not delayed.
            while assignment.is_current(catalog) {
                let end = source
                    .complete()
                    .await
                    .ok()
                    .and_then(|known| known.bound.filter(|bound| *bound <= known.vdl));
                if std::mem::replace(&mut before, end) == end && end.is_some() {
                    return;
                }
                tokio::time::sleep(SETTLE_EVERY).await;
            }
        };
        if tokio::time::timeout(SETTLE_WITHIN, learned).await.is_err() {
            tracing::warn!(%volume, "segments did not learn the end of the log before the pause");
        }
        Ok(())
    }

    async fn resume(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        assignment
            .change(&self.host, |cluster, at| {
                record_changes::resumed(cluster, |name| name == at.member)
            })
            .await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    async fn announce(
        &self,
        assignment: &MemberCatalogSnapshot,
        message: &str,
    ) -> Result<(), ReconcileError> {
        let base = &self.host.base;
        let (id, event) = instance_event(
            UnixMillis::now(),
            &base.config.owner,
            assignment.name(),
            message,
            EventCategory::Notification,
        );
        base.catalog.commit(Txn::new().put(&id, &event)).await?;
        Ok(())
    }
}
