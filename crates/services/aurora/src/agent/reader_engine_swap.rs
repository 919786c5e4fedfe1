//! Moves a MySQL reader to a newer snapshot (view) of the volume by starting a second engine, without dropping sessions
//! (`docs/design/aurora-clusters.md`).
//!
//! Invariant: a failure of a reader's second engine, whether it is starting or draining, never affects the serving engine.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_engines::{EngineError, HostCapacity, MemberPaths};
use quorate_rds_agent::{ReconcileError, TempFileQuotaEnforcer, listen_address};

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineRole, EngineShutdownMode, RunningEngine, ServerProcessHandle};
use crate::agent::member_state::{LocalMemberState, STOP_TIMEOUT, VolumeMount};
use crate::agent::reader::{STREAM_TIMEOUT, address_of_writer};
use crate::decide::reader_engine_swap::{
    DrainingEngineState, EngineDrainStep, ReaderEngineSwapInputs, decide_drain, is_successor_due,
};
use crate::mount_protocol::MountMode;

/// The time that a reader's replacement engine gets to catch up, before it is abandoned.
const READY_WITHIN: Duration = Duration::from_secs(600);
/// The maximum lag of a reader's replacement engine behind the serving one, for it to take over.
const BEHIND_MAX: Duration = Duration::from_millis(100);
/// The free memory that a reader's replacement engine and its mount need, as a multiple of the serving engine's.
const MEMORY_MARGIN: f64 = 1.5;
/// The timeout for polling a reader's second (starting or draining) engine. It bounds how long a hung one can delay the reconcile
/// loop, and so a failover.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct ReaderEngineSwapState {
    sibling: Option<SecondReaderEngine>,
    failed_at: Option<Instant>,
    /// The size of the serving engine's locally written pages (its overlay) when it took over.
    first_bytes: u64,
}

/// A reader's second engine and its mount: either a replacement that is starting, or the old engine that is draining.
struct SecondReaderEngine {
    mount: VolumeMount,
    engine: Option<RunningEngine>,
    stage: ReaderReplacementStage,
    since: Instant,
}

enum ReaderReplacementStage {
    Mounting,
    Recovering(JoinSet<Result<(), EngineError>>),
    CatchingUp,
    Draining {
        address: SocketAddr,
        streamed_at: Instant,
        _quota: Option<TempFileQuotaEnforcer>,
    },
}

impl ReaderEngineSwapState {
    pub(super) fn is_under_way(&self) -> bool {
        self.sibling.is_some()
    }

    /// The address of the reader's replaced engine, while that still drains its sessions.
    pub(super) fn draining(&self) -> Option<SocketAddr> {
        match self.sibling.as_ref()?.stage {
            ReaderReplacementStage::Draining { address, .. } => Some(address),
            _ => None,
        }
    }
}

impl SecondReaderEngine {
    fn check_alive(&self) -> Result<(), ReconcileError> {
        let exit = self
            .engine
            .as_ref()
            .and_then(|engine| engine.server.process().exit());
        let ended = self.mount.process.state().borrow().ended.clone();
        match ended.or(exit.map(|exit| format!("it has exited: {exit:?}"))) {
            Some(why) => Err(ReconcileError::Host(why)),
            None => Ok(()),
        }
    }

    fn server(&self) -> ServerProcessHandle {
        self.engine
            .as_ref()
            .expect("it is past mounting")
            .server
            .clone()
    }
}

impl LocalMemberState {
    /// Begins or advances the replacement of the reader's engine by one on a newer snapshot (view) of the volume. Returns true if
    /// the new engine has taken over.
    pub(super) async fn reconcile_replacement(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        serving: &ServerProcessHandle,
    ) -> bool {
        let slot = self.slot;
        let result = match self.succession.sibling.take() {
            None => self.mount_successor(assignment, serving).await,
            Some(mut sibling) => {
                let goes_on = self.advance(assignment, serving, &mut sibling).await;
                self.succession.sibling = Some(sibling);
                if !matches!(goes_on, Ok(true)) {
                    self.end_sibling().await;
                }
                goes_on.map(drop)
            }
        };
        if let Err(error) = result {
            tracing::warn!(member = %assignment.name(), %error, "the reader's second engine has failed");
            self.succession.failed_at = Some(Instant::now());
        }
        self.slot != slot
    }

