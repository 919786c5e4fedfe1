//! Starts an engine, and handles failures to start.
//!
//! If a parameter of the group keeps the engine from starting, the engine is started without it: the instance serves, and an event
//! names the parameter. Other failures are retried with backoff.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::Backoff;
use quorate_engines::{CgroupLimits, EngineError, EngineExitKind};
use quorate_postgres::UpstreamSettings;
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::model::{
    EventCategory, Instance, InstanceMemberLifecycle, ParameterGroup, PrimaryOrStandby,
    QueuedInstanceOperation,
};
use quorate_rds::offerings::find_class;
use quorate_rds::withheld_parameters::WithheldParameters;
use tokio::time::Instant;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// How long an engine may take to recover and accept connections.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(600);
const START_BACKOFF: Backoff = Backoff::from_millis(250, 60_000);
/// How long an engine may fail to start before the instance is marked as failed. A full disk or a port in use may be temporary.
const FAILED_AFTER: Duration = Duration::from_secs(8);

/// A follower whose engine crashes this often in a row, each time this soon after its start, cannot replay on its files.
const EARLY_CRASHES_MAX: u32 = 3;
const EARLY_WITHIN: Duration = Duration::from_secs(60);

/// Tracks an engine's failed starts: the backoff between attempts, and the parameters that are withheld so that it can start.
#[derive(Debug, Default)]
pub(crate) struct FailedEngineStartTracker {
    /// The configuration that was tried. A changed one is tried without backoff.
    tried: String,
    since: Option<Instant>,
    retries: u64,
    rest_until: Option<Instant>,
    pub(crate) withheld: WithheldParameters,
    came_up_at: Option<Instant>,
    early_crashes: u32,
}

/// The role and address that an engine is started with.
pub(crate) struct EngineStartOptions {
    pub(crate) listen: SocketAddr,
    /// The upstream that the engine replicates from; none for a primary.
    pub(crate) upstream: Option<UpstreamSettings>,
    /// The name of the synchronous standby that the engine's commits wait for.
    pub(crate) waits_for: Option<String>,
    /// Whether the engine may run only while the node holds its lease.
    pub(crate) fenced: bool,
}

impl FailedEngineStartTracker {
    /// Whether the backoff before the next attempt is still running.
    pub(crate) fn is_backing_off(&self, assignment: &MemberAssignment) -> bool {
        let is_due = self.rest_until.is_none_or(|until| Instant::now() >= until);
        !is_due
            && self.tried
                == start_settings_fingerprint(assignment.instance(), assignment.group.as_ref())
    }

    fn failed(&mut self, wish: String) -> Duration {
        let now = Instant::now();
        if self.tried != wish {
            self.retries = 0;
        }
        self.tried = wish;
        self.rest_until = Some(now + START_BACKOFF.pause(self.retries));
        self.retries += 1;
        now.saturating_duration_since(*self.since.get_or_insert(now))
    }

    /// Forgets the failed starts: the engine has started, or its member is gone.
    pub(crate) fn came_up(&mut self) {
        self.since = None;
        self.rest_until = None;
        self.retries = 0;
        self.came_up_at = Some(Instant::now());
    }

    /// Counts the end of an engine that had started. Returns true if it has now ended by its own fault too often in a row.
    pub(crate) fn keeps_crashing(&mut self, exit: &EngineExitKind) -> bool {
        let is_own_fault =
            matches!(exit, EngineExitKind::Crashed { exit, .. } if exit != "signal 9");
        let is_early = is_own_fault
            && self
                .came_up_at
                .is_some_and(|at| at.elapsed() < EARLY_WITHIN);
        self.early_crashes = if is_early {
            (self.early_crashes + 1) % EARLY_CRASHES_MAX
        } else {
            0
        };
        is_early && self.early_crashes == 0
    }
}

/// A fingerprint of everything that a user can change about an engine's start: its version, instance class, requested operation and
/// parameters.
fn start_settings_fingerprint(instance: &Instance, group: Option<&ParameterGroup>) -> String {
    let digest = DesiredParameters::of(instance, group).map(|wanted| wanted.digest());
    let settings = &instance.settings;
    format!(
        "{} {} {:?} {:?}",
        settings.engine_version, settings.class, instance.order, digest
    )
}

