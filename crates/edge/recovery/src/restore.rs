//! Recreates regions' data folders from an archive. Their nodes then restore every resource, as if users had asked for it.
//!
//! Invariant: all checks come before the first change, and the regions appear in the data folder by one rename.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};

use quorate_archive::Archive;
use quorate_base::{NodeId, RegionName, UnixMillis};
use quorate_cipher::{Cipher, EncryptionKey};
use quorate_control::{
    CatalogRewriteDraft, DIRECTORY_ID, Endpoint, NodeRecord, NodesAwaitedAfterRestore,
};
use quorate_floating::find_answering;
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::RootKeys;
use quorate_installation::host_invitation::map_hosts;
use quorate_installation::layout::DataFolder;
use quorate_installation::network_settings::EXPOSING_SERVICES;
use quorate_installation::region_rpc_clients::voters;
use quorate_installation::region_setup::{
    local_node, make_open_folder, make_own_folder, parse_node, save_map,
};
use quorate_network::{ApiAddress, return_foreign_endpoints};
use quorate_region::{AddressAndRevocationRecord, InitialRegionLayout, ProcessRole, write_secret};

use crate::archive_encryption_policy::keys_of_copies;
use crate::archive_key::FoundingHostSecrets;
use crate::backup_verify_and_fetch::probe;
use crate::catalog_backup::{CatalogBackup, choose_histories};
use crate::catalog_timeline::CatalogTimeline;
use crate::node_fencing::{GAP, issue, revoke_tokens};
use crate::service_hooks::{ExpectedResourceRecovery, expected_outcomes};

const STAGE: &str = "restoring";
/// The entries that a data folder may contain and still count as empty for a restore.
const HARMLESS: [&str; 7] = [
    STAGE,
    "archive",
    "archive.key",
    "engines",
    "lost+found",
    "resolution.json",
    "up.lock",
];

/// The options of a region's restore from the archive.
pub struct RestoreOptions {
    /// The archive's key.
    pub key: EncryptionKey,
    /// This host's root keys, for the new nodes.
    pub root_keys: RootKeys,
    /// The ids of the catalog timelines to restore; each disaster recovery starts a new timeline. If empty, each region's latest.
    pub histories: Vec<String>,
    /// The new nodes, each as `NODE=IP:PORT`. If empty, the region's former nodes are recreated on this machine.
    pub nodes: Vec<String>,
    /// The addresses of the hosts that will run the restored region under `quorate host`, this host first. It is an alternative to
    /// `nodes`.
    pub hosts: Vec<IpAddr>,
    /// Whether the restore goes ahead although some resources will fail, because their archive objects are missing.
    pub despite_damage: bool,
    /// The restored region's configuration. Endpoints keep only the addresses that it serves.
    pub config: InstallationConfig,
}

/// The state of one region's restore from the archive, kept in its folder until all resources are restored.
#[derive(Serialize, Deserialize)]
pub struct RegionRestoreState {
    /// The region that is being restored.
    pub region: RegionName,
    /// The timestamp of the catalog backup from which the region is restored.
    pub as_of: UnixMillis,
    /// Whether the restored region's nodes run on this machine.
    pub is_local: bool,
    /// Whether the nodes run under `quorate host`. Then only the first host is set up, and the others join it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hosts: bool,
    /// The expected recovery outcome of each resource.
    pub resources: Vec<ExpectedResourceRecovery>,
    /// The resources whose endpoints had addresses that the restored region does not serve.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub moved_endpoints: BTreeSet<String>,
}

/// Takes the endpoints' servers away, and the addresses that the restored region lacks. Returns the resources that had those.
fn reset_endpoints(
    catalog: &mut CatalogRewriteDraft,
    options: &RestoreOptions,
) -> anyhow::Result<BTreeSet<String>> {
    catalog.change_all(|open: &mut Endpoint| {
        *open = Endpoint::without_targets(open.at, open.protocol)
    })?;
    let (kept, (first, last)) = (
        options.config.served_ranges(),
        options.config.endpoint_ports,
    );
    let moves = return_foreign_endpoints(catalog, EXPOSING_SERVICES, kept, first..=last)?;
    Ok(moves.into_iter().map(|it| it.resource).collect())
}

