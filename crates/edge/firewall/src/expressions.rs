//! The parts that nftables' tables, chains and rules are made of. Values pass through the first register.

use std::net::IpAddr;

use netlink_packet_core::DefaultNla;
use netlink_packet_netfilter::nftables::{
    Bitwise, ChainAttribute, ChainMessage, Cmp, DataAttribute, Expressions, Immediate, Meta,
    MetaKey, NfTablesMessage, Operator, Payload, Register, RuleAttribute, RuleMessage, Verdict,
    VerdictAttribute,
};

/// Values of `linux/netfilter.h` and `linux/netfilter/nf_tables.h`.
const ACCEPT: u32 = 1;
pub(crate) const LINK_HEADER: u32 = 0;
pub(crate) const NETWORK_HEADER: u32 = 1;
pub(crate) const TRANSPORT_HEADER: u32 = 2;
pub(crate) const TCP: u8 = 6;
pub(crate) const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

pub(crate) fn chain(
    table: &str,
    name: &str,
    mut attributes: Vec<ChainAttribute>,
) -> NfTablesMessage {
    attributes.push(ChainAttribute::Table(table.to_owned()));
    attributes.push(ChainAttribute::Name(name.to_owned()));
    NfTablesMessage::NewChain(ChainMessage { attributes })
}

pub(crate) fn rule(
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

pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

pub(crate) fn meta(key: MetaKey) -> Expressions {
    Expressions::Meta(vec![
        Meta::DestinationRegister(Register::Reg1),
        Meta::Key(key),
    ])
}

pub(crate) fn load(header: u32, offset: u32, length: u32) -> Expressions {
    Expressions::Payload(vec![
        Payload::DestinationRegister(Register::Reg1),
        Payload::Base(header),
        Payload::Offset(offset),
        Payload::Len(length),
    ])
}

pub(crate) fn mask(bits: Vec<u8>) -> Expressions {
    Expressions::Bitwise(vec![
        Bitwise::SourceRegister(Register::Reg1),
        Bitwise::DestinationRegister(Register::Reg1),
        Bitwise::Length(bits.len() as u32),
        Bitwise::Xor(DataAttribute::Value(vec![0; bits.len()])),
        Bitwise::Mask(DataAttribute::Value(bits)),
    ])
}

pub(crate) fn compare(operator: Operator, value: Vec<u8>) -> Expressions {
    Expressions::Cmp(vec![
        Cmp::SourceRegister(Register::Reg1),
        Cmp::Op(operator),
        Cmp::Data(DataAttribute::Value(value)),
    ])
}

pub(crate) fn equals(value: Vec<u8>) -> Expressions {
    compare(Operator::Equal, value)
}

pub(crate) fn verdict(attributes: Vec<VerdictAttribute>) -> Expressions {
    Expressions::Immediate(vec![
        Immediate::DestinationRegister(Register::Verdict),
        Immediate::Data(DataAttribute::Verdict(attributes)),
    ])
}

pub(crate) fn accept() -> Expressions {
    verdict(vec![VerdictAttribute::Code(Verdict::Other(ACCEPT))])
}

/// Loads a TCP packet's flags SYN and ACK. A connection's first packet has only [`SYN`].
pub(crate) fn handshake_flags() -> Vec<Expressions> {
    vec![load(TRANSPORT_HEADER, 13, 1), mask(vec![SYN | ACK])]
}

/// An expression for which the library has no type.
pub(crate) fn other(name: &str, attributes: Vec<DefaultNla>) -> Expressions {
    Expressions::Other {
        expression_type: name.to_owned(),
        attributes,
    }
}
