//! The volumes of clusters: their log positions, and each segment's health.
//!
//! The catalog lists the segments that should exist. Their figures come from their nodes' session reports, and may be stale. A
//! lost node's segment is shown without figures.

use std::sync::Arc;

use serde::Serialize;

use quorate_base::{Epoch, NodeId, ZoneName};
use quorate_control::{NodeSessionStatus, NodeSessions, RemoteCatalog, StoredRecord};
use quorate_rds::clusters::model::{
    Cluster, ProtectionGroup, SegmentHealth, SegmentPlacement, SegmentRepairProgress,
    SegmentReport, VolumeRecord, VolumeReport, VolumeWriterReport,
};
use quorate_volume::protocol::{GroupIndex, Lsn, MembershipEpoch, VolumeEpoch, WRITE_QUORUM};

/// A cluster's volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClusterVolumeStatus {
    /// The cluster's identifier.
    pub cluster: String,
    /// The cluster's resource id, which names the volume.
    pub resource_id: String,
    /// The epoch at which the writer should have the volume open.
    pub epoch: Epoch,
    /// The DB instance that writes.
    pub writer: Option<String>,
    /// The detail of the cluster's status, if it has one.
    pub detail: Option<String>,
    /// The capacity of each of the volume's initial protection groups, in bytes.
    pub(crate) group_bytes: u64,
    /// The volume's log positions; none while no writer has it open.
    pub log: Option<VolumeLogStatus>,
    /// Its protection groups.
    pub groups: Vec<ProtectionGroupStatus>,
}

/// A volume's log positions, as its writer last reported them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct VolumeLogStatus {
    /// The epoch at which the writer has the volume open.
    pub epoch: VolumeEpoch,
    /// The volume complete LSN.
    pub vcl: Lsn,
    /// The volume durable LSN.
    pub vdl: Lsn,
    /// The LSN of the last log record, acknowledged or not.
    pub last: Lsn,
    /// The payload bytes of all log records since the volume was opened, each record counted once.
    pub payload_bytes: u64,
    /// The payload bytes sent since the volume was opened, counted once for each segment that received them.
    pub sent_bytes: u64,
    /// The time of the report, in milliseconds since the volume was opened.
    pub at_ms: u64,
    /// The log's growth per second between the writer's last two reports; none if there was only one.
    pub rate: Option<RedoLogGrowthRate>,
}

/// The growth rate of an Aurora volume's redo log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct RedoLogGrowthRate {
    /// The number of log records that the volume's writer produces each second.
    pub records_per_s: u64,
    /// Payload bytes written each second.
    pub payload_bytes_per_s: u64,
    /// Bytes sent each second, summed over all copies.
    pub sent_bytes_per_s: u64,
}

/// The status of one protection group of an Aurora volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ProtectionGroupStatus {
    /// The protection group's index in the volume.
    pub group: GroupIndex,
    /// The protection group's membership epoch, which grows whenever its set of segments changes.
    pub membership: MembershipEpoch,
    /// The segment that is being replaced, and the one that comes in its place.
    pub replacement: Option<SegmentReplacement>,
    /// The group's segments: six, or seven while one is being replaced.
    pub segments: Vec<SegmentStatus>,
}

/// A change of a group's segments that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SegmentReplacement {
    /// The segment that is being replaced.
    pub outgoing: SegmentPlacement,
    /// The replacement segment.
    pub incoming: SegmentPlacement,
}

/// The status of one segment, which is one copy of a protection group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SegmentStatus {
    /// The segment's copy number in its protection group.
    pub copy: u32,
    /// The node that holds the segment.
    pub node: NodeId,
    /// The zone of the node that holds the segment.
    pub zone: ZoneName,
    /// The segment complete LSN; none while the segment is unreachable.
    pub scl: Option<Lsn>,
    /// The segment's size: its unshared pages, plus log that is not yet coalesced. None while it is unreachable.
    pub bytes: Option<u64>,
    /// Whether the segment stores pages as well as log. On each node, only one segment of a protection group does. None while it is
    /// unreachable.
    pub has_pages: Option<bool>,
    /// How many LSNs the segment lags behind its protection group's durable LSN. None while the segment is unreachable.
    pub behind: Option<u64>,
    /// The segment's health, such as in sync, repairing or unreachable.
    pub health: SegmentHealthState,
    /// The progress of the segment's repair, while one is running.
    pub repair: Option<SegmentRepairProgress>,
}

