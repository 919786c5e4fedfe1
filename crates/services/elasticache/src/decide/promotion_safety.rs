//! Whether a failover would lose a write that `WAIT 1` confirmed, although a copy of it may return.
//!
//! A write that `WAIT 1` confirmed is on the primary and on any one replica. So the most advanced replica has it only if all of
//! them can be compared.

use crate::model::{MemberLifecycleState, MemberNumber, Shard, ShardMember};

/// The state of the data that a cache node's server holds in memory, as a failover decision sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerDataIntegrity {
    /// The cache node's server responds, and has every write that it ever confirmed.
    Intact,
    /// The cache node's server has exited, or has restarted and not resynced from its primary since.
    Lost,
    /// The cache node's server does not respond, and may still return with its data.
    Silent,
}

/// The replicas whose offsets must be compared before a failover. Those in the primary's zone fail with it, and the loss of one
/// zone must not delay a failover.
pub(crate) fn witnesses(shard: &Shard) -> Vec<MemberNumber> {
    let primary = shard.primary_member().and_then(ShardMember::zone);
    let elsewhere = shard.replicas().filter(|(_, member)| {
        member.state == MemberLifecycleState::Running && member.zone() != primary
    });
    elsewhere.map(|(number, _)| number).collect()
}

/// Whether the most advanced replica may be promoted without delay: it has every acknowledged write, or no better copy can return.
pub(crate) fn may_promote(primary: ServerDataIntegrity, witnesses: &[ServerDataIntegrity]) -> bool {
    witnesses
        .iter()
        .all(|state| *state == ServerDataIntegrity::Intact)
        || (primary != ServerDataIntegrity::Silent
            && !witnesses.contains(&ServerDataIntegrity::Silent))
}

#[cfg(test)]
mod tests {
    use super::ServerDataIntegrity::{Intact, Lost, Silent};
    use super::*;
    use crate::decide::fixture;
    use crate::model::ShardNumber;

    #[test]
    fn a_failover_waits_only_if_a_silent_member_may_have_the_last_copy_of_a_write() {
        assert!(may_promote(Silent, &[Intact, Intact]));
        assert!(may_promote(Lost, &[Intact, Lost]));
        assert!(!may_promote(Silent, &[Intact, Lost]));
        assert!(!may_promote(Lost, &[Intact, Silent]));
    }

    #[test]
    fn a_replica_in_the_primarys_zone_is_not_waited_for() {
        let cache = fixture::cache(4);
        assert_eq!(
            witnesses(&cache.topology.shards[&ShardNumber(1)]),
            [2, 3].map(MemberNumber)
        );
    }
}
