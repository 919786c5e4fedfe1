//! Lists and destroys the TCP sockets of this network namespace (`sock_diag(7)`).

use std::fs::File;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;

use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
use netlink_packet_sock_diag::constants::{AF_INET, IPPROTO_TCP};
use netlink_packet_sock_diag::inet::{
    ExtensionFlags, InetRequest, InetResponse, SocketId, StateFlags,
};
use netlink_packet_sock_diag::{SockDiagDestroy, SockDiagMessage};
use netlink_sys::protocols::NETLINK_SOCK_DIAG;
use netlink_sys::{Socket, SocketAddr};

/// Buffer size for one response of the kernel, which lists many sockets.
const ANSWER_BYTES: usize = 64 << 10;

/// The server-side socket of a TCP connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connection {
    id: SocketId,
    /// The socket's owner.
    pub owner: Owner,
}

/// The owner of a connection's server-side socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The socket has no owner, because the server has not accepted the connection yet.
    Nobody,
    /// A process with this user id owns the socket.
    User(u32),
}

/// The connections that were made to `at`.
///
/// # Errors
/// Whatever the kernel says.
pub fn connections(at: SocketAddrV4) -> io::Result<Vec<Connection>> {
    let states = !(StateFlags::LISTEN | StateFlags::TIME_WAIT | StateFlags::CLOSE);
    let sockets = sockets(states & StateFlags::all(), at)?.into_iter();
    let connections = sockets.map(|socket| Connection {
        owner: match socket.header.inode {
            0 => Owner::Nobody,
            _ => Owner::User(socket.header.uid),
        },
        id: socket.header.socket_id,
    });
    Ok(connections.collect())
}

/// Ends a connection at once, whatever its two sides do: both hear of a reset. No error when it has ended.
///
/// # Errors
/// Whatever the kernel says.
pub fn cut(connection: &Connection) -> io::Result<()> {
    let request = InetRequest {
        states: StateFlags::all(),
        socket_id: connection.id.clone(),
        ..request()
    };
    let message = SockDiagDestroy::new(SockDiagMessage::InetRequest(request));
    let mut answer = Ok(());
    ask::<SockDiagDestroy>(NLM_F_ACK, message, |payload| {
        if let NetlinkPayload::Error(error) = payload
            && error.code.is_some()
        {
            answer = Err(error.to_io());
        }
    })?;
    match answer {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// The inode of the socket that listens on `at`.
pub(super) fn listener(at: SocketAddrV4) -> io::Result<Option<u64>> {
    let listening = sockets(StateFlags::LISTEN, at)?;
    Ok(listening.first().map(|socket| socket.header.inode.into()))
}

pub(super) fn inode_of(socket: &OwnedFd) -> io::Result<u64> {
    Ok(File::from(socket.try_clone()?).metadata()?.ino())
}

fn request() -> InetRequest {
    InetRequest {
        family: AF_INET,
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::empty(),
        socket_id: SocketId::new_v4(),
    }
}

/// The sockets in these states whose own address is `at`.
fn sockets(states: StateFlags, at: SocketAddrV4) -> io::Result<Vec<InetResponse>> {
    let request = InetRequest {
        states,
        ..request()
    };
    let mut found = Vec::new();
    let message = SockDiagMessage::InetRequest(request);
    ask::<SockDiagMessage>(NLM_F_DUMP, message, |payload| {
        if let NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(socket)) = payload {
            let id = &socket.header.socket_id;
            if id.source_port == at.port() && id.source_address == *at.ip() {
                found.push(*socket);
            }
        }
    })?;
    Ok(found)
}

/// Sends one netlink request, and passes each message of the response to `heard`.
fn ask<M>(flags: u16, message: M, mut heard: impl FnMut(NetlinkPayload<M>)) -> io::Result<()>
where
    M: NetlinkSerializable + NetlinkDeserializable,
{
    let mut socket = Socket::new(NETLINK_SOCK_DIAG)?;
    socket.bind_auto()?;
    socket.connect(&SocketAddr::new(0, 0))?;
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST | flags;
    let mut packet = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(message));
    packet.finalize();
    let mut bytes = vec![0; packet.buffer_len()];
    packet.serialize(&mut bytes);
    socket.send(&bytes, 0)?;
    let mut answer = Vec::with_capacity(ANSWER_BYTES);
    loop {
        answer.clear();
        socket.recv(&mut answer, 0)?;
        let mut rest = answer.as_slice();
        while !rest.is_empty() {
            let packet = NetlinkMessage::<M>::deserialize(rest).map_err(io::Error::other)?;
            let length = (packet.header.length as usize).next_multiple_of(4);
            rest = rest.get(length..).unwrap_or_default();
            let ends = matches!(
                packet.payload,
                NetlinkPayload::Done(_) | NetlinkPayload::Error(_)
            );
            if let NetlinkPayload::Error(error) = &packet.payload
                && flags == NLM_F_DUMP
            {
                return Err(error.to_io());
            }
            heard(packet.payload);
            if ends {
                return Ok(());
            }
        }
    }
}
