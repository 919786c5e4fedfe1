//! IP addresses and CIDR ranges in the configuration file and in security groups.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use ipnet::{IpNet, Ipv4Net};
use serde::{Deserialize, Serialize};

/// One address, as in `10.0.0.5`, or the hosts of a network, as in `10.0.0.16/28`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// The IPv4 network that begins at `first`.
    #[must_use]
    pub const fn v4(first: [u8; 4], prefix: u8) -> AddressRange {
        let [a, b, c, d] = first;
        AddressRange(IpNet::V4(Ipv4Net::new_assert(
            Ipv4Addr::new(a, b, c, d),
            prefix,
        )))
    }

    /// An upper bound on the number of addresses in the range.
    #[must_use]
    pub fn size(self) -> usize {
        let bits = self.0.max_prefix_len() - self.0.prefix_len();
        1_usize.checked_shl(bits.into()).unwrap_or(usize::MAX)
    }

    /// The range as a network.
    #[must_use]
    pub fn network(self) -> IpNet {
        self.0
    }

    /// The same addresses in their usual spelling: no host bits, and IPv4 not written as IPv6.
    #[must_use]
    pub fn canonical(self) -> AddressRange {
        let network = self.0.trunc();
        let address = network.addr().to_canonical();
        let mapped = (address != network.addr()).then(|| network.prefix_len() - 96);
        AddressRange(mapped.map_or(network, |prefix| IpNet::new_assert(address, prefix)))
    }

    /// The range's addresses. An IPv4 network's first and last are left out.
    pub fn addresses(self) -> impl Iterator<Item = IpAddr> {
        self.0.hosts()
    }
}

impl FromStr for AddressRange {
    type Err = String;

    fn from_str(text: &str) -> Result<AddressRange, String> {
        let alone = text.parse::<IpAddr>().map(IpNet::from);
        let network = alone.or_else(|_| text.parse()).map_err(|_| {
            format!("{text} is not a valid address or network: use a form such as 10.0.0.16/28")
        });
        network.map(AddressRange)
    }
}

impl TryFrom<String> for AddressRange {
    type Error = String;

    fn try_from(text: String) -> Result<AddressRange, String> {
        text.parse()
    }
}

impl From<AddressRange> for String {
    fn from(range: AddressRange) -> String {
        range.to_string()
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