/// A segment's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SegmentHealthState {
    /// The segment is in sync with its protection group.
    Sound,
    /// The segment is being filled from its peers for the first time.
    Filling,
    /// The segment has lost data, and is fetching it again from its peers.
    Repairing,
    /// The segment's node is down, or does not have the segment.
    Away,
}

impl SegmentHealthState {
    /// All health states.
    pub const ALL: [SegmentHealthState; 4] = [
        SegmentHealthState::Sound,
        SegmentHealthState::Filling,
        SegmentHealthState::Repairing,
        SegmentHealthState::Away,
    ];

    /// The health state's name in the output.
    pub fn as_str(self) -> &'static str {
        match self {
            SegmentHealthState::Sound => "sound",
            SegmentHealthState::Filling => "filling",
            SegmentHealthState::Repairing => "repairing",
            SegmentHealthState::Away => "away",
        }
    }
}

impl ClusterVolumeStatus {
    /// Every segment with its group.
    pub fn segments(&self) -> impl Iterator<Item = (GroupIndex, &SegmentStatus)> {
        let of_group = |group: &ProtectionGroupStatus| group.group;
        self.groups
            .iter()
            .flat_map(move |g| g.segments.iter().map(move |s| (of_group(g), s)))
    }

    /// The number of segments in this state.
    pub fn count(&self, health: SegmentHealthState) -> usize {
        self.segments().filter(|(_, s)| s.health == health).count()
    }
}

impl VolumeLogStatus {
    /// The log's growth per second since an earlier report; none when the volume was reopened in between, or no time passed.
    pub fn rate_since(&self, earlier: &VolumeLogStatus) -> Option<RedoLogGrowthRate> {
        let passed_ms = self.at_ms.checked_sub(earlier.at_ms).filter(|ms| *ms > 0)?;
        if self.epoch != earlier.epoch {
            return None;
        }
        let a_second = |after: u64, before: u64| {
            let grown = u128::from(after.saturating_sub(before));
            u64::try_from(grown * 1_000 / u128::from(passed_ms)).unwrap_or(u64::MAX)
        };
        Some(RedoLogGrowthRate {
            records_per_s: a_second(self.last.0, earlier.last.0),
            payload_bytes_per_s: a_second(self.payload_bytes, earlier.payload_bytes),
            sent_bytes_per_s: a_second(self.sent_bytes, earlier.sent_bytes),
        })
    }
}

impl From<VolumeWriterReport> for VolumeLogStatus {
    fn from(report: VolumeWriterReport) -> VolumeLogStatus {
        VolumeLogStatus {
            epoch: report.epoch,
            vcl: report.vcl,
            vdl: report.vdl,
            last: report.last,
            payload_bytes: report.payload_bytes,
            sent_bytes: report.sent_bytes,
            at_ms: report.at_ms,
            rate: None,
        }
    }
}

/// The volumes of a region's clusters.
pub async fn region_volumes(
    remote: &Arc<RemoteCatalog>,
) -> anyhow::Result<Vec<ClusterVolumeStatus>> {
    let sessions = remote.sessions().await?;
    let catalog = remote.catalog();
    let clusters = catalog.list::<Cluster>().await?;
    let volumes = catalog.list::<VolumeRecord>().await?;
    Ok(of_clusters(&clusters, &volumes, &sessions))
}

/// The status of these clusters' volumes. Volumes that are not yet placed on nodes are skipped.
pub(super) fn of_clusters(
    clusters: &[StoredRecord<Cluster>],
    volumes: &[StoredRecord<VolumeRecord>],
    sessions: &NodeSessions,
) -> Vec<ClusterVolumeStatus> {
    let volume_of = |cluster: &StoredRecord<Cluster>| {
        let found = volumes
            .iter()
            .find(|v| v.id == cluster.record.resource_id)?;
        Some(survey(
            &cluster.id,
            &cluster.record,
            &found.record,
            sessions,
        ))
    };
    clusters.iter().filter_map(volume_of).collect()
}

