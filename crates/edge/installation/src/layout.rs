//! The layout of a data folder.
//!
//! ```text
//! DATA/
//!   up.lock, up.sock, up.json     the running `quorate up`: lock, control socket, addresses
//!   for-tests                     marks a folder of `quorate up --test`
//!   credentials                   the first access key (secret)
//!   ca-bundle-*.pem               the authorities that `quorate env` has clients trust
//!   resolution.json               how this host finds the names of endpoints, once it was told
//!   archive/                      snapshots, unless the configuration names another archive
//!   archive.key                   seals the catalog's copies in the archive (secret)
//!   engines/                      the engines that were added on this host
//!   engine-trial/                 the servers that `engine add` tries, while it runs
//!   regions/us-east-1/
//!     region.json                 the nodes that the region was laid out with
//!     ca                          the region's certificate authority (secret)
//!     gateway                     the identity of this host's gateway (secret)
//!     directory                   what has changed in the region since that was made
//!     nodes/us-east-1a-1/         one node: identity and data.key (secret), directory, raft/, members/, node.log
//! ```

use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use nix::fcntl::{Flock, FlockArg};
use nix::unistd::Uid;
use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, RegionName};
use quorate_region::write_secret;

const SYSTEM_FOLDER: &str = "/var/lib/quorate";

/// A data folder.
#[derive(Debug, Clone)]
pub struct DataFolder {
    root: PathBuf,
}

/// The first access key.
#[derive(Clone, Serialize, Deserialize)]
pub struct InitialAccessKey {
    /// AWS's access key id.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: String,
}

/// The record of a running `quorate up` or `quorate gateway`: its PID and addresses, for other commands to find it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunningProcessRecord {
    /// The PID of the `quorate up` or `quorate gateway` process.
    pub pid: u32,
    /// Where its API listens.
    pub api: SocketAddr,
    /// The regions that it serves.
    pub regions: Vec<RegionName>,
    /// The address of the DNS server for the names of endpoints.
    #[serde(default)]
    pub dns: Option<SocketAddr>,
    /// Whether connections reach databases on this host without a relay.
    #[serde(default)]
    pub direct_connections: bool,
    /// The address that endpoints share.
    #[serde(default)]
    pub endpoint_address: Option<IpAddr>,
    /// Whether the API listens, but its regions take no calls yet.
    #[serde(default)]
    pub is_starting: bool,
    /// The TLS settings of its API listener.
    #[serde(default)]
    pub tls: crate::api_tls_settings::ApiTlsSettings,
    /// The webhooks and forwarded services to which this gateway can deliver events and logs.
    #[serde(default)]
    pub receivers: crate::delivery_targets::DeliveryTargetNames,
}

impl RunningProcessRecord {
    /// Whether the recorded process is still running. Its record stays on disk after it exits.
    pub fn is_alive(&self) -> bool {
        // Also check the API port: after a reboot, another program may have this PID.
        i32::try_from(self.pid).is_ok_and(crate::process_tree::runs)
            && TcpStream::connect_timeout(&self.api, Duration::from_secs(1)).is_ok()
    }
}

impl DataFolder {
    /// The folder that was named, or the default: for root one that the engine account can reach, for others
    /// the XDG data folder.
    pub fn new(named: Option<PathBuf>) -> anyhow::Result<DataFolder> {
        let root = match named {
            Some(root) => root,
            None if Uid::effective().is_root() => PathBuf::from(SYSTEM_FOLDER),
            None => xdg_data_folder()?.join("quorate"),
        };
        let root = std::path::absolute(&root)
            .with_context(|| format!("cannot use the data folder {}", root.display()))?;
        Ok(DataFolder { root })
    }

    /// The path of the data folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The file that a running `up` locks.
    pub fn lock(&self) -> PathBuf {
        self.root.join("up.lock")
    }

