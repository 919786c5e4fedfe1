//! The engines that this host has, and what each installation can do.

use std::collections::BTreeMap;

use quorate_control::{CatalogError, Txn};
use quorate_mysql::{MysqlEnvironment, MysqlInstall, lacks_tokens};
use quorate_postgres::PostgresInstall;
use quorate_rds::model::{HostEngineList, InstalledEngineVersion};
use quorate_rds::offerings::{EngineProgram, PRELOAD_LIBRARIES};

use crate::agent_context::NodeAgentContext;

/// The engines installed on a host. If an engine is missing, the node reports that and does not run it.
#[derive(Debug, Clone, Default)]
pub struct InstalledEngines {
    /// The PostgreSQL installations, newest version first.
    pub postgres: Vec<PostgresInstall>,
    /// The MySQL and MariaDB installations, newest version first.
    pub mysql: Vec<MysqlInstall>,
}

impl InstalledEngines {
    fn missing_libraries(&self) -> BTreeMap<String, Vec<String>> {
        let missing = |install: &PostgresInstall| {
            let libraries = PRELOAD_LIBRARIES.iter().map(|library| library.name);
            let missing = libraries.filter(|name| install.has_library(name) == Some(false));
            (
                install.version().to_string(),
                missing.map(str::to_owned).collect(),
            )
        };
        self.postgres.iter().map(missing).collect()
    }

    /// The versions of PostgreSQL whose servers cannot verify IAM tokens, with the reason.
    fn postgres_without_tokens(&self) -> impl Iterator<Item = (String, String)> {
        let all = self.postgres.iter();
        all.filter_map(|install| Some((install.version().to_string(), install.lacks_tokens()?)))
    }

    pub(crate) fn versions(&self) -> Vec<InstalledEngineVersion> {
        let of = |program: EngineProgram, version: String| InstalledEngineVersion {
            engine: program.name().to_owned(),
            version,
        };
        let postgres = self.postgres.iter();
        let postgres = postgres.map(|i| of(EngineProgram::Postgres, i.version().to_string()));
        let mysql = self.mysql.iter();
        let mysql = mysql.map(|i| of(i.flavour.into(), i.version.to_string()));
        postgres.chain(mysql).collect()
    }
}

/// Why Aurora's FUSE file system cannot be mounted on this host, with the remedy.
fn volumes_refused() -> Option<String> {
    let why = quorate_volume_fs::fuse::supported().err()?;
    Some(format!("{why}; then restart the node."))
}

impl NodeAgentContext {
    /// Tells the catalog which engines this host has.
    ///
    /// # Errors
    /// The catalog could not be updated.
    pub(crate) async fn register(&self) -> Result<(), CatalogError> {
        let installs = self.installs();
        let (without_tokens, without_aurora_tables) = self.missing_mysql_plugins(&installs).await;
        let host = HostEngineList {
            engines: installs.versions(),
            volumes_refused: volumes_refused(),
            knows_serverless: true,
            knows_migrations: true,
            knows_switchovers: true,
            reads_packs: true,
            describes_engines: true,
            prepares_snapshots: !installs.mysql.iter().any(MysqlInstall::lacks_backup_tool),
            missing_libraries: installs.missing_libraries(),
            without_tokens: installs
                .postgres_without_tokens()
                .chain(without_tokens)
                .collect(),
            without_aurora_tables,
        };
        quorate_rds::cross_region::EngineCertificateInputs::begin(&self.catalog).await?;
        let txn = Txn::new().put(self.config.node.as_str(), &host);
        self.catalog.commit(txn).await.map(|_| ())
    }

    /// Why MySQL or MariaDB servers cannot load the IAM token plugin, and the plugin for Aurora's drivers. Both maps are keyed by
    /// version.
    async fn missing_mysql_plugins(
        &self,
        installs: &InstalledEngines,
    ) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
        let hosts: Vec<MysqlEnvironment> = installs
            .mysql
            .iter()
            .map(|install| self.mysql_host(install))
            .collect();
        let checked = tokio::task::spawn_blocking(move || {
            let by_version = |lacks: fn(&MysqlEnvironment) -> Option<String>| {
                let of = |host: &MysqlEnvironment| {
                    Some((host.install.version.to_string(), lacks(host)?))
                };
                hosts.iter().filter_map(of).collect()
            };
            (
                by_version(lacks_tokens),
                by_version(MysqlEnvironment::lacks_aurora_tables),
            )
        });
        checked.await.expect("checking a plugin does not panic")
    }
}
