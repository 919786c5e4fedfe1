//! The API's floating address.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;

use quorate_control::{View, key_of};
use quorate_gateway::relay::bind_floating;
use quorate_network::ApiAddress;

const BIND_PAUSE: Duration = Duration::from_secs(1);

/// The floating address of a region's API, if it has one.
pub(crate) fn api_address(view: &View) -> Option<IpAddr> {
    let read = view.read::<ApiAddress>(ApiAddress::ID);
    let read = read
        .inspect_err(|error| tracing::error!(%error, "the API's floating address cannot be read"));
    Some(read.ok()??.record.0)
}

/// Keeps a listener at the API's floating address, whichever host holds it, until the future is dropped. `own` is the first listener.
pub(crate) async fn listen_at_api_address(
    view: View,
    own: SocketAddr,
    listener: watch::Sender<Option<Arc<TcpListener>>>,
) {
    let mut changes = view.watch(&[key_of::<ApiAddress>("")]);
    let is_covered = |at: &IpAddr| own.ip().is_unspecified() && (own.is_ipv6() || at.is_ipv4());
    let mut bound = None;
    loop {
        changes.mark_unchanged();
        let wanted = api_address(&view).filter(|it| !is_covered(it));
        if wanted != bound {
            let bind =
                |ip| bind_floating(SocketAddr::new(ip, own.port())).and_then(TcpListener::from_std);
            match wanted.map(bind).transpose() {
                Ok(new) => {
                    listener.send_replace(new.map(Arc::new));
                    bound = wanted;
                }
                // The node's warning names the port.
                Err(error) => {
                    tracing::debug!(%error, "the API does not listen at its floating address")
                }
            }
        }
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(BIND_PAUSE), if wanted != bound => {}
        }
    }
}
