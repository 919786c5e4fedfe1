//! The driver of one member: looks, asks what is next, does it, until the member is gone.

use quorate_control::{Driven, Progress, QUEUED, Turn, Work};
use quorate_rds::agent::StepError;
use quorate_rds::clusters::model::ClusterStatus;
use quorate_rds::proxies::Interruption;

use crate::agent::engine::Stop;
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::decide::member::{MemberStep, decide_member};

impl Driven for Member {
    type Error = StepError;

    async fn look(&mut self) -> Result<Progress, StepError> {
        self.asleep
            .take_if(|look| !look.is_current(&self.host.base.catalog));
        if self.asleep.is_some() {
            return Ok(Progress::Asleep);
        }
        // A look that ends before its step gives up its place in the queue.
        let mut turn = self.turn.take();
        self.notice_exit();
        let Some(look) = Look::at(&self.host.base.catalog, &self.resource_id)? else {
            return self.leave_when_gone().await;
        };
        if look.member().node.as_ref() != Some(&self.host.base.config.node) {
            return self.leave_when_gone().await;
        }
        self.inputs = look.inputs();
        self.keep_folder(&look).await?;
        self.notice_opened(&look);
        let facts = self.facts(&look);
        let step = decide_member(&facts);
        if step == MemberStep::Restart && look.member().order.is_some() {
            let reboot = Interruption {
                reboot_of: Some(self.resource_id.clone()),
                ..Interruption::of_members(look.cluster(), [look.member()])
            };
            if !reboot.request(&self.host.base.catalog).await? {
                self.inputs.push(Interruption::inputs());
                return Ok(Progress::Waiting);
            }
        }
        // A writer's start is a failover, and readers come back with it.
        let work = (step == MemberStep::Initialize).then_some(Work::Build);
        if !self.host.base.turns.admits(&mut turn, work) {
            self.turn = turn;
            self.tell_waiting(&look, QUEUED);
            return Ok(Progress::Waiting);
        }
        if !matches!(step, MemberStep::Supervise | MemberStep::Upgrade) {
            // Something else has become of the data that it was for.
            self.upgrading = None;
        }
        if !matches!(
            step,
            MemberStep::Supervise | MemberStep::Upgrade | MemberStep::Pause | MemberStep::Wait(_)
        ) {
            tracing::info!(member = %look.name(), ?step, epoch = %facts.epoch, "member of a cluster");
        }
        if step == MemberStep::Supervise
            && let Err(error) = self.keep_capacity(&look).await
        {
            tracing::warn!(member = %look.name(), %error, "a serverless member was not measured");
        }
        let progress = self.perform(&look, step).await?;
        if progress == Progress::Steady {
            self.failing_since = None;
            let cluster = look.cluster();
            let needs_polls = cluster.scaling_of(look.member()).is_some()
                || cluster.followed().is_some()
                || cluster.settings.iam_authentication
                || self.succession.is_under_way();
            if cluster.status == ClusterStatus::Available && !needs_polls {
                return Ok(Progress::Idle);
            }
        }
        self.asleep = (progress == Progress::Asleep).then_some(look);
        Ok(progress)
    }

    fn inputs(&self) -> Vec<String> {
        self.inputs.clone()
    }

    async fn woken(&mut self, _after_failure: bool) {
        let server = self.server();
        let exited = async {
            match &server {
                Some(server) => drop(server.process().exited().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.mount_changed() => {}
            () = exited => {}
            () = Turn::comes_up(self.turn.as_ref()) => {}
            () = self.bell.notified() => {}
        }
    }

    async fn failed(&mut self, error: StepError) {
        tracing::warn!(resource = %self.resource_id, %error, "a step failed and will be retried");
        self.tell_trouble(error.to_string());
        self.note_failure(&error).await;
    }

    async fn end(mut self) {
        self.end_all(Stop::InOrder).await;
    }
}