    /// Whether a reader with too many locally written pages can be replaced by a second engine. A serverless member's capacity is
    /// too small for two.
    pub(super) async fn can_have_successor(
        &self,
        assignment: &MemberCatalogSnapshot,
        serving: &ServerProcessHandle,
    ) -> Result<bool, EngineError> {
        if serving.replaceable.is_none()
            || assignment
                .cluster()
                .scaling_of(assignment.member())
                .is_some()
            || !self.has_disk_space()
        {
            return Ok(false);
        }
        Ok(self.succession.is_under_way() || has_memory_for_another(serving).await?)
    }

    async fn mount_successor(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        serving: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        let facts = ReaderEngineSwapInputs {
            overlay_bytes: self.overlay_bytes(),
            first_bytes: self.succession.first_bytes,
            bytes_max: self.host.config.overlay_bytes_max,
            since_failure: self.succession.failed_at.map(|at| at.elapsed()),
        };
        if !is_successor_due(facts)
            || !assignment.cluster().writer_runs()
            || !self.can_have_successor(assignment, serving).await?
        {
            return Ok(());
        }
        tracing::info!(member = %assignment.name(), bytes = facts.overlay_bytes, "the reader's overlay is too large: a successor starts");
        let slot = self.slot.other();
        let account = &self.host.base.account;
        MemberPaths::new(&slot.folder(self.paths.root()), account)?.prepare(account)?;
        let mode = MountMode::Reader {
            view: rand::random(),
            overlay: self.overlay(slot),
            alone: false,
            follows: false,
        };
        self.succession.sibling = Some(SecondReaderEngine {
            mount: self.spawn_mount(assignment, mode, None, slot).await?,
            engine: None,
            stage: ReaderReplacementStage::Mounting,
            since: Instant::now(),
        });
        Ok(())
    }

    /// Advances a reader's second engine, which is starting or draining, by one step. Returns false once that engine is no longer
    /// needed.
    async fn advance(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        serving: &ServerProcessHandle,
        sibling: &mut SecondReaderEngine,
    ) -> Result<bool, ReconcileError> {
        sibling.check_alive()?;
        match &mut sibling.stage {
            ReaderReplacementStage::Draining { .. } => {
                return self.drain(assignment, sibling).await;
            }
            _ if sibling.since.elapsed() > READY_WITHIN => {
                return Err(ReconcileError::Host(String::from("it does not catch up")));
            }
            ReaderReplacementStage::Mounting => self.launch_successor(assignment, sibling).await?,
            ReaderReplacementStage::Recovering(waiting) => {
                if let Some(ready) = waiting.try_join_next() {
                    ready.expect("waiting does not panic")?;
                    sibling.stage = ReaderReplacementStage::CatchingUp;
                }
            }
            ReaderReplacementStage::CatchingUp => {
                let successor = sibling.server();
                let caught_up = async {
                    Ok(self.keep_following(assignment, &successor).await?
                        && has_reached(&successor, serving).await?)
                };
                if poll(caught_up).await == Some(true) {
                    self.switch_to(assignment, sibling).await;
                }
            }
        }
        Ok(true)
    }

    async fn launch_successor(
        &self,
        assignment: &MemberCatalogSnapshot,
        sibling: &mut SecondReaderEngine,
    ) -> Result<(), ReconcileError> {
        if sibling.mount.process.state().borrow().mounted.is_none() {
            return Ok(());
        }
        let listen = listen_address(&self.host.base, None)?;
        let part = EngineRole::Reads(address_of_writer(assignment.cluster()));
        let engine = self
            .launch(assignment, listen, part, self.slot.other())
            .await?;
        let sql = engine.server.sql.clone();
        let mut waiting = JoinSet::new();
        waiting.spawn(async move { sql.wait_ready(READY_WITHIN).await });
        sibling.engine = Some(engine);
        sibling.stage = ReaderReplacementStage::Recovering(waiting);
        Ok(())
    }

    /// Whether the reader's second engine is streaming the writer's log.
    async fn keep_following(
        &self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        if let Some(writer) = address_of_writer(assignment.cluster()) {
            server.cluster.keep_source(self, writer).await?;
        }
        let following = server.cluster.following().await?;
        if following.lag_ms != Some(0) {
            server.cluster.end_blockers(true).await?;
        }
        server.cluster.keep_lags(self, assignment).await?;
        Ok(following.streams)
    }

