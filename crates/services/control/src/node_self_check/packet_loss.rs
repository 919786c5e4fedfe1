//! Finds out that a host loses a large share of its packets.
//!
//! Its calls still succeed, but TCP's backoff stalls single connections for many seconds. Slow calls alone may also mean load. So they
//! only start a test: a burst of TCP handshakes, which the peer's kernel answers however busy its node is.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::TcpStream;

/// A call slower than this may have lost a packet: Linux retransmits after 200 ms at the earliest.
pub(super) const RETRANSMITTED_AFTER: Duration = Duration::from_millis(200);
/// The timeout of a test handshake. A lost SYN is sent again only after a second.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(450);
/// The number of TCP handshakes in one test for packet loss. With the threshold `LOST_MIN`, 99 of 100 tests detect 30% loss, and
/// only one of 100 reports 2% loss.
const HANDSHAKES: usize = 24;
const LOST_MIN: usize = 3;

/// Whether the links to all of these peers lose packets. Total loss is a partition, which leases detect.
pub(super) async fn loses_packets(peers: Vec<SocketAddr>) -> bool {
    let lost = join_all(peers.into_iter().map(count_lost)).await;
    are_all_lossy(&lost)
}

fn are_all_lossy(lost_by_link: &[usize]) -> bool {
    // Require packet loss on the links to several peers: one lossy link does not show which of its ends is at fault.
    lost_by_link.len() > 1
        && lost_by_link
            .iter()
            .all(|lost| (LOST_MIN..HANDSHAKES).contains(lost))
}

async fn count_lost(peer: SocketAddr) -> usize {
    let is_lost = |_| async move {
        tokio::time::timeout(HANDSHAKE_TIMEOUT, TcpStream::connect(peer))
            .await
            .is_err()
    };
    join_all((0..HANDSHAKES).map(is_lost))
        .await
        .into_iter()
        .filter(|is_lost| *is_lost)
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_heavy_loss_on_every_link_counts() {
        assert!(are_all_lossy(&[7, 12]));
        for lost in [&[7, 0][..], &[1, 2], &[7, HANDSHAKES], &[7], &[]] {
            assert!(!are_all_lossy(lost), "{lost:?}");
        }
    }
}
