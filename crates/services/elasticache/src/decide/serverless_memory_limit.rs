//! How much memory the engine of a serverless cache may use.
//!
//! The limit stays ahead of the data while the host has memory to spare. It never falls below the data to free memory for other
//! processes.

use crate::model::ServerlessSettings;

/// A serverless cache's memory limit is a multiple of this, so that it seldom changes.
const STEP_BYTES: u64 = 64 << 20;
/// A cache leaves 1/N of a host's memory free.
const RESERVE_DIVISOR: u64 = 10;
/// A serverless cache's engine may grow by the host's spare memory divided by this. The cache's three nodes may all run on one
/// host, and saving an RDB file needs memory too.
const SPARE_DIVISOR: u64 = 4;

/// The memory of a host, or of its container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostMemory {
    /// The host's total memory.
    pub total_bytes: u64,
    /// The memory that processes can still allocate.
    pub available_bytes: u64,
}

/// The most data that one cache can have on a host with this much memory. A save under writes can double an engine's memory.
#[must_use]
pub fn capacity_of(host_bytes: u64) -> u64 {
    host_bytes / 2
}

/// Decides the next memory limit of a serverless cache's engine. `capacity` is the most data that fits on the smallest of the
/// cache's hosts.
#[must_use]
pub fn decide_memory(
    cache: &ServerlessSettings,
    host: HostMemory,
    capacity: u64,
    used: u64,
    granted: Option<u64>,
) -> u64 {
    let spare = host
        .available_bytes
        .saturating_sub(host.total_bytes / RESERVE_DIVISOR)
        / SPARE_DIVISOR;
    let wanted = if spare >= STEP_BYTES {
        (used + spare) / STEP_BYTES * STEP_BYTES
    } else {
        // A full server uses slightly more memory than its limit. That excess must not raise the limit.
        used.next_multiple_of(STEP_BYTES)
            .min(granted.unwrap_or(u64::MAX))
    };
    let ceiling = cache.storage_bytes_max().unwrap_or(u64::MAX).min(capacity);
    wanted
        .max(cache.storage_bytes_min())
        .min(ceiling)
        .max(STEP_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{GB_BYTES as GB, ServerlessUsageLimit};

    #[test]
    fn the_limit_follows_the_data_within_the_bounds_and_the_host() {
        for (minimum, maximum, available, used, granted, expected) in [
            (0, 0, 12, 0, None, 2),
            (0, 0, 12, 5 * GB, Some(6 * GB), 7),
            (0, 6, 12, 5 * GB, Some(7 * GB), 6),
            (0, 1, 12, 5 * GB, Some(7 * GB), 1),
            (0, 5_000, 20, 19 * GB, None, 20),
            (0, 0, 1, 5 * GB - 9, Some(7 * GB), 5),
            (0, 0, 1, 5 * GB + 9, Some(5 * GB), 5),
            (3, 0, 1, 0, None, 3),
        ] {
            let storage_gb = ServerlessUsageLimit {
                minimum: Some(minimum),
                maximum: Some(maximum),
            };
            let cache = ServerlessSettings {
                storage_gb,
                ..ServerlessSettings::default()
            };
            let host = HostMemory {
                total_bytes: 40 * GB,
                available_bytes: available * GB,
            };
            let limit = decide_memory(&cache, host, capacity_of(host.total_bytes), used, granted);
            assert_eq!(limit, expected * GB, "{storage_gb:?} {host:?} {used}");
        }
    }
}
