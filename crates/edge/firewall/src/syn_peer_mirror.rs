//! Has the kernel copy the first packet of each connection to other hosts on the link, before it answers that packet.
//!
//! The copies leave even while this process is paused or dying. They have an Ethernet type of their own, so no kernel routes or
//! answers them.

use std::collections::BTreeSet;
use std::io;

use ipnet::IpNet;
use netlink_packet_core::DefaultNla;
use netlink_packet_netfilter::NetfilterProtoFamily;
use netlink_packet_netfilter::nftables::{
    ChainAttribute, DataAttribute, DevHookNumber, Expressions, Hook, HookNumber, Immediate,
    MetaKey, NfTablesMessage, Payload, Register, TableFlags,
};

use crate::expressions::{
    LINK_HEADER, NETWORK_HEADER, SYN, TCP, chain, equals, handshake_flags, load, mask, meta,
    octets, other, rule,
};
use crate::nftables_netlink::NftablesTable;

/// The Ethernet type of a copy, whose payload is the IP packet. IEEE 802 keeps it for local use.
pub const MIRRORED_TYPE: u16 = 0x88b5;

/// `NFTA_DUP_SREG_DEV` and `NFT_REG_1` of `linux/netfilter/nf_tables.h`.
const DUP_DEVICE: u16 = 2;
const FIRST_REGISTER: u32 = 1;
const ETHERNET_HEADER_BYTES: u32 = 14;

/// The connections that arrive on one link, and the hosts that get copies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SynMirrorPeerLink {
    /// The interface's name.
    pub name: String,
    /// The interface's index.
    pub index: u32,
    /// The interface's hardware address.
    pub mac: [u8; 6],
    /// The destinations whose connections are copied.
    pub networks: Vec<IpNet>,
    /// The hardware addresses of the other hosts.
    pub receivers: BTreeSet<[u8; 6]>,
}

/// Rules that copy SYN packets. They end when this is dropped, but outlive a process that is killed.
pub struct SynMirrorToPeers {
    table: NftablesTable,
    links: Vec<SynMirrorPeerLink>,
}

impl SynMirrorToPeers {
    /// A mirror that replaces the table of an earlier process with the same `name`.
    ///
    /// # Errors
    /// The kernel has no nftables.
    pub fn new(name: &str) -> io::Result<SynMirrorToPeers> {
        Ok(SynMirrorToPeers {
            table: NftablesTable::open(NetfilterProtoFamily::NetDev, format!("quorate-{name}"))?,
            links: Vec::new(),
        })
    }

    /// Replaces the rules if they differ, or if a reload of the host's firewall has removed them. It blocks.
    ///
    /// # Errors
    /// The kernel's error, as without `CAP_NET_ADMIN` or `nft_dup_netdev`. The next call tries again.
    pub fn apply(&mut self, links: Vec<SynMirrorPeerLink>) -> io::Result<()> {
        let content = Vec::from_iter(
            links
                .iter()
                .flat_map(|link| changes_for(&self.table.name, link)),
        );
        // Each link has one chain, and the rest are rules.
        if links != self.links || self.table.rules()?.len() + links.len() != content.len() {
            self.table.replace(TableFlags::empty(), content)?;
            self.links = links;
        }
        Ok(())
    }
}

impl Drop for SynMirrorToPeers {
    fn drop(&mut self) {
        // A table that stays copies only the packets of clients that still mistake this host for a holder.
        let _ = self.table.delete();
    }
}

fn changes_for(table: &str, link: &SynMirrorPeerLink) -> Vec<NfTablesMessage> {
    let name = format!("link-{}", link.index);
    let hook = vec![
        Hook::Number(HookNumber::Dev(DevHookNumber::Ingress)),
        Hook::Priority(0),
        Hook::NetDeviceName(link.name.clone()),
    ];
    let base = vec![
        ChainAttribute::Hook(hook),
        ChainAttribute::Type("filter".into()),
    ];
    let mut changes = vec![chain(table, &name, base)];
    for network in &IpNet::aggregate(&link.networks) {
        changes.extend(
            link.receivers
                .iter()
                .map(|to| rule(table, &name, opens_to(network), copy(link, *to))),
        );
    }
    changes
}

fn opens_to(network: &IpNet) -> Vec<Expressions> {
    let (ether_type, offset, length) = match network {
        IpNet::V4(_) => (libc::ETH_P_IP, 16, 4),
        IpNet::V6(_) => (libc::ETH_P_IPV6, 24, 16),
    };
    let mut conditions = vec![meta(MetaKey::L4Proto), equals(vec![TCP])];
    conditions.extend(handshake_flags());
    conditions.extend([
        equals(vec![SYN]),
        meta(MetaKey::EtherTypeProtocol),
        equals((ether_type as u16).to_be_bytes().to_vec()),
        load(NETWORK_HEADER, offset, length),
        mask(octets(network.netmask())),
        equals(octets(network.network())),
    ]);
    conditions
}

/// Sends the frame out again with another Ethernet header, and puts its own header back.
fn copy(link: &SynMirrorPeerLink, to: [u8; 6]) -> Vec<Expressions> {
    let header = |register: Payload| {
        Expressions::Payload(vec![
            register,
            Payload::Base(LINK_HEADER),
            Payload::Offset(0),
            Payload::Len(ETHERNET_HEADER_BYTES),
        ])
    };
    let value = |bytes| {
        Expressions::Immediate(vec![
            Immediate::DestinationRegister(Register::Reg1),
            Immediate::Data(DataAttribute::Value(bytes)),
        ])
    };
    vec![
        header(Payload::DestinationRegister(Register::Reg2)),
        value([&to[..], &link.mac, &MIRRORED_TYPE.to_be_bytes()].concat()),
        header(Payload::SourceRegister(Register::Reg1)),
        value(link.index.to_ne_bytes().to_vec()),
        other(
            "dup",
            vec![DefaultNla::new(
                DUP_DEVICE,
                FIRST_REGISTER.to_be_bytes().to_vec(),
            )],
        ),
        header(Payload::SourceRegister(Register::Reg2)),
    ]
}