fn survey(
    id: &str,
    cluster: &Cluster,
    volume: &VolumeRecord,
    sessions: &NodeSessions,
) -> ClusterVolumeStatus {
    let reports = reports(&cluster.resource_id, sessions);
    // Ignore reports from an older epoch: a replaced writer may not know yet that it was replaced.
    let writers = reports
        .iter()
        .filter_map(|(_, report)| report.writer.clone());
    let log = writers
        .max_by_key(|writer| writer.epoch)
        .map(VolumeLogStatus::from);
    let vdl = log.map(|log| log.vdl);
    let groups = (0..).map(GroupIndex).zip(&volume.groups);
    ClusterVolumeStatus {
        cluster: id.to_owned(),
        resource_id: cluster.resource_id.clone(),
        epoch: cluster.epoch,
        writer: cluster.writer.clone(),
        detail: cluster.status_detail.clone(),
        group_bytes: volume
            .pages_per_group
            .saturating_mul(u64::from(volume.page_bytes)),
        log,
        groups: groups
            .map(|(index, group)| group_status(index, group, vdl, &reports))
            .collect(),
    }
}

/// The reports of live nodes on a volume.
fn reports<'a>(resource_id: &str, sessions: &'a NodeSessions) -> Vec<(&'a NodeId, VolumeReport)> {
    let key = VolumeReport::key(resource_id);
    let reported = |session: &'a NodeSessionStatus| {
        let bytes = session.observed.get(&key)?;
        Some((&session.node, serde_json::from_slice(bytes).ok()?))
    };
    let alive = sessions.sessions.iter().filter(|session| session.alive);
    alive.filter_map(reported).collect()
}

fn group_status(
    index: GroupIndex,
    group: &ProtectionGroup,
    vdl: Option<Lsn>,
    reports: &[(&NodeId, VolumeReport)],
) -> ProtectionGroupStatus {
    let report_of = |place: &SegmentPlacement| -> Option<&SegmentReport> {
        let mut of_node = reports.iter().filter(|(node, _)| **node == place.node);
        of_node.find_map(|(_, report)| report.segment(index, place.copy))
    };
    let places: Vec<_> = group
        .segments()
        .into_iter()
        .map(|place| (place, report_of(place)))
        .collect();
    let reached = places
        .iter()
        .filter_map(|(_, report)| Some(report.as_ref()?.scl));
    let complete = complete_of(reached.collect(), vdl);
    let row = |(place, report): &(&SegmentPlacement, Option<&SegmentReport>)| SegmentStatus {
        copy: place.copy,
        node: place.node.clone(),
        zone: place.node.zone(),
        scl: report.map(|r| r.scl),
        bytes: report.map(|r| r.bytes),
        has_pages: report
            .filter(|r| r.health != SegmentHealth::Lost)
            .map(|r| !r.log_only),
        behind: report.map(|r| complete.0.saturating_sub(r.scl.0)),
        health: match report.map(|r| r.health) {
            None => SegmentHealthState::Away,
            Some(SegmentHealth::Sound) => SegmentHealthState::Sound,
            Some(SegmentHealth::Filling) => SegmentHealthState::Filling,
            Some(SegmentHealth::Repairing) => SegmentHealthState::Repairing,
            Some(SegmentHealth::Lost) => SegmentHealthState::Away,
        },
        repair: report.and_then(|r| r.repair),
    };
    ProtectionGroupStatus {
        group: index,
        membership: group.epoch,
        replacement: group
            .replacement()
            .map(|(incoming, outgoing)| SegmentReplacement {
                outgoing: outgoing.clone(),
                incoming: incoming.clone(),
            }),
        segments: places.iter().map(row).collect(),
    }
}

