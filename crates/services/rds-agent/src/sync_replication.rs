//! Synchronous replication on the primary's agent: monitors the standby, and starts or stops waiting for it.

use std::time::Duration;

use tokio::time::Instant;

use quorate_control::{NodeRecord, refuses};
use quorate_engines::EngineError;
use quorate_rds::decide::sync_replication::{
    ObservedSyncReplicationState, PrimaryAgentSyncStep, decide_sync,
};
use quorate_rds::model::{InstanceTopology, QueuedInstanceOperation};

use crate::assignment::MemberAssignment;
use crate::engine_config::application_name;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// The timeout for enabling synchronous replication, which includes verifying that every commit waits for the standby.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for disabling synchronous replication, until no commit waits for the standby.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The part of the standby timeout (`standby_loss`) that allows for a slow reply. It is not granted to a standby whose node has
/// exited.
const SLOW_ANSWER: Duration = Duration::from_secs(1);

/// At most this much of the time between two polls counts as the standby's silence, because an idle primary is polled seldom.
const UNSEEN_MAX: Duration = Duration::from_millis(500);

/// One incarnation of a standby: a fresh copy starts another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StandbyIncarnation {
    /// The `application_name` under which the standby connects to a PostgreSQL primary.
    pub(crate) name: String,
    incarnation: u32,
}

impl StandbyIncarnation {
    /// Identifies the current incarnation of a DB instance's standby; none if its topology has no standby.
    pub(crate) fn of(topology: &InstanceTopology) -> Option<StandbyIncarnation> {
        topology.standby().map(|(node, member)| StandbyIncarnation {
            name: application_name(node),
            incarnation: member.incarnation,
        })
    }
}

/// A snapshot of a primary's view of its standby.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StandbyObservation {
    /// A counter that grows with the standby's progress; none while it is disconnected.
    pub(crate) progress: Option<u64>,
    /// Whether the standby has caught up.
    pub(crate) has_all: bool,
    /// Whether the standby's lag is so small that commits would wait only briefly for it.
    pub(crate) is_near: bool,
}

/// A primary's tracking of its synchronous standby across polls.
#[derive(Debug, Default)]
pub(crate) struct SyncStandbyTracker {
    /// The standby whose acknowledgement the primary's commits wait for.
    pub(crate) waits_for: Option<StandbyIncarnation>,
    /// Whether an in-sync declaration was sent to the catalog, and has not been withdrawn since.
    declared: bool,
    pub(crate) progress: Option<u64>,
    /// The last seen count of MariaDB's commits that completed without the standby's acknowledgement.
    pub(crate) alone: u64,
    /// When a poll last found the standby caught up or making progress.
    well_at: Option<Instant>,
    /// Whether the standby had caught up or made progress at the last poll.
    pub(crate) is_well: bool,
}

impl SyncStandbyTracker {
    /// Records the standby's replication progress, as the primary reports it at this poll.
    fn record_progress(&mut self, seen: StandbyObservation, now: Instant) {
        let came_further = seen.progress > self.progress;
        let was_well = std::mem::replace(&mut self.is_well, came_further || seen.has_all);
        if self.is_well || self.well_at.is_none() {
            self.well_at = Some(now);
        } else if was_well {
            self.well_at = self.well_at.max(now.checked_sub(UNSEEN_MAX));
        }
        self.progress = seen.progress.or(self.progress);
    }

    /// How long the standby has not answered.
    pub(crate) fn silent_for(&self, now: Instant) -> Duration {
        self.well_at
            .map_or(Duration::ZERO, |at| now.saturating_duration_since(at))
    }
}

impl LocalMember {
    /// Takes the next step of synchronous replication after a poll of the standby. Returns whether it took one.
    pub(crate) async fn reconcile_sync_replication(
        &mut self,
        assignment: &MemberAssignment,
        seen: StandbyObservation,
    ) -> Result<bool, ReconcileError> {
        let topology = &assignment.instance().topology;
        let standby = StandbyIncarnation::of(topology);
        let now = Instant::now();
        self.sync.record_progress(seen, now);
        // The engine may still wait for a replaced standby. That says nothing about whether the new standby is in sync.
        let waits_for_another = self.sync.waits_for.is_some() && self.sync.waits_for != standby;
        let facts = ObservedSyncReplicationState {
            in_sync: topology.in_sync,
            declared: self.sync.declared,
            waits: self.sync.waits_for.is_some(),
            wanted: assignment.wants_standby()
                && assignment.instance().order != Some(QueuedInstanceOperation::RenewStandby)
                && topology
                    .standby()
                    .is_some_and(|(node, _)| !topology.is_behind(node)),
            // Require the lease: synchronous replication ties the engine to it, so without one the engine would freeze at once.
            caught_up: seen.is_near && self.host.lease.is_held(),
            lost: waits_for_another || self.is_standby_lost(topology, seen, now).await?,
        };
        let step = decide_sync(facts);
        if step == PrimaryAgentSyncStep::Keep {
            return Ok(false);
        }
        tracing::info!(instance = %assignment.id(), ?step, "standby");
        match (step, standby) {
            (PrimaryAgentSyncStep::StartWaiting, Some(standby)) => {
                self.start_waiting(standby, topology.in_sync).await?;
            }
            (PrimaryAgentSyncStep::DeclareInSync, _) => {
                self.sync.declared = true;
                self.declare(assignment, true).await?;
            }
            (PrimaryAgentSyncStep::DeclareNotInSync, _) => {
                self.declare(assignment, false).await?;
                self.sync.declared = false;
            }
            (PrimaryAgentSyncStep::StopWaiting, _) => self.stop_waiting().await?,
            (PrimaryAgentSyncStep::StartWaiting | PrimaryAgentSyncStep::Keep, _) => {}
        }
        Ok(true)
    }