/// Refuses a catalog whose floating addresses are still in use. The restored region would take one at the original's next failover,
/// and with it the original's clients.
async fn ensure_addresses_are_free(
    catalog: &CatalogRewriteDraft,
    config: &InstallationConfig,
) -> anyhow::Result<()> {
    const REMEDY: &str = "Stop the original, or give the restored region other floating_addresses";
    let pool = config.floating_pool();
    let of_endpoints = catalog.list::<Endpoint>()?.into_iter();
    let api: Option<ApiAddress> = catalog.read(ApiAddress::ID)?;
    let used = (of_endpoints.filter_map(|it| it.record.at.host))
        .chain(api.map(|it| it.0))
        .filter(|it| pool.contains(it));
    let answering = find_answering(&used.collect()).await.map_err(|why| {
        anyhow!("it cannot be checked that the floating addresses are free ({why}). Run this as root, or with CAP_NET_RAW")
    })?;
    match answering.first() {
        Some(address) => bail!(
            "the original region may still run: a machine answers at its address {address}. {REMEDY}"
        ),
        None => Ok(()),
    }
}

fn note_of(layout: &DataFolder, region: &RegionName) -> PathBuf {
    layout.region(region).join("restoration.json")
}

impl RegionRestoreState {
    /// The restores that were begun in a data folder, and have not ended.
    pub fn unfinished(layout: &DataFolder) -> anyhow::Result<Vec<RegionRestoreState>> {
        let notes = layout
            .regions()
            .into_iter()
            .map(|region| note_of(layout, &region));
        let read = |note| Ok(serde_json::from_slice(&std::fs::read(note)?)?);
        notes.filter(|note| note.exists()).map(read).collect()
    }

    /// Marks the restore as finished.
    pub fn finish(&self, layout: &DataFolder) -> std::io::Result<()> {
        std::fs::remove_file(note_of(layout, &self.region))
    }
}

struct RegionRestorePlan {
    restoration: RegionRestoreState,
    catalog: CatalogRewriteDraft,
    office: FoundingHostSecrets,
    map: InitialRegionLayout,
    directory: AddressAndRevocationRecord,
}

/// Recreates the regions whose backups the key decrypts, in an empty data folder. The archive is only read.
pub async fn recreate_regions(
    layout: &DataFolder,
    archive: &Archive,
    options: &RestoreOptions,
) -> anyhow::Result<()> {
    let plans = plan_all(layout, archive, options).await;
    let plans = plans.map_err(|why| anyhow!("{why:#}. Nothing was changed"))?;
    let stage = DataFolder::new(Some(layout.root().join(STAGE)))?;
    make_open_folder(layout.root())?;
    let _lock = layout.take_lock()?;
    if stage.root().exists() {
        std::fs::remove_dir_all(stage.root())?;
    }
    for plan in &plans {
        plan.write(&stage, &options.root_keys).await?;
    }
    write_secret(&layout.archive_key(), options.key.reveal().as_bytes())?;
    if let Some(credentials) = plans
        .iter()
        .find_map(|plan| plan.office.credentials.as_ref())
    {
        layout.save_credentials(credentials)?;
    }
    let root = File::open(layout.root())?;
    nix::unistd::syncfs(&root)?;
    std::fs::rename(stage.root().join("regions"), layout.root().join("regions"))?;
    std::fs::remove_dir(stage.root())?;
    Ok(root.sync_all()?)
}

fn ensure_empty(layout: &DataFolder, key: &EncryptionKey) -> anyhow::Result<()> {
    if !layout.root().try_exists()? {
        return Ok(());
    }
    let was_interrupted = layout.root().join(STAGE).exists();
    for entry in std::fs::read_dir(layout.root())? {
        let name = entry?.file_name();
        let is_harmless = HARMLESS.iter().any(|harmless| name == *harmless)
            || (was_interrupted && name != "regions");
        ensure!(
            is_harmless,
            "the data folder {} is not empty: it has `{}`",
            layout.root().display(),
            name.display()
        );
    }
    let own = layout.archive_key();
    ensure!(
        !own.exists() || crate::archive_key::read_key(&own)? == *key,
        "{} is another key",
        own.display()
    );
    Ok(())
}

