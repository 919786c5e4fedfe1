//! The nftables table for a set of rules. In `nft`'s words:
//!
//! ```text
//! chain input {
//!     meta l4proto != tcp accept
//!     tcp flags & (syn | ack) != syn accept
//!     iif lo accept
//!     ip daddr 10.0.0.130 tcp dport 5432 jump sources-0
//!     ip daddr 10.0.0.130 tcp dport 5432 counter reject with tcp reset
//! }
//! chain sources-0 { ip saddr 10.0.1.0/24 accept }
//! ```

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use netlink_packet_core::{DefaultNla, Nla};
use netlink_packet_netfilter::nftables::{
    Bitwise, ChainAttribute, ChainMessage, Cmp, DataAttribute, ExpressionAttribute, Expressions,
    Hook, HookNumber, Immediate, InetHookNumber, ListAttribute, Meta, MetaKey, NfTablesMessage,
    Operator, Payload, Register, RuleAttribute, RuleMessage, TableAttribute, TableFlags,
    TableMessage, Verdict, VerdictAttribute,
};

use crate::firewall::PortRules;

const INPUT: &str = "input";
/// Values of `linux/netfilter.h` and `linux/netfilter/nf_tables.h`.
const ACCEPT: u32 = 1;
const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
const REJECT_TYPE: u16 = 1;
const REJECT_WITH_RESET: u32 = 1;
const COUNTER_PACKETS: u16 = 2;
const LOOPBACK_INDEX: u32 = 1;
const TCP: u8 = 6;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

/// The changes that give the table these rules. `exists` says whether the kernel has the table already.
pub(crate) fn replacement(table: &str, exists: bool, rules: &PortRules) -> Vec<NfTablesMessage> {
    let named = |more: Option<TableAttribute>| TableMessage {
        attributes: Vec::from_iter(
            [TableAttribute::Name(table.to_owned())]
                .into_iter()
                .chain(more),
        ),
    };
    let mut changes = Vec::from_iter(exists.then(|| NfTablesMessage::DeleteTable(named(None))));
    changes.push(NfTablesMessage::NewTable(named(Some(
        TableAttribute::Flags(TableFlags::Owner),
    ))));
    if rules.is_empty() {
        return changes;
    }
    let hook = vec![
        Hook::Number(HookNumber::Inet(InetHookNumber::LocalIn)),
        Hook::Priority(0),
    ];
    let base = vec![
        ChainAttribute::Hook(hook),
        ChainAttribute::Type("filter".into()),
    ];
    changes.push(chain(table, INPUT, base));
    let handshake = vec![load(TRANSPORT_HEADER, 13, 1), mask(vec![SYN | ACK])];
    for passing in [
        vec![
            meta(MetaKey::L4Proto),
            compare(Operator::NotEqual, vec![TCP]),
        ],
        [handshake, vec![compare(Operator::NotEqual, vec![SYN])]].concat(),
        vec![
            meta(MetaKey::Iif),
            equals(LOOPBACK_INDEX.to_ne_bytes().to_vec()),
        ],
    ] {
        changes.push(rule(table, INPUT, passing, vec![accept()]));
    }
    let mut chains: BTreeMap<&[IpNet], String> = BTreeMap::new();
    for (at, port) in rules {
        let unused = format!("sources-{}", chains.len());
        let name = chains.entry(&port.sources).or_insert_with(|| {
            changes.push(chain(table, &unused, Vec::new()));
            let admits = |source| rule(table, &unused, from(source), vec![accept()]);
            changes.extend(port.sources.iter().map(admits));
            unused.clone()
        });
        let jump = vec![
            VerdictAttribute::Code(Verdict::Jump),
            VerdictAttribute::Chain(name.clone()),
        ];
        changes.push(rule(table, INPUT, to(*at), vec![verdict(jump)]));
        changes.push(rule(table, INPUT, to(*at), count_and_reset()));
    }
    changes
}

/// The request for the rules that count. They come in the order of their ports.
pub(crate) fn listing(table: &str) -> NfTablesMessage {
    NfTablesMessage::GetRule(RuleMessage {
        attributes: vec![
            RuleAttribute::Table(table.to_owned()),
            RuleAttribute::Chain(INPUT.to_owned()),
        ],
    })
}

