//! An engine over the mount that writes: its first accounts, its parameters and passwords, what it reports.

use std::path::Path;

use quorate_control::Progress;
use quorate_engines::EngineError;
use quorate_mysql::UNREPEATABLE;
use quorate_rds::agent::StepError;
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport};
use quorate_rds::clusters::records;
use quorate_rds::model::{EventCategory, ParametersApplied};
use tokio::time::Instant;

use crate::agent::engine::{Part, Server};
use crate::agent::look::Look;
use crate::agent::member::Member;

/// Updates what an earlier version created in the engine. It serves without that, as it did before.
pub(super) async fn keep_up(look: &Look, server: &Server) {
    if let Err(error) = server
        .cluster
        .keep_up(&look.cluster().settings.master_username)
        .await
    {
        tracing::warn!(%error, "objects that an earlier version created in the engine could not be updated");
    }
}

impl Member {
    pub(super) async fn start_writer(&mut self, look: &Look) -> Result<(), StepError> {
        self.settle_upgrade(look).await?;
        if look.cluster().holds_files_of_source() {
            forget_slots(&self.paths.data())?;
        }
        let part = self.part_of_writer(look).await?;
        self.start_engine(look, part).await?;
        self.begin_to_serve(look).await
    }

    /// Makes sure of the accounts, then tells the catalog that the engine serves: endpoints open with that.
    pub(super) async fn begin_to_serve(&mut self, look: &Look) -> Result<(), StepError> {
        let Some(server) = self.server() else {
            return Ok(());
        };
        let is_first = look.cluster().credentials_applied.is_none();
        let takes_writes = self.takes_writes();
        if takes_writes && look.cluster().replicates.is_some() {
            server.cluster.stand_alone().await?;
        }
        if is_first && !self.bootstrapped {
            server.cluster.make_accounts(self, look).await?;
        } else if takes_writes
            && look.member().pause.is_some()
            && !look.cluster().upgrades.unfinished
        {
            // A client waits, and the engine has served like this before.
            self.open_endpoints(look, &server).await?;
            keep_up(look, &server).await;
            return Ok(());
        } else if takes_writes {
            if look.cluster().upgrades.unfinished {
                server.cluster.renew_roles(self, look).await?;
            }
            keep_up(look, &server).await;
            // Users cannot remove the publications and subscriptions that came with a copy.
            if look.cluster().holds_files_of_source()
                && look.cluster().access.is_open()
                && let Err(error) = server.sql.cutover().unlink().await
            {
                tracing::warn!(%error, "a restored database may keep objects of a blue/green deployment");
            }
        }
        self.open_endpoints(look, &server).await
    }

    pub(super) async fn open_endpoints(
        &mut self,
        look: &Look,
        server: &Server,
    ) -> Result<(), StepError> {
        let settings = &look.cluster().settings;
        let is_first = look.cluster().credentials_applied.is_none();
        let takes_writes = self.takes_writes();
        self.bootstrapped = true;
        let address = server.sql.address().await;
        let fingerprint = settings.master_verifier.fingerprint();
        let digest = self.engine.as_ref().map_or("", |engine| &engine.digest);
        let applied = look.member().parameters_applied.restarted(digest);
        look.change(&self.host, |cluster, at| {
            let mut record = records::writer_serves(cluster, at, address)?;
            record = records::parameters_taken(&record, at, &applied).unwrap_or(record);
            if takes_writes {
                record.replicates.take_if(|source| source.promoted);
            }
            if is_first {
                record = records::credentials_taken(&record, at, &fingerprint).unwrap_or(record);
            }
            Some(record)
        })
        .await
    }

    pub(super) fn takes_writes(&self) -> bool {
        self.engine
            .as_ref()
            .is_some_and(|engine| engine.part == Part::Writes)
    }

    /// One round of looking after it.
    pub(super) async fn supervise_writer(&mut self, look: &Look) -> Result<Progress, StepError> {
        let Some(server) = self.server() else {
            return Ok(Progress::Done);
        };
        if self.is_promoted(look) {
            return self
                .promote_replica(look, &server)
                .await
                .map(|()| Progress::Done);
        }
        if self.keep_demotion(look, &server).await? {
            return Ok(Progress::Done);
        }
        let is_promoting = look
            .cluster()
            .replicates
            .as_ref()
            .is_some_and(|source| source.promoted);
        if !look.cluster().runs(look.member()) || !look.cluster().is_serving() || is_promoting {
            self.begin_to_serve(look).await?;
        }
        let following = self.follow_source(look, &server).await?;
        if let Some(following) = &following
            && following.paused
            && self.leaves_as_outgrown(look, &server).await?
        {
            return Ok(Progress::Done);
        }
        let (lag_ms, trouble) = following.map_or((None, None), |f| (f.lag_ms, f.trouble));
        let detail = self.storage_trouble().or(trouble);
        self.tell(AuroraMemberReport {
            engine: AuroraEngineState::Writing,
            epoch: look.epoch(),
            gave_up: false,
            is_idle: self.is_idle(look),
            lag_ms,
            detail,
        });
        if self.keep_version(look).await? {
            return Ok(Progress::Done);
        }
        if self.keep_upgrade(look, &server).await? {
            return Ok(Progress::Done);
        }
        self.keep_statistics(look, &server).await?;
        if self.crash_on_order().await || self.keep_password(look, &server).await? {
            return Ok(Progress::Done);
        }
        self.keep_readers_equal(look, &server).await?;
        server.cluster.keep_logs().await?;
        if look.cluster().followed().is_none() {
            self.keep_checkpoints(look, &server);
            server
                .cluster
                .keep_configuration(&look.cluster().resource_id)
                .await?;
        }
        self.keep_parameters(look, &server).await
    }

