//! Decides the status transitions of Aurora clusters and their members, and the RDS events that report them.

use std::collections::BTreeSet;

use quorate_base::NodeId;
use quorate_rds::clusters::model::{Cluster, ClusterMember, ClusterStatus, MemberDeletionIntent};
use quorate_rds::model::{
    DesiredInstanceState, EventCategory, InstanceMemberLifecycle, InstanceStatus,
};

/// A status transition and its event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusTransition<S> {
    /// The new status of the cluster or member.
    pub to: S,
    /// The message of the RDS event that reports the status transition; none if AWS has no such event.
    pub message: Option<String>,
    /// The category of the RDS event that reports the status transition.
    pub category: EventCategory,
}

fn moved<S>(to: S, message: &str, category: EventCategory) -> Option<StatusTransition<S>> {
    Some(StatusTransition {
        to,
        message: Some(message.to_owned()),
        category,
    })
}

/// Whether the writer has the master password in the cluster's settings. True without a writer: the next one applies the password
/// before it serves.
#[must_use]
pub fn credentials_in_force(cluster: &Cluster) -> bool {
    let wanted = cluster.settings.master_verifier.fingerprint();
    cluster.writer.is_none() || !cluster.created || cluster.credentials_applied == Some(wanted)
}

/// Whether the engines of all of an Aurora cluster's members have stopped. A member on an unreachable node counts as stopped, since
/// the node stops it when it returns.
#[must_use]
pub fn all_stopped(cluster: &Cluster, alive: &BTreeSet<NodeId>) -> bool {
    cluster.members.values().all(|member| {
        let away = |node: &NodeId| !alive.contains(node);
        member.state == InstanceMemberLifecycle::Stopped || member.node.as_ref().is_none_or(away)
    })
}

/// Whether every pending change waits for the maintenance window.
fn nothing_due(cluster: &Cluster) -> bool {
    let pending = &cluster.pending;
    pending.endpoint.is_none() && (pending.is_empty() || !pending.apply_now)
}

/// Whether the writer serves and has no restart ahead of it. A cluster without a writer has nothing to restart.
fn has_restarted(cluster: &Cluster) -> bool {
    cluster.writer_member().is_none_or(|writer| {
        writer.order.is_none() && cluster.failover.is_none() && cluster.writer_runs()
    })
}

fn has_failed_writer(cluster: &Cluster) -> bool {
    let writer = cluster.writer_member();
    writer.is_some_and(|writer| writer.state == InstanceMemberLifecycle::Failed)
}

/// Decides the cluster's next status, if it changes. `placed` says whether its volume has been placed on nodes.
#[must_use]
pub fn decide_cluster_status(
    cluster: &Cluster,
    alive: &BTreeSet<NodeId>,
    placed: bool,
) -> Option<StatusTransition<ClusterStatus>> {
    if cluster.desired == DesiredInstanceState::Deleted {
        return None;
    }
    let available = ClusterStatus::Available;
    let serves = cluster.is_serving() && cluster.failover.is_none();
    match cluster.status {
        ClusterStatus::Creating if placed && cluster.restore.is_none() => {
            moved(available, "DB cluster created", EventCategory::Creation)
        }
        ClusterStatus::FailingOver if cluster.failover.is_none() && cluster.order.is_none() => {
            Some(StatusTransition {
                to: available,
                message: None,
                category: EventCategory::Failover,
            })
        }
        ClusterStatus::Promoting
            if cluster.writer.is_none() || serves && cluster.replicates.is_none() =>
        {
            moved(
                available,
                "Promoted Read Replica to a standalone DB cluster",
                EventCategory::ReadReplica,
            )
        }
        ClusterStatus::ResettingMasterCredentials if credentials_in_force(cluster) => moved(
            available,
            "Reset master credentials",
            EventCategory::ConfigurationChange,
        ),
        ClusterStatus::Modifying | ClusterStatus::Renaming if nothing_due(cluster) => {
            Some(StatusTransition {
                to: available,
                message: None,
                category: EventCategory::ConfigurationChange,
            })
        }
        ClusterStatus::Upgrading
            if cluster.upgrades.present.is_none()
                // Without an instance, a pending upgrade waits for the first.
                && (nothing_due(cluster) || cluster.members.is_empty())
                && has_restarted(cluster) =>
        {
            Some(StatusTransition {
                to: available,
                message: None,
                category: EventCategory::Maintenance,
            })
        }
        ClusterStatus::Stopping if all_stopped(cluster, alive) => moved(
            ClusterStatus::Stopped,
            "DB cluster stopped",
            EventCategory::Notification,
        ),
        ClusterStatus::Starting if serves || cluster.members.is_empty() => {
            moved(available, "DB cluster started", EventCategory::Notification)
        }
        // In these statuses, the calls that could mend the writer are refused. The writer's own status shows its failure.
        ClusterStatus::Starting
        | ClusterStatus::Promoting
        | ClusterStatus::ResettingMasterCredentials
        | ClusterStatus::Upgrading
            if has_failed_writer(cluster) && cluster.upgrades.present.is_none() =>
        {
            let message = format!(
                "The DB cluster cannot finish {}: its writer cannot be brought up. The change takes effect when a writer runs",
                cluster.status.as_str().replace('-', " ")
            );
            moved(available, &message, EventCategory::Failure)
        }
        _ => None,
    }
}

