//! Starting an engine that may refuse to.
//!
//! A parameter of the group that keeps the engine from starting is found by starting without it: the instance serves, and an
//! event says what is wrong. An engine that does not start for another reason is tried with growing pauses.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use quorate_engines::postgres::{PostgresServer, Upstream};
use quorate_engines::{EngineError, Limits};

use crate::agent::driver::StepError;
use crate::agent::look::Look;
use crate::agent::member::{Engine, Member, deadline};
use crate::agent::server::Server;
use crate::agent::versions::TakenVersion;
use crate::catalogue::find_class;
use crate::model::{EventCategory, Instance, MemberState, Order, ParameterGroup, Role};
use crate::parameters::{WantedParameters, host_memory_bytes};

/// How long an engine may take to recover and accept connections.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(600);
/// First and longest pause between two tries.
const REST_MIN: Duration = Duration::from_millis(250);
const REST_MAX: Duration = Duration::from_secs(60);
/// How long an engine may fail to come up before the instance has failed: a full disk or a taken port may pass.
const FAILED_AFTER: Duration = Duration::from_secs(8);
/// Parameters that are left out one at a time; after that all of them at once.
const SUSPECTS_MAX: usize = 12;

/// What is remembered of an engine that does not come up, or only without some parameters.
#[derive(Debug, Default)]
pub(crate) struct Starts {
    /// What was tried: another wish is tried at once.
    tried: String,
    since: Option<Instant>,
    pause: Duration,
    rest_until: Option<Instant>,
    /// What was asked for when parameters were last left out one by one, and those without which the engine starts.
    searched: String,
    withheld: BTreeSet<String>,
    /// What is wrong with them.
    pub(crate) trouble: Option<String>,
}

/// What an engine is started for.
pub(crate) struct Start {
    pub(crate) listen: SocketAddr,
    /// Whom it follows; none when it leads.
    pub(crate) upstream: Option<Upstream>,
    /// The follower that its commits wait for.
    pub(crate) waits_for: Option<String>,
    /// Whether it may only run while the node holds its lease.
    pub(crate) fenced: bool,
}

impl Starts {
    /// Whether the next try is not due yet.
    pub(crate) fn rests(&self, look: &Look) -> bool {
        let is_due = self.rest_until.is_none_or(|until| Instant::now() >= until);
        !is_due && self.tried == wish(look.instance(), look.group.as_ref())
    }

    fn failed(&mut self, wish: String) -> Duration {
        let now = Instant::now();
        if self.tried != wish {
            self.pause = Duration::ZERO;
        }
        self.tried = wish;
        self.pause = (self.pause * 2).clamp(REST_MIN, REST_MAX);
        self.rest_until = Some(now + self.pause);
        now.saturating_duration_since(*self.since.get_or_insert(now))
    }

    /// What did not start is not there any more, or has started.
    pub(crate) fn came_up(&mut self) {
        self.since = None;
        self.rest_until = None;
        self.pause = Duration::ZERO;
    }
}

/// What a start hangs on that users can change.
fn wish(instance: &Instance, group: Option<&ParameterGroup>) -> String {
    let digest = WantedParameters::of(instance, group).map(|wanted| wanted.digest());
    let settings = &instance.settings;
    format!(
        "{} {} {:?} {:?}",
        settings.engine_version, settings.class, instance.order, digest
    )
}

impl Member {
    /// Starts the engine, if need be without the parameters that keep it from starting.
    pub(crate) async fn start(&mut self, look: &Look, start: &Start) -> Result<(), StepError> {
        let digest = look.wanted()?.digest();
        if self.starts.searched != digest {
            self.starts.withheld.clear();
            self.starts.trouble = None;
        }
        let without = self.starts.withheld.clone();
        let engine = match self.launch(look, start, &without).await {
            Err(error) if is_refusal(&error) && self.starts.searched != digest => {
                let found = self.launch_without(look, start, error).await;
                // A search that was cut short, or that had nothing to find, is made again at the next refusal.
                if found
                    .as_ref()
                    .map_or_else(is_refusal, |_| !self.starts.withheld.is_empty())
                {
                    self.starts.searched = digest;
                }
                found?
            }
            launched => launched?,
        };
        self.starts.came_up();
        let instance = look.instance();
        // Each start may be with another C library: also one after a stop or for a minor version, where it serves on as before.
        if engine.leads && !instance.program().is_mysql() && instance.credentials_applied.is_some()
        {
            engine
                .server
                .keep_up_if_it_can(&instance.settings.master_username)
                .await;
        }
        self.adopt(engine);
        Ok(())
    }