    /// Swaps the serving engine and its replacement. The next supervision round updates the catalog, and so the endpoints.
    async fn switch_to(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        sibling: &mut SecondReaderEngine,
    ) {
        tracing::info!(member = %assignment.name(), took = ?sibling.since.elapsed(), "the reader's successor takes the new connections");
        let successor = std::mem::replace(&mut sibling.engine, self.engine.take());
        std::mem::swap(
            self.mount.as_mut().expect("a reader serves"),
            &mut sibling.mount,
        );
        sibling.since = Instant::now();
        sibling.stage = ReaderReplacementStage::Draining {
            address: sibling.server().sql.address().await,
            streamed_at: sibling.since,
            _quota: self.quota.take(),
        };
        self.slot = self.slot.other();
        self.succession.first_bytes = self.overlay_bytes();
        self.adopt(successor.expect("it has caught up"), assignment);
    }

    async fn drain(
        &self,
        assignment: &MemberCatalogSnapshot,
        sibling: &mut SecondReaderEngine,
    ) -> Result<bool, ReconcileError> {
        let former = sibling.server();
        let ReaderReplacementStage::Draining {
            address,
            streamed_at,
            ..
        } = &mut sibling.stage
        else {
            unreachable!("only a former engine drains")
        };
        if assignment.member().address == Some(*address) {
            sibling.since = Instant::now();
        }
        let asking = async {
            Ok((
                self.keep_following(assignment, &former).await?,
                former.cluster.has_clients().await?,
            ))
        };
        let (streams, has_clients) = poll(asking).await.unwrap_or((false, true));
        if streams
            || !assignment.cluster().writer_runs()
            || assignment.cluster().unwritable.is_some()
        {
            *streamed_at = Instant::now();
        }
        let step = decide_drain(DrainingEngineState {
            elapsed: sibling.since.elapsed(),
            drain_time: self.host.config.drain_time,
            has_clients,
            is_stale: streamed_at.elapsed() > STREAM_TIMEOUT,
            has_disk_space: self.has_disk_space(),
        });
        match (step, &former.replaceable) {
            (EngineDrainStep::End, _) => {
                tracing::info!(member = %assignment.name(), has_clients, "the reader's former engine ends")
            }
            (EngineDrainStep::CloseIdle, Some(former)) => {
                poll(async { Ok(former.end_idle_sessions().await?) }).await;
            }
            _ => {}
        }
        Ok(step != EngineDrainStep::End)
    }

    pub(super) async fn end_sibling(&mut self) {
        let Some(sibling) = self.succession.sibling.take() else {
            return;
        };
        let slot = self.slot.other();
        if let Some(engine) = &sibling.engine
            && sibling.check_alive().is_ok()
        {
            engine
                .server
                .stop(EngineShutdownMode::AtOnce, STOP_TIMEOUT)
                .await;
        }
        self.host.mounts().remove(&slot.name(&self.resource_id));
        sibling.mount.process.end().await;
        // A process blocked in FUSE I/O dies only once the mount is gone.
        if let Some(engine) = &sibling.engine {
            engine.server.process().kill().await;
        }
        self.clear_slot(slot);
    }
}

/// Awaits a query to a reader's second (starting or draining) engine; none on an error or a timeout. Neither fails that engine:
/// only the deadline for starting or draining does.
async fn poll<T>(asking: impl Future<Output = Result<T, ReconcileError>>) -> Option<T> {
    let late = |_| Err(ReconcileError::Host(String::from("timeout")));
    let answer = tokio::time::timeout(POLL_TIMEOUT, asking)
        .await
        .unwrap_or_else(late);
    answer
        .map_err(|error| tracing::warn!(%error, "a reader's second engine does not answer"))
        .ok()
}

async fn has_reached(
    successor: &ServerProcessHandle,
    serving: &ServerProcessHandle,
) -> Result<bool, EngineError> {
    let (Some(successor), Some(serving)) = (&successor.replaceable, &serving.replaceable) else {
        return Ok(false);
    };
    successor
        .reaches(&serving.applied().await?, BEHIND_MAX)
        .await
}

async fn has_memory_for_another(server: &ServerProcessHandle) -> Result<bool, EngineError> {
    let host = HostCapacity::read().map_err(EngineError::io("measure the host's memory"))?;
    Ok(host.available_bytes > MEMORY_MARGIN * server.process().usage().await?.memory_bytes)
}
