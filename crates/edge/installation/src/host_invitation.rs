//! The setup of a host that runs a node and a gateway. New, added, replaced and restored hosts are all set up from an invitation:
//! join credentials and configuration.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, RegionName};
use quorate_network::AddressRange;
use quorate_region::{
    AddressAndRevocationRecord, CertificateAuthority, HostJoinTokenExtras, InitialRegionLayout,
    NodeContactInfo, ProcessRole, ProcessTlsIdentity, write_secret,
};

use crate::config::InstallationConfig;
use crate::layout::DataFolder;
use crate::region_setup::make_open_folder;

const NODE_PORT: u16 = 7401;
/// The size limit of a host's invitation, which holds its join credentials and configuration.
pub const INVITATION_BYTES_MAX: usize = 1 << 20;

/// A host's configuration file.
pub fn config_file(layout: &DataFolder) -> PathBuf {
    layout.root().join("config.toml")
}

/// The configuration file of a data folder that `quorate host` set up; none for other folders. Such a folder's gateway is named
/// after its node.
pub fn host_config(layout: &DataFolder) -> Option<PathBuf> {
    let is_host = layout.regions().iter().any(|region| {
        let gateway = ProcessTlsIdentity::load(&layout.gateway_identity(region));
        gateway.is_ok_and(|gateway| {
            layout
                .nodes(region)
                .iter()
                .any(|node| gateway.role == ProcessRole::gateway_of(node))
        })
    });
    Some(config_file(layout)).filter(|file| is_host && file.exists())
}

/// Loads Quorate's configuration from the file `named`, or else from the host's own file. Without either, the defaults apply.
pub fn load_config(
    layout: &DataFolder,
    named: Option<&Path>,
) -> anyhow::Result<InstallationConfig> {
    InstallationConfig::load(named.or(host_config(layout).as_deref()))
}

/// The node map of a region on these hosts, which become zones a, b and c in turn. The first must be this host.
pub fn map_hosts(region: &RegionName, hosts: &[IpAddr]) -> anyhow::Result<InitialRegionLayout> {
    ensure!(
        hosts
            .iter()
            .enumerate()
            .all(|(at, ip)| !ip.is_unspecified() && !hosts[..at].contains(ip)),
        "each host needs an address of its own"
    );
    let places =
        (1..).flat_map(|number| ['a', 'b', 'c'].map(|letter| region.zone(letter).node(number)));
    let nodes: Vec<NodeContactInfo> = places
        .zip(hosts)
        .map(|(id, ip)| NodeContactInfo {
            voter: id.number() == 1,
            id,
            address: SocketAddr::new(*ip, NODE_PORT),
        })
        .collect();
    check_own(nodes.first().context("no host was named")?.address)
        .context("name this host first")?;
    Ok(InitialRegionLayout {
        region: region.clone(),
        nodes,
    })
}

fn check_own(address: SocketAddr) -> anyhow::Result<()> {
    TcpListener::bind(address).map(drop).with_context(|| {
        format!(
            "this host cannot listen on {}, port {}",
            address.ip(),
            address.port()
        )
    })
}

/// Issues invitations: the credentials and configuration with which hosts join a region.
pub struct InvitationIssuer<'a> {
    /// The region's certificate authority.
    pub ca: &'a CertificateAuthority,
    /// The map of the region's nodes.
    pub map: &'a InitialRegionLayout,
    /// The region's record of node addresses and revocations, with the current generation of each node's join token.
    pub directory: &'a AddressAndRevocationRecord,
    /// The path of the configuration file that all hosts share, or of any one host's.
    pub config: Option<&'a Path>,
    /// The floating addresses from the command line, which replace those of the file.
    pub floating_addresses: &'a [AddressRange],
}

impl InvitationIssuer<'_> {
    /// The invitation (join credentials and configuration) for a node's host.
    pub fn invite(&self, node: &NodeContactInfo) -> anyhow::Result<HostInvitation> {
        let issue = |role: ProcessRole| {
            let generation = self.directory.generations(&role.certificate_name()).issued;
            ProcessTlsIdentity::issue(self.ca, self.map, role, generation)
        };
        Ok(HostInvitation {
            node: issue(ProcessRole::Node(node.id.clone()))?,
            gateway: issue(ProcessRole::gateway_of(&node.id))?,
            config: self.config_for(node.address.ip())?,
        })
    }

    fn config_for(&self, ip: IpAddr) -> anyhow::Result<String> {
        let shared = InstallationConfig::load(self.config)?;
        let text = self.config.map(std::fs::read_to_string).transpose()?;
        let mut own: toml::Table = text.unwrap_or_default().parse()?;
        let mut api = shared.api;
        if !api.ip().is_unspecified() {
            api.set_ip(ip);
        }
        let hosts = self
            .map
            .nodes
            .iter()
            .map(|node| node.address.ip().to_string());
        let mut names: Vec<String> = hosts
            .filter(|host| !shared.endpoint_names.contains(host))
            .collect();
        names.extend(shared.endpoint_names);
        own.insert("api".into(), api.to_string().into());
        own.insert("endpoint_address".into(), ip.to_string().into());
        own.insert("endpoint_names".into(), names.into());
        if !self.floating_addresses.is_empty() {
            let ranges = self.floating_addresses.iter().map(ToString::to_string);
            own.insert("floating_addresses".into(), Vec::from_iter(ranges).into());
        }
        Ok(own.to_string())
    }
}

