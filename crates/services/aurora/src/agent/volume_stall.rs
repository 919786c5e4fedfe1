//! Detects that a volume accepts no writes: log records are pending, and the volume durable LSN (VDL) does not advance.
//!
//! Segment positions alone cannot show this: four segments always have the quorum's LSN. Only elapsed time distinguishes a group
//! without a quorum from one with records in flight.

use std::time::Duration;

use tokio::time::Instant;

use quorate_rds::clusters::model::{STORAGE_DETAIL, few_segments};
use quorate_volume::VolumeStatus;
use quorate_volume::protocol::{GroupIndex, Lsn};

/// How long the volume durable LSN (VDL) may stall while records are pending. Unfinished atomic writes and slow disks cause shorter
/// delays.
const STALL: Duration = Duration::from_secs(3);

/// Detects stalls of a volume's log.
#[derive(Debug, Default)]
pub(super) struct VolumeStallDetector {
    /// A volume durable LSN (VDL) with pending records above it, and when that state was first seen.
    waits: Option<(Lsn, Instant)>,
}

impl VolumeStallDetector {
    /// Checks the status. Returns a message for the cluster's status detail while the volume is unwritable.
    pub(super) fn poll(&mut self, status: &VolumeStatus, now: Instant) -> Option<String> {
        if status.last <= status.vdl {
            self.waits = None;
            return None;
        }
        match self.waits {
            Some((vdl, since)) if vdl == status.vdl => {
                (now.saturating_duration_since(since) >= STALL).then(|| sentence(status))
            }
            _ => {
                self.waits = Some((status.vdl, now));
                None
            }
        }
    }
}

fn sentence(status: &VolumeStatus) -> String {
    match stuck(status) {
        Some(group) => few_segments(group),
        None => format!("{STORAGE_DETAIL}no segment answers"),
    }
}

/// The protection group whose pending log records have reached some segments, but no write quorum.
fn stuck(status: &VolumeStatus) -> Option<GroupIndex> {
    let mut groups = status.groups.iter();
    let stuck = groups.find(|group| group.copies.iter().any(|copy| copy.scl > group.complete));
    stuck.map(|group| group.group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_volume::protocol::{MembershipEpoch, VolumeEpoch};
    use quorate_volume::{WriterGroupStatus, WriterSegmentStatus};

    /// A test volume status whose second protection group has these segment complete LSNs (SCLs). The group is complete up to the
    /// fourth highest.
    fn status(vdl: u64, last: u64, scls: [u64; 6]) -> VolumeStatus {
        let group = |index: u32, scls: [u64; 6]| {
            let mut sorted = scls;
            sorted.sort_unstable();
            WriterGroupStatus {
                group: GroupIndex(index),
                membership: MembershipEpoch(1),
                filled: false,
                complete: Lsn(sorted[2]),
                copies: (0..)
                    .zip(scls)
                    .map(|(copy, scl)| WriterSegmentStatus {
                        copy,
                        node: "us-east-1a-1".parse().unwrap(),
                        scl: Lsn(scl),
                    })
                    .collect(),
            }
        };
        VolumeStatus {
            epoch: VolumeEpoch(1),
            vdl: Lsn(vdl),
            vcl: Lsn(vdl),
            last: Lsn(last),
            payload_bytes: 0,
            sent_bytes: 0,
            wanted_groups: 2,
            groups: vec![group(0, [5; 6]), group(1, scls)],
        }
    }

    #[test]
    fn records_that_wait_long_for_a_fourth_segment_are_a_matter_of_storage() {
        let mut watch = VolumeStallDetector::default();
        let start = Instant::now();
        let stuck = status(10, 12, [10, 10, 10, 12, 12, 12]);
        assert_eq!(watch.poll(&stuck, start), None);
        assert_eq!(watch.poll(&stuck, start + STALL / 2), None);
        let reported = watch.poll(&stuck, start + STALL);
        let expected = "storage: fewer than four segments of protection group 1 answer";
        assert_eq!(reported.as_deref(), Some(expected));
        assert_eq!(watch.poll(&status(12, 12, [12; 6]), start + STALL), None);
    }

    #[test]
    fn a_log_that_moves_is_no_trouble_however_much_waits() {
        let mut watch = VolumeStallDetector::default();
        let start = Instant::now();
        for step in 0..10 {
            let vdl = 10 + u64::from(step);
            let busy = status(vdl, vdl + 1_000, [vdl, vdl, vdl, vdl, vdl + 500, vdl + 500]);
            assert_eq!(watch.poll(&busy, start + STALL * step), None);
        }
    }

    #[test]
    fn no_segment_that_goes_on_is_reported_without_a_group() {
        let mut watch = VolumeStallDetector::default();
        let start = Instant::now();
        let alone = status(10, 12, [10; 6]);
        assert_eq!(watch.poll(&alone, start), None);
        let reported = watch.poll(&alone, start + STALL);
        assert_eq!(reported.as_deref(), Some("storage: no segment answers"));
    }
}
