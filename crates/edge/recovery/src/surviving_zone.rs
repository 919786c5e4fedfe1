//! Recovers a region from the stopped nodes of one zone, after the two others are lost for good.
//!
//! Invariant: the lost nodes are fenced before any Raft group is changed, and the catalog is changed last, by one exchange of
//! folders. So an attempt that is cut short can be repeated.

use std::collections::BTreeSet;
use std::fs::File;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

use quorate_base::{NodeId, UnixMillis, ZoneName};
use quorate_cipher::Cipher;
use quorate_consensus::VoterNodeAddress;
use quorate_control::{CatalogRewriteDraft, DIRECTORY_ID, NodeRecord};
use quorate_installation::data_key::{RootKeys, unlock_tables};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::{load_ca, load_map, make_own_folder};
use quorate_region::{AddressAndRevocationRecord, ProcessRole, ProcessTlsIdentity};

use crate::catalog_timeline::CatalogTimeline;
use crate::node_fencing::{GAP, directory_in, issue, revoke_tokens};
use crate::service_hooks::{ExpectedResourceRecovery, expected_outcomes};

/// Timeout for checking whether the supposedly lost zones still respond.
const LIVENESS_WAIT: Duration = Duration::from_secs(3);

/// The plan for recovering a region from its one surviving zone, for the nodes in one data folder.
pub struct SurvivingZonePlan {
    layout: DataFolder,
    root_keys: RootKeys,
    zone: ZoneName,
    survivors: Vec<VoterNodeAddress>,
    directory: AddressAndRevocationRecord,
    /// The surviving zone's catalog voter, and its copy of the catalog. None if this host does not hold that voter.
    catalog: Option<(VoterNodeAddress, CatalogRewriteDraft)>,
    /// The lost nodes, which are fenced permanently.
    pub lost: BTreeSet<NodeId>,
    /// The expected recovery outcome of each resource; empty on a host without the surviving zone's catalog voter.
    pub resources: Vec<ExpectedResourceRecovery>,
}

impl SurvivingZonePlan {
    /// Plans a region's recovery from the data of its surviving zone. Changes nothing.
    pub async fn plan(
        layout: &DataFolder,
        root_keys: RootKeys,
        zone: &ZoneName,
    ) -> anyhow::Result<SurvivingZonePlan> {
        let mut plan = SurvivingZonePlan {
            layout: layout.clone(),
            root_keys,
            zone: zone.clone(),
            survivors: Vec::new(),
            directory: AddressAndRevocationRecord::default(),
            catalog: None,
            lost: BTreeSet::new(),
            resources: Vec::new(),
        };
        for node in layout
            .nodes(&zone.region())
            .into_iter()
            .filter(|node| node.zone() == *zone)
        {
            plan.add_survivor(node).await?;
        }
        ensure!(
            !plan.survivors.is_empty(),
            "{} has no node of {zone}",
            layout.root().display()
        );
        let region = GatewayInternalRpcClients::follow(layout, &zone.region())?;
        if let Ok(Ok(sessions)) =
            tokio::time::timeout(LIVENESS_WAIT, region.remote.sessions()).await
        {
            let leader = sessions.leader;
            ensure!(
                leader.zone() == *zone,
                "the other zones still serve: {leader} leads the catalog"
            );
        }
        plan.lost.extend(plan.directory.nodes.keys().cloned());
        plan.lost.retain(|node| node.zone() != *zone);
        match &mut plan.catalog {
            Some((_, catalog)) => {
                revoke_tokens(&mut plan.directory, &plan.lost, GAP);
                catalog.put(DIRECTORY_ID, &plan.directory);
            }
            // This host does not have the surviving zone's catalog voter. Advance its copy of the node directory by a smaller
            // version step, so that the recovered catalog's directory supersedes it.
            None => revoke_tokens(&mut plan.directory, &plan.lost, GAP / 100),
        }
        Ok(plan)
    }

