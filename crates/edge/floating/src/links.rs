//! This host's Ethernet links, and which of them an address belongs to.

use std::io;
use std::net::IpAddr;

use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, SockaddrStorage};

use quorate_network::AddressRange;

use crate::frames::MacAddress;

/// A network interface on which neighbours are found by ARP and neighbour discovery.
#[derive(Debug, Clone)]
pub(crate) struct EthernetInterface {
    pub(crate) name: String,
    /// The interface, in the form that packet sockets take.
    pub(crate) address: LinkAddr,
    pub(crate) mac: MacAddress,
    /// Whether the interface is up, and has a carrier.
    pub(crate) is_running: bool,
    /// The interface's own addresses, with their prefixes.
    networks: Vec<IpNet>,
}

/// A snapshot of this host's links.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostLinks(Vec<EthernetInterface>);

impl HostLinks {
    pub(crate) fn read() -> io::Result<HostLinks> {
        let entries: Vec<_> = getifaddrs()?.collect();
        let mut links = Vec::new();
        for entry in &entries {
            let address = entry
                .address
                .as_ref()
                .and_then(SockaddrStorage::as_link_addr);
            let Some(address) = address.filter(|it| it.hatype() == libc::ARPHRD_ETHER) else {
                continue;
            };
            // An IPv4 address may have a label, as in `eth0:1`.
            let own = entries
                .iter()
                .filter(|it| it.interface_name.split(':').next() == Some(&entry.interface_name));
            let networks = own.filter_map(|it| {
                IpNet::with_netmask(ip_of(it.address?)?, ip_of(it.netmask?)?).ok()
            });
            links.extend(address.addr().map(|mac| {
                EthernetInterface {
                    name: entry.interface_name.clone(),
                    address: *address,
                    mac: MacAddress(mac),
                    is_running: entry
                        .flags
                        .contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING),
                    networks: networks.collect(),
                }
            }));
        }
        Ok(HostLinks(links))
    }

    /// The link whose network has room for `address`. None for one of the links' own addresses, or a network's first or last.
    pub(crate) fn of(&self, address: IpAddr) -> Option<&EthernetInterface> {
        let mut networks = self.0.iter().flat_map(|link| &link.networks);
        if networks.any(|it| it.addr() == address) {
            return None;
        }
        let has = |it: &&IpNet| {
            it.contains(&address) && ![it.network(), it.broadcast()].contains(&address)
        };
        let fit = |link: &EthernetInterface| {
            link.networks
                .iter()
                .filter(has)
                .map(IpNet::prefix_len)
                .max()
        };
        let fitting = self.0.iter().filter(|link| fit(link).is_some());
        fitting.max_by_key(|link| (fit(link), link.is_running))
    }

    /// The link of each range that has one.
    pub(crate) fn of_ranges<'a>(
        &'a self,
        ranges: &'a [AddressRange],
    ) -> impl Iterator<Item = (AddressRange, &'a EthernetInterface)> {
        let link = |range: &AddressRange| range.addresses().find_map(|it| self.of(it));
        ranges
            .iter()
            .filter_map(move |range| Some((*range, link(range)?)))
    }

    /// Whether one of this host's interfaces has this hardware address.
    pub(crate) fn is_own(&self, mac: MacAddress) -> bool {
        self.0.iter().any(|link| link.mac == mac)
    }
}

impl EthernetInterface {
    /// Whether the kernel answers ARP requests on this link for an address of another interface (`arp_ignore` in ip-sysctl).
    pub(crate) fn kernel_answers_arp(&self) -> bool {
        let setting = |name: &str| {
            let text =
                std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/arp_ignore"));
            text.ok()?.trim().parse::<u8>().ok()
        };
        let both = setting("all").zip(setting(&self.name));
        matches!(both.map(|(all, own)| all.max(own)), Some(0 | 3))
    }
}

fn ip_of(address: SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|it| it.ip().into());
    v4.or_else(|| address.as_sockaddr_in6().map(|it| it.ip().into()))
}
