//! The data folder from which a region's hosts are administered: the one in which the region was created, or any host's.

use std::path::Path;

use anyhow::{Context, ensure};

use quorate_base::NodeId;
use quorate_control::{DIRECTORY_ID, NodeRecord, NodeSessionStatus, Txn, retry};
use quorate_installation::host_invitation::{InvitationIssuer, host_config};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::{load_ca, load_map, save_map};
use quorate_installation::wait_for_quorum::retry_until_quorum;
use quorate_recovery::{open_ca, read_key};
use quorate_region::{
    AddressAndRevocationRecord, CachedNodeDirectory, CertificateAuthority, InitialRegionLayout,
    NodeContactInfo, ProcessRole, ProcessTlsIdentity,
};

use crate::cli::{RegionAndFolderOptions, TokenRecipientOption};
use crate::commands::multi_host::host_command;
use crate::output::say;

/// The data folder from which a region's tokens are issued.
pub(super) struct RegionAdminFolder {
    layout: DataFolder,
    pub(super) map: InitialRegionLayout,
}

impl RegionAdminFolder {
    pub(super) fn open(options: &RegionAndFolderOptions) -> anyhow::Result<RegionAdminFolder> {
        let layout = options.data.layout()?;
        let region = layout.pick_region(options.region.clone())?;
        let map = match host_config(&layout) {
            Some(_) if !layout.region_map(&region).exists() => {
                ProcessTlsIdentity::load(&layout.gateway_identity(&region))?.map
            }
            _ => load_map(&layout, &region)?,
        };
        Ok(RegionAdminFolder { layout, map })
    }

    /// Opens the data folder as `open` does, and connects to the running region. Fetches changes of nodes that other hosts have
    /// made.
    pub(super) async fn connect(
        options: &RegionAndFolderOptions,
    ) -> anyhow::Result<(RegionAdminFolder, GatewayInternalRpcClients)> {
        let mut admin = RegionAdminFolder::open(options)?;
        let region = admin.reach()?;
        if host_config(&admin.layout).is_none() {
            return Ok((admin, region));
        }
        let catalog = region.remote.catalog();
        let directory =
            retry_until_quorum(|| catalog.read::<AddressAndRevocationRecord>(DIRECTORY_ID)).await?;
        let directory = directory.map(|stored| stored.record).unwrap_or_default();
        let nodes = &mut admin.map.nodes;
        nodes.retain(|node| {
            let is_refused = directory
                .generations(&ProcessRole::Node(node.id.clone()).certificate_name())
                .accepted
                > 0;
            let is_removed = is_refused
                && catalog
                    .view()
                    .revision_of::<NodeRecord>(node.id.as_str())
                    .is_none();
            !is_removed && !directory.nodes.contains_key(&node.id)
        });
        nodes.extend(
            directory
                .nodes
                .into_iter()
                .map(|(id, address)| NodeContactInfo {
                    voter: id.number() == 1,
                    id,
                    address,
                }),
        );
        nodes.sort_by(|one, other| one.id.cmp(&other.id));
        Ok((admin, region))
    }

    /// Loads the certificate authority from this folder, or else decrypts the catalog's copy with the archive's encryption key.
    pub(super) async fn ca(&self) -> anyhow::Result<CertificateAuthority> {
        let name = &self.map.region;
        if self.layout.ca(name).exists() {
            return load_ca(&self.layout, name);
        }
        let key = self.layout.archive_key();
        let opened = async { open_ca(&self.reach()?.remote.catalog(), &read_key(&key)?).await };
        opened.await.with_context(|| format!("this host lacks the certificate authority of {name}. Put your copy of archive.key at {} to open it", key.display()))
    }

    /// Refuses all tokens of a node, and of the gateway on its host.
    pub(super) fn refuse_host(&self, directory: &mut AddressAndRevocationRecord, node: &NodeId) {
        for role in self.with_gateway(&ProcessRole::Node(node.clone())) {
            directory.refuse(&role, 1);
        }
    }

    /// The process, plus its host's gateway if it is a node that runs under `quorate host`.
    pub(super) fn with_gateway(&self, role: &ProcessRole) -> Vec<ProcessRole> {
        match role {
            ProcessRole::Node(node) if host_config(&self.layout).is_some() => {
                vec![role.clone(), ProcessRole::gateway_of(node)]
            }
            _ => vec![role.clone()],
        }
    }

    /// Assigns a node to a new host: records its address, revokes its earlier join tokens, and writes a new one.
    pub(super) async fn place(&self, node: &NodeContactInfo, out: &Path) -> anyhow::Result<()> {
        let ca = self.ca().await?;
        let region = self.reach()?;
        let place = |directory: &mut AddressAndRevocationRecord| {
            directory.nodes.insert(node.id.clone(), node.address);
            self.refuse_host(directory, &node.id);
            directory.clone()
        };
        let directory = self.change(&region, place).await?;
        self.save()?;
        self.write_token(&ca, &directory, ProcessRole::Node(node.id.clone()), out)
    }