impl LocalMember {
    /// Starts the database engine. If some parameters keep it from starting, starts it without those.
    pub(crate) async fn start(
        &mut self,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
    ) -> Result<(), ReconcileError> {
        let digest = assignment.wanted()?.digest();
        self.starts.withheld.forget_slots();
        let engine = loop {
            let without = self.starts.withheld.names(&digest);
            match assignment
                .engine()
                .launch(self, assignment, start, &without)
                .await
            {
                Err(ReconcileError::Engine(error))
                    if self.starts.withheld.try_others(
                        &digest,
                        assignment.group.as_ref(),
                        &error,
                    ) => {}
                launched => break launched?,
            }
        };
        let is_news = self.starts.withheld.came_up(&digest);
        self.starts.came_up();
        self.adopt(engine);
        if let Some(trouble) = self.starts.withheld.trouble().filter(|_| is_news) {
            tracing::warn!(instance = %assignment.id(), %trouble, "parameters are left out");
            if self.determines_status(assignment) {
                assignment
                    .emit_event(&self.host, &trouble, EventCategory::Failure)
                    .await?;
            }
        }
        Ok(())
    }

    /// Abandons the failover that was to apply a new instance class or version, because the standby fails to start with that. The
    /// primary is rebooted in place instead.
    async fn give_up_renewal(&self, assignment: &MemberAssignment) -> Result<(), ReconcileError> {
        if assignment.instance().order != Some(QueuedInstanceOperation::RenewStandby) {
            return Ok(());
        }
        assignment
            .change(&self.host, None, |instance| {
                if instance.order == Some(QueuedInstanceOperation::RenewStandby) {
                    instance.order = Some(QueuedInstanceOperation::Reboot);
                }
            })
            .await
    }

    /// Whether this member is the primary, whose state determines the whole instance's status.
    fn determines_status(&self, assignment: &MemberAssignment) -> bool {
        let topology = &assignment.instance().topology;
        topology.role_of(&self.host.config.node) == Some(PrimaryOrStandby::Primary)
    }

    /// Records a reconcile step that failed while no engine runs. The instance is marked as failed if its engine stays down for
    /// long.
    pub(crate) async fn note_failure(&mut self, error: &ReconcileError) {
        let is_its_own = matches!(
            error,
            ReconcileError::Engine(_)
                | ReconcileError::Configuration(_)
                | ReconcileError::Version(_)
        );
        if !is_its_own || self.engine.is_some() {
            return;
        }
        let assignment = match MemberAssignment::at(&self.host.catalog, &self.resource_id) {
            Ok(Some(assignment)) => assignment,
            Ok(None) => return,
            Err(e) => {
                tracing::warn!(resource = %self.resource_id, error = %e, "the record cannot be read");
                return;
            }
        };
        let failing_for = self.starts.failed(start_settings_fingerprint(
            assignment.instance(),
            assignment.group.as_ref(),
        ));
        let is_final = matches!(error, ReconcileError::Version(_)) || failing_for >= FAILED_AFTER;
        let is_full = matches!(error, ReconcileError::Engine(EngineError::NoSpace { .. }));
        if is_final && let Err(e) = self.give_up_renewal(&assignment).await {
            tracing::debug!(error = %e, "a change waits for a standby that does not start");
        }
        if !is_final || is_full || !self.determines_status(&assignment) {
            return;
        }
        if matches!(error, ReconcileError::Engine(_)) && assignment.instance().source.is_none() {
            match self.yield_to_other_copy(&assignment, &error.reason()).await {
                Ok(true) => return self.starts.came_up(),
                Ok(false) => {}
                Err(e) => {
                    tracing::warn!(instance = %assignment.id(), error = %e, "no other copy takes over")
                }
            }
        }
        let message = format!("The DB instance does not start: {}", error.reason());
        let event = Some((message.as_str(), EventCategory::Failure));
        if let Err(e) = self
            .set_state(&assignment, InstanceMemberLifecycle::Failed, event)
            .await
        {
            // Only log the error: the engine's next failed step records the failure in the catalog again.
            tracing::warn!(instance = %assignment.id(), error = %e, "a failure was not recorded");
        }
    }
}

pub(crate) fn limits(instance: &Instance) -> CgroupLimits {
    let class = find_class(&instance.settings.class);
    CgroupLimits {
        cpu: class.as_ref().map(|class| f64::from(class.vcpus)),
        memory_bytes: class.map(|class| class.memory_bytes),
    }
}