    async fn launch(
        &self,
        look: &Look,
        start: &Start,
        without: &BTreeSet<String>,
    ) -> Result<Engine, StepError> {
        let instance = look.instance();
        if instance.program().is_mysql() {
            return self.launch_mysql(look, start, without).await;
        }
        // The digest tells what was asked for: what is left out of it is not asked for again.
        let digest = look.wanted()?.digest();
        let mut wanted = look.wanted_without(without)?;
        wanted.fit_to_host(host_memory_bytes(), look.group.as_ref());
        let leads = start.upstream.is_none();
        if !leads {
            wanted.raise_to(&self.tools(look)?.controldata().await?.floors);
        } else if self.paths.may_have_prepared() {
            // No server starts without room for them, and a restored instance has the default parameter group.
            let mut floors = self.tools(look)?.controldata().await?.floors;
            floors.retain(|name, floor| name == "max_prepared_transactions" && *floor > 0);
            wanted.raise_to(&floors);
        }
        let mut config = self.configuration(
            instance,
            &wanted,
            start.listen,
            start.upstream.clone(),
            start.waits_for.clone(),
        );
        self.data.restrict(&mut config.parameters);
        let recorded = &instance.settings.engine_version;
        let host = self.host.postgres_now(recorded).await?;
        let version = TakenVersion::new(recorded, &host.install.version().to_string());
        let server = PostgresServer::new(host, self.paths.clone(), limits(instance));
        let lease = &self.host.lease;
        let until = start.fenced.then(|| deadline(*lease.watch().borrow()));
        let running = server.launch(config, until).await?;
        let server = Server::Postgres(Arc::new(running));
        let mut engine = Engine::new(
            server,
            leads,
            digest,
            version,
            &instance.settings.class,
            start.fenced,
            lease,
        );
        engine.reads_only = self.data.is_used_up;
        if let Err(e) = engine.server.wait_ready(START_TIMEOUT).await {
            engine.server.process().kill().await;
            return Err(e.into());
        }
        Ok(engine)
    }

    /// Starts the engine without the first parameter of the group that lets it; else without all of them. `refused` is how
    /// it ended with all.
    async fn launch_without(
        &mut self,
        look: &Look,
        start: &Start,
        refused: StepError,
    ) -> Result<Engine, StepError> {
        let reason = refused.reason();
        let suspects = look
            .group
            .as_ref()
            .map_or_else(Vec::new, |group| suspects(group, &refused.to_string()));
        let singly = suspects.iter().take(SUSPECTS_MAX);
        let mut tries: Vec<BTreeSet<String>> = singly.map(|name| [name.clone()].into()).collect();
        if !suspects.is_empty() {
            // An engine that was killed as it started would start without any one of them, and also with all.
            tries.insert(0, BTreeSet::new());
        }
        if suspects.len() > 1 {
            tries.push(suspects.into_iter().collect());
        }
        for without in tries {
            match self.launch(look, start, &without).await {
                Ok(engine) if without.is_empty() => return Ok(engine),
                Ok(engine) => {
                    self.withhold(look, without, &reason).await?;
                    return Ok(engine);
                }
                Err(e) if is_refusal(&e) => {}
                Err(e) => return Err(e),
            }
        }
        Err(refused)
    }

    async fn withhold(
        &mut self,
        look: &Look,
        names: BTreeSet<String>,
        reason: &str,
    ) -> Result<(), StepError> {
        let list = names.iter().cloned().collect::<Vec<_>>().join(", ");
        let trouble = format!(
            "The DB instance has invalid parameters. The engine does not start with {list} as set in its parameter \
             group, and runs without these settings: {reason}"
        );
        tracing::warn!(instance = %look.id(), %trouble, "parameters are left out");
        if self.speaks_for(look) {
            look.tell(&self.host, &trouble, EventCategory::Failure)
                .await?;
        }
        self.starts.withheld = names;
        self.starts.trouble = Some(trouble);
        Ok(())
    }

