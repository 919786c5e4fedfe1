//! How an instance's engines come to run with another class or minor version.
//!
//! ```text
//! RenewStandby --the primary goes on alone, the standby restarts--> HandOver --in sync again--> failover; the old primary restarts
//! ```

use quorate_base::NodeId;

use crate::model::{Instance, InstanceStatus, InstanceTopology, QueuedInstanceOperation};
use crate::offerings::find_class;

/// Chooses the operation that starts a change of class or minor version, once the pending changes are due.
#[must_use]
pub fn decide_renewal(instance: &Instance) -> QueuedInstanceOperation {
    let settings = &instance.settings;
    let pending = &instance.pending;
    let memory = |class: &str| find_class(class).map(|class| class.memory_bytes);
    // A standby of PostgreSQL cannot run with fewer connections than its primary has.
    let shrinks = instance.program().traits().replicates_pages
        && pending
            .class
            .as_ref()
            .is_some_and(|class| memory(class) < memory(&settings.class));
    let has_standby = instance.topology.in_sync && pending.multi_az.unwrap_or(settings.multi_az);
    if has_standby && instance.status == InstanceStatus::Available && !shrinks {
        QueuedInstanceOperation::RenewStandby
    } else {
        QueuedInstanceOperation::Reboot
    }
}

/// The next step of a standby's agent in a change of class or minor version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollingRestartStep {
    /// Leave the standby as it is.
    Keep,
    /// Restart the standby with the new class or version.
    Restart,
    /// Record that the restarted standby is ready for the switchover.
    HandOver,
}

/// Decides the next step of an instance class or minor version change for the standby on `node`. `is_outdated` says that its engine
/// was started with another class or version than the instance has.
#[must_use]
pub fn decide_standby_renewal(
    topology: &InstanceTopology,
    order: Option<&QueuedInstanceOperation>,
    node: &NodeId,
    is_outdated: bool,
) -> RollingRestartStep {
    let is_first = topology
        .standby()
        .is_some_and(|(standby, _)| standby == node);
    match (
        order == Some(&QueuedInstanceOperation::RenewStandby),
        is_first,
        is_outdated,
    ) {
        // The second standby of a Multi-AZ DB cluster waits while the first one restarts, so that they restart one at a time.
        (true, false, _) => RollingRestartStep::Keep,
        (true, true, false) => RollingRestartStep::HandOver,
        (_, _, true) if !topology.is_promotable(node) => RollingRestartStep::Restart,
        _ => RollingRestartStep::Keep,
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::UnixMillis;

    use super::RollingRestartStep::{HandOver, Keep, Restart};
    use super::*;

    #[test]
    fn a_standby_restarts_once_no_commit_waits_for_it_and_the_second_one_after_it() {
        let [a, b, c]: [NodeId; 3] =
            ["a", "b", "c"].map(|zone| format!("us-east-1{zone}-1").parse().unwrap());
        let mut topology = InstanceTopology {
            primary: Some(a.clone()),
            second: Some(c.clone()),
            ..InstanceTopology::default()
        };
        for node in [&a, &b, &c] {
            topology.place(node, UnixMillis(0));
        }
        for (in_sync, order, node, is_outdated, step) in [
            (true, QueuedInstanceOperation::RenewStandby, &b, true, Keep),
            (
                false,
                QueuedInstanceOperation::RenewStandby,
                &b,
                true,
                Restart,
            ),
            (false, QueuedInstanceOperation::RenewStandby, &c, true, Keep),
            (
                false,
                QueuedInstanceOperation::RenewStandby,
                &b,
                false,
                HandOver,
            ),
            (true, QueuedInstanceOperation::HandOver, &c, true, Restart),
            (false, QueuedInstanceOperation::HandOver, &b, false, Keep),
        ] {
            topology.in_sync = in_sync;
            assert_eq!(
                decide_standby_renewal(&topology, Some(&order), node, is_outdated),
                step,
                "{order:?} {node}"
            );
        }
    }
}