async fn plan_all(
    layout: &DataFolder,
    archive: &Archive,
    options: &RestoreOptions,
) -> anyhow::Result<Vec<RegionRestorePlan>> {
    ensure_empty(layout, &options.key)?;
    let mut copies = CatalogBackup::newest(archive).await?;
    copies.retain(|copy| copy.opens_with(&options.key));
    ensure!(
        !copies.is_empty(),
        "the key opens no region in {archive}: they belong to different installations"
    );
    let archive = &archive
        .clone()
        .with_keys(keys_of_copies(&copies, &options.key)?);
    let mut plans = Vec::new();
    let mut damage = Vec::new();
    for (ordinal, copy) in (0..).zip(choose_histories(copies, &options.histories)?) {
        let plan = RegionRestorePlan::of(&copy, ordinal, options)?;
        ensure_addresses_are_free(&plan.catalog, &options.config).await?;
        plans.push(plan);
    }
    for resource in plans.iter().flat_map(|plan| &plan.restoration.resources) {
        if let Some(service) = resource.service().filter(|_| !options.despite_damage)
            && let Err(why) = probe(archive, service, &resource.fate.objects).await
        {
            damage.push(format!("  {} {}: {why}\n", resource.kind, resource.fate.id));
        }
    }
    if !damage.is_empty() {
        bail!(
            "the archive is incomplete or damaged:\n{}With --despite-damage these fail, and the rest comes back",
            damage.concat()
        );
    }
    Ok(plans)
}

impl RegionRestorePlan {
    fn of(
        copy: &CatalogBackup,
        ordinal: u8,
        options: &RestoreOptions,
    ) -> anyhow::Result<RegionRestorePlan> {
        let mut catalog = copy.open(&options.key)?;
        let region = copy.region.clone();
        let mut directory: AddressAndRevocationRecord =
            catalog.read(DIRECTORY_ID)?.unwrap_or_default();
        let former = catalog
            .list::<NodeRecord>()?
            .into_iter()
            .map(|node| node.id.parse());
        let former: Vec<NodeId> = former.collect::<Result<_, _>>()?;
        let nodes: anyhow::Result<_> = if !options.hosts.is_empty() {
            ensure!(
                ordinal == 0,
                "hosts run one region: choose it with --history"
            );
            Ok(map_hosts(&region, &options.hosts)?.nodes)
        } else if options.nodes.is_empty() {
            former
                .iter()
                .map(|node| local_node(ordinal, node))
                .collect()
        } else {
            options
                .nodes
                .iter()
                .map(|node| parse_node(&region, node))
                .collect()
        };
        let map = InitialRegionLayout {
            region: region.clone(),
            nodes: nodes?,
        };
        ensure!(
            map.voters().count() == 3
                && former.iter().all(|node| map.zones().contains(&node.zone())),
            "{region} needs its three former zones, with one voter each"
        );
        revoke_tokens(&mut directory, &former, GAP);
        directory.nodes = map
            .nodes
            .iter()
            .map(|node| (node.id.clone(), node.address))
            .collect();
        catalog.put(DIRECTORY_ID, &directory);
        // Delete only the catalog records of nodes that the restored region lacks. The others must stay until their nodes rewrite
        // them, so that a backup of this catalog remains restorable.
        for gone in former.iter().filter(|node| map.node(node).is_none()) {
            catalog.discard::<NodeRecord>(gone.as_str());
        }
        catalog.put(
            NodesAwaitedAfterRestore::ID,
            &NodesAwaitedAfterRestore(directory.nodes.keys().cloned().collect()),
        );
        let moved_endpoints = reset_endpoints(&mut catalog, options)?;
        let history: Option<CatalogTimeline> = catalog.read(CatalogTimeline::ID)?;
        history
            .context("the catalog's copy has no history")?
            .fork(&mut catalog, false)?;
        let resources =
            expected_outcomes(|service| service.restore(&mut catalog, UnixMillis::now()))?;
        Ok(RegionRestorePlan {
            restoration: RegionRestoreState {
                region,
                as_of: copy.written_at,
                is_local: options.nodes.is_empty() && options.hosts.is_empty(),
                has_hosts: !options.hosts.is_empty(),
                resources,
                moved_endpoints,
            },
            office: FoundingHostSecrets::open(&catalog, &options.key)?,
            catalog,
            map,
            directory,
        })
    }

