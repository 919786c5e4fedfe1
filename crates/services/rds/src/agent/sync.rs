//! What the primary's agent notices of its standby, and the steps of waiting for it.

use std::time::Duration;

use tokio::time::Instant;

use quorate_engines::EngineError;
use quorate_engines::mysql::{
    REPLICATION_USER, RunningMysql, StandbyState, admit_standby, commit_once, go_on_alone,
    listen_to_standby, standby_state, standby_user, wait_for_standby,
};
use quorate_engines::postgres::{ReplicationPeer, WalPosition};
use quorate_region::EngineIssuer;

use crate::agent::driver::StepError;
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::server::Server;
use crate::agent::settings::application_name;
use crate::decide::sync::{CAUGHT_UP_BYTES, SyncFacts, SyncStep, decide_sync};
use crate::model::{Order, Topology};

/// Longest time that the barrier may take.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time until nobody waits any more.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// One life of a standby: a copy made afresh is another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StandbyLife {
    /// What PostgreSQL knows it by.
    pub(crate) name: String,
    incarnation: u32,
}

impl StandbyLife {
    /// The standby that a topology has, if it has one.
    pub(crate) fn of(topology: &Topology) -> Option<StandbyLife> {
        topology.standby().map(|(node, member)| StandbyLife {
            name: application_name(node),
            incarnation: member.incarnation,
        })
    }
}

/// What a primary sees of its standby at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Seen {
    /// Grows with what the standby has; none while it is away.
    progress: Option<u64>,
    /// Whether it has all that it should.
    has_all: bool,
    /// Whether waiting for it costs no more than a moment.
    is_near: bool,
}

impl Seen {
    /// `head` is the end of the primary's log.
    fn by_postgres(peer: Option<&ReplicationPeer>, head: WalPosition) -> Seen {
        let flushed = peer.and_then(|peer| peer.flush);
        let streams = peer.is_some_and(|peer| peer.state == "streaming");
        Seen {
            progress: flushed.map(|at| at.0),
            has_all: flushed.is_some_and(|at| at >= head),
            is_near: streams && flushed.is_some_and(|at| head.bytes_since(at) < CAUGHT_UP_BYTES),
        }
    }

    /// `answered` is how many answers had come when the primary last looked.
    fn by_mysql(state: StandbyState, answered: Option<u64>) -> Seen {
        Seen {
            progress: state.connected.then_some(state.answers),
            has_all: state.connected && !state.awaited,
            is_near: state.connected && answered.is_some_and(|before| state.answers > before),
        }
    }
}

/// The standby as it was last seen.
#[derive(Debug, Default)]
pub(crate) struct SyncWatch {
    /// Whom the engine waits for.
    pub(crate) waits_for: Option<StandbyLife>,
    /// "In sync" was sent to the catalog, and nothing that denies it was written since.
    declared: bool,
    progress: Option<u64>,
    /// Commits of a MariaDB that were not waited for to the end, as last seen.
    alone: u64,
    /// When it last had everything, or came further.
    well_at: Option<Instant>,
}

impl SyncWatch {
    /// Takes in what the primary sees of its standby.
    fn see(&mut self, seen: Seen, now: Instant) {
        let came_further = seen.progress > self.progress;
        if came_further || seen.has_all || self.well_at.is_none() {
            self.well_at = Some(now);
        }
        self.progress = seen.progress.or(self.progress);
    }

    /// How long the standby has not answered.
    pub(crate) fn silent_for(&self, now: Instant) -> Duration {
        self.well_at
            .map_or(Duration::ZERO, |at| now.saturating_duration_since(at))
    }
}

impl Member {
    /// Looks at a PostgreSQL's standby and takes the step that is due. True when one was taken.
    pub(crate) async fn keep_postgres_in_step(
        &mut self,
        look: &Look,
        peers: &[ReplicationPeer],
        head: WalPosition,
    ) -> Result<bool, StepError> {
        let standby = StandbyLife::of(&look.instance().topology);
        let peer = peers
            .iter()
            .find(|p| Some(&p.application_name) == standby.as_ref().map(|s| &s.name));
        self.keep_in_step(look, Seen::by_postgres(peer, head)).await
    }

    /// As `keep_postgres_in_step`, of a MariaDB.
    pub(crate) async fn keep_mysql_in_step(
        &mut self,
        look: &Look,
        server: &RunningMysql,
    ) -> Result<bool, StepError> {
        let topology = &look.instance().topology;
        let copy = topology
            .standby()
            .and_then(|(node, _)| look.instance().copy_name(node));
        let state = standby_state(server).await?;
        // Accounts are made by commits, which must not wait for the standby that they are for.
        if let Some(copy) = copy.filter(|_| self.sync.waits_for.is_none() && look.wants_standby())
            && !topology.in_sync
        {
            let subject = EngineIssuer::client_subject(REPLICATION_USER);
            if admit_standby(server, &standby_user(&copy), &subject).await? {
                return Ok(true);
            }
            if state.connected && look.instance().order != Some(Order::RenewStandby) {
                listen_to_standby(server).await?;
            }
        }
        if self.sync.waits_for.is_some() && state.alone != self.sync.alone {
            commit_once(server).await?;
            self.sync.alone = state.alone;
        }
        let seen = Seen::by_mysql(state, self.sync.progress);
        self.keep_in_step(look, seen).await
    }

