//! Transactions and queries on nftables' netlink socket.

use std::io;

use libc::NETLINK_NETFILTER;
use netlink_packet_core::{
    NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader,
    NetlinkMessage, NetlinkPayload,
};
use netlink_packet_netfilter::nftables::NfTablesMessage;
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{
    NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily,
};
use netlink_sys::Socket;
use nix::sys::socket::{getsockopt, setsockopt, sockopt};

const ANSWER_BYTES: usize = 64 << 10;
/// `NFNL_SUBSYS_NFTABLES`, which a transaction names at its beginning and end.
const NFTABLES: u16 = 10;

/// A netlink socket for nftables. The tables that it owns end with it.
pub(crate) struct NetfilterSocket(Socket);

impl NetfilterSocket {
    pub(crate) fn open() -> io::Result<NetfilterSocket> {
        let socket = Socket::new(NETLINK_NETFILTER)?;
        socket.bind_auto()?;
        Ok(NetfilterSocket(socket))
    }

    /// Makes all changes, or none.
    pub(crate) fn commit(&self, changes: Vec<NfTablesMessage>) -> io::Result<()> {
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
            bytes.extend(encode(flags | ack, of_inet(change)));
        }
        bytes.extend(mark(ControlMessage::BatchEnd));
        // A transaction must be one message.
        if bytes.len() > getsockopt(&self.0, sockopt::SndBuf)? / 2 {
            setsockopt(&self.0, sockopt::SndBufForce, &bytes.len())?;
        }
        self.0.send(&bytes, 0)?;
        self.receive().map(drop)
    }

    /// Lists what `request` asks for.
    pub(crate) fn dump(&self, request: NfTablesMessage) -> io::Result<Vec<NfTablesMessage>> {
        self.0.send(&encode(NLM_F_DUMP, of_inet(request)), 0)?;
        self.receive()
    }

    /// Reads all answers, so that none is left for the next request. The kernel has queued each before it can be asked for.
    fn receive(&self) -> io::Result<Vec<NfTablesMessage>> {
        let mut answer = vec![0; ANSWER_BYTES];
        let mut messages = Vec::new();
        let mut failure = None;
        loop {
            let length = match self.0.recv(&mut answer, libc::MSG_DONTWAIT) {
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
}

/// A message about a table that sees both IPv4 and IPv6.
fn of_inet(message: NfTablesMessage) -> NetfilterMessage {
    let header = NetfilterHeader::new(NetfilterProtoFamily::Inet, 0, 0);
    NetfilterMessage::new(header, NetfilterMessageInner::NfTables(message))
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