    /// Writes a process's newest token. In a folder of `quorate host`, a node's token covers its gateway too.
    pub(super) fn write_token(
        &self,
        ca: &CertificateAuthority,
        directory: &AddressAndRevocationRecord,
        role: ProcessRole,
        out: &Path,
    ) -> anyhow::Result<()> {
        let node = match &role {
            ProcessRole::Node(id) => self.map.node(id),
            _ => None,
        };
        let Some((node, config)) = node.zip(host_config(&self.layout)) else {
            let generation = directory.generations(&role.certificate_name()).issued;
            return write_token_file(
                &ProcessTlsIdentity::issue(ca, &self.map, role, generation)?,
                out,
            );
        };
        let inviter = InvitationIssuer {
            ca,
            map: &self.map,
            directory,
            config: Some(&config),
            floating_addresses: &[],
        };
        write_token_file(&inviter.invite(node)?.into_token(), out)?;
        say(&format!(
            "Run this there: {} < {}",
            host_command(&self.layout, " --join"),
            out.display()
        ));
        Ok(())
    }

    /// The node, gateway or linked region that the options name. A node must belong to this region.
    pub(super) fn role(&self, of: TokenRecipientOption) -> anyhow::Result<ProcessRole> {
        if let Some(node) = of.node {
            self.map
                .node(&node)
                .with_context(|| format!("{} was laid out without {node}", self.map.region))?;
            return Ok(ProcessRole::Node(node));
        }
        if let Some(region) = of.neighbour {
            return Ok(ProcessRole::Neighbour(region));
        }
        let name = of.gateway.unwrap_or_else(|| String::from("gateway"));
        Ok(ProcessRole::Gateway(name))
    }

    /// This folder's cached copy of the region's directory of node addresses and token revocations.
    pub(super) fn directory(&self) -> anyhow::Result<AddressAndRevocationRecord> {
        let known = CachedNodeDirectory::default();
        known.keep_in(self.layout.region(&self.map.region).join("directory"))?;
        Ok(known.current())
    }

    /// Creates clients for the running region's catalog and nodes.
    pub(super) fn reach(&self) -> anyhow::Result<GatewayInternalRpcClients> {
        let name = &self.map.region;
        if host_config(&self.layout).is_none() || !self.layout.ca(name).exists() {
            return GatewayInternalRpcClients::follow(&self.layout, name);
        }
        // Use a separate identity: this folder may be a backup of the first host's, whose gateway token is revoked when that host
        // is replaced.
        let own =
            ProcessTlsIdentity::for_gateway(&load_ca(&self.layout, name)?, &self.map, "office")?;
        GatewayInternalRpcClients::follow_as(own, &self.layout.region(name))
    }

    /// Updates the directory of nodes and token revocations in the catalog, then this folder's cached copy. Returns the result of
    /// `change`.
    ///
    /// A change whose reply was lost is retried, so `change` must be idempotent.
    pub(super) async fn change<T>(
        &self,
        region: &GatewayInternalRpcClients,
        change: impl Fn(&mut AddressAndRevocationRecord) -> T,
    ) -> anyhow::Result<T> {
        let catalog = region.remote.catalog();
        let made = retry(|| {
            retry_until_quorum(async || {
                let stored = catalog
                    .read::<AddressAndRevocationRecord>(DIRECTORY_ID)
                    .await?;
                let mut directory = stored
                    .as_ref()
                    .map(|s| s.record.clone())
                    .unwrap_or_default();
                let changed = change(&mut directory);
                directory.version += 1;
                let txn = match &stored {
                    Some(stored) => Txn::new().replace(stored, &directory),
                    None => Txn::new().insert(DIRECTORY_ID, &directory),
                };
                catalog.commit(txn).await?;
                Ok((changed, directory))
            })
        });
        let (changed, directory) = made.await?;
        region.caller.directory().learn(&directory)?;
        Ok(changed)
    }

    /// Saves the region's layout.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        save_map(&self.layout, &self.map)
    }
}

/// The nodes' sessions with the catalog's leader, which show whether each node is alive.
pub(super) struct NodeSessionStatuses(Vec<NodeSessionStatus>);

impl NodeSessionStatuses {
    /// Fetches the nodes' sessions from the catalog's leader. Success implies that the catalog has a quorum.
    pub(super) async fn from(
        region: &GatewayInternalRpcClients,
    ) -> anyhow::Result<NodeSessionStatuses> {
        let sessions = region.remote.sessions().await;
        let sessions = sessions.context(
            "a majority of the catalog's voters must be running to change the region's hosts",
        )?;
        Ok(NodeSessionStatuses(sessions.sessions))
    }

    pub(super) fn session(&self, node: &NodeId) -> Option<&NodeSessionStatus> {
        self.0
            .iter()
            .find(|session| session.node == *node && session.alive)
    }

    /// Fails while a voter other than `node` is down: its copy of the catalog may be the only other complete one.
    pub(super) fn ensure_other_voters(
        &self,
        map: &InitialRegionLayout,
        node: &NodeId,
    ) -> anyhow::Result<()> {
        for voter in map.voters().filter(|voter| voter.id != *node) {
            ensure!(
                self.session(&voter.id).is_some(),
                "{} does not answer, and the catalog needs it for a majority while {node} is replaced. Start it first",
                voter.id
            );
        }
        Ok(())
    }
}

/// Writes a token to a file that only its owner can read.
pub(super) fn write_token_file(identity: &ProcessTlsIdentity, out: &Path) -> anyhow::Result<()> {
    identity.save(out)?;
    say(&format!(
        "{} holds the token. It is a secret: give it to that host only",
        out.display()
    ));
    Ok(())
}
