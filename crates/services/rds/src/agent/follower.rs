//! Looking after an engine that follows: a standby, or the engine of a read replica.

use quorate_control::Progress;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_engines::postgres::{RunningPostgres, follower_lag, pending_restart};

use crate::agent::driver::StepError;
use crate::agent::fresh::Tries;
use crate::agent::leader::{has_no_room_to_lead, keep_slots};
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::server::Server;
use crate::decide::member::{MemberFacts, UpstreamFacts};
use crate::decide::renewal::{RenewalStep, decide_standby_renewal};
use crate::decide::stream::{FreshCopy, StreamFacts, StreamStep, decide_stream};
use crate::model::{
    EngineState, MemberReport, MemberState, Order, ParametersApplied, Role, Takeover,
};
use crate::parameters::falls_short;

impl Member {
    /// One round: follow the right upstream, with the right parameters, and say how far behind.
    pub(crate) async fn supervise_follower(
        &mut self,
        look: &Look,
        facts: &MemberFacts,
    ) -> Result<Progress, StepError> {
        if self.restart_reader(look).await? || self.renew_standby(look, facts).await? {
            return Ok(Progress::Done);
        }
        let server = match self.engine.as_ref().map(|engine| engine.server.clone()) {
            Some(Server::Postgres(server)) => server,
            Some(Server::Mysql(server)) => {
                return self.supervise_mysql_follower(look, facts, &server).await;
            }
            None => return Ok(Progress::Done),
        };
        self.note_address(look, server.config().await.listen)
            .await?;
        let admin = server.admin().await?;
        let lag = follower_lag(&admin).await?;
        let streaming = lag.is_some_and(|lag| lag.streaming);
        self.storage_full = has_no_room_to_lead(&self.paths.data());
        self.watch_data(look).await;
        self.tell(MemberReport {
            engine: EngineState::Following,
            epoch: facts.own.epoch,
            streaming,
            lag_bytes: lag.map(|lag| lag.bytes),
            lag_ms: lag.and_then(|lag| lag.seconds).map(millis),
            storage_full: self.storage_full,
            detail: self.tries.trouble.clone().or(self.starts.trouble.clone()),
            data: self.data_report(),
            takeover: Takeover::default(),
        });
        if let Some(upstream) = &facts.upstream
            && self.keep_upstream(look, &server, upstream).await?
        {
            return Ok(Progress::Done);
        }
        if lag.is_some_and(|lag| lag.paused) && self.is_outgrown(look, &server).await? {
            tracing::info!(instance = %look.id(), "the primary has higher limits than its follower: the follower restarts");
            self.restart(None).await?;
            return Ok(Progress::Done);
        }
        self.set_state(look, MemberState::Running, None).await?;
        let is_replica =
            look.instance().topology.role_of(&self.host.config.node) == Some(Role::Primary);
        if is_replica {
            if self.keep_replica(look, &server).await? {
                return Ok(Progress::Done);
            }
            keep_slots(&admin, &self.wanted_slots(look)).await?;
            if look.instance().upgrade.is_some() {
                // Its source stands still for a while, and is another one afterwards.
                return self.upgrade_replica(look).await;
            }
        } else {
            self.retain_for_logical_slots(look, &server).await;
            if self.keep_standby_parameters(look, &server).await? {
                return Ok(Progress::Done);
            }
        }
        self.watch_stream(look, facts, streaming).await
    }

    /// Has a standby take a new class or minor version. True when something was done.
    async fn renew_standby(&mut self, look: &Look, facts: &MemberFacts) -> Result<bool, StepError> {
        let instance = look.instance();
        let Some(engine) = self
            .engine
            .as_ref()
            .filter(|_| !facts.is_replica && facts.upstream.is_some())
        else {
            return Ok(false);
        };
        let settings = &instance.settings;
        let is_outdated =
            engine.class != settings.class || engine.version.is_outdated(&settings.engine_version);
        let (order, node) = (instance.order.as_ref(), &self.host.config.node);
        match decide_standby_renewal(&instance.topology, order, node, is_outdated) {
            RenewalStep::Keep => return Ok(false),
            RenewalStep::Restart => {
                self.tell_state(EngineState::Starting, facts, None);
                self.restart(None).await?;
            }
            RenewalStep::HandOver => {
                look.change(&self.host, None, |now| {
                    if now.order == instance.order && now.settings == *settings {
                        now.order = Some(Order::HandOver);
                    }
                })
                .await?;
            }
        }
        Ok(true)
    }

    /// Restarts a reader of a Multi-AZ DB cluster when a user has ordered it.
    async fn restart_reader(&mut self, look: &Look) -> Result<bool, StepError> {
        let zone = Some(self.host.config.node.zone());
        let form = look.instance().cluster.as_ref();
        if form.is_none_or(|form| form.restart != zone) {
            return Ok(false);
        }
        look.change(&self.host, None, |instance| {
            if let Some(form) = &mut instance.cluster {
                form.restart = None;
            }
        })
        .await?;
        self.restart(None).await?;
        Ok(true)
    }