/// The packets that a listed rule has counted; none if it has no counter.
pub(crate) fn packet_count(listed: &NfTablesMessage) -> Option<u64> {
    let NfTablesMessage::NewRule(rule) = listed else {
        return None;
    };
    let expressions = rule.attributes.iter().find_map(|it| match it {
        RuleAttribute::Expressions(expressions) => Some(expressions),
        _ => None,
    })?;
    let parts = expressions.iter().flat_map(|it| match it {
        ListAttribute::Element(parts) => parts.as_slice(),
        _ => &[],
    });
    let counter = parts.into_iter().find_map(|it| match it {
        ExpressionAttribute::Data(Expressions::Other {
            expression_type,
            attributes,
        }) if expression_type == "counter" => Some(attributes),
        _ => None,
    })?;
    let mut bytes = [0; 8];
    let is_count = |it: &&DefaultNla| it.kind() == COUNTER_PACKETS && it.value_len() == bytes.len();
    counter.iter().find(is_count)?.emit_value(&mut bytes);
    Some(u64::from_be_bytes(bytes))
}

fn chain(table: &str, name: &str, mut attributes: Vec<ChainAttribute>) -> NfTablesMessage {
    attributes.push(ChainAttribute::Table(table.to_owned()));
    attributes.push(ChainAttribute::Name(name.to_owned()));
    NfTablesMessage::NewChain(ChainMessage { attributes })
}

fn rule(
    table: &str,
    chain: &str,
    conditions: Vec<Expressions>,
    actions: Vec<Expressions>,
) -> NfTablesMessage {
    let expressions = conditions.into_iter().chain(actions).map(Into::into);
    NfTablesMessage::NewRule(RuleMessage {
        attributes: vec![
            RuleAttribute::Table(table.to_owned()),
            RuleAttribute::Chain(chain.to_owned()),
            RuleAttribute::Expressions(expressions.collect()),
        ],
    })
}

fn to(at: SocketAddr) -> Vec<Expressions> {
    let (family, offset, length) = match at {
        SocketAddr::V4(_) => (libc::NFPROTO_IPV4, 16, 4),
        SocketAddr::V6(_) => (libc::NFPROTO_IPV6, 24, 16),
    };
    vec![
        meta(MetaKey::Nfproto),
        equals(vec![family as u8]),
        load(NETWORK_HEADER, offset, length),
        equals(octets(at.ip())),
        meta(MetaKey::L4Proto),
        equals(vec![TCP]),
        load(TRANSPORT_HEADER, 2, 2),
        equals(at.port().to_be_bytes().to_vec()),
    ]
}

fn from(source: &IpNet) -> Vec<Expressions> {
    let (family, offset, length) = match source {
        IpNet::V4(_) => (libc::NFPROTO_IPV4, 12, 4),
        IpNet::V6(_) => (libc::NFPROTO_IPV6, 8, 16),
    };
    vec![
        meta(MetaKey::Nfproto),
        equals(vec![family as u8]),
        load(NETWORK_HEADER, offset, length),
        mask(octets(source.netmask())),
        equals(octets(source.network())),
    ]
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

fn meta(key: MetaKey) -> Expressions {
    Expressions::Meta(vec![
        Meta::DestinationRegister(Register::Reg1),
        Meta::Key(key),
    ])
}

fn load(header: u32, offset: u32, length: u32) -> Expressions {
    Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(header),
        Payload::Offset(offset),
        Payload::Len(length),
    ])
}

fn mask(bits: Vec<u8>) -> Expressions {
    Expressions::Bitwise(vec![
        Bitwise::SourceRegister(Register::Reg1),
        Bitwise::DestinationRegister(Register::Reg1),
        Bitwise::Length(bits.len() as u32),
        Bitwise::Xor(DataAttribute::Value(vec![0; bits.len()])),
        Bitwise::Mask(DataAttribute::Value(bits)),
    ])
}

fn compare(operator: Operator, value: Vec<u8>) -> Expressions {
    Expressions::Cmp(vec![
        Cmp::SourceRegister(Register::Reg1),
        Cmp::Op(operator),
        Cmp::Data(DataAttribute::Value(value)),
    ])
}

fn equals(value: Vec<u8>) -> Expressions {
    compare(Operator::Equal, value)
}

fn verdict(attributes: Vec<VerdictAttribute>) -> Expressions {
    Expressions::Immediate(vec![
        Immediate::DestinationRegister(Register::Verdict),
        Immediate::Data(DataAttribute::Verdict(attributes)),
    ])
}

fn accept() -> Expressions {
    verdict(vec![VerdictAttribute::Code(Verdict::Other(ACCEPT))])
}

/// AWS drops the packet. A reset tells the user at once, and keeps the client's retransmissions out of the count.
fn count_and_reset() -> Vec<Expressions> {
    let other = |name: &str, attributes| Expressions::Other {
        expression_type: name.to_owned(),
        attributes,
    };
    let with_reset = DefaultNla::new(REJECT_TYPE, REJECT_WITH_RESET.to_be_bytes().to_vec());
    vec![
        other("counter", Vec::new()),
        other("reject", vec![with_reset]),
    ]
}