    async fn is_standby_lost(
        &self,
        topology: &InstanceTopology,
        seen: StandbyObservation,
        now: Instant,
    ) -> Result<bool, ReconcileError> {
        let left = self
            .host
            .config
            .standby_loss
            .saturating_sub(self.sync.silent_for(now));
        let may_have_ended =
            seen.progress.is_none() && self.sync.waits_for.is_some() && left <= SLOW_ANSWER;
        if let Some((standby, _)) = topology
            .standby()
            .filter(|_| may_have_ended && !left.is_zero())
            && let Some(node) = self
                .host
                .catalog
                .view()
                .read::<NodeRecord>(standby.as_str())?
        {
            return Ok(refuses(node.record.address).await);
        }
        Ok(left.is_zero())
    }

    async fn start_waiting(
        &mut self,
        standby: StandbyIncarnation,
        is_promised: bool,
    ) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        // Tie the engine to the node's lease before the catalog can say that the standby may be promoted.
        engine.fence(true);
        engine
            .server
            .wait_for_standby(&standby.name, is_promised, BARRIER_TIMEOUT)
            .await?;
        self.sync.waits_for = Some(standby);
        Ok(())
    }

    async fn stop_waiting(&mut self) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        engine.server.go_on_alone(RELEASE_TIMEOUT).await?;
        self.sync.waits_for = None;
        engine.fence(false);
        Ok(())
    }

    /// Records whether the standby is in sync, and so may be promoted, if the topology is unchanged. False is written even if the
    /// catalog already has it, to fence an in-sync declaration that is still in flight.
    async fn declare(
        &self,
        assignment: &MemberAssignment,
        in_sync: bool,
    ) -> Result<(), ReconcileError> {
        let seen = assignment.instance().topology.clone();
        let node = self.host.config.node.clone();
        let (message, category) = if in_sync {
            (
                "The standby is in sync",
                quorate_rds::model::EventCategory::Recovery,
            )
        } else if assignment.instance().order == Some(QueuedInstanceOperation::RenewStandby) {
            (
                "The standby restarts with the new class or version: the primary continues without it",
                quorate_rds::model::EventCategory::Maintenance,
            )
        } else {
            (
                "The standby does not answer: the primary continues without it",
                quorate_rds::model::EventCategory::Notification,
            )
        };
        let reported = assignment
            .instance()
            .settings
            .multi_az
            .then_some((message, category));
        assignment
            .write(&self.host, reported, !in_sync, |instance| {
                let topology = &mut instance.topology;
                match seen.standby() {
                    Some((standby, member)) if in_sync => {
                        let incarnation = (standby, member.incarnation);
                        topology.declare_in_sync(&node, seen.epoch, incarnation);
                    }
                    _ => topology.withdraw_in_sync(seen.epoch),
                }
            })
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(flush: u64, head: u64) -> StandbyObservation {
        StandbyObservation {
            progress: Some(flush),
            has_all: flush >= head,
            is_near: true,
        }
    }

    #[test]
    fn a_standby_is_silent_from_when_it_last_came_further_or_had_all() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut watch = SyncStandbyTracker::default();
        watch.record_progress(seen(100, 100), at(0));
        watch.record_progress(seen(100, 100), at(5_000));
        assert_eq!(
            watch.silent_for(at(5_000)),
            Duration::ZERO,
            "idle is not silent"
        );
        watch.record_progress(seen(150, 200), at(6_000));
        watch.record_progress(seen(150, 300), at(6_200));
        watch.record_progress(seen(150, 300), at(7_000));
        assert_eq!(watch.silent_for(at(7_500)), Duration::from_millis(1_500));
        watch.record_progress(StandbyObservation::default(), at(8_000));
        assert_eq!(watch.silent_for(at(8_000)), Duration::from_secs(2));
        watch.record_progress(seen(300, 300), at(9_000));
        watch.record_progress(seen(300, 400), at(11_000));
        assert_eq!(
            watch.silent_for(at(11_000)),
            UNSEEN_MAX,
            "time between two polls is not all silence"
        );
    }
}
