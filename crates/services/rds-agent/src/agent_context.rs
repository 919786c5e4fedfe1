//! The environment of an agent: its node, the engines found on its host, its catalog client.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;

use quorate_archive::Archive;
use quorate_base::NodeId;
use quorate_control::{
    Catalog, CatalogError, CrossRegionCaller, HeavyWorkQueue, NodeLeaseHandle, NodeRecord,
};
use quorate_disposal::RetiredCopyStore;
use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::{EngineOsAccount, SqlServer};
use quorate_metrics::MetricRecorder;
use quorate_rds::events::RegionAccount;
use quorate_region::EngineCertificateIssuer;
use quorate_region::transport::RpcClient;

use crate::iam_auth::IamTokenVerifier;
use crate::installed_engines::InstalledEngines;
use crate::reconcile_loop::ReconcileError;

const UNBROKEN: &str = "no holder of the lock panics";

/// The configuration of a node's RDS agent.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The node on which the agent runs.
    pub node: NodeId,
    /// The region and account that own the resources, for ARNs in events.
    pub owner: RegionAccount,
    /// The IP address on which the node's database servers listen.
    pub engine_ip: IpAddr,
    /// The addresses and host names of the gateways' endpoints, which go into the engines' TLS certificates.
    pub endpoint_names: Vec<String>,
    /// The folder with this node's data directories of DB instances.
    pub folder: PathBuf,
    /// The folder that holds the log files of this node's Aurora cluster members.
    pub clusters: PathBuf,
    /// How long a synchronous standby may be unresponsive before the primary's commits stop waiting for it.
    pub standby_loss: Duration,
    /// The bytes that count as a gibibyte of `AllocatedStorage`.
    pub storage_gib_bytes: u64,
    /// The time between two scrubs of a member's pages; zero for none but those that are asked for.
    pub scrub_every: Duration,
}

/// The agent's shared dependencies.
pub struct NodeAgentContext {
    /// The agent's configuration.
    pub config: AgentConfig,
    /// The client of the region's catalog.
    pub catalog: Catalog,
    /// The node's lease.
    pub lease: NodeLeaseHandle,
    /// The runtime that renews the node's lease. The members' reconcile loops run on other threads, where they may block on the
    /// disk.
    pub(crate) lease_threads: Handle,
    /// The node's queue for heavy work.
    pub turns: HeavyWorkQueue,

    /// The issuer of the engines' certificates.
    pub issuer: EngineCertificateIssuer,
    /// The OS account that engines run as.
    pub account: EngineOsAccount,
    /// The supervisor program (guard) through which the node starts its engines.
    pub guard: EngineGuardProgram,
    /// The engines installed on the host. More may be added while the node runs.
    installs: RwLock<Arc<InstalledEngines>>,
    /// The backup archive that holds snapshots; none if this node has no usable archive.
    pub(crate) archive: Option<Archive>,
    /// The service with which engines verify IAM tokens; none if it is unavailable.
    pub(crate) logins: Option<IamTokenVerifier>,
    /// The RPC client for other nodes.
    pub(crate) caller: Arc<RpcClient>,
    /// The links to other regions.
    pub links: Arc<CrossRegionCaller>,
    /// The recorder of the node's metrics.
    pub recorder: MetricRecorder,
    /// The running servers by resource id, for calls from other processes.
    servers: Mutex<BTreeMap<String, Arc<dyn SqlServer>>>,
}

impl NodeAgentContext {
    /// Creates the state that all of a node's DB instances share in its RDS agent.
    #[must_use]
    pub fn new(
        config: AgentConfig,
        catalog: Catalog,
        lease: NodeLeaseHandle,
        issuer: EngineCertificateIssuer,
        account: EngineOsAccount,
        installs: InstalledEngines,
        caller: Arc<RpcClient>,
    ) -> NodeAgentContext {
        let guard = EngineGuardProgram::own();
        NodeAgentContext {
            config,
            links: CrossRegionCaller::new(catalog.view().clone()),
            catalog,
            lease,
            lease_threads: Handle::current(),
            turns: HeavyWorkQueue::default(),

            issuer,
            account,
            guard,
            installs: RwLock::new(Arc::new(installs)),
            archive: None,
            logins: None,
            recorder: MetricRecorder::default(),
            caller,
            servers: Mutex::default(),
        }
    }

    /// Sets the archive for snapshots.
    #[must_use]
    pub fn with_archive(self, archive: Option<Archive>) -> NodeAgentContext {
        NodeAgentContext { archive, ..self }
    }

    /// Sets the recorder for metrics.
    #[must_use]
    pub fn with_recorder(self, recorder: MetricRecorder) -> NodeAgentContext {
        NodeAgentContext { recorder, ..self }
    }

    /// Sets the service that verifies IAM tokens.
    #[must_use]
    pub fn with_logins(self, logins: IamTokenVerifier) -> NodeAgentContext {
        let logins = Some(logins);
        NodeAgentContext { logins, ..self }
    }

    pub(crate) fn servers(&self) -> MutexGuard<'_, BTreeMap<String, Arc<dyn SqlServer>>> {
        self.servers.lock().expect(UNBROKEN)
    }

    /// Registers the server of an Aurora cluster's member, so that cancel requests reach it. `None` unregisters it.
    pub fn note_cluster_server(&self, resource_id: &str, server: Option<Arc<dyn SqlServer>>) {
        match server {
            Some(server) => self.servers().insert(resource_id.to_owned(), server),
            None => self.servers().remove(resource_id),
        };
    }

    /// The server that runs here for an instance.
    pub fn server_of(&self, resource_id: &str) -> Option<Arc<dyn SqlServer>> {
        self.servers().get(resource_id).cloned()
    }

    /// The node's retired copies.
    pub(crate) fn retired(&self) -> RetiredCopyStore {
        RetiredCopyStore::beside(&self.config.folder)
    }

    /// Calls another node of the region.
    pub(crate) async fn call<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        node: &NodeId,
        method: &'static str,
        question: &Q,
        within: Duration,
    ) -> Result<A, ReconcileError> {
        let failed = |why: String| ReconcileError::Host(format!("no answer of node {node}: {why}"));
        let known = self.catalog.view().read::<NodeRecord>(node.as_str())?;
        let known = known.ok_or_else(|| failed(String::from("it has left the region")))?;
        let answer = self
            .caller
            .call(node, known.record.address, method, question, within);
        answer.await.map_err(|error| failed(error.to_string()))
    }

    /// The engines that are currently installed on the host.
    pub(crate) fn installs(&self) -> Arc<InstalledEngines> {
        self.installs.read().expect(UNBROKEN).clone()
    }

    /// Updates the installed engines, and registers them in the catalog. Running servers keep their programs.
    ///
    /// # Errors
    /// The catalog could not be updated.
    pub async fn take_installs(&self, installs: InstalledEngines) -> Result<(), CatalogError> {
        *self.installs.write().expect(UNBROKEN) = Arc::new(installs);
        self.register().await
    }
}
