//! A node's identity and keys, and the stores that it opens with them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};

use quorate_archive::Archive;
use quorate_cipher::Cipher;
use quorate_consensus::{RaftVoterConfig, VoterNodeAddress};
use quorate_control::{Catalog, CatalogReplica, RemoteCatalog, View};
use quorate_dynamodb::host::{PartitionHost, PartitionHostConfig, PartitionSplitThresholds};
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::{RootKeys, unlock_tables};
use quorate_installation::region_rpc_clients::{GatewayInternalRpcClients, keep_directory, voters};
use quorate_metrics::MetricRecorder;
use quorate_rds::events::RegionAccount;
use quorate_recovery::{CatalogArchiveKeys, await_current_voter, marker_folder_of};
use quorate_region::transport::{RpcClient, RpcRouter};
use quorate_region::{NodeContactInfo, ProcessRole, ProcessTlsIdentity};
use quorate_volume::SegmentHost;
use quorate_volume::store::SegmentStoreOptions;

use crate::store_quarantine::NodeStoreKind;

/// This node's identity, address, encryption keys and RPC client.
#[derive(Clone)]
pub(crate) struct NodeContext {
    pub(crate) identity: ProcessTlsIdentity,
    pub(crate) info: NodeContactInfo,
    pub(crate) voters: Vec<VoterNodeAddress>,
    /// Encrypts the node's stores.
    pub(crate) cipher: Cipher,
    data_key: quorate_cipher::EncryptionKey,
    pub(crate) caller: Arc<RpcClient>,
}

impl NodeContext {
    /// The AWS account and region that this node's resources belong to.
    pub(crate) fn owner(&self, config: &InstallationConfig) -> RegionAccount {
        RegionAccount {
            region: self.info.id.zone().region(),
            account: config.account_id.clone(),
        }
    }

    /// A client of the region, as the command line has one.
    pub(crate) fn region(&self) -> GatewayInternalRpcClients {
        GatewayInternalRpcClients {
            identity: self.identity.clone(),
            remote: RemoteCatalog::follow(self.voters.clone(), self.caller.clone()),
            caller: self.caller.clone(),
        }
    }

    /// Waits while this voter and the others that run may lack writes of one that is down.
    pub(crate) async fn await_current_voter(
        &self,
        folder: &Path,
        archive: Option<&Archive>,
    ) -> anyhow::Result<()> {
        let Some(archive) = archive.filter(|_| self.info.voter) else {
            return Ok(());
        };
        let (address, mut others) = (self.info.address, self.voters.clone());
        others.retain(|voter| voter.node != self.info.id);
        let waited = await_current_voter(folder, archive, address, &others, &self.caller).await;
        waited.with_context(|| format!("cannot listen on {address}"))
    }

    pub(crate) fn load(folder: &Path, config: &InstallationConfig) -> anyhow::Result<NodeContext> {
        let identity = ProcessTlsIdentity::load(&folder.join("identity"))
            .context("a node needs its identity: join with a token from `quorate region token`")?;
        let ProcessRole::Node(id) = &identity.role else {
            bail!("the identity in {} is a gateway's", folder.display());
        };
        let info = identity
            .map
            .node(id)
            .context("the identity names a node that is in no map")?
            .clone();
        let data_key = RootKeys::of(config)?.data_key_of(folder)?;
        let caller = Arc::new(RpcClient::new(&identity)?);
        keep_directory(&caller, folder)?;
        Ok(NodeContext {
            cipher: Cipher::new(data_key.clone()),
            data_key,
            voters: voters(&identity.map),
            identity,
            info,
            caller,
        })
    }

    /// Opens the items and the log of the DynamoDB partitions on this node.
    pub(crate) async fn open_dynamodb(
        &self,
        folder: &Path,
        config: &InstallationConfig,
        catalog: &Catalog,
        recorder: &MetricRecorder,
    ) -> anyhow::Result<Arc<PartitionHost>> {
        let host = |folder| PartitionHostConfig {
            cipher: self.cipher.clone(),
            own: VoterNodeAddress {
                node: self.info.id.clone(),
                address: self.info.address,
            },
            folder,
            split_bytes: config.dynamodb_split_bytes,
            split_heat: PartitionSplitThresholds {
                reads: config.dynamodb_split_heat_reads,
                writes: config.dynamodb_split_heat_writes,
            },
            eventual_delay: Duration::from_millis(config.dynamodb_eventual_delay_ms),
            stream_retention: Duration::from_millis(config.dynamodb_stream_retention_ms),
            recorder: recorder.clone(),
            has_archive: config.archive.is_some(),
        };
        let open = async |folder: PathBuf| {
            unlock_tables(&folder, &self.data_key)?;
            Ok(PartitionHost::open(host(folder), catalog.clone(), self.caller.clone()).await?)
        };
        // Unlock the encrypted folder first: while it is locked, the file that marks it as damaged cannot be seen.
        unlock_tables(&folder.join(NodeStoreKind::Tables.name()), &self.data_key)?;
        NodeStoreKind::Tables.open(folder, open).await
    }

    /// Opens the segments of volumes on this node.
    pub(crate) async fn open_segments(&self, folder: &Path) -> anyhow::Result<Arc<SegmentHost>> {
        let open = async |folder: PathBuf| {
            let id = self.info.id.clone();
            let caller = self.caller.clone();
            let options = SegmentStoreOptions {
                cipher: self.cipher.clone(),
                ..SegmentStoreOptions::default()
            };
            let opening = move || SegmentHost::open(&folder, id, caller, options);
            Ok(tokio::task::spawn_blocking(opening).await??)
        };
        NodeStoreKind::Segments.open(folder, open).await
    }

    /// Opens the catalog's replica, if this node votes.
    pub(crate) async fn open_replica(
        &self,
        folder: &Path,
        config: &InstallationConfig,
    ) -> anyhow::Result<Option<Arc<CatalogReplica>>> {
        if !self.info.voter {
            return Ok(None);
        }
        let own = VoterNodeAddress {
            node: self.info.id.clone(),
            address: self.info.address,
        };
        let open = async |raft: PathBuf| {
            let voters = self.voters.clone();
            let caller = self.caller.clone();
            let group = RaftVoterConfig {
                cipher: self.cipher.clone(),
                had_log: NodeStoreKind::Catalog.was_set_aside(folder)?,
                ..RaftVoterConfig::default()
            };
            Ok(CatalogReplica::open(&own, voters, &raft, &group, config.lease(), caller).await?)
        };
        NodeStoreKind::Catalog.open(folder, open).await.map(Some)
    }

    /// Gives the archive the region's keys, and has it refuse writes where it is not the region's.
    pub(crate) fn bind_archive(&self, archive: Archive, view: &View) -> Archive {
        let (region, catalog) = (self.identity.map.region.clone(), view.clone());
        archive
            .with_keys(CatalogArchiveKeys(view.clone()))
            .with_landmark(move || marker_folder_of(&region, &catalog))
    }

    /// The catalog client. It uses this node's replica, which it also exposes to other nodes, or else the voters.
    pub(crate) fn catalog(
        &self,
        replica: Option<&Arc<CatalogReplica>>,
        router: &mut RpcRouter,
    ) -> Catalog {
        match replica {
            Some(replica) => {
                replica.route(router);
                replica.catalog()
            }
            None => RemoteCatalog::follow(self.voters.clone(), self.caller.clone()).catalog(),
        }
    }
}
