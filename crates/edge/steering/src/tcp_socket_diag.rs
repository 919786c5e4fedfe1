//! Lists and destroys the TCP sockets of this network namespace (`sock_diag(7)`).

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;

use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP};
use netlink_packet_sock_diag::inet::{
    ExtensionFlags, InetRequest, InetResponse, SocketId, StateFlags,
};
use netlink_packet_sock_diag::{SockDiagDestroy, SockDiagMessage};
use netlink_sys::Socket;

/// Buffer size for one response of the kernel, which lists many sockets.
const ANSWER_BYTES: usize = 64 << 10;

/// This host's socket of a TCP connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalTcpSocket {
    id: SocketId,
    /// The socket's owner.
    pub owner: ServerSideSocketOwner,
}

impl LocalTcpSocket {
    /// The address of this host's end.
    #[must_use]
    pub fn local(&self) -> SocketAddr {
        local_address(&self.id)
    }

    /// The address of the other end.
    #[must_use]
    pub fn peer(&self) -> SocketAddr {
        SocketAddr::new(
            self.id.destination_address.to_canonical(),
            self.id.destination_port,
        )
    }
}

fn local_address(id: &SocketId) -> SocketAddr {
    SocketAddr::new(id.source_address.to_canonical(), id.source_port)
}

/// The owner of a connection's server-side socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerSideSocketOwner {
    /// The socket has no owner, because the server has not accepted the connection yet.
    Nobody,
    /// A process with this user id owns the socket.
    User(u32),
}

/// The connections that were made to `at`.
///
/// # Errors
/// Whatever the kernel says.
pub fn connections(at: SocketAddr) -> io::Result<Vec<LocalTcpSocket>> {
    let mut all = all_connections()?;
    all.retain(|connection| connection.local() == at);
    Ok(all)
}

/// All open TCP connections.
///
/// # Errors
/// Whatever the kernel says.
pub fn all_connections() -> io::Result<Vec<LocalTcpSocket>> {
    let states = !(StateFlags::LISTEN | StateFlags::TIME_WAIT | StateFlags::CLOSE);
    let sockets = sockets(states & StateFlags::all())?.into_iter();
    let connections = sockets.map(|socket| LocalTcpSocket {
        owner: match socket.header.inode {
            0 => ServerSideSocketOwner::Nobody,
            _ => ServerSideSocketOwner::User(socket.header.uid),
        },
        id: socket.header.socket_id,
    });
    Ok(connections.collect())
}

/// Ends a connection at once, whatever its two sides do: both hear of a reset. No error when it has ended.
///
/// # Errors
/// Whatever the kernel says.
pub fn cut(connection: &LocalTcpSocket) -> io::Result<()> {
    let request = InetRequest {
        socket_id: connection.id.clone(),
        ..request(connection.id.source_address.is_ipv6(), StateFlags::all())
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
pub(super) fn listener(at: SocketAddr) -> io::Result<Option<u64>> {
    let mut listening = sockets(StateFlags::LISTEN)?.into_iter();
    let found = listening.find(|socket| local_address(&socket.header.socket_id) == at);
    Ok(found.map(|socket| socket.header.inode.into()))
}

/// The addresses on which any process listens.
///
/// # Errors
/// Whatever the kernel says.
pub fn listening_addresses() -> io::Result<Vec<SocketAddr>> {
    let listening = sockets(StateFlags::LISTEN)?.into_iter();
    Ok(listening
        .map(|it| local_address(&it.header.socket_id))
        .collect())
}

pub(super) fn inode_of(socket: &OwnedFd) -> io::Result<u64> {
    Ok(File::from(socket.try_clone()?).metadata()?.ino())
}

fn request(is_v6: bool, states: StateFlags) -> InetRequest {
    let (family, socket_id) = match is_v6 {
        true => (AF_INET6, SocketId::new_v6()),
        false => (AF_INET, SocketId::new_v4()),
    };
    InetRequest {
        family,
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states,
        socket_id,
    }
}

/// The sockets of both families that are in these states.
fn sockets(states: StateFlags) -> io::Result<Vec<InetResponse>> {
    let mut found = Vec::new();
    for is_v6 in [false, true] {
        let message = SockDiagMessage::InetRequest(request(is_v6, states.clone()));
        ask::<SockDiagMessage>(NLM_F_DUMP, message, |payload| {
            if let NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(socket)) = payload {
                found.push(*socket);
            }
        })?;
    }
    Ok(found)
}

/// Sends one netlink request, and passes each message of the response to `heard`.
fn ask<M>(flags: u16, message: M, mut heard: impl FnMut(NetlinkPayload<M>)) -> io::Result<()>
where
    M: NetlinkSerializable + NetlinkDeserializable,
{
    let socket = Socket::new(NETLINK_SOCK_DIAG)?;
    socket.bind_auto()?;
    socket.connect(&netlink_sys::SocketAddr::new(0, 0))?;
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST | flags;
    let mut packet = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(message));
    packet.finalize();
    let mut bytes = vec![0; packet.buffer_len()];
    packet.serialize(&mut bytes);
    socket.send(&bytes, 0)?;
    let mut answer = vec![0; ANSWER_BYTES];
    loop {
        let length = socket.recv(&mut answer, 0)?;
        let mut rest = &answer[..length];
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
