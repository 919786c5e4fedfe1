//! Names for endpoints: a small DNS server, and whether this host resolves them.
//!
//! The API reports DNS names only where the host resolves them. Setting up a host writes a note file; without it, the host's
//! resolver is never queried.

mod answer;
mod hosts_file;
mod name_table;
mod resolver_check;
mod serve;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use self::resolver_check::HostsFileUpdater;
use crate::relay::Relay;

pub use hosts_file::remove_hosts;
pub use name_table::DnsConfig;

const FIRST_POLL: Duration = Duration::from_secs(2);

/// The mechanism by which a host resolves the endpoints' names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DnsResolverOrHostsFile {
    /// The host's resolver forwards queries for endpoint names to Quorate's DNS server.
    Resolver,
    /// The host resolves endpoint names from this hosts file, as in `/etc/hosts`, which the gateway keeps up to date.
    Hosts(PathBuf),
}

/// Starts the DNS server for a relay's endpoints, and has the relay advertise names while this host resolves them.
///
/// `note` is the file that records the host's [`DnsResolverOrHostsFile`], once DNS is set up. Returns the DNS server's address.
///
/// # Errors
/// The outer error if the port for delegated zones is taken. The inner one if the other is; the hosts file is maintained all the
/// same.
pub async fn start(
    config: DnsConfig,
    relay: &Relay,
    note: PathBuf,
    stop: &CancellationToken,
) -> io::Result<io::Result<SocketAddr>> {
    let names = Arc::new(name_table::DnsNameTable::new(config, relay.clone()));
    tokio::spawn(name_table::follow(names.clone(), stop.clone()));
    if let Some((at, _)) = &names.config.delegated {
        serve::start(names.clone(), *at, stop).await?;
    }
    let listens = serve::start(names.clone(), names.config.listen, stop).await;
    let mut check = HostsFileUpdater::new(names, note);
    // Test DNS resolution before the first request, so that the API keeps reporting DNS names across a restart. A slow resolver
    // is not waited for.
    let first = tokio::time::timeout(FIRST_POLL, check.poll()).await;
    tracing::debug!(
        in_time = first.is_ok(),
        "checked whether this host resolves endpoint names"
    );
    tokio::spawn(check.watch(stop.clone()));
    Ok(listens)
}

#[cfg(test)]
mod tests;
