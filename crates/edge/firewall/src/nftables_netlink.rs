//! One nftables table: transactions and queries on its netlink socket.

use std::io;

use libc::NETLINK_NETFILTER;
use netlink_packet_core::{
    NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader,
    NetlinkMessage, NetlinkPayload,
};
use netlink_packet_netfilter::nftables::{
    NfTablesMessage, RuleAttribute, RuleMessage, TableAttribute, TableFlags, TableMessage,
};
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{
    NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily,
};
use netlink_sys::Socket;
use nix::sys::socket::{getsockopt, setsockopt, sockopt};

const ANSWER_BYTES: usize = 64 << 10;
/// `NFNL_SUBSYS_NFTABLES`, which a transaction names at its beginning and end.
const NFTABLES: u16 = 10;

/// An nftables table, with the netlink socket that changes it.
pub(crate) struct NftablesTable {
    socket: Socket,
    family: NetfilterProtoFamily,
    pub(crate) name: String,
}

impl NftablesTable {
    pub(crate) fn open(family: NetfilterProtoFamily, name: String) -> io::Result<NftablesTable> {
        let socket = Socket::new(NETLINK_NETFILTER)?;
        socket.bind_auto()?;
        Ok(NftablesTable {
            socket,
            family,
            name,
        })
    }

    /// Replaces the table, if there is one, by one with these chains and rules.
    pub(crate) fn replace(
        &self,
        flags: TableFlags,
        content: Vec<NfTablesMessage>,
    ) -> io::Result<()> {
        let create = self.with(|mut it| {
            it.attributes.push(TableAttribute::Flags(flags));
            NfTablesMessage::NewTable(it)
        });
        // Deleting a table that is not there would fail the transaction.
        let emptied = vec![
            create.clone(),
            self.with(NfTablesMessage::DeleteTable),
            create,
        ];
        self.commit([emptied, content].concat())
    }

    pub(crate) fn delete(&self) -> io::Result<()> {
        self.commit(vec![self.with(NfTablesMessage::DeleteTable)])
    }

    /// The table's rules, by chain and in order.
    pub(crate) fn rules(&self) -> io::Result<Vec<NfTablesMessage>> {
        let attributes = vec![RuleAttribute::Table(self.name.clone())];
        let request = self.message(NfTablesMessage::GetRule(RuleMessage { attributes }));
        self.socket.send(&encode(NLM_F_DUMP, request), 0)?;
        self.receive()
    }

    fn with(&self, change: impl FnOnce(TableMessage) -> NfTablesMessage) -> NfTablesMessage {
        let attributes = vec![TableAttribute::Name(self.name.clone())];
        change(TableMessage { attributes })
    }

    /// Makes all changes, or none.
    fn commit(&self, changes: Vec<NfTablesMessage>) -> io::Result<()> {
        let mark = |message| {
            let header = NetfilterHeader::new(NetfilterProtoFamily::Unspec, 0, NFTABLES);
            encode(
                0,
                NetfilterMessage::new(header, NetfilterMessageInner::None(message)),
            )
        };
        let mut bytes = mark(ControlMessage::BatchBegin);
        let last = changes.len().saturating_sub(1);
        for (number, change) in changes.into_iter().enumerate() {
            let flags = match change {
                NfTablesMessage::DeleteTable(_) => 0,
                _ => NLM_F_CREATE | NLM_F_APPEND,
            };
            let ack = if number == last { NLM_F_ACK } else { 0 };
            bytes.extend(encode(flags | ack, self.message(change)));
        }
        bytes.extend(mark(ControlMessage::BatchEnd));
        // A transaction must be one message.
        if bytes.len() > getsockopt(&self.socket, sockopt::SndBuf)? / 2 {
            setsockopt(&self.socket, sockopt::SndBufForce, &bytes.len())?;
        }
        self.socket.send(&bytes, 0)?;
        self.receive().map(drop)
    }

    /// Reads all answers, so that none is left for the next request. The kernel has queued each before it can be asked for.
    fn receive(&self) -> io::Result<Vec<NfTablesMessage>> {
        let mut answer = vec![0; ANSWER_BYTES];
        let mut messages = Vec::new();
        let mut failure = None;
        loop {
            let length = match self.socket.recv(&mut answer, libc::MSG_DONTWAIT) {
                Ok(length) => length,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // The kernel had more errors to report than fit into the socket.
                Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => {
                    failure.get_or_insert(error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            let mut rest = &answer[..length];
            while !rest.is_empty() {
                let packet = NetlinkMessage::<NetfilterMessage>::deserialize(rest);
                let packet = packet.map_err(io::Error::other)?;
                let length = (packet.header.length as usize).next_multiple_of(4);
                rest = rest.get(length..).unwrap_or_default();
                match packet.payload {
                    NetlinkPayload::Error(error) if error.code.is_some() => {
                        failure.get_or_insert(error.to_io());
                    }
                    NetlinkPayload::InnerMessage(message) => {
                        if let NetfilterMessageInner::NfTables(message) = message.inner {
                            messages.push(message);
                        }
                    }
                    _ => {}
                }
            }
        }
        failure.map_or(Ok(messages), Err)
    }

    fn message(&self, message: NfTablesMessage) -> NetfilterMessage {
        let header = NetfilterHeader::new(self.family, 0, 0);
        NetfilterMessage::new(header, NetfilterMessageInner::NfTables(message))
    }
}

fn encode(flags: u16, message: NetfilterMessage) -> Vec<u8> {
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST | flags;
    let mut packet = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(message));
    packet.finalize();
    let mut bytes = vec![0; packet.buffer_len()];
    packet.serialize(&mut bytes);
    bytes
}