    async fn write(&self, layout: &DataFolder, root_keys: &RootKeys) -> anyhow::Result<()> {
        let ca = &self.office.ca;
        let map = &self.map;
        let region = &self.map.region;
        let gateway = ProcessRole::Gateway(String::from("gateway-1"));
        issue(
            ca,
            map,
            &self.directory,
            gateway,
            &layout.gateway_identity(region),
        )?;
        write_secret(&layout.ca(region), &serde_json::to_vec(ca)?)?;
        save_map(layout, map)?;
        let mut founders = map.clone();
        if self.restoration.has_hosts {
            founders.nodes.truncate(1);
        }
        for node in &founders.nodes {
            let folder = layout.node(&node.id);
            issue(
                ca,
                map,
                &self.directory,
                ProcessRole::Node(node.id.clone()),
                &folder.join("identity"),
            )?;
            if node.voter {
                let log = folder.join("raft");
                make_own_folder(&log)?;
                let founded = self
                    .catalog
                    .clone()
                    .bootstrap(
                        &log,
                        &Cipher::new(root_keys.data_key_of(&folder)?),
                        &voters(&founders),
                    )
                    .await;
                founded.map_err(|why| anyhow!("cannot write {}: {why}", log.display()))?;
            }
        }
        Ok(write_secret(
            &note_of(layout, region),
            &serde_json::to_vec(&self.restoration)?,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_backup::tests::{RELEASED, archive_with, fake_key};

    /// Plans a restore of the catalog backup fixture with test key number `key`. The data folder has one file, named `file`, that
    /// holds key 1.
    async fn plan(key: u8, zones: &[char], file: &str) -> anyhow::Result<Vec<RegionRestorePlan>> {
        let (folder, archive) = archive_with(RELEASED).await;
        std::fs::write(folder.path().join(file), fake_key(1).reveal())?;
        let node = |zone| format!("us-east-1{zone}-1=127.0.0.1:0");
        let options = RestoreOptions {
            key: fake_key(key),
            root_keys: RootKeys::default(),
            histories: Vec::new(),
            nodes: zones.iter().map(node).collect(),
            hosts: Vec::new(),
            despite_damage: false,
            config: InstallationConfig::default(),
        };
        plan_all(
            &DataFolder::new(Some(folder.path().into()))?,
            &archive,
            &options,
        )
        .await
    }

    #[tokio::test]
    async fn a_restore_shuts_the_former_nodes_out_and_owns_none_of_their_objects() {
        let plans = plan(1, &['a', 'b', 'c'], "archive.key").await.unwrap();
        let catalog = &plans[0].catalog;
        let history: CatalogTimeline = catalog.read(CatalogTimeline::ID).unwrap().unwrap();
        assert_eq!(history.owns, [Some(history.id)].into());
        let directory: AddressAndRevocationRecord = catalog.read(DIRECTORY_ID).unwrap().unwrap();
        let awaited: NodesAwaitedAfterRestore =
            catalog.read(NodesAwaitedAfterRestore::ID).unwrap().unwrap();
        assert_eq!(awaited.0.len(), 3);
        for node in awaited.0 {
            let generations = directory.generations(&ProcessRole::Node(node).certificate_name());
            assert!(generations.accepted > 0 && generations.issued == generations.accepted);
        }
    }

    #[tokio::test]
    async fn a_restore_needs_its_key_its_zones_and_an_empty_folder() {
        for (key, zones, file, words) in [
            (2, &['a', 'b', 'c'][..], "up.lock", "opens no region"),
            (2, &['a', 'b', 'c'], "archive.key", "another key"),
            (1, &['a', 'b', 'c'], "regions", "not empty"),
            (1, &['a', 'b'], "up.lock", "three former zones"),
            (1, &['a', 'b', 'd'], "up.lock", "three former zones"),
        ] {
            let why = plan(key, zones, file).await.err().unwrap();
            assert!(why.to_string().contains(words), "{why}");
        }
    }

    #[test]
    fn a_released_note_of_an_unfinished_restore_names_its_services() {
        let resources = ["instance", "cluster", "table", "cache"]
            .map(|kind| serde_json::json!({"kind": kind, "id": "a", "as_of": 1, "source": "log"}));
        let stored = serde_json::json!({"region": "us-east-1", "as_of": 2, "is_local": true, "resources": resources});
        let note = RegionRestoreState::deserialize(&stored).unwrap();
        assert!(note.resources.iter().all(|it| it.service().is_some()));
        assert_eq!(serde_json::json!(note), stored);
    }
}
