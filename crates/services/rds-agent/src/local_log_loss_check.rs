//! Finds out whether a copy would recover short, before an engine starts on it (`decide::log_completeness_check`).
//!
//! It is too late afterwards: recovery ends at the first bad record, and the engine then writes new log over the rest.

use quorate_engines::ScrubOrRebuildRequest;
use quorate_integrity::{CheckpointLossCheckDepth, FirstBadPage};
use quorate_rds::decide::log_completeness_check::{
    IncompleteLogEvidence, LogCompletenessEvidence, decide_shortfall, is_mended_from_archive,
};
use quorate_rds::decide::member::{MemberStep, MemberStepInputs};
use quorate_rds::model::{CopyDataLossEvidence, EventCategory};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// Verifies the log and the files if `step` would start an engine on it. Returns true if the copy is short, and the step must
    /// not be taken.
    pub(crate) async fn recovers_short(
        &self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        step: &MemberStep,
    ) -> Result<bool, ReconcileError> {
        let starts = matches!(
            step,
            MemberStep::StartLeader
                | MemberStep::StartFollower(_)
                | MemberStep::Realign(_)
                | MemberStep::Resume
        );
        if !starts || self.engine.is_some() || self.starts.is_backing_off(assignment) {
            return Ok(false);
        }
        let why = match self.log_shortfall(assignment, facts, step).await? {
            Some(shortfall) => Some(shortfall.to_string()),
            None => self
                .first_lost_file(assignment, CheckpointLossCheckDepth::Pages)
                .await
                .map(|bad| bad.to_string()),
        };
        if let Some(why) = &why {
            self.give_up_copy(assignment, facts.is_replica, why).await?;
        }
        Ok(why.is_some())
    }

    /// A check that fails proves nothing: the engine then fails on that file, or does without it.
    pub(crate) async fn first_lost_file(
        &self,
        assignment: &MemberAssignment,
        check: CheckpointLossCheckDepth,
    ) -> Option<FirstBadPage> {
        let lost = assignment
            .engine()
            .lost_files(self, assignment, check)
            .await;
        let lost = lost.inspect_err(|error| tracing::warn!(instance = %assignment.id(), %error, "a copy's files were not verified"));
        lost.ok()?.into_iter().next()
    }

    /// Why the log would recover short, unless the archive mends it.
    async fn log_shortfall(
        &self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        step: &MemberStep,
    ) -> Result<Option<IncompleteLogEvidence>, ReconcileError> {
        let found = self.recovery_facts(assignment, facts, step).await;
        let Some(shortfall) = decide_shortfall(found) else {
            return Ok(None);
        };
        if !is_mended_from_archive(found) || !self.mend_log(assignment, found).await? {
            return Ok(Some(shortfall));
        }
        let left = decide_shortfall(self.recovery_facts(assignment, facts, step).await);
        if left.is_none() {
            let zone = self.host.config.node.zone();
            let message = format!(
                "The copy in {zone} was damaged, and is mended from the archive: {shortfall}"
            );
            assignment
                .emit_event(&self.host, &message, EventCategory::Recovery)
                .await?;
        }
        Ok(left)
    }

    async fn recovery_facts(
        &self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        step: &MemberStep,
    ) -> LogCompletenessEvidence {
        // A log that cannot be read proves nothing. The engine's own start then fails on it, or understands it.
        let unknown = |error: ReconcileError| {
            tracing::warn!(instance = %assignment.id(), %error, "a log cannot be compared before its engine's start");
        };
        let topology = &assignment.instance().topology;
        let scan = assignment.engine().scan_log(self, assignment).await;
        let mut found = LogCompletenessEvidence {
            scan: scan.map_err(unknown).ok().flatten(),
            flushed: self.paths.flushed_position(),
            lacks_received: assignment
                .engine()
                .lacks_received_log(self)
                .await
                .map_err(unknown)
                == Ok(true),
            has_other_copy: !facts.leads
                || topology.in_sync
                || topology.intact_predecessor().is_some(),
            ..LogCompletenessEvidence::default()
        };
        // An engine that this agent has just stopped cleanly has lost nothing, and clients wait.
        if *step == MemberStep::StartLeader && topology.is_serving() && self.restarts_as.is_some() {
            let archive = self.is_behind_archive(assignment, found.scan).await;
            found.is_behind_archive = archive.map_err(unknown) == Ok(true);
            let standby = self.is_behind_standby(assignment, found.scan).await;
            found.is_behind_standby = standby.map_err(unknown) == Ok(true);
        }
        found
    }

    /// Fills the log up from the archive. Returns whether it has changed.
    async fn mend_log(
        &self,
        assignment: &MemberAssignment,
        found: LogCompletenessEvidence,
    ) -> Result<bool, ReconcileError> {
        let (Some(scan), Some(marker), Some(backup)) = (found.scan, self.marker()?, self.backup()?)
        else {
            return Ok(false);
        };
        // Another epoch's log may have other records at the same positions.
        let archiver = backup.record.archiver.as_ref();
        let is_same_log = marker.resource == self.resource_id
            && archiver.is_some_and(|it| it.epoch == marker.epoch);
        let Some(chain) = quorate_backup::open_chain(&backup.record.chains).filter(|_| is_same_log)
        else {
            return Ok(false);
        };
        match assignment
            .engine()
            .mend_log(self, assignment, &chain.runs, scan.end)
            .await
        {
            Err(error) if found.has_other_copy => {
                tracing::warn!(instance = %assignment.id(), %error, "a log was not mended from the archive");
                Ok(false)
            }
            mended => mended,
        }
    }

    /// Records that this copy is damaged. Another copy then leads, or this one is rebuilt, or a user decides.
    pub(crate) async fn give_up_copy(
        &self,
        assignment: &MemberAssignment,
        is_replica: bool,
        why: &str,
    ) -> Result<(), ReconcileError> {
        let node = &self.host.config.node;
        tracing::warn!(instance = %assignment.id(), why, "a copy is damaged");
        let message = format!("The copy in {} is damaged: {why}", node.zone());
        if is_replica {
            assignment
                .emit_event(&self.host, &message, EventCategory::Failure)
                .await?;
            return Ok(self
                .paths
                .ask_for(ScrubOrRebuildRequest::Rebuild, &self.host.account)?);
        }
        let event = Some((message.as_str(), EventCategory::Failure));
        assignment
            .change(&self.host, event, |instance| {
                instance
                    .topology
                    .fall_behind(node, CopyDataLossEvidence::Log);
                instance.drop_reboot_if_behind();
            })
            .await?;
        // The catalog has the loss now. If a user accepts it, the copy must be able to start.
        Ok(self.paths.forget_flushed()?)
    }

    /// Lets another copy lead if there is one, because this primary's engine does not start. Returns whether it did.
    pub(crate) async fn yield_to_other_copy(
        &self,
        assignment: &MemberAssignment,
        why: &str,
    ) -> Result<bool, ReconcileError> {
        let topology = &assignment.instance().topology;
        let has_followed = self
            .marker()?
            .is_some_and(|marker| marker.epoch < topology.epoch);
        let can_yield = if topology.in_sync {
            // Without the standby's word, giving up would only turn a fault that may pass into a wait for another host.
            self.standby_end(assignment).await?.is_some()
        } else {
            has_followed && topology.intact_predecessor().is_some()
        };
        if can_yield {
            self.give_up_copy(
                assignment,
                false,
                &format!("its engine does not start: {why}"),
            )
            .await?;
        }
        Ok(can_yield)
    }
}
