//! What an agent works with: its node, the engines found on its host, its way to the catalog.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::Duration;

use quorate_archive::Archive;
use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogError, Lease, Txn};
use quorate_engines::guard::GuardProgram;
use quorate_engines::mysql::{MysqlHost, MysqlInstall, lacks_tokens};
use quorate_engines::postgres::RunningPostgres;
use quorate_engines::{EngineAccount, EngineError, PostgresInstall, SettingContext, SettingType};
use quorate_region::EngineIssuer;
use quorate_region::transport::Caller;

use crate::agent::logins::Logins;
use crate::agent::server::Server;
use crate::catalogue::{PRELOAD_LIBRARIES, Program, enum_words, mysql_parameters};
use crate::events::ResourceOwner;
use crate::model::{EngineParameters, EngineVersion, Host, ParameterContext, ParameterSpec};

const UNBROKEN: &str = "no holder of the lock panics";

/// What an agent goes by.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The node.
    pub node: NodeId,
    /// Whose resources these are, for ARNs in events.
    pub owner: ResourceOwner,
    /// Where engines listen.
    pub engine_ip: IpAddr,
    /// Addresses and names under which gateways offer endpoints: they stand in the engines' certificates.
    pub endpoint_names: Vec<String>,
    /// The folder of this node's copies.
    pub folder: PathBuf,
    /// The folder of this node's members of clusters, for their logs.
    pub clusters: PathBuf,
    /// How long a standby may not answer before the primary goes on alone.
    pub standby_loss: Duration,
    /// What counts as a gibibyte of `AllocatedStorage`.
    pub storage_gib_bytes: u64,
}

/// The engines found on a host. Where one has none, the node runs none of it and says so.
#[derive(Debug, Clone, Default)]
pub struct Installs {
    /// PostgreSQL's, newest version first.
    pub postgres: Vec<PostgresInstall>,
    /// MySQL's and MariaDB's, newest version first.
    pub mysql: Vec<MysqlInstall>,
}

/// The agent's surroundings.
pub struct AgentHost {
    /// What it goes by.
    pub config: AgentConfig,
    /// The catalog.
    pub catalog: Catalog,
    /// The node's lease.
    pub lease: Lease,
    /// Who signs the certificates of engines.
    pub issuer: EngineIssuer,
    /// Whom engines run as.
    pub account: EngineAccount,
    /// What stands between the node and its engines.
    pub guard: GuardProgram,
    /// The engines found on the host, which may become more while the node runs.
    installs: RwLock<Arc<Installs>>,
    /// Where snapshots are; none where this node has no archive that it can use.
    pub(crate) archive: Option<Archive>,
    /// Where engines ask about tokens; none where nobody answers.
    pub(crate) logins: Option<Logins>,
    /// The way to other nodes.
    pub(crate) caller: Arc<Caller>,
    /// The running servers by resource id, for calls from other processes.
    servers: Mutex<BTreeMap<String, Server>>,
}

impl AgentHost {
    /// Puts an agent's surroundings together.
    #[must_use]
    pub fn new(
        config: AgentConfig,
        catalog: Catalog,
        lease: Lease,
        issuer: EngineIssuer,
        account: EngineAccount,
        installs: Installs,
        caller: Arc<Caller>,
    ) -> AgentHost {
        let guard = GuardProgram::own();
        AgentHost {
            config,
            catalog,
            lease,
            issuer,
            account,
            guard,
            installs: RwLock::new(Arc::new(installs)),
            archive: None,
            logins: None,
            caller,
            servers: Mutex::default(),
        }
    }

    /// With an archive for snapshots.
    #[must_use]
    pub fn with_archive(self, archive: Option<Archive>) -> AgentHost {
        AgentHost { archive, ..self }
    }

    /// With somebody to ask about tokens.
    #[must_use]
    pub fn with_logins(self, logins: Logins) -> AgentHost {
        let logins = Some(logins);
        AgentHost { logins, ..self }
    }

