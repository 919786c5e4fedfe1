//! The parameters that only a read replica heeds: its replication filters, and `read_only = 0`.
//!
//! Neither is in the configuration file. So a server has them only once its node has declared it a read replica.

use std::collections::BTreeMap;

use quorate_engines::EngineError;

use crate::config::MysqlConfig;
use crate::flavour::Flavour;
use crate::parameter_translation::{READ_ONLY, is_on};
use crate::pitr_replay::transactions_of;
use crate::read_only::WAIT;
use crate::replication::text;
use crate::replication_filters::{ReplicationFilters, is_filter};
use crate::running_server::RunningMysql;

const DOING: &str = "set a read replica's parameters";

/// The state of those parameters in a running read replica.
#[derive(Debug, Default)]
pub(crate) struct ReplicaWriteAndFilterState {
    has_space: bool,
    is_writable: bool,
    /// Whether MariaDB's new sessions log in the server's own GTID domain.
    has_own_domain: bool,
    /// The filters that the server was last asked for, and its answer if it refused them.
    filters: ReplicationFilters,
    refusal: Option<String>,
    /// Whether the applier was stopped for a change of filters, and has not been started since.
    must_start_applier: bool,
}

impl RunningMysql {
    /// Declares this follower a read replica, and gives it the parameters that only those heed. Without space, clients only read.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn serve_as_read_replica(&self, has_space: bool) -> Result<(), EngineError> {
        let config = self.config.lock().await;
        self.replica.lock().await.get_or_insert_default().has_space = has_space;
        self.take_replica_parameters(&config).await
    }

    /// Whether clients have written to this server while it had one of these server ids.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn has_writes_of(&self, server_ids: &[u32]) -> Result<bool, EngineError> {
        let logged = transactions_of(self).await?;
        let name_of = |id: &u32| match self.flavour() {
            Flavour::Mariadb => crate::gtid_domains::name_of(u64::from(*id)),
            Flavour::Mysql => crate::server::uuid(*id).replace('-', ""),
        };
        Ok(server_ids.iter().any(|id| logged.last_of(&name_of(id)) > 0))
    }

    /// Does nothing on a server that is no read replica.
    pub(crate) async fn take_replica_parameters(
        &self,
        config: &MysqlConfig,
    ) -> Result<(), EngineError> {
        let mut held = self.replica.lock().await;
        let Some(settings) = held.as_mut() else {
            return Ok(());
        };
        self.set_filters(settings, ReplicationFilters::of(&config.parameters).0)
            .await?;
        let is_writable = settings.has_space && asks_for_writes(config);
        if is_writable == settings.is_writable {
            return Ok(());
        }
        if is_writable && self.flavour() == Flavour::Mariadb && !settings.has_own_domain {
            let own = format!("SET GLOBAL gtid_domain_id = {}", config.server_id);
            self.run(DOING, &own).await?;
            // Sessions keep the domain with which they began.
            self.end_clients(DOING).await?;
            settings.has_own_domain = true;
        }
        let set = format!("SET GLOBAL {READ_ONLY} = {}", u8::from(!is_writable));
        self.ask_apart(DOING, &[WAIT, &set]).await?;
        settings.is_writable = is_writable;
        Ok(())
    }

    async fn set_filters(
        &self,
        settings: &mut ReplicaWriteAndFilterState,
        wanted: ReplicationFilters,
    ) -> Result<(), EngineError> {
        if settings.filters != wanted {
            let status = self.ask(DOING, "SHOW REPLICA STATUS").await?;
            let runs = text(&status, "Replica_SQL_Running").or(text(&status, "Slave_SQL_Running"));
            if runs.as_deref() == Some("Yes") {
                settings.must_start_applier = true;
                self.run(DOING, "STOP REPLICA SQL_THREAD").await?;
            }
            let [mode, set] = wanted.statements(self.flavour());
            settings.refusal = match self.ask_apart(DOING, &[&mode, &set]).await {
                Err(error) if error.mysql_code().is_some() => Some(error.to_string()),
                set => set.map(|()| None)?,
            };
            settings.filters = wanted;
        }
        if settings.must_start_applier {
            self.run(DOING, "START REPLICA SQL_THREAD").await?;
            settings.must_start_applier = false;
        }
        Ok(())
    }

    /// Undoes a read replica's settings once its replication has ended. Its clients must be disconnected afterwards.
    pub(crate) async fn forget_replica_parameters(&self) -> Result<(), EngineError> {
        let mut held = self.replica.lock().await;
        let Some(settings) = held.as_ref() else {
            return Ok(());
        };
        if settings.filters != ReplicationFilters::default() || settings.refusal.is_some() {
            let [mode, set] = ReplicationFilters::default().statements(self.flavour());
            self.ask_apart(DOING, &[&mode, &set]).await?;
        }
        if self.flavour() == Flavour::Mariadb {
            // The administrator's session may have begun meanwhile.
            let shared = "SET GLOBAL gtid_domain_id = 0, SESSION gtid_domain_id = 0, GLOBAL gtid_strict_mode = 1";
            self.run(DOING, shared).await?;
        }
        *held = None;
        Ok(())
    }

    /// The reasons for those of these parameters that the server refuses, and for those that it does not heed.
    pub(crate) async fn ignored_replica_parameters(
        &self,
        config: &MysqlConfig,
    ) -> [BTreeMap<String, String>; 2] {
        let filters = config.parameters.iter();
        let filters = filters.filter(|(name, value)| is_filter(name) && !value.is_empty());
        let each_filter = |why: &str| -> BTreeMap<_, _> {
            let names = filters.clone().map(|(name, _)| name.clone());
            names.map(|name| (name, why.to_owned())).collect()
        };
        if let Some(settings) = &*self.replica.lock().await {
            let mut refused = ReplicationFilters::of(&config.parameters).1;
            refused.extend(settings.refusal.iter().flat_map(|why| each_filter(why)));
            return [refused, BTreeMap::new()];
        }
        let mut idle = each_filter("only a DB instance that is a read replica has filters");
        if config.role.follows() && asks_for_writes(config) {
            let why = "standbys, readers and replica clusters only read";
            idle.insert(READ_ONLY.to_owned(), why.to_owned());
        }
        [BTreeMap::new(), idle]
    }
}

fn asks_for_writes(config: &MysqlConfig) -> bool {
    let read_only = config.parameters.get(READ_ONLY);
    read_only.is_some_and(|value| !is_on(value))
}
