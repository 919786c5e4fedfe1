//! The network device that has this node's floating addresses.
//!
//! It is a TUN device that carries no packet. The kernel removes it with its file descriptor, so a killed node's host stops
//! answering at once. Linux takes packets for its addresses from any link.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;

use libc::NETLINK_ROUTE;
use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressMessage,
};
use netlink_packet_route::link::{LinkFlags, LinkMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use netlink_route_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage,
    NetlinkPayload,
};
use netlink_sys::Socket;

const CLONE_DEVICE: &str = "/dev/net/tun";
/// The kernel puts the first free number in.
const NAME: &[u8] = b"quorate%d";

pub(crate) struct FloatingAddressTunDevice {
    _file: File,
    index: u32,
    netlink: Socket,
}

impl FloatingAddressTunDevice {
    /// Creates the device. That needs `CAP_NET_ADMIN`.
    pub(crate) fn create() -> io::Result<FloatingAddressTunDevice> {
        let file = File::options().read(true).write(true).open(CLONE_DEVICE);
        let file =
            file.map_err(|error| io::Error::new(error.kind(), format!("{CLONE_DEVICE}: {error}")))?;
        let name = attach(&file)?;
        let netlink = Socket::new(NETLINK_ROUTE)?;
        netlink.bind_auto()?;
        let device = FloatingAddressTunDevice {
            _file: file,
            index: nix::net::if_::if_nametoindex(name.as_c_str())?,
            netlink,
        };
        device.set_up()?;
        Ok(device)
    }

    /// Brings the device up, as at the start, or after another program has taken it down.
    pub(crate) fn set_up(&self) -> io::Result<()> {
        let mut link = LinkMessage::default();
        link.header.index = self.index;
        (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
        self.request(0, RouteNetlinkMessage::SetLink(link))
    }

    /// Adds an address, or prolongs it. The kernel removes it after `lifetime_s`, also if this process is paused.
    pub(crate) fn add(&self, address: IpAddr, lifetime_s: u32) -> io::Result<()> {
        let mut lifetime = AddressCacheInfo::default();
        lifetime.ifa_valid = lifetime_s;
        // The host would use a preferred IPv6 address for its own connections, which would break when the address moves.
        lifetime.ifa_preferred = if address.is_ipv4() { lifetime_s } else { 0 };
        let mut message = self.message(address);
        message
            .attributes
            .push(AddressAttribute::CacheInfo(lifetime));
        let flags = AddressFlags::NoDad | AddressFlags::NoPrefixRoute;
        message.attributes.push(AddressAttribute::Flags(flags));
        self.request(
            NLM_F_CREATE | NLM_F_REPLACE,
            RouteNetlinkMessage::NewAddress(message),
        )
    }

    /// Removes an address. No error if it has expired.
    pub(crate) fn remove(&self, address: IpAddr) -> io::Result<()> {
        match self.request(0, RouteNetlinkMessage::DelAddress(self.message(address))) {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => Ok(()),
            other => other,
        }
    }

    fn message(&self, address: IpAddr) -> AddressMessage {
        let mut message = AddressMessage::default();
        (message.header.family, message.header.prefix_len) = match address {
            IpAddr::V4(_) => (AddressFamily::Inet, 32),
            IpAddr::V6(_) => (AddressFamily::Inet6, 128),
        };
        message.header.index = self.index;
        message.attributes = vec![
            AddressAttribute::Local(address),
            AddressAttribute::Address(address),
        ];
        message
    }

    fn request(&self, flags: u16, message: RouteNetlinkMessage) -> io::Result<()> {
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        let mut bytes = Vec::new();
        let packet = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(message));
        packet.emit(&mut bytes).map_err(io::Error::other)?;
        self.netlink.send(&bytes, 0)?;
        let (answer, _) = self.netlink.recv_from_full()?;
        let answer = NetlinkMessage::<RouteNetlinkMessage>::deserialize(answer);
        match answer.map_err(io::Error::other)?.payload {
            NetlinkPayload::Error(error) if !error.is_ack() => Err(error.to_io()),
            _ => Ok(()),
        }
    }
}

/// Gives the file a new device, and returns its name.
#[allow(
    unsafe_code,
    reason = "the libraries for TUN devices bring routing and packet I/O, and this needs one call"
)]
fn attach(file: &File) -> io::Result<CString> {
    // SAFETY: an `ifreq` is plain data, for which zeros are valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(NAME) {
        *to = *from as libc::c_char;
    }
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: `TUNSETIFF` reads and writes one `ifreq`, and keeps no pointer to it.
    if unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } < 0 {
        return Err(io::Error::last_os_error());
    }
    let name = request.ifr_name.iter().map(|it| it.to_ne_bytes()[0]);
    Ok(CString::new(Vec::from_iter(
        name.take_while(|it| *it != 0),
    ))?)
}