    pub(super) fn servers(&self) -> MutexGuard<'_, BTreeMap<String, Server>> {
        self.servers.lock().expect(UNBROKEN)
    }

    /// Has cancel requests for a cluster's member go to its server, or to none.
    pub fn note_cluster_server(&self, resource_id: &str, server: Option<Arc<RunningPostgres>>) {
        match server {
            Some(server) => self
                .servers()
                .insert(resource_id.to_owned(), Server::Postgres(server)),
            None => self.servers().remove(resource_id),
        };
    }

    /// The server that runs here for an instance.
    pub(super) fn server_of(&self, resource_id: &str) -> Option<Server> {
        self.servers().get(resource_id).cloned()
    }

    /// The engines that are on the host at this moment.
    pub(crate) fn installs(&self) -> Arc<Installs> {
        self.installs.read().expect(UNBROKEN).clone()
    }

    /// Takes note of engines that have come or gone, and tells the catalog. Servers that run go on with theirs.
    ///
    /// # Errors
    /// As the catalog: it was not told then.
    pub async fn take_installs(&self, installs: Installs) -> Result<(), CatalogError> {
        *self.installs.write().expect(UNBROKEN) = Arc::new(installs);
        self.register().await
    }

    /// Tells the catalog which engines this host has, and which parameters they know.
    ///
    /// # Errors
    /// As the catalog.
    pub(crate) async fn register(&self) -> Result<(), CatalogError> {
        let installs = self.installs();
        let (without_tokens, without_aurora_tables) = self.lacks_of_mysql(&installs).await;
        let host = Host {
            engines: installs.versions(),
            volumes_refused: volumes_refused(),
            reads_packs: true,
            prepares_snapshots: !installs.mysql.iter().any(MysqlInstall::lacks_backup_tool),
            missing_libraries: installs.missing_libraries(),
            without_tokens: installs
                .postgres_without_tokens()
                .chain(without_tokens)
                .collect(),
            without_aurora_tables,
        };
        let mut txn = Txn::new().put(self.config.node.as_str(), &host);
        for install in &installs.mysql {
            // What may be set is told by this program, and may change with it.
            let program = Program::from(install.flavour);
            let id = format!("{}-{}", program.name(), install.version);
            txn = txn.put(&id, &mysql_parameters(install.flavour));
        }
        for install in &installs.postgres {
            let install = install.clone();
            let id = format!("postgres-{}", install.version());
            if self.catalog.view().read::<EngineParameters>(&id)?.is_some() {
                continue;
            }
            match describe(install).await {
                Ok(parameters) => txn = txn.put(&id, &parameters),
                Err(e) => tracing::warn!(error = %e, "an engine does not report its parameters"),
            }
        }
        self.catalog.commit(txn).await.map(|_| ())
    }

    /// Why servers cannot load the plugin for tokens, and the one for Aurora's drivers: each by version.
    async fn lacks_of_mysql(
        &self,
        installs: &Installs,
    ) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
        let hosts: Vec<MysqlHost> = installs
            .mysql
            .iter()
            .map(|install| self.mysql_host(install))
            .collect();
        let checked = tokio::task::spawn_blocking(move || {
            let by_version = |lacks: fn(&MysqlHost) -> Option<String>| {
                let of = |host: &MysqlHost| Some((host.install.version.to_string(), lacks(host)?));
                hosts.iter().filter_map(of).collect()
            };
            (
                by_version(lacks_tokens),
                by_version(MysqlHost::lacks_aurora_tables),
            )
        });
        checked.await.expect("checking a plugin does not panic")
    }
}

/// Why no file system of ours can be mounted on this host, with the remedy.
fn volumes_refused() -> Option<String> {
    let why = quorate_volume_fs::fuse::supported().err()?;
    Some(format!("{why}; then restart the node."))
}

impl Installs {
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

    /// The versions of PostgreSQL whose servers cannot ask about tokens, with the reason.
    fn postgres_without_tokens(&self) -> impl Iterator<Item = (String, String)> {
        let all = self.postgres.iter();
        all.filter_map(|install| Some((install.version().to_string(), install.lacks_tokens()?)))
    }

    fn versions(&self) -> Vec<EngineVersion> {
        let of = |program: Program, version: String| EngineVersion {
            engine: program.name().to_owned(),
            version,
        };
        let postgres = self.postgres.iter();
        let postgres = postgres.map(|i| of(Program::Postgres, i.version().to_string()));
        let mysql = self.mysql.iter();
        let mysql = mysql.map(|i| of(i.flavour.into(), i.version.to_string()));
        postgres.chain(mysql).collect()
    }
}

async fn describe(install: PostgresInstall) -> Result<EngineParameters, EngineError> {
    let settings = tokio::task::spawn_blocking(move || install.describe_config())
        .await
        .expect("describing an engine does not panic")?;
    let mut parameters: Vec<ParameterSpec> = settings
        .into_iter()
        .map(|setting| ParameterSpec {
            context: match setting.context {
                SettingContext::Internal => ParameterContext::Internal,
                SettingContext::Postmaster => ParameterContext::Start,
                _ => ParameterContext::Reload,
            },
            data_type: String::from(match setting.vartype {
                SettingType::Bool => "bool",
                SettingType::Enum => "enum",
                SettingType::Integer => "integer",
                SettingType::Real => "real",
                SettingType::String => "string",
            }),
            range: setting.min.zip(setting.max),
            allowed: enum_words(&setting.name)
                .unwrap_or_default()
                .iter()
                .map(|word| String::from(*word))
                .collect(),
            default: String::new(),
            description: setting.description,
            name: setting.name,
        })
        .collect();
    parameters.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(EngineParameters { parameters })
}
