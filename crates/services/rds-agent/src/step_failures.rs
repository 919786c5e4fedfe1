//! A step that keeps failing while the engine runs, as on a damaged table of the server's own. `starts` handles those without an engine.

use std::time::Duration;

use quorate_engines::EngineError;
use quorate_rds::decide::member::MemberStep;
use quorate_rds::model::EventCategory;
use tokio::time::Instant;

use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// Longer than the faults that pass by themselves.
const LASTING_AFTER: Duration = Duration::from_secs(20);

/// The failures since the last step that has succeeded, or since a promotion began.
#[derive(Debug)]
pub(crate) struct RepeatedStepFailure {
    since: Instant,
    is_reported: bool,
}

impl LocalMember {
    /// Hands a promotion that cannot end back to the former primary. Any other lasting failure gets an event.
    pub(crate) async fn note_step_failure(
        &mut self,
        error: &ReconcileError,
    ) -> Result<(), ReconcileError> {
        let (ReconcileError::Engine(cause), Some(_)) = (error, &self.engine) else {
            return Ok(());
        };
        let setback = self.setback.get_or_insert_with(|| RepeatedStepFailure {
            since: Instant::now(),
            is_reported: false,
        });
        if setback.since.elapsed() < LASTING_AFTER {
            return Ok(());
        }
        let is_news = !std::mem::replace(&mut setback.is_reported, true);
        let (assignment, why) = (self.assignment()?, error.reason());
        let is_refused = self.last_step == Some(MemberStep::Promote)
            && !matches!(cause, EngineError::Timeout { .. });
        // While the former primary's host is down, giving up would only turn a fault that may pass into a wait.
        if let Some(former) = assignment.instance().topology.intact_predecessor()
            && is_refused
            && self.answers(former).await
        {
            let why = format!("it cannot be promoted: {why}");
            return self.give_up_copy(&assignment, false, &why).await;
        }
        if is_news {
            let zone = self.host.config.node.zone();
            let message = format!("The upkeep of the copy in {zone} keeps failing: {why}");
            assignment
                .emit_event(&self.host, &message, EventCategory::Failure)
                .await?;
        }
        Ok(())
    }
}