/// Decides an Aurora member's next API status, with its event; none if the status stays.
#[must_use]
pub fn decide_member_status(
    cluster: &Cluster,
    id: &str,
    member: &ClusterMember,
) -> Option<StatusTransition<InstanceStatus>> {
    if member.desired == MemberDeletionIntent::Deleted {
        return None;
    }
    let runs = cluster.runs(member) && (!cluster.is_writer(id) || cluster.is_serving());
    let failed = member.state == InstanceMemberLifecycle::Failed;
    let settled = runs && member.order.is_none();
    let available = InstanceStatus::Available;
    match member.status {
        InstanceStatus::Creating if runs && cluster.upgrades.of_restore().is_none() => {
            moved(available, "DB instance created", EventCategory::Creation)
        }
        InstanceStatus::Creating
        | InstanceStatus::Available
        | InstanceStatus::Starting
        | InstanceStatus::Rebooting
        | InstanceStatus::Modifying
        | InstanceStatus::Upgrading
            if failed =>
        {
            let why = cluster
                .detail_of(id)
                .unwrap_or("its node reports no reason");
            let message = format!("The DB instance cannot be brought up: {why}");
            moved(InstanceStatus::Failed, &message, EventCategory::Failure)
        }
        InstanceStatus::Failed if runs => {
            moved(available, "DB instance is back", EventCategory::Recovery)
        }
        InstanceStatus::Rebooting if settled => moved(
            available,
            "DB instance restarted",
            EventCategory::Availability,
        ),
        InstanceStatus::Modifying if settled && member.pending.is_empty() => moved(
            available,
            "Finished applying modification to the DB instance",
            EventCategory::ConfigurationChange,
        ),
        InstanceStatus::Upgrading if settled && cluster.upgrades.present.is_none() => {
            Some(StatusTransition {
                to: available,
                message: None,
                category: EventCategory::Maintenance,
            })
        }
        InstanceStatus::Stopping if cluster.status == ClusterStatus::Stopped => moved(
            InstanceStatus::Stopped,
            "DB instance stopped",
            EventCategory::Availability,
        ),
        InstanceStatus::Starting if runs => moved(
            available,
            "DB instance started",
            EventCategory::Availability,
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use quorate_rds::clusters::fixture::{cluster, node};
    use quorate_rds::clusters::model::{ClusterFailover, ReplicaClusterSource};

    fn alive(letters: &str) -> BTreeSet<NodeId> {
        letters.chars().map(node).collect()
    }

    fn next(cluster: &Cluster) -> Option<ClusterStatus> {
        decide_cluster_status(cluster, &alive("abc"), true).map(|next| next.to)
    }

    fn next_of(cluster: &Cluster, id: &str) -> Option<InstanceStatus> {
        decide_member_status(cluster, id, &cluster.members[id]).map(|next| next.to)
    }

    #[test]
    fn a_cluster_is_there_once_its_volume_is_placed() {
        let mut cluster = cluster(0);
        cluster.status = ClusterStatus::Creating;
        assert_eq!(decide_cluster_status(&cluster, &alive("abc"), false), None);
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
        cluster.desired = DesiredInstanceState::Deleted;
        assert_eq!(next(&cluster), None);
    }

    #[test]
    fn no_change_waits_for_a_writer_that_does_not_start() {
        use ClusterStatus::{
            FailingOver, Modifying, Promoting, Renaming, ResettingMasterCredentials, Starting,
            Upgrading,
        };
        for status in [
            FailingOver,
            Modifying,
            Promoting,
            Renaming,
            ResettingMasterCredentials,
            Starting,
            Upgrading,
        ] {
            let mut cluster = cluster(1);
            (cluster.status, cluster.serving, cluster.credentials_applied) = (status, None, None);
            cluster.members.get_mut("m1").unwrap().state = InstanceMemberLifecycle::Failed;
            assert_eq!(next(&cluster), Some(ClusterStatus::Available), "{status}");
        }
    }

    #[test]
    fn a_failover_ends_when_nothing_of_it_is_left() {
        let mut cluster = cluster(2);
        cluster.status = ClusterStatus::FailingOver;
        cluster.failover = Some(ClusterFailover {
            from: "m2".into(),
            reason: "r".into(),
            started_at: quorate_rds::clusters::fixture::NOW,
        });
        assert_eq!(next(&cluster), None);
        cluster.failover = None;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
    }

    #[test]
    fn a_replica_is_promoted_once_its_writer_takes_writes() {
        let mut cluster = cluster(1);
        cluster.status = ClusterStatus::Promoting;
        cluster.replicates = Some(ReplicaClusterSource {
            id: "source".into(),
            resource_id: "cluster-SOURCE".into(),
            promoted: true,
        });
        assert_eq!(next(&cluster), None);
        cluster.replicates = None;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
        cluster.serving = None;
        assert_eq!(next(&cluster), None);
    }

    #[test]
    fn a_password_is_reset_when_the_writer_has_it() {
        let mut cluster = cluster(1);
        cluster.status = ClusterStatus::ResettingMasterCredentials;
        cluster.credentials_applied = None;
        assert_eq!(next(&cluster), None);
        cluster.writer = None;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
    }

    #[test]
    fn what_waits_for_the_window_does_not_keep_a_cluster_modifying() {
        let mut cluster = cluster(1);
        cluster.status = ClusterStatus::Modifying;
        cluster.pending.endpoint = Some(7_000.into());
        cluster.pending.new_id = Some("d".into());
        assert_eq!(next(&cluster), None);
        cluster.pending.endpoint = None;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
        cluster.pending.apply_now = true;
        assert_eq!(next(&cluster), None);
    }

    #[test]
    fn an_upgrade_ends_when_its_writer_serves_with_the_later_version() {
        let mut cluster = cluster(1);
        cluster.status = ClusterStatus::Upgrading;
        cluster.members.get_mut("m1").unwrap().status = InstanceStatus::Upgrading;
        cluster.upgrades.present = Some(quorate_rds::clusters::model::ClusterMajorUpgrade {
            is_of_restore: false,
            major: quorate_rds::model::MajorUpgrade::new("17.5".into(), None, "g".into()),
            member_group: None,
        });
        assert_eq!((next(&cluster), next_of(&cluster, "m1")), (None, None));
        cluster.upgrades.present = None;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
        assert_eq!(next_of(&cluster, "m1"), Some(InstanceStatus::Available));
        cluster.serving = None;
        assert_eq!((next(&cluster), next_of(&cluster, "m1")), (None, None));
    }

    #[test]
    fn a_cluster_stops_when_every_engine_within_reach_has() {
        let mut cluster = cluster(2);
        cluster.desired = DesiredInstanceState::Stopped;
        cluster.status = ClusterStatus::Stopping;
        assert_eq!(next(&cluster), None);
        cluster.members.get_mut("m1").unwrap().state = InstanceMemberLifecycle::Stopped;
        assert_eq!(next(&cluster), None);
        let without_m2 = decide_cluster_status(&cluster, &alive("ac"), true);
        assert_eq!(without_m2.unwrap().to, ClusterStatus::Stopped);
    }

    #[test]
    fn a_cluster_starts_when_its_writer_serves() {
        let mut cluster = cluster(1);
        cluster.status = ClusterStatus::Starting;
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
        cluster.serving = Some(Epoch(2));
        assert_eq!(next(&cluster), None);
        cluster.members.clear();
        assert_eq!(next(&cluster), Some(ClusterStatus::Available));
    }

    #[test]
    fn a_member_is_available_when_it_does_its_part() {
        let mut cluster = cluster(2);
        for id in ["m1", "m2"] {
            cluster.members.get_mut(id).unwrap().status = InstanceStatus::Creating;
            assert_eq!(
                next_of(&cluster, id),
                Some(InstanceStatus::Available),
                "{id}"
            );
        }
        cluster.serving = None;
        assert_eq!(next_of(&cluster, "m1"), None);
        assert_eq!(next_of(&cluster, "m2"), Some(InstanceStatus::Available));
    }

    #[test]
    fn a_reboot_ends_when_the_engine_runs_and_nothing_is_ordered() {
        let mut cluster = cluster(1);
        let m1 = cluster.members.get_mut("m1").unwrap();
        m1.status = InstanceStatus::Rebooting;
        m1.order = Some(quorate_rds::clusters::model::QueuedMemberOperation::Reboot);
        assert_eq!(next_of(&cluster, "m1"), None);
        cluster.members.get_mut("m1").unwrap().order = None;
        assert_eq!(next_of(&cluster, "m1"), Some(InstanceStatus::Available));
    }

    #[test]
    fn a_member_that_cannot_run_says_so_and_comes_back() {
        let mut cluster = cluster(1);
        cluster.members.get_mut("m1").unwrap().state = InstanceMemberLifecycle::Failed;
        cluster.status_detail = Some(String::from("m1: out of memory"));
        let next = decide_member_status(&cluster, "m1", &cluster.members["m1"]).unwrap();
        assert_eq!(next.to, InstanceStatus::Failed);
        assert!(next.message.unwrap().ends_with("up: out of memory"));
        let m1 = cluster.members.get_mut("m1").unwrap();
        m1.state = InstanceMemberLifecycle::Running;
        m1.status = InstanceStatus::Failed;
        assert_eq!(next_of(&cluster, "m1"), Some(InstanceStatus::Available));
    }
}
