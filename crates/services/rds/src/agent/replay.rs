//! Bringing a restored copy to the moment that was asked for: the archived log goes on from the snapshot.
//!
//! A server of its own does it, which no client reaches and no event of a user's wakes, before the copy takes its place.

use quorate_engines::mysql::{
    self, MysqlConfig, MysqlPaths, MysqlRole, MysqlServer, Pair, server_id,
};
use quorate_engines::postgres::{
    self, ControlData, MemberPaths, PostgresConfig, PostgresServer, PostgresTools,
};
use quorate_engines::{Checksums, Comparison};

use crate::agent::driver::StepError;
use crate::agent::laid_log::{Layout, lay_log};
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::mysql::admin_password;
use crate::agent::settings::prepare_folder;
use crate::agent::snapshot::SnapshotError;
use crate::agent::starts::{START_TIMEOUT, limits};
use crate::catalogue::Program;
use crate::model::RestoreLog;
use crate::parameters::host_memory_bytes;

impl Member {
    /// Brings the copy that lies at `place` to the moment that `log` names, or to that of checksums which were taken before it.
    pub(super) async fn replay(
        &self,
        look: &Look,
        place: &MemberPaths,
        log: &RestoreLog,
        sums: Option<&mut Checksums>,
    ) -> Result<(), StepError> {
        let failed = |e: SnapshotError| match e {
            SnapshotError::Engine(e) => StepError::Engine(e),
            other => StepError::Configuration(format!("the log was not restored: {other}")),
        };
        tracing::info!(instance = %look.id(), to = ?log.to, "the archived log is replayed");
        prepare_folder(&self.host, place)?;
        let archive = self.archive().map_err(failed)?;
        match look.instance().program() {
            Program::Postgres => {
                let folder = place.data().join("pg_wal");
                let laid = lay_log(&archive, log, place.root(), Layout::Wal(&folder)).await;
                let laid = laid.map_err(failed)?;
                let (server, config, control) = self.aside_postgres(look, place).await?;
                // Without a transaction after it the moment is where the log ends.
                let to = log.to.filter(|_| laid.goes_beyond);
                Ok(match sums {
                    Some(sums) => server.replay_to_checksums(config, &control, sums).await,
                    None => server.replay(config, &control, to).await,
                }?)
            }
            Program::Mariadb | Program::Mysql => {
                let folder = place.root().join("binlog");
                let laid = lay_log(&archive, log, place.root(), Layout::Binlog(&folder)).await;
                let legs = laid.map_err(failed)?.legs;
                let (server, config) = self.aside_mysql(look, place)?;
                let password = admin_password();
                Ok(match sums {
                    Some(sums) => {
                        server
                            .replay_to_checksums(config, &password, legs, sums)
                            .await
                    }
                    None => server.replay(config, &password, legs, log.to).await,
                }?)
            }
        }
    }

    /// Starts a server on the copy that lies at `place`, compares it with its source's checksums, and has it read all that it holds.
    pub(super) async fn look_through(
        &self,
        look: &Look,
        place: &MemberPaths,
        sums: &Checksums,
    ) -> Result<Comparison, StepError> {
        prepare_folder(&self.host, place)?;
        match look.instance().program() {
            Program::Postgres => {
                let (server, config, _) = self.aside_postgres(look, place).await?;
                let running = server.start(config, None, START_TIMEOUT).await?;
                // First, as the check changes the data.
                let comparison = running.compare(sums).await?;
                postgres::check_data(&running).await?;
                running.process().kill().await;
                Ok(comparison)
            }
            Program::Mariadb | Program::Mysql => {
                let (server, config) = self.aside_mysql(look, place)?;
                let running = server.launch(config, &admin_password()).await?;
                running.wait_ready(START_TIMEOUT).await?;
                let comparison = running.compare(sums).await?;
                mysql::check_data(&running).await?;
                running.process().kill().await;
                Ok(comparison)
            }
        }
    }

    /// A server that nobody is told of, for the copy that lies at `place`; and that copy's control file.
    async fn aside_postgres(
        &self,
        look: &Look,
        place: &MemberPaths,
    ) -> Result<(PostgresServer, PostgresConfig, ControlData), StepError> {
        let host = self.postgres(look)?;
        let mut wanted = look.wanted()?;
        wanted.fit_to_host(host_memory_bytes(), look.group.as_ref());
        // Jobs of users' are run by libraries.
        wanted.settings.remove("shared_preload_libraries");
        let tools = PostgresTools::new(host.clone(), place.clone());
        let control = tools.controldata().await?;
        wanted.raise_to(&control.floors);
        let listen = self.listen_address(None)?;
        let mut config = self.configuration(look.instance(), &wanted, listen, None, None);
        config.tls = place.server_tls();
        let server = PostgresServer::new(host, place.clone(), limits(look.instance()));
        Ok((server, config, control))
    }

    pub(super) fn aside_mysql(
        &self,
        look: &Look,
        place: &MemberPaths,
    ) -> Result<(MysqlServer, MysqlConfig), StepError> {
        let host = self.host.mysql(&look.instance().settings.engine_version)?;
        let mut parameters = look.wanted()?.settings;
        // Nothing of a user's runs on such a copy.
        parameters.insert(String::from("event_scheduler"), String::from("OFF"));
        let config = MysqlConfig {
            listen: self.listen_address(None)?,
            server_id: server_id(&self.resource_id),
            parameters,
            role: MysqlRole::Writer {
                doublewrite: true,
                in_order: false,
                replicates: false,
                pair: Pair::Apart,
            },
            reads_only: false,
            aurora: None,
            // Accounts that come in with tokens are among what is replayed.
            token_desk: self.host.token_desk(&self.resource_id),
        };
        let paths = MysqlPaths::new(place.root(), &self.host.account)?;
        let server = MysqlServer::new(host, paths, limits(look.instance()));
        Ok((server, config))
    }
}
