//! Admission checks on a request's client address and origin. Pure.

use std::net::IpAddr;

use http::{HeaderMap, header};
use ipnet::IpNet;

use crate::error::ConsoleRequestRejection;

/// Admits this host, and the networks that are configured.
pub(crate) fn check_host(peer: IpAddr, networks: &[IpNet]) -> Result<(), ConsoleRequestRejection> {
    let peer = peer.to_canonical();
    if peer.is_loopback() || networks.iter().any(|network| network.contains(&peer)) {
        return Ok(());
    }
    Err(ConsoleRequestRejection::OtherHost(peer))
}

/// Rejects cross-origin browser requests. This is defence in depth, since such a page has no session token either.
pub(crate) fn check_page(headers: &HeaderMap) -> Result<(), ConsoleRequestRejection> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let is_own = match (text("sec-fetch-site"), text(header::ORIGIN.as_str())) {
        // Prefer `Sec-Fetch-Site`, which stays valid behind a proxy that rewrites `Host`.
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => {
            let host = origin.split_once("://").map(|(_, host)| host);
            host.is_some() && host == text(header::HOST.as_str())
        }
        (None, None) => true,
    };
    is_own
        .then_some(())
        .ok_or(ConsoleRequestRejection::OtherPage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_hosts_are_admitted_only_by_configuration() {
        let networks = ["10.0.5.0/24".parse().unwrap()];
        for (peer, is_admitted) in [
            ("127.0.0.1", true),
            ("::1", true),
            ("::ffff:127.0.0.1", true),
            ("10.0.5.7", true),
            ("::ffff:10.0.5.7", true),
            ("10.0.6.7", false),
        ] {
            let checked = check_host(peer.parse().unwrap(), &networks);
            assert_eq!(checked.is_ok(), is_admitted, "{peer}");
        }
    }

    #[test]
    fn requests_of_other_pages_are_refused() {
        for (name, value, is_own) in [
            ("sec-fetch-site", "same-origin", true),
            ("sec-fetch-site", "same-site", false),
            ("sec-fetch-site", "cross-site", false),
            ("origin", "http://127.0.0.1:4566", true),
            ("origin", "http://127.0.0.1:8000", false),
            ("origin", "null", false),
            ("user-agent", "curl", true),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, "127.0.0.1:4566".parse().unwrap());
            headers.insert(name, value.parse().unwrap());
            assert_eq!(check_page(&headers).is_ok(), is_own, "{name}: {value}");
        }
    }
}