    /// Locks the data folder, so that only one `up` or recovery works on it. The lock ends with the process.
    pub fn take_lock(&self) -> anyhow::Result<Flock<std::fs::File>> {
        let file = std::fs::OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(self.lock())
            .with_context(|| format!("cannot use {}", self.root().display()))?;
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => Ok(lock),
            Err((_, nix::errno::Errno::EWOULDBLOCK)) => {
                let who = self
                    .running()
                    .map(|r| format!(" (process {}, API http://{})", r.pid, r.api));
                bail!(
                    "Quorate already runs on {}{}: nothing was changed",
                    self.root().display(),
                    who.unwrap_or_default()
                )
            }
            Err((_, e)) => Err(e).with_context(|| format!("cannot lock {}", self.root().display())),
        }
    }

    /// The control socket of a running `up`.
    pub fn socket(&self) -> PathBuf {
        self.root.join("up.sock")
    }

    /// The file that records how this host resolves endpoint names, once that is set up.
    pub fn resolution(&self) -> PathBuf {
        self.root.join("resolution.json")
    }

    /// The default archive.
    pub fn archive(&self) -> PathBuf {
        self.root.join("archive")
    }

    /// The key that encrypts the catalog's copies in the archive.
    pub fn archive_key(&self) -> PathBuf {
        self.root.join("archive.key")
    }

    /// The folder of the engine versions that `quorate engine add` has installed on this host.
    pub fn engines(&self) -> PathBuf {
        self.root.join("engines")
    }

    /// A region's folder.
    pub fn region(&self, region: &RegionName) -> PathBuf {
        self.root.join("regions").join(region.as_str())
    }

    /// The file that lists the nodes that a region was created with.
    pub fn region_map(&self, region: &RegionName) -> PathBuf {
        self.region(region).join("region.json")
    }

    /// A region's certificate authority.
    pub fn ca(&self, region: &RegionName) -> PathBuf {
        self.region(region).join("ca")
    }

    /// The identity of this host's gateway.
    pub fn gateway_identity(&self, region: &RegionName) -> PathBuf {
        self.region(region).join("gateway")
    }

    /// The identity that this host has in a region: its gateway's, or else its only node's.
    pub fn own_identity(&self, region: &RegionName) -> anyhow::Result<PathBuf> {
        let gateway = self.gateway_identity(region);
        if gateway.exists() {
            return Ok(gateway);
        }
        let mut nodes = self.nodes(region).into_iter();
        nodes
            .find_map(|node| Some(self.node(&node).join("identity")).filter(|file| file.exists()))
            .with_context(|| {
                format!(
                    "neither a gateway nor a node of {region} has joined in {}",
                    self.root.display()
                )
            })
    }

    /// The nodes that have a folder here.
    pub fn nodes(&self, region: &RegionName) -> Vec<NodeId> {
        let folders = std::fs::read_dir(self.region(region).join("nodes"));
        let folders = folders.into_iter().flatten().flatten();
        let mut nodes: Vec<NodeId> = folders
            .filter_map(|folder| folder.file_name().to_str()?.parse().ok())
            .collect();
        nodes.sort();
        nodes
    }

    /// A node's folder.
    pub fn node(&self, node: &NodeId) -> PathBuf {
        self.region(&node.zone().region())
            .join("nodes")
            .join(node.as_str())
    }

    /// The file in a node's folder that says why its engines have no CPU and memory limits. It is empty if they have them.
    pub fn limits_note(node_folder: &Path) -> PathBuf {
        node_folder.join("limits.txt")
    }

    /// The file in which a node records its engines' confinement mechanisms.
    pub fn confinement_note(node_folder: &Path) -> PathBuf {
        node_folder.join("confinement.json")
    }

    /// A node's log.
    pub fn node_log(&self, node: &NodeId) -> PathBuf {
        self.node(node).join("node.log")
    }

    /// The regions that this folder knows.
    pub fn regions(&self) -> Vec<RegionName> {
        let entries = std::fs::read_dir(self.root.join("regions"))
            .into_iter()
            .flatten()
            .flatten();
        let mut regions: Vec<RegionName> = entries
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .collect();
        regions.sort();
        regions
    }

    /// The region that was named, or else the first region that `quorate up` was started with.
    pub fn pick_region(&self, named: Option<RegionName>) -> anyhow::Result<RegionName> {
        if let Some(region) = named {
            return Ok(region);
        }
        let all = self.regions();
        let given = self
            .running()
            .into_iter()
            .flat_map(|running| running.regions);
        given.chain(all.clone()).find(|region| all.contains(region)).with_context(|| {
            let remedy = if crate::test_mode_folder::find_temporary().is_ok() {
                "add --test for the one that runs in test mode"
            } else if !Uid::effective().is_root() && Path::new(SYSTEM_FOLDER).exists() {
                "start one with `quorate up`, or use `sudo quorate` for that of the system's service"
            } else {
                "start one with `quorate up`"
            };
            format!("there is no region in {}: {remedy}", self.root.display())
        })
    }

    /// Reads the first access key.
    pub fn credentials(&self) -> anyhow::Result<InitialAccessKey> {
        let path = self.root.join("credentials");
        let text = std::fs::read_to_string(&path).with_context(|| {
            format!(
                "there are no credentials in {}: start a region with `quorate up`",
                self.root.display()
            )
        })?;
        serde_json::from_str(&text).with_context(|| format!("{} is damaged", path.display()))
    }

    /// Writes the first access key, readable only by its owner.
    pub fn save_credentials(&self, credentials: &InitialAccessKey) -> anyhow::Result<()> {
        let text = serde_json::to_vec(credentials)?;
        Ok(write_secret(&self.root.join("credentials"), &text)?)
    }

    /// The record of the last `quorate up` or gateway process in this data folder. The process may have exited.
    pub fn running(&self) -> Option<RunningProcessRecord> {
        let text = std::fs::read_to_string(self.root.join("up.json")).ok()?;
        serde_json::from_str(&text).ok()
    }

    /// Records this process's PID and addresses in the data folder, so that other commands can reach it.
    pub fn save_running(&self, running: &RunningProcessRecord) -> anyhow::Result<()> {
        let path = self.root.join("up.json");
        write_secret(&path, &serde_json::to_vec(running)?)
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

fn xdg_data_folder() -> anyhow::Result<PathBuf> {
    if let Some(folder) = std::env::var_os("XDG_DATA_HOME").filter(|f| !f.is_empty()) {
        return Ok(PathBuf::from(folder));
    }
    let home = std::env::var_os("HOME").context("HOME is not set: name a folder with --data")?;
    Ok(PathBuf::from(home).join(".local/share"))
}