    /// A standby that does not start with a new class or version cannot take over: the primary restarts in place.
    async fn give_up_renewal(&self, look: &Look) -> Result<(), StepError> {
        if look.instance().order != Some(Order::RenewStandby) {
            return Ok(());
        }
        look.change(&self.host, None, |instance| {
            if instance.order == Some(Order::RenewStandby) {
                instance.order = Some(Order::Reboot);
            }
        })
        .await
    }

    /// Whether what happens to this member happens to the instance.
    fn speaks_for(&self, look: &Look) -> bool {
        let topology = &look.instance().topology;
        topology.role_of(&self.host.config.node) == Some(Role::Primary)
    }

    /// Takes note of a step that failed while no engine runs. An instance whose engine does not come up for long has failed.
    pub(crate) async fn note_failure(&mut self, error: &StepError) {
        let is_its_own = matches!(
            error,
            StepError::Engine(_) | StepError::Configuration(_) | StepError::Version(_)
        );
        if !is_its_own || self.engine.is_some() {
            return;
        }
        let look = match Look::at(&self.host.catalog, &self.resource_id) {
            Ok(Some(look)) => look,
            Ok(None) => return,
            Err(e) => {
                tracing::warn!(resource = %self.resource_id, error = %e, "the record cannot be read");
                return;
            }
        };
        let failing_for = self
            .starts
            .failed(wish(look.instance(), look.group.as_ref()));
        let is_final = matches!(error, StepError::Version(_)) || failing_for >= FAILED_AFTER;
        let is_full = matches!(error, StepError::Engine(EngineError::NoSpace { .. }));
        if is_final && let Err(e) = self.give_up_renewal(&look).await {
            tracing::debug!(error = %e, "a change waits for a standby that does not start");
        }
        if !is_final || is_full || !self.speaks_for(&look) {
            return;
        }
        let message = format!("The DB instance does not start: {}", error.reason());
        let told = Some((message.as_str(), EventCategory::Failure));
        if let Err(e) = self.set_state(&look, MemberState::Failed, told).await {
            // The next try that fails says it.
            tracing::warn!(instance = %look.id(), error = %e, "a failure was not recorded");
        }
    }
}

/// Whether the engine itself would not start, or lets nobody in.
fn is_refusal(error: &StepError) -> bool {
    matches!(
        error,
        StepError::Engine(
            EngineError::ExitedEarly { .. } | EngineError::Sql { .. } | EngineError::Mysql { .. }
        )
    )
}

/// The names that a group sets, those first that the engine's last words mention, or whose values they do.
fn suspects(group: &ParameterGroup, last_words: &str) -> Vec<String> {
    let is_mentioned = |name: &str, value: &str| {
        let mut words = value.split(',').map(str::trim);
        last_words.contains(name) || words.any(|word| word.len() > 3 && last_words.contains(word))
    };
    let settings = group.settings.iter();
    let (mut first, then): (Vec<_>, Vec<_>) =
        settings.partition(|(name, setting)| is_mentioned(name, &setting.value));
    first.extend(then);
    first.into_iter().map(|(name, _)| name.clone()).collect()
}

pub(super) fn limits(instance: &Instance) -> Limits {
    let class = find_class(&instance.settings.class);
    Limits {
        cpu: class.as_ref().map(|class| f64::from(class.vcpus)),
        memory_bytes: class.map(|class| class.memory_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ApplyMethod, ParameterSetting};

    #[test]
    fn what_the_engine_complains_of_is_suspected_first() {
        let setting = |value: &str| ParameterSetting {
            value: value.to_owned(),
            apply_method: ApplyMethod::PendingReboot,
        };
        let settings = [
            ("huge_pages", "on"),
            ("shared_buffers", "999999999"),
            ("shared_preload_libraries", "auto_explain, pgaudit"),
        ];
        let group = ParameterGroup {
            family: String::from("postgres15"),
            description: String::new(),
            settings: settings
                .map(|(name, value)| (name.to_owned(), setting(value)))
                .into(),
            tags: Vec::new(),
        };
        let first = |words: &str| suspects(&group, words)[0].clone();
        let missing = "FATAL:  could not access file \"pgaudit\": No such file or directory";
        assert_eq!(first(missing), "shared_preload_libraries");
        assert_eq!(first("HINT: reduce shared_buffers"), "shared_buffers");
        assert_eq!(suspects(&group, "").len(), 3);
    }
}
