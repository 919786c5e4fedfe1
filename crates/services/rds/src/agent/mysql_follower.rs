//! A MySQL or MariaDB that follows: an instance's standby, or the engine of a read replica. It begins with what the agent of its source
//! puts into the archive for it, and follows the source's binary log by GTID from there.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_control::{Progress, Txn, retry};
use quorate_engines::EngineError;
use quorate_engines::mysql::{
    FollowState, RunningMysql, Source, Trouble, apply_received, apply_rest, follow, follow_state,
    keep_configuration, stand_alone, undo_unanswered,
};
use quorate_engines::postgres::{MemberMarker, MemberRole, StopMode};

use crate::agent::driver::StepError;
use crate::agent::leader::{has_no_room, has_no_room_to_lead};
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::server::Server;
use crate::agent::sync::SyncWatch;
use crate::api::resource_id;
use crate::catalogue::{Program, major_of};
use crate::clusters::model::SnapshotStatus;
use crate::decide::member::{MemberFacts, UpstreamFacts};
use crate::decide::stream::STREAM_TIMEOUT;
use crate::model::{EngineState, MemberReport, MemberState, Restore, Snapshot};

/// MariaDB's code for a place in the log that the source does not have, or not any more.
const NOT_THERE: u32 = 1236;
/// How long a promotion waits for what was received to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(600);

impl Member {
    /// Lays down what the source has, once that is in the archive. A copy that is there stays until then, and its engine may
    /// run on it.
    pub(super) async fn seed(
        &mut self,
        look: &Look,
        from: &UpstreamFacts,
    ) -> Result<Progress, StepError> {
        let source = match (&look.source, &look.instance().source) {
            (Some(source), Some(id)) => (id.as_str(), source),
            (None, Some(_)) => return Ok(Progress::Waiting),
            (_, None) => (look.id(), look.instance()),
        };
        let (own, others) = (&look.instance().settings, &source.1.settings);
        if major_of(&own.engine_version) != major_of(&others.engine_version) {
            return Err(StepError::Host(format!(
                "it cannot continue from its position, and it needs the data of {}, which has version {}: create another replica",
                source.0, others.engine_version
            )));
        }
        let catalog = &self.host.catalog;
        let taken_for = self.seeded(look);
        let id = format!("seed:{taken_for}");
        let Some(stored) = catalog.read::<Snapshot>(&id).await? else {
            let (name, source) = source;
            let resource = resource_id("dbsnapshot");
            let seed = Snapshot {
                replica: Some(taken_for),
                ..Snapshot::of(name, source, resource, UnixMillis::now())
            };
            catalog.commit(Txn::new().insert(&id, &seed)).await?;
            return Ok(Progress::Waiting);
        };
        match (stored.record.status, &stored.record.object) {
            (SnapshotStatus::Available, Some(object)) => {
                let restore = Restore {
                    snapshot: id.clone(),
                    object: object.clone(),
                    log: None,
                };
                let replaces = self.mysql_paths()?.holds_data();
                self.begin_with(look, from, &restore, replaces).await?;
                self.end_seed(&id).await?;
                Ok(Progress::Done)
            }
            (SnapshotStatus::Failed, _) => {
                // Another one is made once this is gone.
                self.end_seed(&id).await?;
                Err(StepError::Host(format!(
                    "the node of {} could not write its data to the archive: see that node's log",
                    source.0
                )))
            }
            _ => Ok(Progress::Waiting),
        }
    }

    /// What a seed is taken for: a replica, or one life of a standby.
    fn seeded(&self, look: &Look) -> String {
        let copy = look.instance().copy_name(&self.host.config.node);
        copy.filter(|_| look.instance().source.is_none())
            .unwrap_or_else(|| self.resource_id.clone())
    }

