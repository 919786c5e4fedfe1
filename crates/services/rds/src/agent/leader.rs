//! Looking after an engine that leads.

use quorate_control::Progress;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_engines::EngineError;
use quorate_engines::postgres::{
    ARCHIVE_SLOT, Bootstrap, RunningPostgres, bootstrap, create_slot, drop_slot,
    keep_password_users, pending_restart, renew_roles, replication_peers, server_state,
    set_master_password, slots, unreplicated,
};

use crate::agent::archiver::is_archived;
use crate::agent::driver::StepError;
use crate::agent::facts::lineage;
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::server::Server;
use crate::agent::settings::{replica_slot, standby_slot};
use crate::model::{
    EngineState, EventCategory, Instance, MemberReport, MemberState, Order, ParametersApplied,
    Status, Takeover,
};
use crate::parameters::host_memory_bytes;

impl Member {
    /// One round: serve, keep slots, parameters and credentials as asked, keep in step with the standby.
    pub(crate) async fn supervise_leader(&mut self, look: &Look) -> Result<Progress, StepError> {
        let Some(server) = self.engine.as_ref().map(|engine| engine.server.clone()) else {
            return Ok(Progress::Done);
        };
        self.note_address(look, server.address().await).await?;
        let instance = look.instance();
        if !instance.topology.is_serving() || self.rebooting {
            self.begin_to_serve(look, &server).await?;
            return Ok(Progress::Done);
        }
        if instance.order == Some(Order::Reboot) {
            self.restart(instance.order.as_ref()).await?;
            return Ok(Progress::Done);
        }
        self.set_state(look, MemberState::Running, None).await?;
        if let Some(why) = self.restarts_as {
            self.serve_again(look, &server, why).await?;
            self.restarts_as = None;
        }
        if !instance.topology.is_followable() {
            self.become_followable(look, &server).await?;
            return Ok(Progress::Done);
        }
        if self.keep_version(look).await? {
            return Ok(Progress::Done);
        }
        self.keep_snapshots(look).await?;
        if self.keep_upgrade(look, &server).await? {
            return Ok(Progress::Done);
        }
        match server {
            Server::Postgres(server) => self.keep_postgres(look, &server).await,
            Server::Mysql(server) => self.keep_mysql(look, &server).await,
        }
    }

    /// What is left of a round of a PostgreSQL that leads.
    async fn keep_postgres(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
    ) -> Result<Progress, StepError> {
        let admin = server.admin().await?;
        keep_slots(&admin, &self.wanted_slots(look)).await?;
        self.record_logical_slots(look, server).await;
        self.keep_archiving(look)?;
        self.keep_summing(look)?;
        self.keep_statistics(look, server).await?;
        self.storage_full = has_no_room(&self.paths.data());
        self.watch_data(look).await;
        self.tell_leading(look);
        if self.renews_in_place(look, server).await? {
            return Ok(Progress::Done);
        }
        let state = server_state(&admin).await?;
        let peers = replication_peers(&admin).await?;
        if self
            .keep_postgres_in_step(look, &peers, state.position())
            .await?
        {
            return Ok(Progress::Done);
        }
        let told = self.data_report().reads_only;
        if self.keep_parameters(look, server).await? || self.data_report().reads_only != told {
            return Ok(Progress::Done);
        }
        self.end_postgres_writes(&admin).await?;
        let settings = &look.instance().settings;
        let verifier = settings.master_verifier.expose();
        let set = set_master_password(server, &settings.master_username, verifier);
        if self.keep_password(look, set).await? {
            return Ok(Progress::Done);
        }
        Ok(Progress::Steady)
    }

    /// Takes a new class or version by a restart where a hand-over would lose something. True when that was ordered.
    ///
    /// This comes before the renewed standby is declared in sync, which is what the hand-over waits for.
    async fn renews_in_place(
        &self,
        look: &Look,
        server: &RunningPostgres,
    ) -> Result<bool, StepError> {
        if look.instance().order != Some(Order::HandOver) {
            return Ok(false);
        }
        let Some(kept) = unreplicated(server).await? else {
            return Ok(false);
        };
        let message = format!(
            "The primary restarts in place with the new class or version, to keep its {kept}"
        );
        let told = Some((message.as_str(), EventCategory::Maintenance));
        look.change(&self.host, told, |instance| {
            if instance.order == Some(Order::HandOver) {
                instance.order = Some(Order::Reboot);
            }
        })
        .await?;
        Ok(true)
    }

    /// The running engine, where it is a PostgreSQL.
    pub(crate) fn server(&self) -> Option<Arc<RunningPostgres>> {
        match &self.engine.as_ref()?.server {
            Server::Postgres(server) => Some(server.clone()),
            Server::Mysql(_) => None,
        }
    }

