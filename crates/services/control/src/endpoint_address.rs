//! The IP address and port at which clients reach a database or cache endpoint.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// An endpoint's listening address: a port on the gateway's shared IP address, or on a further one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "SerializedEndpointAddress", into = "SerializedEndpointAddress")]
pub struct EndpointAddress {
    /// The endpoint's own IP address; none for the shared `endpoint_address`, which each gateway configures for itself.
    pub host: Option<IpAddr>,
    /// The endpoint's TCP port.
    pub port: u16,
}

impl EndpointAddress {
    /// The address to connect to; `shared` is the gateway's `endpoint_address`.
    #[must_use]
    pub fn on(self, shared: IpAddr) -> SocketAddr {
        SocketAddr::new(self.host.unwrap_or(shared), self.port)
    }

    /// Another port of the same address.
    #[must_use]
    pub fn with_port(self, port: u16) -> EndpointAddress {
        EndpointAddress { port, ..self }
    }
}

impl From<u16> for EndpointAddress {
    /// The endpoint address with this port on the gateway's shared IP address.
    fn from(port: u16) -> EndpointAddress {
        EndpointAddress { host: None, port }
    }
}

impl fmt::Display for EndpointAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host {
            None => write!(f, "{}", self.port),
            Some(host) => SocketAddr::new(host, self.port).fmt(f),
        }
    }
}

/// The serialized form of an endpoint's address. Older catalog records have only a port number.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum SerializedEndpointAddress {
    Port(u16),
    Own(SocketAddr),
}

impl From<SerializedEndpointAddress> for EndpointAddress {
    fn from(written: SerializedEndpointAddress) -> EndpointAddress {
        match written {
            SerializedEndpointAddress::Port(port) => port.into(),
            SerializedEndpointAddress::Own(address) => EndpointAddress {
                host: Some(address.ip()),
                port: address.port(),
            },
        }
    }
}

impl From<EndpointAddress> for SerializedEndpointAddress {
    fn from(address: EndpointAddress) -> SerializedEndpointAddress {
        match address.host {
            None => SerializedEndpointAddress::Port(address.port),
            Some(host) => SerializedEndpointAddress::Own(SocketAddr::new(host, address.port)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_written_as_it_always_was() {
        let shared = IpAddr::from([127, 0, 0, 1]);
        for (text, view, reached) in [
            ("5432", "5432", "127.0.0.1:5432"),
            ("\"127.77.0.1:5432\"", "127.77.0.1:5432", "127.77.0.1:5432"),
        ] {
            let read: EndpointAddress = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&read).unwrap(), text);
            assert_eq!(read.to_string(), view);
            assert_eq!(read.on(shared).to_string(), reached);
        }
    }
}