    /// Lays down a seed, in the place of another copy where that is there.
    async fn begin_with(
        &mut self,
        look: &Look,
        from: &UpstreamFacts,
        seed: &Restore,
        replaces: bool,
    ) -> Result<(), StepError> {
        self.prepare_folder()?;
        self.fetch(seed).await?;
        let role = if look.instance().source.is_some() {
            MemberRole::Replica
        } else {
            MemberRole::Standby
        };
        if !replaces {
            self.paths.take_image()?;
            return Ok(self.mark(look, &from.lineage, role)?);
        }
        // From here on the present copy promises nothing to anybody.
        self.end_engine(StopMode::Fast).await;
        let Some(incarnation) = self.begin_another_life(look).await? else {
            return Ok(self.paths.discard_image()?);
        };
        self.paths.take_image()?;
        let marker = MemberMarker {
            resource: from.lineage.resource_id.clone(),
            incarnation: incarnation.to_string(),
            epoch: from.lineage.epoch,
            role,
        };
        marker.write(&self.paths, &self.host.account)?;
        self.starts.came_up();
        Ok(())
    }

    /// Has a server that led follow the one that leads now. What nobody had answered for is undone as it starts; what it has
    /// beyond that its primary refuses (see `watch_mysql_stream`).
    pub(super) async fn return_to(
        &mut self,
        look: &Look,
        to: &UpstreamFacts,
    ) -> Result<(), StepError> {
        self.end_engine(StopMode::Fast).await;
        if look.instance().program() == Program::Mysql
            && let Err(error) = undo_unanswered(&self.mysql_paths()?, to.address).await
        {
            // It is made anew then, if it has anything to undo.
            tracing::warn!(instance = %look.id(), %error, "unacknowledged transactions could not be discarded: the server starts with its whole log");
        }
        match self.start_follower(look, Some(to.clone())).await {
            Err(StepError::Engine(error @ EngineError::ExitedEarly { .. })) => {
                // Only rows can be undone. The primary has all that anybody was told of.
                tracing::warn!(instance = %look.id(), %error, "a copy cannot be resynchronized: it is rebuilt");
                Ok(self.paths.remove_data()?)
            }
            Ok(()) => Ok(self.mark(look, &to.lineage, MemberRole::Standby)?),
            Err(error) => Err(error),
        }
    }

    async fn end_seed(&self, id: &str) -> Result<(), StepError> {
        let ended = retry(|| async {
            let seed = self.host.catalog.read::<Snapshot>(id).await?;
            // The controller removes what was taken for a life that is over.
            let Some(seed) = seed.filter(|s| s.record.status != SnapshotStatus::Deleting) else {
                return Ok(());
            };
            let gone = Snapshot {
                status: SnapshotStatus::Deleting,
                ..seed.record.clone()
            };
            let txn = Txn::new().replace(&seed, &gone);
            self.host.catalog.commit(txn).await.map(|_| ())
        });
        Ok(ended.await?)
    }

    /// One round: follow the right source, with the right parameters, and say how far behind.
    pub(super) async fn supervise_mysql_follower(
        &mut self,
        look: &Look,
        facts: &MemberFacts,
        server: &Arc<RunningMysql>,
    ) -> Result<Progress, StepError> {
        self.note_address(look, server.config().await.listen)
            .await?;
        let is_replica = facts.is_replica;
        if is_replica {
            // Replicas of its own begin with what it has. It may stand still for that, and answer nothing.
            self.keep_snapshots(look).await?;
            if self.taking.is_some() {
                return Ok(Progress::Steady);
            }
        }
        let state = follow_state(server).await?;
        let streaming = state.is_some_and(|state| state.streaming);
        self.storage_full = if is_replica {
            has_no_room(&self.paths.data())
        } else {
            has_no_room_to_lead(&self.paths.data())
        };
        self.watch_data(look).await;
        self.tell(MemberReport {
            engine: EngineState::Following,
            epoch: facts.own.epoch,
            streaming,
            lag_bytes: None,
            lag_ms: state.and_then(lag_ms),
            storage_full: self.storage_full,
            detail: trouble(state).or(self.starts.trouble.clone()),
            data: self.data_report(),
        });
        if let Some(upstream) = &facts.upstream
            && self.keep_source(look, server, upstream).await?
        {
            return Ok(Progress::Done);
        }
        if !is_replica && cannot_apply(state) {
            // Nobody may count on what it receives: it answers no more, and the primary goes on without it.
            apply_received(server).await?;
        }
        self.set_state(look, MemberState::Running, None).await?;
        if is_replica {
            if self.open_replica(look).await? || self.keep_version(look).await? {
                return Ok(Progress::Done);
            }
            let own = Server::Mysql(server.clone());
            if self.keep_upgrade(look, &own).await?
                || self.keep_mysql_parameters(look, server).await?
            {
                return Ok(Progress::Done);
            }
            self.keep_audit(look, server).await?;
            keep_configuration(server).await?;
        } else {
            self.give_mysql_parameters(look, server).await?;
        }
        let is_hopeless = matches!(
            state.and_then(|state| state.trouble),
            Some(Trouble::Applying(_) | Trouble::Receiving(NOT_THERE))
        );
        self.watch_mysql_stream(look, facts, streaming, is_hopeless)
            .await
    }