    /// Has the readers restart once the writer has logged a statement that gives each of them other values.
    async fn keep_readers_equal(&mut self, look: &Look, server: &Server) -> Result<(), StepError> {
        self.has_unrepeatable |= server.cluster.has_logged_unrepeatable().await?;
        if !self.has_unrepeatable {
            return Ok(());
        }
        let message = format!(
            "Readers restart, because {UNREPEATABLE}. Replica clusters may have other values in that column: create them again"
        );
        let told = Some((message.as_str(), EventCategory::Notification));
        look.change_and_tell(&self.host, told, |cluster, at| {
            let mut record = cluster.clone();
            record.unrepeatable_at = Some(at.now);
            Some(record)
        })
        .await?;
        self.has_unrepeatable = false;
        Ok(())
    }

    /// Records the version that the engine runs, where its host had another one than the record says.
    async fn keep_version(&self, look: &Look) -> Result<bool, StepError> {
        let recorded = &look.cluster().settings.engine_version;
        let taken = self.engine.as_ref().map(|engine| &engine.version);
        let Some((taken, runs)) = taken.and_then(|t| Some((t, t.correction(recorded)?))) else {
            return Ok(false);
        };
        let (message, category) = taken.told("Database cluster");
        look.change_and_tell(&self.host, Some((&message, category)), |cluster, at| {
            records::version_taken(cluster, at, recorded, runs)
        })
        .await?;
        Ok(true)
    }

    /// Says that the volume takes no writes, while it does not.
    fn storage_trouble(&mut self) -> Option<String> {
        let status = self.mount_state()?.volume?;
        self.storage.look(&status, Instant::now())
    }

    /// Gives the master user another password, where the record has one. A replica has its source's.
    async fn keep_password(&self, look: &Look, server: &Server) -> Result<bool, StepError> {
        let settings = &look.cluster().settings;
        let fingerprint = settings.master_verifier.fingerprint();
        let is_applied = look.cluster().credentials_applied.as_ref() == Some(&fingerprint);
        if is_applied || look.cluster().followed().is_some() {
            return Ok(false);
        }
        server
            .sql
            .set_master_password(&settings.master_username, settings.master_verifier.expose())
            .await?;
        look.change(&self.host, |cluster, at| {
            records::credentials_taken(cluster, at, &fingerprint)
        })
        .await?;
        Ok(true)
    }

    /// Gives the engine the parameters that are asked for, and says what it runs with.
    pub(super) async fn keep_parameters(
        &mut self,
        look: &Look,
        server: &Server,
    ) -> Result<Progress, StepError> {
        let digest = look.parameters()?.digest;
        let members = look.members_told();
        let engine = self.engine.as_ref();
        let is_given = engine.is_some_and(|e| e.digest == digest && e.members == members);
        if !is_given {
            let wanted = look.parameters_without(&self.withheld.names(&digest))?;
            server.cluster.give_parameters(self, look, wanted).await?;
            if let Some(engine) = &mut self.engine {
                engine.digest.clone_from(&digest);
                engine.members = members;
            }
        }
        server.cluster.keep_lags(self, look).await?;
        server.sql.keep_password_users().await?;
        let taken = server.sql.settings_taken().await?;
        let applied = ParametersApplied::of(digest, taken, Some(&look.groups()), &self.withheld);
        let before = &look.member().parameters_applied;
        if *before == applied {
            return Ok(Progress::Steady);
        }
        let news = applied
            .news(before)
            .map(|news| format!("DB instance {}: {news}", look.name()));
        let told = news
            .as_deref()
            .map(|news| (news, EventCategory::ConfigurationChange));
        look.change_and_tell(&self.host, told, |cluster, at| {
            records::parameters_taken(cluster, at, &applied)
        })
        .await?;
        Ok(Progress::Done)
    }
}

/// Followers of another server are not followed up here: their slots would keep log for ever, and stop an engine that logs
/// less than they need.
pub(super) fn forget_slots(data: &Path) -> Result<(), EngineError> {
    let folder = data.join("pg_replslot");
    let remove = || -> std::io::Result<()> {
        for slot in std::fs::read_dir(&folder)? {
            std::fs::remove_dir_all(slot?.path())?;
        }
        Ok(())
    };
    match remove() {
        // MariaDB has no slots.
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(EngineError::io("remove the source's replication slots")),
    }
}
