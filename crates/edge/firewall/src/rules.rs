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
use std::net::SocketAddr;

use ipnet::IpNet;
use netlink_packet_core::{DefaultNla, Nla};
use netlink_packet_netfilter::nftables::{
    ChainAttribute, ExpressionAttribute, Expressions, Hook, HookNumber, InetHookNumber,
    ListAttribute, MetaKey, NfTablesMessage, Operator, RuleAttribute, Verdict, VerdictAttribute,
};

use crate::expressions::{
    NETWORK_HEADER, SYN, TCP, TRANSPORT_HEADER, accept, chain, compare, equals, handshake_flags,
    load, mask, meta, octets, other, rule, verdict,
};
use crate::filter_state::FilterRulesByPort;

const INPUT: &str = "input";
/// Values of `linux/netfilter/nf_tables.h`.
const REJECT_TYPE: u16 = 1;
const REJECT_WITH_RESET: u32 = 1;
const COUNTER_PACKETS: u16 = 2;
const LOOPBACK_INDEX: u32 = 1;

/// The table's chains and rules. Each port has one rule that counts, in the ports' order.
pub(crate) fn content(table: &str, rules: &FilterRulesByPort) -> Vec<NfTablesMessage> {
    let mut changes = Vec::new();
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
    for passing in [
        vec![
            meta(MetaKey::L4Proto),
            compare(Operator::NotEqual, vec![TCP]),
        ],
        [
            handshake_flags(),
            vec![compare(Operator::NotEqual, vec![SYN])],
        ]
        .concat(),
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

/// AWS drops the packet. A reset tells the user at once, and keeps the client's retransmissions out of the count.
fn count_and_reset() -> Vec<Expressions> {
    let with_reset = DefaultNla::new(REJECT_TYPE, REJECT_WITH_RESET.to_be_bytes().to_vec());
    vec![
        other("counter", Vec::new()),
        other("reject", vec![with_reset]),
    ]
}
