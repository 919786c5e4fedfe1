//! The agent's part in carrying logical replication slots through a failover (docs/design/multi-az.md).
//!
//! A failure here is logged, and does not abort the supervision pass. The recorded slots stay valid, and the rest of the pass keeps
//! commits going.

use quorate_base::Epoch;
use quorate_postgres::{RunningPostgres, SlotLostInFailover, SlotTakeover, SlotTakeoverOutcome};
use quorate_rds::model::{EventCategory, Instance};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// Identifies the primary and epoch that recorded the logical slots. Replicas and restored instances inherit that record with
/// their data, and must not use it.
fn author(instance: &Instance, epoch: Epoch) -> String {
    format!("{} at epoch {}", instance.resource_id, epoch.0)
}

impl LocalMember {
    /// Records the primary's logical replication slots, once per supervision round.
    pub(super) async fn record_logical_slots(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) {
        let Some(engine) = &mut self.engine else {
            return;
        };
        let topology = &assignment.instance().topology;
        let author = topology
            .standby()
            .map(|_| author(assignment.instance(), topology.epoch));
        if let Err(error) = engine
            .slot_recorder
            .save_if_needed(server, author.as_deref())
            .await
        {
            tracing::warn!(instance = %assignment.id(), %error, "logical replication slots could not be recorded for the standby");
        }
    }

    /// Makes a standby retain the WAL that the primary's logical replication slots need, once per supervision round.
    pub(super) async fn retain_for_logical_slots(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) {
        let Some(engine) = &mut self.engine else {
            return;
        };
        if let Err(error) = engine.slot_retention.retain_wal(server).await {
            tracing::warn!(instance = %assignment.id(), %error, "the standby could not keep the log for logical replication slots");
        }
    }
}

/// Gives a promoted server the former primary's logical replication slots, and names those that are lost in events.
pub(super) async fn restore_logical_slots(
    host: &NodeAgentContext,
    assignment: &MemberAssignment,
    server: &RunningPostgres,
    takeover: SlotTakeover,
) -> Result<(), ReconcileError> {
    const UNRECORDED: &str = "The former primary had not recorded its logical replication slots. If it had any, their \
                              consumers must create them again, and copy the data anew";
    let topology = &assignment.instance().topology;
    let before = author(
        assignment.instance(),
        Epoch(topology.epoch.0.saturating_sub(1)),
    );
    let messages = match takeover.finish(server, &before).await? {
        SlotTakeoverOutcome::AllBut(lost) => lost.iter().map(loss_message).collect(),
        SlotTakeoverOutcome::Unrecorded if topology.failover.is_some() => {
            vec![UNRECORDED.to_owned()]
        }
        SlotTakeoverOutcome::Unrecorded => Vec::new(),
    };
    for message in messages {
        assignment
            .emit_event(host, &message, EventCategory::Notification)
            .await?;
    }
    Ok(())
}

fn loss_message(SlotLostInFailover { name, why }: &SlotLostInFailover) -> String {
    format!(
        "The logical replication slot {name} was lost in the failover: {why}. Its consumer must create it again, and copy \
         the data anew"
    )
}