    pub(crate) fn tell_leading(&mut self, look: &Look) {
        self.tell(MemberReport {
            engine: EngineState::Leading,
            epoch: look.instance().topology.epoch,
            streaming: false,
            lag_bytes: None,
            lag_ms: None,
            storage_full: self.storage_full,
            detail: self.starts.trouble.clone(),
            data: self.data_report(),
            takeover: Takeover::default(),
        });
    }

    /// Makes sure of the roles, then tells the catalog that the engine serves: endpoints open with that.
    async fn begin_to_serve(&mut self, look: &Look, server: &Server) -> Result<(), StepError> {
        let settings = &look.instance().settings;
        let first_start = look.instance().credentials_applied.is_none();
        match server {
            _ if !first_start || self.bootstrapped => {
                self.renew_roles(look, server).await?;
                server.keep_up_if_it_can(&settings.master_username).await;
            }
            Server::Postgres(server) => self.make_roles(look, server).await?,
            Server::Mysql(server) => self.make_mysql_accounts(look, server).await?,
        }
        self.bootstrapped = true;
        let digest = self
            .engine
            .as_ref()
            .map(|e| e.digest.clone())
            .unwrap_or_default();
        let fingerprint = settings.master_verifier.fingerprint();
        let node = self.host.config.node.clone();
        let epoch = look.instance().topology.epoch;
        let rebooted = self.rebooting;
        let completed = look.instance().topology.failover.is_some();
        let message = if settings.multi_az {
            "Multi-AZ instance failover completed"
        } else {
            "The DB instance has moved to another host"
        };
        let told = completed.then_some((message, EventCategory::Failover));
        look.change(&self.host, told, |instance| {
            if !instance.topology.serve(&node, epoch) {
                return;
            }
            if first_start {
                instance.credentials_applied = Some(fingerprint.clone());
            }
            instance.restore = None;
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
        self.restarts_as = None;
        let keeps_positions = std::mem::take(&mut self.mirroring.has_taken_over);
        if completed
            && !keeps_positions
            && let Some(warning) = server.warning_for_log_readers().await?
        {
            look.tell(&self.host, warning, EventCategory::Notification)
                .await?;
        }
        Ok(())
    }

    /// The roles and the first database of a new instance. Can be run again.
    async fn make_roles(&self, look: &Look, server: &RunningPostgres) -> Result<(), StepError> {
        let settings = &look.instance().settings;
        let want = Bootstrap {
            version: self.postgres(look)?.install.version(),
            master_user: settings.master_username.clone(),
            master_verifier: settings.master_verifier.expose().to_owned(),
            database: settings.db_name.clone(),
            in_each_database: "",
        };
        Ok(bootstrap(server, &want).await?)
    }

    /// What a server of another major version sees otherwise than the one that its data comes from.
    async fn renew_roles(&self, look: &Look, server: &Server) -> Result<(), StepError> {
        let Server::Postgres(server) = server else {
            return Ok(());
        };
        if !look.instance().was_upgraded {
            return Ok(());
        }
        let version = self.postgres(look)?.install.version();
        let master_user = &look.instance().settings.master_username;
        Ok(renew_roles(server, version, master_user).await?)
    }

    /// What there is to do for an engine that was started again where it was.
    async fn serve_again(
        &mut self,
        look: &Look,
        server: &Server,
        why: &str,
    ) -> Result<(), StepError> {
        let master_user = &look.instance().settings.master_username;
        server.keep_up_if_it_can(master_user).await;
        if look.instance().status != Status::Available {
            return Ok(());
        }
        let message = format!("DB instance restarted: {why}");
        let told = Some((message.as_str(), EventCategory::Availability));
        look.write(&self.host, told, true, |_| {}).await
    }

    /// Records the version that the engine runs, where its host had another one than the record says.
    pub(crate) async fn keep_version(&self, look: &Look) -> Result<bool, StepError> {
        let recorded = &look.instance().settings.engine_version;
        let Some(taken) = self.engine.as_ref().map(|engine| &engine.version) else {
            return Ok(false);
        };
        let Some(runs) = taken.correction(recorded) else {
            return Ok(false);
        };
        let (message, category) = taken.told("Database instance");
        look.change(&self.host, Some((&message, category)), |instance| {
            if instance.settings.engine_version == *recorded {
                runs.clone_into(&mut instance.settings.engine_version);
            }
        })
        .await?;
        Ok(true)
    }

    /// Writes the checkpoint that others rewind to, and the slots that they follow through.
    async fn become_followable(&mut self, look: &Look, server: &Server) -> Result<(), StepError> {
        if let Server::Postgres(server) = server {
            server.checkpoint().await?;
            keep_slots(&*server.admin().await?, &self.wanted_slots(look)).await?;
        }
        let own = lineage(look.instance());
        look.change(&self.host, None, |instance| {
            instance.topology.become_followable(own.epoch);
        })
        .await
    }

    /// The slots that this instance's followers need, and its archive.
    pub(crate) fn wanted_slots(&self, look: &Look) -> BTreeSet<String> {
        let instance = look.instance();
        let archives = self.host.archive.is_some() && is_archived(instance);
        let followers = instance.topology.followers().map(standby_slot);
        followers
            .chain(look.replicas.iter().map(|id| replica_slot(id)))
            .chain(archives.then(|| ARCHIVE_SLOT.to_owned()))
            .collect()
    }

    /// Gives the engine the parameters that are asked for. True when something was written.
    pub(crate) async fn keep_parameters(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, StepError> {
        let digest = self.give_parameters(look, server).await?;
        let pending = pending_restart(&*server.admin().await?).await?;
        let applied = ParametersApplied {
            digest,
            pending_reboot: !pending.is_empty(),
        };
        self.note_parameters(look, applied).await
    }

    /// Writes how far the engine has taken its parameters in, when that is news.
    pub(crate) async fn note_parameters(
        &self,
        look: &Look,
        applied: ParametersApplied,
    ) -> Result<bool, StepError> {
        if look.instance().parameters_applied == applied {
            return Ok(false);
        }
        look.change(&self.host, None, |instance| {
            instance.parameters_applied = applied.clone()
        })
        .await?;
        Ok(true)
    }

    /// Has the engine read the parameters that are asked for, if it was last given others. Returns their digest.
    pub(crate) async fn give_parameters(
        &mut self,
        look: &Look,
        server: &Arc<RunningPostgres>,
    ) -> Result<String, StepError> {
        let mut wanted = look.wanted()?;
        let digest = wanted.digest();
        let reads_only = self.data.is_used_up;
        let engine = self.engine.as_ref();
        if engine.is_some_and(|e| e.digest != digest || e.reads_only != reads_only) {
            wanted.fit_to_host(host_memory_bytes(), look.group.as_ref());
            let mut config = server.config().await;
            config.token_logins = self.token_logins(look.instance(), &wanted);
            config.parameters = wanted.settings;
            self.data.restrict(&mut config.parameters);
            config.force_ssl = wanted.force_ssl;
            server.reload_and_see(config, RELOAD_TIMEOUT).await?;
            if let Some(engine) = &mut self.engine {
                engine.digest.clone_from(&digest);
                engine.reads_only = reads_only;
            }
        }
        keep_password_users(server).await?;
        Ok(digest)
    }

    /// Has the engine take the password that is asked for, by `set`, when it has another one. True when it had.
    pub(crate) async fn keep_password(
        &self,
        look: &Look,
        set: impl Future<Output = Result<(), EngineError>>,
    ) -> Result<bool, StepError> {
        let instance: &Instance = look.instance();
        let fingerprint = instance.settings.master_verifier.fingerprint();
        if instance.credentials_applied.as_ref() == Some(&fingerprint) {
            return Ok(false);
        }
        set.await?;
        look.change(&self.host, None, |instance| {
            instance.credentials_applied = Some(fingerprint.clone());
        })
        .await?;
        Ok(true)
    }
}

/// How long a server may take to read its configuration again.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes the slots that are missing and drops those that nobody follows through any more.
pub(crate) async fn keep_slots(
    admin: &tokio_postgres::Client,
    wanted: &BTreeSet<String>,
) -> Result<(), StepError> {
    let present = slots(admin).await?;
    let lost = |name: &String| {
        present
            .iter()
            .any(|s| s.name == *name && s.wal_status.as_deref() == Some("lost"))
    };
    for name in wanted {
        if lost(name) {
            drop_slot(admin, name).await?;
        }
        if lost(name) || !present.iter().any(|slot| slot.name == *name) {
            create_slot(admin, name).await?;
        }
    }
    for slot in present
        .iter()
        .filter(|s| s.physical && !wanted.contains(&s.name))
    {
        // A copy under way has temporary slots of its own.
        if slot.name.starts_with("quorate_") || slot.name.starts_with("replica_") {
            drop_slot(admin, &slot.name).await?;
        }
    }
    Ok(())
}

/// Least room on the file system of the data: PostgreSQL needs a log segment to go on.
const ROOM_BYTES_MIN: u64 = 24 << 20;

/// A follower counts as full earlier: a primary without room must not hand over to a disk that is about to be
/// full too, least of all to the same one.
const ROOM_BYTES_TO_LEAD: u64 = 4 * ROOM_BYTES_MIN;

/// Whether the file system that holds `path` has no room left for another log segment.
pub(crate) fn has_no_room(path: &std::path::Path) -> bool {
    room_is_below(path, ROOM_BYTES_MIN)
}

/// Whether the file system that holds `path` has too little room for a primary to move there.
pub(crate) fn has_no_room_to_lead(path: &std::path::Path) -> bool {
    room_is_below(path, ROOM_BYTES_TO_LEAD)
}

pub(super) fn room_is_below(path: &std::path::Path, bytes: u64) -> bool {
    nix::sys::statvfs::statvfs(path)
        .is_ok_and(|fs| fs.blocks_available() * fs.fragment_size() < bytes)
}
