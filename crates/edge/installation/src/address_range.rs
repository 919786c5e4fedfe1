//! IP addresses and CIDR ranges in the configuration file.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use ipnet::{AddrParseError, IpNet, Ipv4Net};
use serde::{Deserialize, Serialize};

/// One address, as in `10.0.0.5`, or the hosts of a network, as in `10.0.0.16/28`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange(IpNet);

impl AddressRange {
    pub(crate) const fn loopback(first: [u8; 4], prefix: u8) -> AddressRange {
        let [a, b, c, d] = first;
        AddressRange(IpNet::V4(Ipv4Net::new_assert(
            Ipv4Addr::new(a, b, c, d),
            prefix,
        )))
    }

    /// An upper bound on the number of addresses in the range.
    pub(crate) fn len(self) -> usize {
        let bits = self.0.max_prefix_len() - self.0.prefix_len();
        1_usize.checked_shl(bits.into()).unwrap_or(usize::MAX)
    }

    pub(crate) fn network(self) -> IpNet {
        self.0
    }

    pub(crate) fn addresses(self) -> impl Iterator<Item = IpAddr> {
        self.0.hosts()
    }
}

impl FromStr for AddressRange {
    type Err = AddrParseError;

    fn from_str(text: &str) -> Result<AddressRange, AddrParseError> {
        let alone = text.parse::<IpAddr>().map(IpNet::from);
        alone.or_else(|_| text.parse()).map(AddressRange)
    }
}

impl TryFrom<String> for AddressRange {
    type Error = String;

    fn try_from(text: String) -> Result<AddressRange, String> {
        text.parse().map_err(|_| {
            format!("{text} is not a valid address or network: use a form such as 10.0.0.16/28")
        })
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
