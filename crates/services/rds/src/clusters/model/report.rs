//! The cluster reports that agents send with each renewal of their node's session. They are not persisted.

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;
use quorate_volume::protocol::{GroupIndex, Lsn, MembershipEpoch, VolumeEpoch};

/// The prefix of a status report's `detail` when the volume accepts no writes.
pub const STORAGE_DETAIL: &str = "storage: ";

/// The status detail of a volume with a protection group that lacks a write quorum.
#[must_use]
pub fn few_segments(group: GroupIndex) -> String {
    format!("{STORAGE_DETAIL}fewer than four segments of protection group {group} answer")
}

/// The status of an Aurora DB instance, as its node's agent reports it. Its key among the node's reports is `aurora/` and the
/// instance's resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuroraMemberReport {
    /// The state of the mount and the engine.
    pub engine: AuroraEngineState,
    /// The cluster epoch at which this instance's volume mount and engine run.
    pub epoch: Epoch,
    /// For the writer: whether its mount or engine has exited, and its node will not reopen the volume at `epoch`. The controller
    /// then chooses another writer, or raises the epoch.
    pub gave_up: bool,
    /// For a reader: how far its view of the volume is behind the writer, in milliseconds; none when unknown.
    pub lag_ms: Option<u64>,
    /// Whether the member is serverless, and has had no connection for long enough to pause.
    #[serde(default)]
    pub is_idle: bool,
    /// A sentence about the member's current activity or fault. If a writer's sentence begins with [`STORAGE_DETAIL`], it becomes
    /// the cluster's status detail. Such a sentence must not change while the condition lasts.
    pub detail: Option<String>,
}

/// The state of a member's engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AuroraEngineState {
    /// The volume is not mounted, and no engine runs.
    Down,
    /// The volume is being opened, recovered or mounted.
    Mounting,
    /// The volume is mounted, and the engine is starting or replaying its log.
    Starting,
    /// The engine runs as a reader, on a snapshot of the volume.
    Reading,
    /// The engine runs as the cluster's writer, and accepts writes.
    Writing,
}

/// A node's report on a volume. Key among the node's observations: `aurora-volume/RESOURCE-ID` of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeReport {
    /// The segments that lie on the node.
    pub segments: Vec<SegmentReport>,
    /// The volume's status according to its writer. Only the writer's node reports it.
    pub writer: Option<VolumeWriterReport>,
}

/// The status of one segment, which is one copy of a protection group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentReport {
    /// The index of the segment's protection group.
    pub group: GroupIndex,
    /// The segment's copy number in its group.
    pub copy: u32,
    /// The membership epoch that the segment uses.
    pub membership: MembershipEpoch,
    /// The segment complete LSN, up to which the segment has every record of its group.
    pub scl: Lsn,
    /// The bytes of the segment's pages and of its log records not yet applied to pages. Pages shared with the segment that it was
    /// cloned from are excluded.
    #[serde(default)]
    pub bytes: u64,
    /// Whether the segment keeps only log, because another segment of its group on the same node keeps the pages.
    #[serde(default)]
    pub log_only: bool,
    /// The segment's health.
    pub health: SegmentHealth,
    /// The progress of copying this segment from its peers, while that runs.
    pub repair: Option<SegmentRepairProgress>,
}

/// A segment's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SegmentHealth {
    /// The segment holds and serves all that it acknowledged, so it may count in every quorum.
    Sound,
    /// The segment is being filled from its peers for the first time, and does not count in quorums yet.
    Filling,
    /// The segment has lost data to corruption, and is fetching it again from its peers.
    Repairing,
    /// The segment was created on its node but is gone. A copy with a new number must replace it.
    Lost,
}

/// The progress of copying a segment's pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentRepairProgress {
    /// The number of pages that the segment has copied so far.
    pub done: u64,
    /// The total number of pages that the segment must copy.
    pub total: u64,
}

/// The writer's report on the volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeWriterReport {
    /// The volume epoch at which the writer writes.
    pub epoch: VolumeEpoch,
    /// The volume complete LSN (VCL): every log record at or below it has reached a write quorum.
    pub vcl: Lsn,
    /// The volume durable LSN: the last consistency point at or below the complete LSN. Writes up to it are acknowledged.
    pub vdl: Lsn,
    /// The groups whose replacement segment has caught up, each with the membership epoch that the writer uses.
    #[serde(default)]
    pub filled: Vec<(GroupIndex, MembershipEpoch)>,
    /// The LSN of the last record, acknowledged or not.
    #[serde(default)]
    pub last: Lsn,
    /// The payload bytes of all log records since the volume was opened, each record counted once.
    #[serde(default)]
    pub payload_bytes: u64,
    /// The log records' bytes, counted once for each segment whose node accepted them.
    #[serde(default)]
    pub sent_bytes: u64,
    /// The report's time, in milliseconds since the writer's mount started. Two reports give a rate.
    #[serde(default)]
    pub at_ms: u64,
}

impl AuroraMemberReport {
    /// The key of this member's report among the status reports that its node sends to the catalog's leader.
    #[must_use]
    pub fn key(resource_id: &str) -> String {
        format!("aurora/{resource_id}")
    }
}

impl VolumeReport {
    /// The key of this volume's report among the status reports that a node sends to the catalog's leader.
    #[must_use]
    pub fn key(resource_id: &str) -> String {
        format!("aurora-volume/{resource_id}")
    }

    /// The report of one segment.
    #[must_use]
    pub fn segment(&self, group: GroupIndex, copy: u32) -> Option<&SegmentReport> {
        self.segments
            .iter()
            .find(|segment| segment.group == group && segment.copy == copy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writers_report_without_its_figures_is_read() {
        let report: VolumeWriterReport =
            serde_json::from_str(r#"{"epoch":3,"vcl":11,"vdl":10}"#).unwrap();
        assert_eq!((report.vdl, report.vcl), (Lsn(10), Lsn(11)));
        assert_eq!(
            (report.last, report.payload_bytes, report.at_ms),
            (Lsn(0), 0, 0)
        );
    }
}