/// The identities and configuration that a host needs to join a region. It is a secret.
#[derive(Serialize, Deserialize)]
pub struct HostInvitation {
    node: ProcessTlsIdentity,
    gateway: ProcessTlsIdentity,
    config: String,
}

impl HostInvitation {
    /// Encodes the invitation (join credentials and configuration) as one line. It is compressed, because a terminal takes lines of
    /// 4,096 bytes.
    pub fn to_line(&self) -> anyhow::Result<String> {
        let mut compressor = zstd::bulk::Compressor::new(19)?;
        compressor.include_checksum(true)?;
        Ok(BASE64_STANDARD_NO_PAD.encode(compressor.compress(&serde_json::to_vec(self)?)?))
    }

    /// Packs a host's join credentials into a token: the node's identity, with the gateway's identity and the configuration
    /// attached. `quorate node` accepts it too.
    pub fn into_token(mut self) -> ProcessTlsIdentity {
        self.node.host = Some(Box::new(HostJoinTokenExtras {
            gateway: self.gateway,
            config: self.config,
        }));
        self.node
    }

    /// The identities and configuration in a join token for `quorate host`. None for a token of a lone node or gateway.
    pub fn of_token(mut node: ProcessTlsIdentity) -> Option<HostInvitation> {
        let HostJoinTokenExtras { gateway, config } = *node.host.take()?;
        Some(HostInvitation {
            node,
            gateway,
            config,
        })
    }

    /// Parses an invitation (join credentials and configuration), from its one-line encoding or from a join token.
    pub fn parse(text: &str) -> anyhow::Result<HostInvitation> {
        if let Ok(token) = ProcessTlsIdentity::from_token(text) {
            return HostInvitation::of_token(token).context("this token is not for a whole host: use it with `quorate node` or `quorate gateway`");
        }
        let parse = || {
            let packed = BASE64_STANDARD_NO_PAD
                .decode(text.split_whitespace().collect::<String>())
                .ok()?;
            serde_json::from_slice(&zstd::bulk::decompress(&packed, INVITATION_BYTES_MAX).ok()?)
                .ok()
        };
        parse().context("this is not a complete invitation: paste the whole line that `quorate host --new` has printed")
    }

    /// Replaces this host's certificates with those in these join credentials, if they are newer ones for the same node. Returns
    /// false if they are not.
    pub fn renew(&self, layout: &DataFolder) -> anyhow::Result<bool> {
        let ProcessRole::Node(id) = &self.node.role else {
            return Ok(false);
        };
        let file = layout.node(id).join("identity");
        let is_newer = ProcessTlsIdentity::load(&file).is_ok_and(|known| {
            known.generation < self.node.generation && known.root_pem() == self.node.root_pem()
        });
        if is_newer {
            // Save the node's identity last, so that an interrupted renewal can be repeated.
            self.move_config(layout, id, &ProcessTlsIdentity::load(&file)?)?;
            self.gateway
                .save(&layout.gateway_identity(&self.node.map.region))?;
            self.node.save(&file)?;
        }
        Ok(is_newer)
    }

    /// Gives the host's configuration the node's new address wherever it has the old one. The operator's other settings stay.
    fn move_config(
        &self,
        layout: &DataFolder,
        id: &NodeId,
        known: &ProcessTlsIdentity,
    ) -> anyhow::Result<()> {
        let ip_in =
            |identity: &ProcessTlsIdentity| identity.map.node(id).map(|node| node.address.ip());
        let moved = ip_in(known).zip(ip_in(&self.node));
        let Some((old, new)) = moved.filter(|(old, new)| old != new) else {
            return Ok(());
        };
        let file = config_file(layout);
        let config = InstallationConfig::load(Some(&file))?;
        let mut own: toml::Table = std::fs::read_to_string(&file)?.parse()?;
        if config.api.ip() == old {
            let api = SocketAddr::new(new, config.api.port());
            own.insert("api".into(), api.to_string().into());
        }
        if config.endpoint_address == old {
            own.insert("endpoint_address".into(), new.to_string().into());
        }
        let mut names = config.endpoint_names;
        names.retain(|name| *name != new.to_string());
        names.push(new.to_string());
        own.insert("endpoint_names".into(), names.into());
        Ok(write_secret(&file, own.to_string().as_bytes())?)
    }

    /// Sets this host up with the certificates and configuration in these join credentials.
    pub fn accept(&self, layout: &DataFolder) -> anyhow::Result<()> {
        let ProcessRole::Node(id) = &self.node.role else {
            bail!("the invitation names no node")
        };
        let node = self
            .node
            .map
            .node(id)
            .context("the invitation's region lacks its node")?;
        check_own(node.address).context("this line is for another host")?;
        make_open_folder(&layout.node(id))?;
        self.node.save(&layout.node(id).join("identity"))?;
        self.gateway
            .save(&layout.gateway_identity(&self.node.map.region))?;
        Ok(write_secret(&config_file(layout), self.config.as_bytes())?)
    }
}
