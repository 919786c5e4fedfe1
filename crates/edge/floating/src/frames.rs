//! The packets of ARP (RFC 5227), of IPv6's neighbour discovery (RFC 4861), and TCP's tickles. Pure.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use etherparse::icmpv6::NeighborAdvertisementHeader;
use etherparse::{
    ArpEthIpv4Packet, ArpOperation, Ethernet2Header, Icmpv6Slice, Icmpv6Type, NetSlice,
    PacketBuilder, SlicedPacket, TransportSlice,
};
use serde::{Deserialize, Serialize};

use quorate_firewall::MIRRORED_TYPE;

const BROADCAST: MacAddress = MacAddress([0xff; 6]);
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// Neighbour discovery proves with this hop limit that a packet was not routed.
const ON_LINK: u8 = 255;
/// The type and length of the option that has the target's hardware address.
const TARGET_OPTION: [u8; 2] = [2, 1];
const TICKLE_HOPS: u8 = 64;
const TICKLE_WINDOW: u16 = 1_024;
const FITS: &str = "a small packet fits into a vector";

/// An Ethernet address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MacAddress(pub(crate) [u8; 6]);

impl fmt::Display for MacAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(|byte| format!("{byte:02x}")).join(":"))
    }
}

/// A machine on the link. Its address is unspecified while it probes for one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MacAndIpAddress {
    pub(crate) mac: MacAddress,
    pub(crate) address: IpAddr,
}

/// The meaning of a received frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParsedNeighbourOrSynFrame {
    /// A neighbour asks who has `target`.
    Question {
        from: MacAndIpAddress,
        target: IpAddr,
    },
    /// A neighbour answers or announces that it has its address.
    Claim(MacAndIpAddress),
    /// A client opens a TCP connection to another host.
    Syn {
        server: SocketAddr,
        client: SocketAddr,
    },
}

/// Parses an Ethernet frame. None if it is malformed, or none of ours.
pub(crate) fn parse(bytes: &[u8]) -> Option<ParsedNeighbourOrSynFrame> {
    let (ethernet, payload) = Ethernet2Header::from_slice(bytes).ok()?;
    if ethernet.ether_type.0 == MIRRORED_TYPE {
        return of_mirrored(SlicedPacket::from_ip(payload).ok()?);
    }
    let packet = SlicedPacket::from_ether_type(ethernet.ether_type, payload).ok()?;
    match (packet.net?, packet.transport) {
        (NetSlice::Arp(arp), _) => Some(of_arp(&arp.to_packet().try_into().ok()?)),
        (NetSlice::Ipv6(ip), Some(TransportSlice::Icmpv6(message)))
            if ip.header().hop_limit() == ON_LINK =>
        {
            let from = MacAndIpAddress {
                mac: MacAddress(ethernet.source),
                address: ip.header().source_addr().into(),
            };
            of_discovery(from, &message)
        }
        _ => None,
    }
}

fn of_mirrored(packet: SlicedPacket<'_>) -> Option<ParsedNeighbourOrSynFrame> {
    let (source, destination): (IpAddr, IpAddr) = match packet.net? {
        NetSlice::Ipv4(ip) => (
            ip.header().source_addr().into(),
            ip.header().destination_addr().into(),
        ),
        NetSlice::Ipv6(ip) => (
            ip.header().source_addr().into(),
            ip.header().destination_addr().into(),
        ),
        NetSlice::Arp(_) => return None,
    };
    let TransportSlice::Tcp(tcp) = packet.transport? else {
        return None;
    };
    Some(ParsedNeighbourOrSynFrame::Syn {
        server: SocketAddr::new(destination, tcp.destination_port()),
        client: SocketAddr::new(source, tcp.source_port()),
    })
}

fn of_arp(arp: &ArpEthIpv4Packet) -> ParsedNeighbourOrSynFrame {
    let from = MacAndIpAddress {
        mac: MacAddress(arp.sender_mac),
        address: arp.sender_ipv4_addr().into(),
    };
    let target = arp.target_ipv4_addr().into();
    if arp.operation == ArpOperation::REQUEST && from.address != target {
        ParsedNeighbourOrSynFrame::Question { from, target }
    } else {
        ParsedNeighbourOrSynFrame::Claim(from)
    }
}

fn of_discovery(
    from: MacAndIpAddress,
    message: &Icmpv6Slice<'_>,
) -> Option<ParsedNeighbourOrSynFrame> {
    let target = IpAddr::from(*message.payload().first_chunk::<16>()?);
    match message.icmp_type() {
        Icmpv6Type::NeighborSolicitation => {
            Some(ParsedNeighbourOrSynFrame::Question { from, target })
        }
        Icmpv6Type::NeighborAdvertisement(_) => {
            Some(ParsedNeighbourOrSynFrame::Claim(MacAndIpAddress {
                address: target,
                ..from
            }))
        }
        _ => None,
    }
}

/// The multicast group in which neighbours ask for an IPv6 address.
pub(crate) fn solicited_group(address: Ipv6Addr) -> Ipv6Addr {
    let prefix = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0);
    Ipv6Addr::from_bits(prefix.to_bits() | (address.to_bits() & 0xff_ffff))
}

/// Asks whether any machine has `address`, without changing anybody's cache.
pub(crate) fn probe(own: MacAddress, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(target) => arp(
            ArpOperation::REQUEST,
            (own, Ipv4Addr::UNSPECIFIED),
            (BROADCAST, target),
        ),
        IpAddr::V6(target) => discovery(
            Icmpv6Type::NeighborSolicitation,
            (own, Ipv6Addr::UNSPECIFIED),
            to_group(solicited_group(target)),
            &target.octets(),
        ),
    }
}