    /// Points the engine at its upstream's present address. True when it had another.
    async fn keep_upstream(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
        facts: &UpstreamFacts,
    ) -> Result<bool, StepError> {
        let wanted = self.upstream(look.instance(), facts);
        let mut config = server.config().await;
        if config.upstream.as_ref() == Some(&wanted) {
            return Ok(false);
        }
        config.upstream = Some(wanted);
        server.reload(config).await?;
        Ok(true)
    }

    /// Whether the engine cannot go on, as its primary has been given more of something than it has. Started again it has as
    /// much.
    async fn is_outgrown(&self, look: &Look, server: &RunningPostgres) -> Result<bool, StepError> {
        let floors = self.tools(look)?.controldata().await?.floors;
        Ok(falls_short(&server.config().await.parameters, &floors))
    }

    /// A read replica's own instance: open its endpoint, take in its parameters, restart on order.
    async fn keep_replica(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, StepError> {
        let done = self.open_replica(look).await? || self.keep_version(look).await?;
        Ok(done || self.keep_parameters(look, server).await?)
    }

    /// Opens a read replica's endpoint; restarts its engine on order.
    pub(super) async fn open_replica(&mut self, look: &Look) -> Result<bool, StepError> {
        let instance = look.instance();
        let epoch = instance.topology.epoch;
        if !instance.topology.is_serving() || !instance.topology.is_followable() || self.rebooting {
            let digest = self
                .engine
                .as_ref()
                .map(|e| e.digest.clone())
                .unwrap_or_default();
            let rebooted = self.rebooting;
            let node = self.host.config.node.clone();
            look.change(&self.host, None, |instance| {
                if !instance.topology.serve(&node, epoch) {
                    return;
                }
                instance.topology.become_followable(epoch);
                if rebooted && instance.order == Some(Order::Reboot) {
                    instance.order = None;
                }
                instance.parameters_applied = ParametersApplied {
                    digest: digest.clone(),
                    pending_reboot: false,
                };
            })
            .await?;
            self.rebooting = false;
            return Ok(true);
        }
        if instance.order == Some(Order::Reboot) {
            self.restart(instance.order.as_ref()).await?;
            return Ok(true);
        }
        Ok(false)
    }

    /// A standby takes static parameters in when its primary runs with them.
    async fn keep_standby_parameters(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, StepError> {
        let digest = self.give_parameters(look, server).await?;
        let applied = &look.instance().parameters_applied;
        let primary_runs_with_them = applied.digest == digest && !applied.pending_reboot;
        if primary_runs_with_them && !pending_restart(&*server.admin().await?).await?.is_empty() {
            self.restart(None).await?;
            return Ok(true);
        }
        Ok(false)
    }

    /// Has a follower that gets no stream copied afresh, beside what it has. An engine that runs goes on meanwhile.
    pub(crate) async fn watch_stream(
        &mut self,
        look: &Look,
        facts: &MemberFacts,
        streaming: bool,
    ) -> Result<Progress, StepError> {
        let upstream = facts.upstream.as_ref();
        let now = Instant::now();
        let (streams, silent_for) = self.stream.look(streaming, upstream.is_some(), now);
        if streams || upstream.is_none() {
            self.tries = Tries::default();
        }
        let fresh = match self.fresh_copy(upstream.map(|u| &u.lineage)).await {
            Ok(fresh) => fresh,
            Err(e) => {
                self.note_no_copy(look, &e.into());
                FreshCopy::None
            }
        };
        let step = decide_stream(StreamFacts {
            streams,
            has_upstream: upstream.is_some(),
            silent_for,
            fresh,
        });
        match (step, upstream) {
            (StreamStep::Copy, Some(upstream)) if !self.tries.rests() => {
                tracing::warn!(instance = %look.id(), "the follower receives no stream: a fresh copy is made beside the current one");
                let version = &look.instance().settings.engine_version;
                if let Err(e) = self.begin_fresh(look, upstream, version) {
                    self.note_no_copy(look, &e);
                }
            }
            (StreamStep::Discard, _) => self.discard_fresh()?,
            (StreamStep::Take, _) => {
                self.take_fresh(look).await?;
                return Ok(Progress::Done);
            }
            _ => {}
        }
        Ok(if streams || upstream.is_none() {
            Progress::Steady
        } else {
            Progress::Waiting
        })
    }

    /// The copy that is there serves on.
    pub(super) fn note_no_copy(&mut self, look: &Look, error: &StepError) {
        tracing::warn!(instance = %look.id(), %error, "a fresh copy could not be made");
        self.tries.failed(error);
    }
}

fn millis(seconds: f64) -> u64 {
    // Lags are small and not negative; what does not fit is as good as the largest.
    Duration::try_from_secs_f64(seconds)
        .ok()
        .and_then(|lag| u64::try_from(lag.as_millis()).ok())
        .unwrap_or(u64::MAX)
}
