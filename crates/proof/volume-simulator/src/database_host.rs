//! A simulated database host: a process that opens the volume and writes it, until another one takes over.

use quorate_volume::protocol::GroupIndex;

use crate::message::MessageBody;
use crate::recovery_driver::RecoveryDriver;
use crate::shared_state::SimulationState;
use crate::writer_session::WriterSession;

#[derive(Debug, Default)]
pub(crate) enum DatabaseHostPhase {
    #[default]
    Idle,
    Opening(RecoveryDriver),
    Writing(Box<WriterSession>),
}

#[derive(Debug, Default)]
pub(crate) struct SimulatedDatabaseHost {
    pub(crate) role: DatabaseHostPhase,
    /// The process is paused until this time; incoming messages are handled afterwards.
    pub(crate) paused_until: u64,
}

impl SimulatedDatabaseHost {
    pub(crate) fn open(&mut self, stage: &mut SimulationState) {
        self.role = DatabaseHostPhase::Opening(RecoveryDriver::begin(stage));
    }

    pub(crate) fn session(&self) -> Option<&WriterSession> {
        match &self.role {
            DatabaseHostPhase::Writing(session) => Some(session),
            DatabaseHostPhase::Idle | DatabaseHostPhase::Opening(_) => None,
        }
    }

    /// Whether this simulated host is opening or writing the volume at the catalog's latest epoch.
    pub(crate) fn is_last(&self, stage: &SimulationState) -> bool {
        let epoch = match &self.role {
            DatabaseHostPhase::Idle => return false,
            DatabaseHostPhase::Opening(opener) => opener.epoch,
            DatabaseHostPhase::Writing(session) => session.epoch(),
        };
        epoch == stage.catalog.epoch
    }

    pub(crate) fn tick(&mut self, stage: &mut SimulationState) {
        let is_last = self.is_last(stage);
        let hears = stage.is_quiet || stage.chance.percent(2);
        match &mut self.role {
            DatabaseHostPhase::Idle => {}
            DatabaseHostPhase::Opening(opener) => {
                if opener.has_failed(stage.now) {
                    if is_last || (!stage.is_quiet && stage.chance.percent(50)) {
                        self.open(stage);
                    } else {
                        self.role = DatabaseHostPhase::Idle;
                    }
                    return;
                }
                opener.ask(stage);
            }
            DatabaseHostPhase::Writing(session) => {
                if session.is_fenced || (!is_last && hears) {
                    stage.counts.fenced += 1;
                    let epoch = session.epoch();
                    stage.trace(|| format!("epoch {epoch} ends"));
                    self.role = DatabaseHostPhase::Idle;
                    return;
                }
                session.tick(stage);
            }
        }
    }

    /// Handles a message. Returns true if that made this host the writer.
    pub(crate) fn handle(&mut self, body: MessageBody, stage: &mut SimulationState) -> bool {
        match (&mut self.role, body) {
            (
                DatabaseHostPhase::Opening(opener),
                MessageBody::Sealed {
                    from,
                    epochs,
                    result,
                },
            ) => opener.sealed(from, epochs, result, stage),
            (DatabaseHostPhase::Opening(opener), MessageBody::Reached(reached)) => {
                opener.reached(reached)
            }
            (DatabaseHostPhase::Writing(session), MessageBody::Reached(reached)) => {
                session.reached(reached, stage);
            }
            _ => {}
        }
        let DatabaseHostPhase::Opening(opener) = &self.role else {
            return false;
        };
        let Some(writer) = opener.finished(stage) else {
            return false;
        };
        let keeps = stage.chance.percent(50);
        self.role = DatabaseHostPhase::Writing(Box::new(WriterSession::begin(writer, keeps)));
        true
    }

    /// Whether this host, as the latest epoch's writer, allows a protection group to drop the segment that is being replaced.
    pub(crate) fn allows_segment_drop(
        &self,
        group: GroupIndex,
        stage: &mut SimulationState,
    ) -> bool {
        let filled = !stage.rules.settles_unfilled;
        let Some(session) = self.session() else {
            return false;
        };
        let membership = session.allows_segment_drop(group, filled);
        membership.is_some_and(|of| stage.catalog.finish_replacement(group, session.epoch(), of))
    }
}
