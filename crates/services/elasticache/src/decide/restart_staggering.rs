//! Spreads the restarts of a node's replicas. All at once would make all their primaries fork at once.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::ops::Range;
use std::time::Duration;

const FEW_MEMBERS: usize = 8;
const SPREAD_MS: Range<u64> = 1_500..8_000;

/// The delay before a replica restarts, which spreads out the full syncs of a host's replicas. `placed` counts the host's cache
/// nodes in the catalog, since none runs yet when a host starts.
pub(crate) fn restart_delay(member: &impl Hash, placed: usize) -> Duration {
    if placed <= FEW_MEMBERS {
        return Duration::ZERO;
    }
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(member);
    Duration::from_millis(SPREAD_MS.start + hash % (SPREAD_MS.end - SPREAD_MS.start))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_many_members_spread_their_restarts() {
        assert_eq!(restart_delay(&1, FEW_MEMBERS), Duration::ZERO);
        let seconds: BTreeSet<_> = (0..100).map(|n| restart_delay(&n, 10).as_secs()).collect();
        assert_eq!(seconds, (1..8).collect());
    }
}
