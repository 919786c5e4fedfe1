//! The process's file descriptor limit, and how it is divided.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The file descriptor limit to request. Two connection pools exhaust the usual 1,024.
const WANTED: u64 = 65_536;
/// The open files reserved for a gateway's API, for calls to nodes, for its proxies' pools and for itself.
const KEPT: u64 = 6_000;

/// Lets this process and its children open as many files as they need, as far as the system allows it.
pub(crate) fn raise_limit() -> nix::Result<()> {
    let (now, max) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let wanted = WANTED.min(max);
    if now < wanted {
        setrlimit(Resource::RLIMIT_NOFILE, wanted, max)?;
    }
    Ok(())
}

/// A gateway's connection limits, so that the API and the relays cannot exhaust each other's file descriptors.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// The most API connections.
    pub(crate) api: usize,
    /// File descriptors for connections to endpoints.
    pub(crate) relay_files: usize,
}

impl ConnectionLimits {
    /// Derives the limits from this process's file descriptor limit, with at most `api` for the API.
    pub(crate) fn find(api: usize) -> nix::Result<ConnectionLimits> {
        let (files, _) = getrlimit(Resource::RLIMIT_NOFILE)?;
        Ok(ConnectionLimits::share(files, api))
    }

    fn share(files: u64, api: usize) -> ConnectionLimits {
        let relay_files = files.saturating_sub(KEPT).max(files / 4);
        let count = |files| usize::try_from(files).unwrap_or(usize::MAX);
        ConnectionLimits {
            api: api.min(count(files / 2)),
            relay_files: count(relay_files),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_and_the_relays_leave_files_to_each_other() {
        let cases = [
            (1_024, 512, 256),
            (20_000, 4_096, 14_000),
            (65_536, 4_096, 59_536),
        ];
        for (files, api, relay_files) in cases {
            let shared = ConnectionLimits::share(files, 4_096);
            assert_eq!(shared, ConnectionLimits { api, relay_files });
        }
    }
}