    async fn add_survivor(&mut self, node: NodeId) -> anyhow::Result<()> {
        let folder = self.layout.node(&node);
        let identity = ProcessTlsIdentity::load(&folder.join("identity"))?;
        let info = identity
            .map
            .node(&node)
            .context("the identity is another node's")?;
        let own = VoterNodeAddress {
            node: node.clone(),
            address: info.address,
        };
        let cipher = Cipher::new(self.root_keys.data_key_of(&folder)?);
        self.survivors.push(own.clone());
        self.lost
            .extend(identity.map.nodes.iter().map(|node| node.id.clone()));
        self.learn(directory_in(&folder)?.current());
        if !info.voter {
            return Ok(());
        }
        let log = folder.join("raft");
        let lacks = format!("{node} has no copy of the catalog");
        ensure!(log.exists(), lacks);
        let read = CatalogRewriteDraft::of_log(&log, &cipher).await;
        let mut catalog = read.map_err(|why| {
            anyhow!("the catalog of {node} cannot be read ({why}). Is the node stopped?")
        })?;
        ensure!(!catalog.list::<NodeRecord>()?.is_empty(), lacks);
        self.learn(catalog.read(DIRECTORY_ID)?.unwrap_or_default());
        // Start a new timeline of catalog backups, because the surviving zone's copy of the catalog may be older than those already
        // in the archive.
        let history = catalog
            .read(CatalogTimeline::ID)?
            .unwrap_or_else(|| CatalogTimeline::first(identity.root_pem()));
        history.fork(&mut catalog, true)?;
        self.resources = expected_outcomes(|service| {
            service.survive(&mut catalog, &self.zone, UnixMillis::now())
        })?;
        self.catalog = Some((own, catalog));
        Ok(())
    }

    fn learn(&mut self, directory: AddressAndRevocationRecord) {
        if directory.version > self.directory.version {
            self.directory = directory;
        }
    }

    /// Executes the recovery from the surviving zone. Returns the lost nodes that need a new host; those of `quorate up` are
    /// recreated here.
    pub async fn carry_out(mut self) -> anyhow::Result<BTreeSet<NodeId>> {
        let now = UnixMillis::now().0;
        directory_in(&self.layout.region(&self.zone.region()))?.learn(&self.directory)?;
        for own in &self.survivors {
            let folder = self.layout.node(&own.node);
            directory_in(&folder)?.learn(&self.directory)?;
            // It must not wait for the lost zones, although they were ahead of it.
            match std::fs::remove_file(folder.join(crate::lagging_voter_wait::FILE)) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => removed?,
            }
            let tables = folder.join("dynamodb");
            let key = self.root_keys.data_key_of(&folder)?;
            unlock_tables(&tables, &key)?;
            let left = quorate_dynamodb::host::force_sole_voter(&tables, &Cipher::new(key), own);
            left.with_context(|| {
                format!(
                    "the tables of {} cannot be opened. Is the node stopped?",
                    own.node
                )
            })?;
        }
        self.renew_local_nodes(now)?;
        if let Some((own, catalog)) = self.catalog {
            let folder = self.layout.node(&own.node);
            let other = folder.join(format!("raft.before-{now}"));
            make_own_folder(&other)?;
            catalog
                .bootstrap(
                    &other,
                    &Cipher::new(self.root_keys.data_key_of(&folder)?),
                    &[own],
                )
                .await
                .map_err(|why| anyhow!("cannot write {}: {why}", other.display()))?;
            renameat2(
                AT_FDCWD,
                &other,
                AT_FDCWD,
                &folder.join("raft"),
                RenameFlags::RENAME_EXCHANGE,
            )?;
            File::open(folder)?.sync_all()?;
        }
        Ok(self.lost)
    }

    /// Gives the lost nodes of `quorate up` empty folders. Whatever is left of the old ones moves to `lost/`.
    fn renew_local_nodes(&mut self, now: u64) -> anyhow::Result<()> {
        let layout = &self.layout;
        let region = self.zone.region();
        if !layout.ca(&region).exists() {
            return Ok(());
        }
        let ca = load_ca(layout, &region)?;
        let map = load_map(layout, &region)?;
        let aside = layout.region(&region).join("lost");
        for node in map
            .nodes
            .iter()
            .filter(|node| node.address.ip().is_loopback() && self.lost.remove(&node.id))
        {
            let folder = layout.node(&node.id);
            if folder.exists() {
                make_own_folder(&aside)?;
                let moved = std::fs::rename(&folder, aside.join(format!("{}-{now}", node.id)));
                moved.with_context(|| format!("cannot move {} away", folder.display()))?;
            }
            issue(
                &ca,
                &map,
                &self.directory,
                ProcessRole::Node(node.id.clone()),
                &folder.join("identity"),
            )?;
        }
        Ok(())
    }
}
