//! Aurora's part of the metrics page: volumes and their segments.
//!
//! Aurora instances use the same metrics as other database copies: a reader's lag is `member_lag_milliseconds` with
//! `role="reader"`.

use std::collections::BTreeMap;

use quorate_base::RegionName;

use crate::metrics::family;
use crate::status::{ClusterVolumeStatus, RegionStatus, SegmentHealthState, VolumeLogStatus};

/// The maximum number of Aurora segments on the metrics page. Those that lag furthest are listed first.
const SEGMENTS_MAX: usize = 1_000;

/// Extracts one metric from a volume's log status.
type VolumeMetricFn = fn(&VolumeLogStatus) -> u64;

const LOG_FAMILIES: [(&str, &str, &str, VolumeMetricFn); 8] = [
    (
        "aurora_volume_durable_lsn",
        "The VDL: the volume's log is acknowledged up to this LSN.",
        "gauge",
        |log| log.vdl.0,
    ),
    (
        "aurora_volume_complete_lsn",
        "The VCL: every record up to this LSN has reached a write quorum.",
        "gauge",
        |log| log.vcl.0,
    ),
    (
        "aurora_volume_vdl",
        "The last consistency point of the volume's log: the log is acknowledged up to here.",
        "gauge",
        |log| log.vdl.0,
    ),
    (
        "aurora_volume_vcl",
        "The LSN up to which every record of the volume's log has reached a write quorum.",
        "gauge",
        |log| log.vcl.0,
    ),
    (
        "aurora_volume_last_lsn",
        "The last record of the volume's log, acknowledged or not.",
        "gauge",
        |log| log.last.0,
    ),
    (
        "aurora_volume_writer_epoch",
        "The epoch at which the volume is open for writing.",
        "gauge",
        |log| log.epoch.0,
    ),
    (
        "aurora_volume_log_bytes_total",
        "Bytes that records carried since the volume was opened, each counted once.",
        "counter",
        |log| log.payload_bytes,
    ),
    (
        "aurora_volume_sent_bytes_total",
        "The same bytes, counted once for each copy that accepted them.",
        "counter",
        |log| log.sent_bytes,
    ),
];

/// Appends all of Aurora's metric families to the page.
pub(super) fn families(page: &mut String, regions: &BTreeMap<RegionName, RegionStatus>) {
    let volumes: Vec<(String, &ClusterVolumeStatus)> = regions
        .values()
        .flat_map(|region| {
            region
                .volumes
                .iter()
                .map(|v| (labels(&region.region, v), v))
        })
        .collect();
    volume_families(page, &volumes);
}

fn labels(region: &RegionName, volume: &ClusterVolumeStatus) -> String {
    format!("region=\"{region}\",cluster=\"{}\"", volume.cluster)
}

fn volume_families(page: &mut String, volumes: &[(String, &ClusterVolumeStatus)]) {
    for (name, help, kind, pick) in LOG_FAMILIES {
        let values = volumes
            .iter()
            .filter_map(|(labels, volume)| Some((format!("{{{labels}}}"), pick(&volume.log?))));
        family(page, name, help, kind, values);
    }
    let by_health = volumes.iter().flat_map(|(labels, volume)| {
        SegmentHealthState::ALL.map(|health| {
            let labels = format!("{{{labels},health=\"{}\"}}", health.as_str());
            (labels, volume.count(health) as u64)
        })
    });
    family(
        page,
        "aurora_segments",
        "Segments of the volume, by health.",
        "gauge",
        by_health,
    );
    let stored = volumes.iter().map(|(labels, volume)| {
        let bytes = volume.segments().filter_map(|(_, segment)| segment.bytes);
        (format!("{{{labels}}}"), bytes.sum())
    });
    family(
        page,
        "aurora_volume_stored_bytes",
        "Space used by the volume's segments, without pages that a clone shares.",
        "gauge",
        stored,
    );
    let mut lags: Vec<(String, u64)> = volumes
        .iter()
        .flat_map(|(labels, volume)| {
            volume.segments().filter_map(move |(group, segment)| {
                let copy = segment.copy;
                let node = &segment.node;
                let own = format!("group=\"{group}\",segment=\"{copy}\",node=\"{node}\"");
                Some((format!("{{{labels},{own}}}"), segment.behind?))
            })
        })
        .collect();
    lags.sort_by_key(|(_, behind)| std::cmp::Reverse(*behind));
    lags.truncate(SEGMENTS_MAX);
    family(
        page,
        "aurora_segment_lag_records",
        "LSNs of its group's acknowledged log that the segment lacks.",
        "gauge",
        lags,
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{ProtectionGroupStatus, SegmentStatus};
    use quorate_base::{Epoch, NodeId};
    use quorate_volume::protocol::{GroupIndex, Lsn, MembershipEpoch, VolumeEpoch};

    fn segment(copy: u32, letter: char, scl: Option<u64>) -> SegmentStatus {
        let node: NodeId = format!("us-east-1{letter}-1").parse().unwrap();
        SegmentStatus {
            has_pages: None,
            copy,
            zone: node.zone(),
            node,
            scl: scl.map(Lsn),
            bytes: scl.map(|_| 7_000),
            behind: scl.map(|scl| 100 - scl),
            health: scl.map_or(SegmentHealthState::Away, |_| SegmentHealthState::Sound),
            repair: None,
        }
    }

    #[test]
    fn a_volume_reports_its_log_and_each_segment_that_answers() {
        let volume = ClusterVolumeStatus {
            cluster: "books".into(),
            resource_id: "cluster-X".into(),
            epoch: Epoch(3),
            writer: None,
            detail: None,
            group_bytes: 1 << 30,
            log: Some(VolumeLogStatus {
                epoch: VolumeEpoch(3),
                vcl: Lsn(101),
                vdl: Lsn(100),
                last: Lsn(102),
                payload_bytes: 5_000,
                sent_bytes: 30_000,
                at_ms: 1,
                rate: None,
            }),
            groups: vec![ProtectionGroupStatus {
                group: GroupIndex(0),
                membership: MembershipEpoch(1),
                replacement: None,
                segments: vec![
                    segment(0, 'a', Some(100)),
                    segment(1, 'a', Some(60)),
                    segment(2, 'b', None),
                ],
            }],
        };
        let mut page = String::new();
        let region: RegionName = "us-east-1".parse().unwrap();
        volume_families(&mut page, &[(labels(&region, &volume), &volume)]);
        let of = "region=\"us-east-1\",cluster=\"books\"";
        let expected = [
            format!("quorate_aurora_volume_vdl{{{of}}} 100"),
            format!("quorate_aurora_volume_vcl{{{of}}} 101"),
            format!("quorate_aurora_volume_writer_epoch{{{of}}} 3"),
            format!("quorate_aurora_volume_log_bytes_total{{{of}}} 5000"),
            format!("quorate_aurora_volume_sent_bytes_total{{{of}}} 30000"),
            format!("quorate_aurora_segments{{{of},health=\"sound\"}} 2"),
            format!("quorate_aurora_segments{{{of},health=\"away\"}} 1"),
            format!(
                "quorate_aurora_segment_lag_records{{{of},group=\"0\",segment=\"1\",node=\"us-east-1a-1\"}} 40"
            ),
        ];
        for line in expected {
            assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
        }
        assert!(!page.contains("us-east-1b-1"), "{page}");
    }
}
