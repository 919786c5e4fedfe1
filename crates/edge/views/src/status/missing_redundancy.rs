//! The conditions that a region must still meet before it can lose another zone: nodes that are down, and copies that are behind.

use quorate_base::NodeId;
use quorate_dynamodb::operator_table_status::TableStatusReport;
use quorate_rds::model::KmsKeyLock;

use super::{ClusterVolumeStatus, MemberStatusRow, RegionStatus, SegmentHealthState};

/// The lag, in log entries, up to which a replica counts as caught up. Under load each is a few entries behind.
const LAG_ENTRIES_MAX: u64 = 1_000;
/// Resources in these states are not meant to run.
const AT_REST: [&str; 8] = [
    KmsKeyLock::RECOVERABLE,
    KmsKeyLock::FINAL,
    "stopped",
    "deleting",
    "failed",
    "create-failed",
    "restore-failed",
    "incompatible-parameters",
];

impl RegionStatus {
    /// One sentence for each missing piece of redundancy; none if the region is fully healthy.
    pub fn missing_redundancy(&self) -> Vec<String> {
        self.missing_redundancy_on(&|_| true)
    }

    /// Describes the missing redundancy on the nodes that `counts` accepts. `counts` is called with none for a member that has no
    /// node yet.
    pub fn missing_redundancy_on(&self, counts: &dyn Fn(Option<&NodeId>) -> bool) -> Vec<String> {
        let down = self
            .nodes
            .iter()
            .filter(|node| !node.alive && counts(Some(&node.node)));
        down.map(|node| format!("The node {} is down.", node.node))
            .chain(
                self.resources
                    .iter()
                    .filter(|member| counts(member.node.as_ref()))
                    .filter_map(of_member),
            )
            .chain(
                self.volumes
                    .iter()
                    .filter_map(|volume| of_volume(volume, counts)),
            )
            .chain(
                self.tables
                    .iter()
                    .filter_map(|table| of_table(table, counts)),
            )
            .collect()
    }
}

impl MemberStatusRow {
    /// Whether this member is a failover candidate, and so must be in sync. An RDS read replica is not.
    #[must_use]
    pub fn takes_over(&self) -> bool {
        matches!(self.role, "standby" | "reader")
            || (self.role, self.kind) == ("replica", "cache-node")
    }
}

fn of_member(member: &MemberStatusRow) -> Option<String> {
    if AT_REST.contains(&member.status.as_str()) {
        return None;
    }
    let serves = matches!(
        member.engine.as_deref(),
        Some("leading" | "following" | "writing" | "reading")
    );
    let lack = if !serves || member.status == "creating" {
        "does not run yet"
    } else if member.takes_over() && !member.in_sync {
        "is not in sync"
    } else {
        return None;
    };
    Some(format!("The {} of {} {lack}.", member.role, member.id))
}

fn of_volume(
    volume: &ClusterVolumeStatus,
    counts: &dyn Fn(Option<&NodeId>) -> bool,
) -> Option<String> {
    let unsound = volume
        .segments()
        .filter(|(_, segment)| {
            segment.health != SegmentHealthState::Sound && counts(Some(&segment.node))
        })
        .count();
    (unsound > 0).then(|| {
        format!(
            "The volume of {} lacks {unsound} of its segments.",
            volume.cluster
        )
    })
}

fn of_table(table: &TableStatusReport, counts: &dyn Fn(Option<&NodeId>) -> bool) -> Option<String> {
    let mut replicas = table
        .partitions
        .iter()
        .flat_map(|p| &p.replicas)
        .filter(|replica| counts(Some(&replica.node)));
    let behind = replicas.find(|replica| {
        !replica.answers || replica.lag_entries.is_none_or(|lag| lag > LAG_ENTRIES_MAX)
    })?;
    Some(format!(
        "The replica of {} on {} is behind.",
        table.name, behind.node
    ))
}
