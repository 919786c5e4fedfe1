//! Keeps a process's network settings in its region's catalog.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use quorate_control::{Catalog, CatalogError, NodeRecord, Txn, key_of};
use quorate_network::PublishedNetworkSettings;

const RETRY: Duration = Duration::from_millis(200);
/// The least time between two writes. The controller removes at once the record of a gateway whose clock is far behind.
const WRITES_APART: Duration = Duration::from_secs(2);

/// The addresses from which this host connects to these nodes. On a host with several, they may differ from its configured one.
pub(crate) fn source_addresses(nodes: impl IntoIterator<Item = SocketAddr>) -> BTreeSet<IpAddr> {
    let source = |node: SocketAddr| {
        let any: IpAddr = if node.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        // Connecting a UDP socket chooses a route, and sends nothing. Without a route there is no source either.
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(node).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    nodes.into_iter().filter_map(source).collect()
}

/// Writes the settings under `id`, and again whenever they differ from the catalog's, until the future is dropped.
pub(crate) async fn keep_registered(
    catalog: Catalog,
    id: String,
    settings: impl Fn(BTreeSet<IpAddr>) -> PublishedNetworkSettings,
) {
    let mut changes = catalog.view().watch(&[
        key_of::<NodeRecord>(""),
        key_of::<PublishedNetworkSettings>(&id),
    ]);
    let mut is_due = true;
    loop {
        changes.mark_unchanged();
        match register(&catalog, &id, &settings, is_due).await {
            Ok(true) => sleep(WRITES_APART).await,
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, "the network settings are not registered yet");
                sleep(RETRY).await;
                continue;
            }
        }
        is_due = match timeout(PublishedNetworkSettings::REWRITE_EVERY, changes.changed()).await {
            Ok(Ok(())) => false,
            Ok(Err(_)) => return,
            Err(_) => true,
        };
    }
}

/// Returns whether it has written. A gateway's settings carry the time, so they are written if `is_due`.
async fn register(
    catalog: &Catalog,
    id: &str,
    settings: impl Fn(BTreeSet<IpAddr>) -> PublishedNetworkSettings,
    is_due: bool,
) -> Result<bool, CatalogError> {
    let nodes = catalog.list::<NodeRecord>().await?;
    let wanted = settings(source_addresses(nodes.iter().map(|it| it.record.address)));
    let known = catalog
        .view()
        .read::<PublishedNetworkSettings>(id)?
        .map(|it| it.record);
    let is_current =
        known.is_some_and(|it| it == wanted || (!is_due && it.sources == wanted.sources));
    if !is_current {
        catalog.commit(Txn::new().put(id, &wanted)).await?;
    }
    Ok(!is_current)
}