    /// Has the server follow its source where that is now. True while something is left to do for that.
    async fn keep_source(
        &mut self,
        look: &Look,
        server: &RunningMysql,
        upstream: &UpstreamFacts,
    ) -> Result<bool, StepError> {
        let own = &self.host.config.node;
        let standby = look.instance().topology.standby();
        let copy =
            standby.and_then(|(node, _)| look.instance().copy_name(node).filter(|_| node == own));
        let source = match copy {
            Some(copy) => Source::of_standby(upstream.address, &copy),
            None => Source::new(upstream.address),
        };
        let Some(engine) = self.engine.as_mut() else {
            return Ok(true);
        };
        if engine.follows.as_ref() == Some(&source) {
            return Ok(false);
        }
        if apply_received(server).await? {
            if look.instance().topology.is_promotable(own)
                && cannot_apply(follow_state(server).await?)
            {
                // To follow anew would forget what it has answered for. Its primary gives it up first.
                return Ok(false);
            }
            follow(server, &source).await?;
            engine.follows = Some(source);
        }
        self.stream.started();
        Ok(true)
    }

    /// Has a follower begin anew that cannot go on from where it is. Its copy stays until the source has given another.
    pub(super) async fn watch_mysql_stream(
        &mut self,
        look: &Look,
        facts: &MemberFacts,
        streaming: bool,
        is_hopeless: bool,
    ) -> Result<Progress, StepError> {
        let upstream = facts.upstream.as_ref();
        let (streams, silent_for) = self
            .stream
            .look(streaming, upstream.is_some(), Instant::now());
        let Some(upstream) = upstream.filter(|_| !streams) else {
            return Ok(Progress::Steady);
        };
        if is_hopeless
            && silent_for >= STREAM_TIMEOUT
            && !look
                .instance()
                .topology
                .is_promotable(&self.host.config.node)
        {
            return self.seed(look, upstream).await;
        }
        Ok(Progress::Waiting)
    }

    /// Has a follower apply what it received, and lead.
    pub(super) async fn promote_mysql(
        &mut self,
        look: &Look,
        facts: &MemberFacts,
        server: &RunningMysql,
    ) -> Result<(), StepError> {
        let was_standby =
            MemberMarker::read(&self.paths)?.is_some_and(|m| m.role == MemberRole::Standby);
        apply_rest(server, APPLY_TIMEOUT).await?;
        if was_standby && cannot_apply(follow_state(server).await?) {
            // Somebody was told of what it lacks.
            let why = "it cannot apply what it has received: see its log";
            return Err(StepError::Host(why.to_owned()));
        }
        stand_alone(server).await?;
        server.lead().await?;
        self.know_data(look).await;
        self.keep_mysql_writes(look, server).await?;
        if let Some(engine) = self.engine.as_mut() {
            engine.leads = true;
            engine.follows = None;
        }
        self.sync = SyncWatch::default();
        // Accounts came with the copy.
        self.bootstrapped = true;
        Ok(self.mark(look, &facts.own, MemberRole::Primary)?)
    }
}

/// Whether it has received what it cannot apply.
fn cannot_apply(state: Option<FollowState>) -> bool {
    let trouble = state.and_then(|state| state.trouble);
    matches!(trouble, Some(Trouble::Applying(_)))
}

fn lag_ms(state: FollowState) -> Option<u64> {
    if state.streaming && state.caught_up {
        return Some(0);
    }
    state.seconds.map(|seconds| seconds * 1_000)
}

fn trouble(state: Option<FollowState>) -> Option<String> {
    let trouble = state?.trouble?;
    Some(format!("it does not follow its source: error {trouble:?}"))
}
