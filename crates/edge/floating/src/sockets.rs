//! The packet sockets on which frames arrive and leave.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;

use nix::sys::socket::{LinkAddr, MsgFlags, recvfrom, sendto};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::frames::{self, Frame};
use crate::links::Link;

/// More than any frame that passes the filters.
const FRAME_BYTES: usize = 2_048;

/// The frames that one socket receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// ARP and neighbour discovery.
    Neighbours,
    /// The first packets of TCP connections.
    Handshakes,
}

/// A packet socket for one kind of traffic of one IP family, on all links.
pub(crate) struct FrameSocket(AsyncFd<Socket>);

impl FrameSocket {
    /// Opens a socket for the family of `example`. That needs `CAP_NET_RAW`.
    pub(crate) fn open(traffic: Traffic, example: IpAddr) -> io::Result<FrameSocket> {
        let (ether_type, filter) = match (traffic, example) {
            (Traffic::Neighbours, IpAddr::V4(_)) => (libc::ETH_P_ARP, vec![op(RETURN, 0, 0, ALL)]),
            (Traffic::Neighbours, IpAddr::V6(_)) => (libc::ETH_P_IPV6, discovery_filter()),
            (Traffic::Handshakes, IpAddr::V4(_)) => {
                (libc::ETH_P_IP, syn_filter(23, op(HEADER_LENGTH, 0, 0, 14)))
            }
            (Traffic::Handshakes, IpAddr::V6(_)) => {
                (libc::ETH_P_IPV6, syn_filter(20, op(SET_INDEX, 0, 0, 40)))
            }
        };
        let protocol = Protocol::from(i32::from((ether_type as u16).to_be()));
        let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
        socket.attach_filter(&filter)?;
        socket.set_nonblocking(true)?;
        // SAFETY: the socket owns its descriptor, and nothing replaces it while it is registered.
        #[allow(
            unsafe_code,
            reason = "tokio has no safe way to wait for a socket of this kind"
        )]
        let socket = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }?;
        Ok(FrameSocket(socket))
    }

    pub(crate) fn send(&self, link: &Link, frame: &[u8]) -> io::Result<()> {
        sendto(self.0.as_raw_fd(), frame, &link.address, MsgFlags::empty())?;
        Ok(())
    }

    /// Waits for the next frame that is for this host, and returns it with the index of its link.
    pub(crate) async fn receive(&self) -> io::Result<(Frame, usize)> {
        let mut bytes = [0; FRAME_BYTES];
        loop {
            let read = |socket: &Socket| Ok(recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut bytes)?);
            let (length, from) = self.0.async_io(Interest::READABLE, read).await?;
            let from = from.filter(|it| it.pkttype() != libc::PACKET_OTHERHOST);
            if let Some((frame, from)) = frames::parse(&bytes[..length]).zip(from) {
                return Ok((frame, from.ifindex()));
            }
        }
    }
}

/// Operations of classic BPF (`linux/filter.h`). Offsets count from the Ethernet header.
const LOAD_BYTE: u16 = 0x30;
const LOAD_INDEXED_BYTE: u16 = 0x50;
const SET_INDEX: u16 = 0x01;
const HEADER_LENGTH: u16 = 0xb1;
const AND: u16 = 0x54;
const IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
const ALL: u32 = FRAME_BYTES as u32;

const fn op(code: u16, skip_if: u8, skip_else: u8, value: u32) -> SockFilter {
    SockFilter::new(code, skip_if, skip_else, value)
}

/// Passes TCP packets with SYN and without ACK. `index_header` loads the IP header's length.
fn syn_filter(protocol_offset: u32, index_header: SockFilter) -> Vec<SockFilter> {
    vec![
        op(LOAD_BYTE, 0, 0, protocol_offset),
        op(IF_EQUAL, 0, 5, 6),
        index_header,
        op(LOAD_INDEXED_BYTE, 0, 0, 14 + 13),
        op(AND, 0, 0, 0x12),
        op(IF_EQUAL, 0, 1, 0x02),
        op(RETURN, 0, 0, ALL),
        op(RETURN, 0, 0, 0),
    ]
}

/// Passes ICMPv6's neighbour solicitations (135) and advertisements (136).
fn discovery_filter() -> Vec<SockFilter> {
    vec![
        op(LOAD_BYTE, 0, 0, 20),
        op(IF_EQUAL, 0, 4, 58),
        op(LOAD_BYTE, 0, 0, 14 + 40),
        op(IF_EQUAL, 1, 0, 135),
        op(IF_EQUAL, 0, 1, 136),
        op(RETURN, 0, 0, ALL),
        op(RETURN, 0, 0, 0),
    ]
}

/// One [`FrameSocket`] for each IP family that a set of addresses has.
pub(crate) struct FrameSockets {
    v4: Option<FrameSocket>,
    v6: Option<FrameSocket>,
}

impl FrameSockets {
    pub(crate) fn open<'a>(
        traffic: Traffic,
        addresses: impl Iterator<Item = &'a IpAddr> + Clone,
    ) -> io::Result<FrameSockets> {
        let of_family = |is: fn(&IpAddr) -> bool| {
            let example = addresses.clone().find(|it| is(it));
            example
                .map(|it| FrameSocket::open(traffic, *it))
                .transpose()
        };
        Ok(FrameSockets {
            v4: of_family(IpAddr::is_ipv4)?,
            v6: of_family(IpAddr::is_ipv6)?,
        })
    }

    /// Sends a whole Ethernet frame, of either family.
    pub(crate) fn send(&self, link: &Link, frame: &[u8]) -> io::Result<()> {
        let socket = self.v4.as_ref().or(self.v6.as_ref());
        socket.ok_or(io::ErrorKind::NotConnected)?.send(link, frame)
    }

    /// As [`FrameSocket::receive`].
    pub(crate) async fn receive(&self) -> io::Result<(Frame, usize)> {
        async fn of(socket: Option<&FrameSocket>) -> io::Result<(Frame, usize)> {
            match socket {
                Some(socket) => socket.receive().await,
                None => std::future::pending().await,
            }
        }
        tokio::select! {
            frame = of(self.v4.as_ref()) => frame,
            frame = of(self.v6.as_ref()) => frame,
        }
    }
}
