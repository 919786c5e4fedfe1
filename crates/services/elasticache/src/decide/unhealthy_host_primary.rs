//! Decides whether a host that has declared itself unhealthy kills, freezes or keeps a primary whose data is only in memory.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnhealthyHostPrimaryAction {
    /// Kill the primary's process. This gives the quickest failover, since replicas see the death at once.
    Kill,
    /// Suspend the primary's process, so that the shard fails over as from an unresponsive host. If the successor fails first, this
    /// copy of the data can return.
    Freeze,
    /// Keep the primary's engine running on the unhealthy host, because it may have the last copy of a confirmed write.
    Keep,
}

/// The counts of a shard's replicas, as its primary sees them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicaHealthCounts {
    pub(crate) placed: usize,
    pub(crate) connected: usize,
    pub(crate) responsive: usize,
}

pub(crate) fn decide_withdrawal(replicas: ReplicaHealthCounts) -> UnhealthyHostPrimaryAction {
    match replicas.responsive {
        0 if replicas.connected < replicas.placed => UnhealthyHostPrimaryAction::Keep,
        1 if replicas.placed > 1 => UnhealthyHostPrimaryAction::Freeze,
        _ => UnhealthyHostPrimaryAction::Kill,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_is_spared_while_a_stale_replica_could_outlive_the_current_one() {
        for (placed, connected, responsive, expected) in [
            (2, 2, 2, UnhealthyHostPrimaryAction::Kill),
            (1, 1, 1, UnhealthyHostPrimaryAction::Kill),
            (2, 2, 0, UnhealthyHostPrimaryAction::Kill),
            (2, 2, 1, UnhealthyHostPrimaryAction::Freeze),
            (2, 1, 1, UnhealthyHostPrimaryAction::Freeze),
            (2, 1, 0, UnhealthyHostPrimaryAction::Keep),
        ] {
            let replicas = ReplicaHealthCounts {
                placed,
                connected,
                responsive,
            };
            assert_eq!(decide_withdrawal(replicas), expected, "{replicas:?}");
        }
    }
}