/// The LSN that a protection group's segments should have reached: the highest that a write quorum of them reports, capped at the
/// volume durable LSN (VDL).
///
/// It may be far below the VDL, which other groups advance. With fewer reports than a write quorum, the highest one counts.
fn complete_of(mut reached: Vec<Lsn>, vdl: Option<Lsn>) -> Lsn {
    reached.sort_unstable_by_key(|scl| std::cmp::Reverse(*scl));
    let quorum = reached.get(WRITE_QUORUM - 1).or(reached.first());
    let quorum = quorum.copied().unwrap_or_default();
    vdl.map_or(quorum, |vdl| quorum.min(vdl))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(letter: char) -> NodeId {
        format!("us-east-1{letter}-1").parse().unwrap()
    }

    fn place(copy: u32, letter: char) -> SegmentPlacement {
        let node = node(letter);
        SegmentPlacement { copy, node }
    }

    fn group() -> ProtectionGroup {
        let letters = (0..).zip("aabbcc".chars());
        ProtectionGroup {
            epoch: MembershipEpoch(1),
            sets: vec![letters.map(|(copy, letter)| place(copy, letter)).collect()],
            next_copy: 6,
            made: Default::default(),
        }
    }

    fn volume_report(copies: [(u32, u64); 2]) -> VolumeReport {
        let segment = |(copy, scl)| SegmentReport {
            log_only: false,
            group: GroupIndex(0),
            copy,
            membership: MembershipEpoch(1),
            scl: Lsn(scl),
            bytes: 0,
            health: SegmentHealth::Sound,
            repair: None,
        };
        VolumeReport {
            segments: copies.map(segment).to_vec(),
            writer: None,
        }
    }

    fn log(at_ms: u64, last: u64, payload_bytes: u64) -> VolumeLogStatus {
        VolumeLogStatus {
            epoch: VolumeEpoch(3),
            vcl: Lsn(last),
            vdl: Lsn(last),
            last: Lsn(last),
            payload_bytes,
            sent_bytes: payload_bytes * 6,
            at_ms,
            rate: None,
        }
    }

    #[test]
    fn segments_of_a_node_that_does_not_report_are_away() {
        let a = node('a');
        let b = node('b');
        let reports = [
            (&a, volume_report([(0, 100), (1, 90)])),
            (&b, volume_report([(2, 100), (3, 100)])),
        ];
        let found = group_status(GroupIndex(0), &group(), Some(Lsn(100)), &reports);
        let rows = found.segments.iter();
        let rows: Vec<_> = rows.map(|s| (s.copy, s.behind, s.health)).collect();
        assert_eq!(
            rows,
            [
                // Four segments report their LSNs. The highest LSN that a write quorum has is 90, and lag is measured from there.
                (0, Some(0), SegmentHealthState::Sound),
                (1, Some(0), SegmentHealthState::Sound),
                (2, Some(0), SegmentHealthState::Sound),
                (3, Some(0), SegmentHealthState::Sound),
                (4, None, SegmentHealthState::Away),
                (5, None, SegmentHealthState::Away),
            ]
        );
        assert_eq!(found.replacement, None);
    }

    #[test]
    fn a_segment_is_as_far_behind_as_a_write_quorum_is_ahead() {
        let reached = |scls: &[u64]| scls.iter().copied().map(Lsn).collect::<Vec<_>>();
        for (scls, vdl, complete) in [
            (&[100, 100, 100, 100, 40, 7][..], Some(100), 100),
            // This protection group's last record is below the volume durable LSN.
            (&[70, 70, 70, 70, 70, 70], Some(100), 70),
            // A segment does not count as lagging for records above the volume durable LSN (VDL).
            (&[110, 110, 110, 110, 110, 100], Some(100), 100),
            (&[100, 90], Some(100), 100),
            (&[100, 90], None, 100),
            (&[], Some(100), 0),
        ] {
            let found = complete_of(reached(scls), vdl.map(Lsn));
            assert_eq!(found, Lsn(complete), "{scls:?} {vdl:?}");
        }
    }

    #[test]
    fn a_group_in_which_a_segment_is_replaced_shows_seven() {
        let mut group = group();
        let mut to_come = group.sets[0].clone();
        to_come[5] = place(6, 'c');
        group.sets.push(to_come);
        let found = group_status(GroupIndex(0), &group, None, &[]);
        assert_eq!(found.segments.len(), 7);
        let replacement = found.replacement.unwrap();
        assert_eq!(replacement.outgoing, place(5, 'c'));
        assert_eq!(replacement.incoming, place(6, 'c'));
    }

    #[test]
    fn a_rate_is_what_two_reports_of_one_opening_differ_in() {
        let rate = log(3_000, 500, 9_000).rate_since(&log(1_000, 100, 1_000));
        let rate = rate.unwrap();
        assert_eq!(rate.records_per_s, 200);
        assert_eq!(rate.payload_bytes_per_s, 4_000);
        assert_eq!(rate.sent_bytes_per_s, 24_000);
        let mut reopened = log(3_000, 500, 9_000);
        reopened.epoch = VolumeEpoch(4);
        assert_eq!(reopened.rate_since(&log(1_000, 100, 1_000)), None);
        assert_eq!(log(1_000, 1, 1).rate_since(&log(1_000, 1, 1)), None);
    }
}
