//! Monitors the standby of a MySQL or MariaDB primary.

use quorate_mysql::{
    REPLICATION_USER, RunningMysql, StandbyState, admit_standby, commit_once, listen_to_standby,
    standby_state, standby_user,
};
use quorate_rds::model::Order;
use quorate_region::EngineIssuer;

use crate::assignment::Assignment;
use crate::driver::StepError;
use crate::member::Member;
use crate::sync::Seen;

impl Member {
    /// Polls the standby, and takes the next step of synchronous replication. Returns whether it took one.
    pub(crate) async fn keep_mysql_in_step(
        &mut self,
        assignment: &Assignment,
        server: &RunningMysql,
    ) -> Result<bool, StepError> {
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
            let subject = EngineIssuer::client_subject(REPLICATION_USER);
            if admit_standby(server, &standby_user(&copy), &subject).await? {
                return Ok(true);
            }
            if state.connected && assignment.instance().order != Some(Order::RenewStandby) {
                listen_to_standby(server).await?;
            }
        }
        if self.sync.waits_for.is_some() && state.alone != self.sync.alone {
            commit_once(server).await?;
            self.sync.alone = state.alone;
        }
        let seen = Seen::by_mysql(state, self.sync.progress);
        self.keep_in_step(assignment, seen).await
    }
}

impl Seen {
    /// The standby's state as the MySQL primary reports it. `answered` is the count of semi-sync acknowledgements at the last poll.
    fn by_mysql(state: StandbyState, answered: Option<u64>) -> Seen {
        Seen {
            progress: state.connected.then_some(state.answers),
            has_all: state.connected && !state.awaited,
            is_near: state.connected && answered.is_some_and(|before| state.answers > before),
        }
    }
}
