//! Sets up a new region's folder: its nodes' addresses, its certificate authority, and the identities of its nodes and gateway.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use rand::RngExt;

use quorate_base::{NodeId, RegionName};
use quorate_engines::make_open_dir;
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessTlsIdentity, write_secret,
};

use crate::layout::{DataFolder, InitialAccessKey};

/// The zones of a region that `up` lays out.
const ZONES: [char; 3] = ['a', 'b', 'c'];
/// Nodes listen on ports of this range, below the ports that systems give to outgoing connections.
const NODE_PORTS: std::ops::Range<u16> = 17_000..20_000;
const PORT_TRIES: u32 = 200;

/// Makes a region's folder with its CA and the identities of its nodes and of one gateway, if it is not there.
pub fn ensure_region(
    layout: &DataFolder,
    region: &RegionName,
    ordinal: u8,
    nodes_per_zone: u32,
) -> anyhow::Result<InitialRegionLayout> {
    if layout.region_map(region).exists() {
        return load_map(layout, region);
    }
    let mut nodes = Vec::new();
    for letter in ZONES {
        for number in 1..=nodes_per_zone {
            nodes.push(local_node(ordinal, &region.zone(letter).node(number))?);
        }
    }
    let map = InitialRegionLayout {
        region: region.clone(),
        nodes,
    };
    create_region(layout, &map)?;
    for node in &map.nodes {
        let identity = ProcessTlsIdentity::for_node(&load_ca(layout, region)?, &map, &node.id)?;
        let folder = layout.node(&node.id);
        make_open_folder(&folder)?;
        identity.save(&folder.join("identity"))?;
    }
    Ok(map)
}

/// A node at a free address of this machine. `ordinal` counts the regions of its data folder.
pub fn local_node(ordinal: u8, id: &NodeId) -> anyhow::Result<NodeContactInfo> {
    let zone_index = ('a'..id.zone().letter()).count();
    Ok(NodeContactInfo {
        address: free_address(zone_address(ordinal, zone_index, id.number())?)?,
        voter: id.number() == 1,
        id: id.clone(),
    })
}

/// Creates a region's folder: its map of nodes, CA and gateway identity. The map is written last, to mark the folder as complete.
pub fn create_region(layout: &DataFolder, map: &InitialRegionLayout) -> anyhow::Result<()> {
    ensure!(
        map.voters().count() == 3,
        "a region has three zones, with one voter each"
    );
    let folder = layout.region(&map.region);
    make_open_folder(&folder)?;
    let ca = CertificateAuthority::create(&map.region)?;
    write_secret(&layout.ca(&map.region), &serde_json::to_vec(&ca)?)?;
    let gateway = ProcessTlsIdentity::for_gateway(&ca, map, "gateway-1")?;
    gateway.save(&layout.gateway_identity(&map.region))?;
    save_map(layout, map)
}

/// Atomically writes a region's map of nodes.
pub fn save_map(layout: &DataFolder, map: &InitialRegionLayout) -> anyhow::Result<()> {
    let path = layout.region_map(&map.region);
    write_secret(&path, &serde_json::to_vec_pretty(map)?)
        .with_context(|| format!("cannot write {}", path.display()))
}

/// Reads an existing region's map of nodes.
pub fn load_map(layout: &DataFolder, region: &RegionName) -> anyhow::Result<InitialRegionLayout> {
    let path = layout.region_map(region);
    let text = std::fs::read_to_string(&path)
        .with_context(|| format!("there is no region {region} in {}", layout.root().display()))?;
    serde_json::from_str(&text).with_context(|| format!("{} is damaged", path.display()))
}

/// Reads a region's CA, which only the host that made the region has.
pub fn load_ca(layout: &DataFolder, region: &RegionName) -> anyhow::Result<CertificateAuthority> {
    let path = layout.ca(region);
    let text = std::fs::read(&path).with_context(|| {
        format!(
            "the CA of {region} is not in {}: use the folder that the region was made in",
            layout.root().display()
        )
    })?;
    serde_json::from_slice(&text).with_context(|| format!("{} is damaged", path.display()))
}

/// Reads the installation's first access key, or generates it if it is missing.
pub fn ensure_credentials(layout: &DataFolder) -> anyhow::Result<InitialAccessKey> {
    if let Ok(credentials) = layout.credentials() {
        return Ok(credentials);
    }
    let credentials = crate::access_key_generation::generate();
    layout.save_credentials(&credentials)?;
    Ok(credentials)
}

/// Makes a folder that other accounts may pass through, though not list: engines run as another account.
pub fn make_open_folder(folder: &Path) -> anyhow::Result<()> {
    make_open_dir(folder).with_context(|| format!("cannot create the folder {}", folder.display()))
}

/// Creates a folder that only this account can access, or restricts an existing one.
pub fn make_own_folder(folder: &Path) -> anyhow::Result<()> {
    let make = || {
        make_open_dir(folder)?;
        std::fs::set_permissions(folder, std::fs::Permissions::from_mode(0o700))
    };
    make().with_context(|| format!("cannot create the folder {}", folder.display()))
}

/// A node's loopback address: 127.0.1.1, 127.0.2.1 and 127.0.3.1 for the first region's zones. The second octet distinguishes
/// regions, and the last one a zone's nodes.
fn zone_address(ordinal: u8, zone_index: usize, number: u32) -> anyhow::Result<IpAddr> {
    let zone = u8::try_from(zone_index + 1)?;
    let Ok(number) = u8::try_from(number) else {
        bail!("a zone has at most 250 nodes")
    };
    Ok(IpAddr::from(Ipv4Addr::new(127, ordinal, zone, number)))
}

fn free_address(ip: IpAddr) -> anyhow::Result<SocketAddr> {
    let mut random = rand::rng();
    (0..PORT_TRIES)
        .map(|_| SocketAddr::new(ip, random.random_range(NODE_PORTS)))
        .find(|address| TcpListener::bind(address).is_ok())
        .with_context(|| format!("no port is free on {ip}"))
}

/// Reads `zone=address` pairs, as `quorate region create --node` takes them.
pub fn parse_node(region: &RegionName, text: &str) -> anyhow::Result<NodeContactInfo> {
    let (name, address) = text.split_once('=').with_context(|| {
        format!("`{text}` is not NODE=ADDRESS, as in us-east-1a-1=10.0.1.1:7401")
    })?;
    let id: NodeId = name.parse()?;
    ensure!(
        id.zone().region() == *region,
        "{id} is not a node of {region}"
    );
    let address = address
        .parse()
        .with_context(|| format!("`{address}` is not IP:PORT"))?;
    Ok(NodeContactInfo {
        voter: id.number() == 1,
        id,
        address,
    })
}
