//! Monitors the standby of a MySQL or MariaDB primary.

use quorate_mysql::{
    REPLICATION_USER, RunningMysql, SemiSyncStatus, admit_standby, commit_once, listen_to_standby,
    standby_state, standby_user,
};
use quorate_rds::model::QueuedInstanceOperation;
use quorate_region::EngineCertificateIssuer;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::sync_replication::StandbyObservation;

impl LocalMember {
    /// Polls the standby, and takes the next step of synchronous replication. Returns whether it took one.
    pub(crate) async fn keep_mysql_in_step(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<bool, ReconcileError> {
        let topology = &assignment.instance().topology;
        let copy = topology
            .standby()
            .and_then(|(node, _)| assignment.instance().copy_name(node));
        let state = standby_state(server).await?;
        // Create the standby's replication account only while commits do not wait for the standby, which cannot connect without it.
        if let Some(copy) =
            copy.filter(|_| self.sync.waits_for.is_none() && assignment.wants_standby())
            && !topology.in_sync
        {
            let subject = EngineCertificateIssuer::client_subject(REPLICATION_USER);
            if admit_standby(server, &standby_user(&copy), &subject).await? {
                return Ok(true);
            }
            if state.connected
                && assignment.instance().order != Some(QueuedInstanceOperation::RenewStandby)
            {
                listen_to_standby(server).await?;
            }
        }
        if self.sync.waits_for.is_some() && state.alone != self.sync.alone {
            commit_once(server).await?;
            self.sync.alone = state.alone;
        }
        let seen = StandbyObservation::mysql_standby_status(state, self.sync.progress);
        self.reconcile_sync_replication(assignment, seen).await
    }
}

impl StandbyObservation {
    /// The standby's state as the MySQL primary reports it. `answered` is the count of semi-sync acknowledgements at the last poll.
    fn mysql_standby_status(state: SemiSyncStatus, answered: Option<u64>) -> StandbyObservation {
        StandbyObservation {
            progress: state.connected.then_some(state.answers),
            has_all: state.connected && !state.awaited,
            is_near: state.connected && answered.is_some_and(|before| state.answers > before),
        }
    }
}
