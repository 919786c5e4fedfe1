//! Drives a new writer's recovery of the volume (`VolumeRecovery`): resends its requests, and starts over after a timeout.

use quorate_volume::protocol::{
    ProtectionGroupPageCounts, SealedSegmentReport, SegmentRecoveryRequest, SegmentRejection,
    TruncationHistory, VolumeEpoch, VolumeRecovery, WriterRequestEpochs, WriterStateMachine,
};

use crate::checks::{acknowledged_is_kept, log_is_complete, truncations_are_kept};
use crate::ground_truth::WriterAcknowledgement;
use crate::message::{MessageBody, SegmentAddress, SegmentProgressReply};
use crate::shared_state::SimulationState;

#[derive(Debug)]
pub(crate) struct RecoveryDriver {
    pub(crate) epoch: VolumeEpoch,
    opening: VolumeRecovery,
    gives_up: u64,
    is_decided: bool,
    /// Whether a segment refused this writer's recovery, for a stale epoch or a stale set of copies.
    is_refused: bool,
}

impl RecoveryDriver {
    pub(crate) fn begin(stage: &mut SimulationState) -> RecoveryDriver {
        let (epoch, groups) = stage.catalog.take_over();
        stage.counts.openings += 1;
        stage.trace(|| format!("epoch {epoch} begins"));
        RecoveryDriver {
            epoch,
            opening: VolumeRecovery::begin(
                epoch,
                ProtectionGroupPageCounts::even(stage.pages_per_group),
                groups,
            ),
            gives_up: stage.now + stage.chance.between(200, 1000),
            is_decided: false,
            is_refused: false,
        }
    }

    pub(crate) fn has_failed(&self, now: u64) -> bool {
        self.is_refused || now >= self.gives_up
    }

    pub(crate) fn ask(&mut self, stage: &mut SimulationState) {
        for (group, copy, wanted) in self.opening.wanted() {
            if !stage.chance.percent(50) {
                continue;
            }
            let to = SegmentAddress { group, copy };
            let body = match wanted {
                SegmentRecoveryRequest::Seal(epochs) => MessageBody::Seal { to, epochs },
                SegmentRecoveryRequest::Adopt(message) => MessageBody::Adopt { to, message },
            };
            stage.send(to, body);
        }
    }

    pub(crate) fn sealed(
        &mut self,
        from: SegmentAddress,
        epochs: WriterRequestEpochs,
        result: Result<SealedSegmentReport, SegmentRejection>,
        stage: &mut SimulationState,
    ) {
        if epochs.epoch != self.epoch {
            return;
        }
        match result {
            Ok(sealed) => self.opening.sealed(from.group, from.copy, sealed),
            Err(_) => self.is_refused = true,
        }
        if !self.is_decided {
            self.poll_decision(stage);
        }
    }

    fn poll_decision(&mut self, stage: &mut SimulationState) {
        let wanted = self.opening.wanted();
        let decided = wanted.into_iter().find_map(|(_, _, wanted)| match wanted {
            SegmentRecoveryRequest::Adopt(adopt) => Some(adopt.history),
            SegmentRecoveryRequest::Seal(_) => None,
        });
        let Some(history) = decided else { return };
        self.is_decided = true;
        stage.counts.decided += 1;
        stage.trace(|| format!("epoch {} decides {:?}", self.epoch, history.cuts()));
        for (epoch, lsn) in stage.ledger.acknowledged.clone() {
            let acknowledged = WriterAcknowledgement { epoch, lsn };
            let checked = acknowledged_is_kept(acknowledged, [(&self.epoch, &history)]);
            stage.check(checked);
        }
        stage.ledger.decided.insert(self.epoch, history);
        if stage.rules.writes_before_adoption {
            for (group, copy, wanted) in self.opening.wanted() {
                if let SegmentRecoveryRequest::Adopt(adopt) = wanted {
                    self.opening.adopted(group, copy, adopt.tail);
                }
            }
        }
    }

    pub(crate) fn reached(&mut self, reached: SegmentProgressReply) {
        if reached.epochs.epoch != self.epoch {
            return;
        }
        match reached.result {
            Ok(scl) => {
                let SegmentAddress { group, copy } = reached.from;
                self.opening.adopted(group, copy, scl);
            }
            Err(_) => self.is_refused = true,
        }
    }

    /// Returns the volume's new writer once its recovery has finished.
    pub(crate) fn finished(&self, stage: &mut SimulationState) -> Option<WriterStateMachine> {
        let writer = self.opening.finished()?;
        let history = writer.history().clone();
        stage.counts.recoveries += 1;
        stage.trace(|| format!("epoch {} writes from {}", self.epoch, writer.last().next()));
        // A recovery of a lower epoch may finish after one of a higher epoch, if it already had all its replies. So compare this
        // truncation history with those of both the previous and the next finished recovery.
        let before = stage.ledger.finished.range(..self.epoch).next_back();
        let before = before.map_or_else(TruncationHistory::default, |(_, history)| history.clone());
        let checked = truncations_are_kept(&before, &history);
        stage.check(checked);
        let after = stage.ledger.finished.range(self.epoch..).next();
        let checked = after.map_or(Ok(()), |(_, after)| truncations_are_kept(&history, after));
        stage.check(checked);
        let checked = log_is_complete(&history, &stage.ledger.made);
        stage.check(checked);
        stage.ledger.finished.insert(self.epoch, history);
        Some(writer)
    }
}
