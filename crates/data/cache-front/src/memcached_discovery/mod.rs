//! Memcached's configuration endpoint: plain memcached, plus auto discovery.
//!
//! ```text
//!  client ── get a ── config get cluster ── get b ──►  node: get a · mn · get b
//!  client ◄─ VALUE a ── CONFIG cluster … ── VALUE b ── node: VALUE a · MN · VALUE b
//! ```
//!
//! A discovery request is answered in pipeline order: the node is sent memcached's meta no-op instead, and the node's answer to
//! that is replaced. Binary protocol and TLS pass as they are. Source of the answers' form: AWS, "Adding auto discovery to your
//! client library".

mod relay;
mod reply_parser;
mod requests;

pub use relay::relay;
pub(crate) use relay::relay_metered;

/// The nodes of a Memcached cluster, as its endpoints report them to clients for auto discovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscoveryNodes {
    /// The version of Memcached's auto discovery list, which rises with each change of the nodes.
    pub version: u64,
    /// Where clients reach each node.
    pub addresses: Vec<std::net::SocketAddr>,
    /// The DNS name of each node, if clients are to use that instead of its IP address.
    pub names: Vec<String>,
}
