//! The packet sockets on which frames arrive and leave.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;

use nix::sys::socket::{LinkAddr, MsgFlags, recvfrom, sendto};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use quorate_firewall::MIRRORED_TYPE;

use crate::frames::{self, ParsedNeighbourOrSynFrame};
use crate::links::EthernetInterface;

/// More than any frame that passes the filters.
const FRAME_BYTES: usize = 2_048;
/// Space for a burst of new connections. The kernel may grant less.
const MIRRORED_BUFFER_BYTES: usize = 4 << 20;

/// A packet socket for one kind of frames, on all links. Opening one needs `CAP_NET_RAW`.
pub(crate) struct FrameSocket(AsyncFd<Socket>);

impl FrameSocket {
    /// Opens a socket for the SYN packets that other hosts copy to this one.
    pub(crate) fn for_mirrored() -> io::Result<FrameSocket> {
        let socket = FrameSocket::open(MIRRORED_TYPE.into(), &[op(RETURN, 0, 0, ALL)])?;
        socket
            .0
            .get_ref()
            .set_recv_buffer_size(MIRRORED_BUFFER_BYTES)?;
        Ok(socket)
    }

    /// Opens a socket for ARP or for neighbour discovery, by the family of `example`.
    fn for_neighbours(example: IpAddr) -> io::Result<FrameSocket> {
        match example {
            IpAddr::V4(_) => FrameSocket::open(libc::ETH_P_ARP, &[op(RETURN, 0, 0, ALL)]),
            IpAddr::V6(_) => FrameSocket::open(libc::ETH_P_IPV6, &discovery_filter()),
        }
    }

    fn open(ether_type: i32, filter: &[SockFilter]) -> io::Result<FrameSocket> {
        let protocol = Protocol::from(i32::from((ether_type as u16).to_be()));
        let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
        socket.attach_filter(filter)?;
        socket.set_nonblocking(true)?;
        // SAFETY: the socket owns its descriptor, and nothing replaces it while it is registered.
        #[allow(
            unsafe_code,
            reason = "tokio has no safe way to wait for a socket of this kind"
        )]
        let socket = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }?;
        Ok(FrameSocket(socket))
    }

    pub(crate) fn send(&self, link: &EthernetInterface, frame: &[u8]) -> io::Result<()> {
        sendto(self.0.as_raw_fd(), frame, &link.address, MsgFlags::empty())?;
        Ok(())
    }

    /// Waits for the next frame that is for this host, and returns it with the index of its link.
    pub(crate) async fn receive(&self) -> io::Result<(ParsedNeighbourOrSynFrame, usize)> {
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
const IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
const ALL: u32 = FRAME_BYTES as u32;

const fn op(code: u16, skip_if: u8, skip_else: u8, value: u32) -> SockFilter {
    SockFilter::new(code, skip_if, skip_else, value)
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

/// The sockets for ARP and neighbour discovery, as far as a set of addresses has their families.
pub(crate) struct NeighbourSockets {
    v4: Option<FrameSocket>,
    v6: Option<FrameSocket>,
}

impl NeighbourSockets {
    pub(crate) fn open<'a>(
        addresses: impl Iterator<Item = &'a IpAddr> + Clone,
    ) -> io::Result<NeighbourSockets> {
        let of_family = |is: fn(&IpAddr) -> bool| {
            let example = addresses.clone().find(|it| is(it));
            example
                .map(|it| FrameSocket::for_neighbours(*it))
                .transpose()
        };
        Ok(NeighbourSockets {
            v4: of_family(IpAddr::is_ipv4)?,
            v6: of_family(IpAddr::is_ipv6)?,
        })
    }

    /// Sends a whole Ethernet frame, of either family.
    pub(crate) fn send(&self, link: &EthernetInterface, frame: &[u8]) -> io::Result<()> {
        let socket = self.v4.as_ref().or(self.v6.as_ref());
        socket.ok_or(io::ErrorKind::NotConnected)?.send(link, frame)
    }

    /// As [`FrameSocket::receive`].
    pub(crate) async fn receive(&self) -> io::Result<(ParsedNeighbourOrSynFrame, usize)> {
        async fn of(
            socket: Option<&FrameSocket>,
        ) -> io::Result<(ParsedNeighbourOrSynFrame, usize)> {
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