/// Reports to all neighbours that `address` is at this link.
pub(crate) fn announcement(own: MacAddress, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp(ArpOperation::REQUEST, (own, address), (BROADCAST, address)),
        IpAddr::V6(address) => advertisement((own, address), to_group(ALL_NODES)),
    }
}

/// Answers a neighbour's question for `address`.
pub(crate) fn answer(own: MacAddress, address: IpAddr, to: MacAndIpAddress) -> Vec<u8> {
    match (address, to.address) {
        (IpAddr::V4(address), IpAddr::V4(asker)) => {
            arp(ArpOperation::REPLY, (own, address), (to.mac, asker))
        }
        (IpAddr::V6(address), IpAddr::V6(asker)) if !asker.is_unspecified() => {
            advertisement((own, address), (to.mac, asker))
        }
        _ => announcement(own, address),
    }
}

fn to_group(group: Ipv6Addr) -> (MacAddress, Ipv6Addr) {
    let [.., a, b, c, d] = group.octets();
    (MacAddress([0x33, 0x33, a, b, c, d]), group)
}

fn arp(
    operation: ArpOperation,
    from: (MacAddress, Ipv4Addr),
    to: (MacAddress, Ipv4Addr),
) -> Vec<u8> {
    let packet = ArpEthIpv4Packet {
        operation,
        sender_mac: from.0.0,
        sender_ipv4: from.1.octets(),
        target_mac: if to.0 == BROADCAST { [0; 6] } else { to.0.0 },
        target_ipv4: to.1.octets(),
    };
    let mut bytes = Vec::new();
    let builder = PacketBuilder::ethernet2(from.0.0, to.0.0).arp(packet.into());
    builder.write(&mut bytes).expect(FITS);
    bytes
}

fn advertisement(from: (MacAddress, Ipv6Addr), to: (MacAddress, Ipv6Addr)) -> Vec<u8> {
    let kind = Icmpv6Type::NeighborAdvertisement(NeighborAdvertisementHeader {
        router: false,
        solicited: !to.1.is_multicast(),
        r#override: true,
    });
    let body = [&from.1.octets()[..], &TARGET_OPTION, &from.0.0].concat();
    discovery(kind, from, to, &body)
}

fn discovery(
    kind: Icmpv6Type,
    from: (MacAddress, Ipv6Addr),
    to: (MacAddress, Ipv6Addr),
    body: &[u8],
) -> Vec<u8> {
    let mut bytes = Vec::new();
    let builder =
        PacketBuilder::ethernet2(from.0.0, to.0.0).ipv6(from.1.octets(), to.1.octets(), ON_LINK);
    builder.icmpv6(kind).write(&mut bytes, body).expect(FITS);
    bytes
}

/// The flags of a tickle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TickleKind {
    /// Any TCP answers it. A stateful firewall or a NAT drops it.
    Ack,
    /// Linux's connection tracking lets it pass, and a TCP that follows RFC 5961 answers it.
    SynAck,
}

/// An IP packet with an ACK that fits no window. The client replies with its true sequence numbers, and our kernel, which lacks the
/// connection, resets it with those. A client that is still connecting repeats its SYN at once. None for mixed families.
pub(crate) fn tickle(server: SocketAddr, client: SocketAddr, kind: TickleKind) -> Option<Vec<u8>> {
    let builder = match (server.ip(), client.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            PacketBuilder::ipv4(from.octets(), to.octets(), TICKLE_HOPS)
        }
        (IpAddr::V6(from), IpAddr::V6(to)) => {
            PacketBuilder::ipv6(from.octets(), to.octets(), TICKLE_HOPS)
        }
        _ => return None,
    };
    let mut bytes = Vec::new();
    let builder = builder
        .tcp(server.port(), client.port(), 0, TICKLE_WINDOW)
        .ack(0);
    let builder = match kind {
        TickleKind::Ack => builder,
        TickleKind::SynAck => builder.syn(),
    };
    builder.write(&mut bytes, &[]).expect(FITS);
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: MacAddress = MacAddress([2, 0, 0, 0, 0, 1]);

    #[test]
    fn a_probe_claims_nothing_and_announcements_and_answers_do() {
        for (address, nobody, other) in [
            ("10.0.0.130", "0.0.0.0", "10.0.0.9"),
            ("fd00::1:82", "::", "fe80::9"),
        ] {
            let [address, nobody, other] = [address, nobody, other].map(|it| it.parse().unwrap());
            let own = |address| MacAndIpAddress { mac: OWN, address };
            let question = ParsedNeighbourOrSynFrame::Question {
                from: own(nobody),
                target: address,
            };
            assert_eq!(parse(&probe(OWN, address)), Some(question));
            assert_eq!(
                parse(&announcement(OWN, address)),
                Some(ParsedNeighbourOrSynFrame::Claim(own(address)))
            );
            for asker in [nobody, other] {
                let to = MacAndIpAddress {
                    mac: MacAddress([2; 6]),
                    address: asker,
                };
                assert_eq!(
                    parse(&answer(OWN, address, to)),
                    Some(ParsedNeighbourOrSynFrame::Claim(own(address)))
                );
            }
        }
    }

    #[test]
    fn a_truncated_frame_means_nothing() {
        for address in ["10.0.0.130", "fd00::82"] {
            let frame = announcement(OWN, address.parse().unwrap());
            assert!((0..frame.len()).all(|length| parse(&frame[..length]).is_none()));
        }
    }
}