    /// Takes the step that is due after a look at the standby. True when one was taken.
    async fn keep_in_step(&mut self, look: &Look, seen: Seen) -> Result<bool, StepError> {
        let topology = &look.instance().topology;
        let standby = StandbyLife::of(topology);
        let now = Instant::now();
        self.sync.see(seen, now);
        // Waiting for one standby says nothing of the one that took its place.
        let waits_for_another = self.sync.waits_for.is_some() && self.sync.waits_for != standby;
        let facts = SyncFacts {
            in_sync: topology.in_sync,
            declared: self.sync.declared,
            waits: self.sync.waits_for.is_some(),
            wanted: look.wants_standby()
                && look.instance().order != Some(Order::RenewStandby)
                && standby.is_some(),
            caught_up: seen.is_near,
            lost: waits_for_another || self.sync.silent_for(now) >= self.host.config.standby_loss,
        };
        let step = decide_sync(facts);
        if step == SyncStep::Keep {
            return Ok(false);
        }
        tracing::info!(instance = %look.id(), ?step, "standby");
        match (step, standby) {
            (SyncStep::StartWaiting, Some(standby)) => {
                self.start_waiting(standby, topology.in_sync).await?;
            }
            (SyncStep::DeclareInSync, _) => {
                self.sync.declared = true;
                self.declare(look, true).await?;
            }
            (SyncStep::DeclareNotInSync, _) => {
                self.declare(look, false).await?;
                self.sync.declared = false;
            }
            (SyncStep::StopWaiting, _) => self.stop_waiting().await?,
            (SyncStep::StartWaiting | SyncStep::Keep, _) => {}
        }
        Ok(true)
    }

    async fn start_waiting(
        &mut self,
        standby: StandbyLife,
        is_promised: bool,
    ) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        // Fenced before the catalog can say that the standby may be promoted.
        engine.fence(true);
        match &engine.server {
            Server::Postgres(server) => {
                server
                    .establish_sync_standby(&standby.name, BARRIER_TIMEOUT)
                    .await?;
            }
            Server::Mysql(server) => {
                let waits = wait_for_standby(server, BARRIER_TIMEOUT).await;
                if waits.is_err() && !is_promised {
                    go_on_alone(server).await?;
                }
                waits?;
            }
        }
        self.sync.waits_for = Some(standby);
        Ok(())
    }

    async fn stop_waiting(&mut self) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        match &engine.server {
            Server::Postgres(server) => server.release_sync_standby(RELEASE_TIMEOUT).await?,
            Server::Mysql(server) => go_on_alone(server).await?,
        }
        self.sync.waits_for = None;
        engine.fence(false);
        Ok(())
    }

    /// Writes whether the standby may be promoted, if the topology is still the one that was looked at. That it may not
    /// is written even when the catalog says so already: a declaration still on its way fails after that.
    async fn declare(&self, look: &Look, in_sync: bool) -> Result<(), StepError> {
        let seen = look.instance().topology.clone();
        let node = self.host.config.node.clone();
        let (message, category) = if in_sync {
            (
                "The standby is in sync",
                crate::model::EventCategory::Recovery,
            )
        } else if look.instance().order == Some(Order::RenewStandby) {
            (
                "The standby restarts with the new class or version: the primary continues without it",
                crate::model::EventCategory::Maintenance,
            )
        } else {
            (
                "The standby does not answer: the primary continues without it",
                crate::model::EventCategory::Notification,
            )
        };
        let told = look
            .instance()
            .settings
            .multi_az
            .then_some((message, category));
        look.write(&self.host, told, !in_sync, |instance| {
            let topology = &mut instance.topology;
            match seen.standby() {
                Some((standby, member)) if in_sync => {
                    let life = (standby, member.incarnation);
                    topology.declare_in_sync(&node, seen.epoch, life);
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

    fn seen(flush: u64, head: u64) -> Seen {
        Seen::by_postgres(Some(&peer(flush)), WalPosition(head))
    }

    fn peer(flush: u64) -> ReplicationPeer {
        ReplicationPeer {
            application_name: String::from("b"),
            pid: 1,
            state: String::from("streaming"),
            sync_state: String::from("sync"),
            sent: None,
            write: None,
            flush: Some(WalPosition(flush)),
            replay: None,
            reply_age: None,
        }
    }

    #[test]
    fn a_standby_is_silent_from_when_it_last_came_further_or_had_all() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut watch = SyncWatch::default();
        watch.see(seen(100, 100), at(0));
        watch.see(seen(100, 100), at(5_000));
        assert_eq!(
            watch.silent_for(at(5_000)),
            Duration::ZERO,
            "idle is not silent"
        );
        watch.see(seen(150, 200), at(6_000));
        watch.see(seen(150, 300), at(7_000));
        assert_eq!(watch.silent_for(at(7_500)), Duration::from_millis(1_500));
        watch.see(Seen::by_postgres(None, WalPosition(300)), at(8_000));
        assert_eq!(watch.silent_for(at(8_000)), Duration::from_secs(2));
    }
}
