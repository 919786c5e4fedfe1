//! Tests of a new writer's recovery of a volume, with in-memory segments.

use super::super::messages::{AnnouncedDurablePoint, AppendMessage};
use super::super::{PageChange, PageId, RedoRecord, SegmentStateMachine};
use super::*;

const GROUP: GroupIndex = GroupIndex(0);

fn group() -> BTreeMap<GroupIndex, GroupMembership> {
    BTreeMap::from([(GROUP, GroupMembership::first())])
}

fn segments() -> Vec<SegmentStateMachine> {
    let empty = || SegmentStateMachine::restore(Default::default(), Lsn(0), []);
    (0..6).map(|_| empty()).collect()
}

/// Runs a writer's recovery against these segments until nothing changes. Segments that lack records pull them from one another.
fn talk(opening: &mut VolumeRecovery, segments: &mut [SegmentStateMachine], copies: &[u32]) {
    for _ in 0..4 {
        for (index, copy, wanted) in opening.wanted() {
            if !copies.contains(&copy) {
                continue;
            }
            let segment = &mut segments[copy as usize];
            match wanted {
                SegmentRecoveryRequest::Seal(epochs) => {
                    let (sealed, _) = segment.seal(epochs).unwrap();
                    opening.sealed(index, copy, sealed);
                }
                SegmentRecoveryRequest::Adopt(adopt) => {
                    segment.adopt(&adopt).unwrap();
                    opening.adopted(index, copy, segment.scl());
                }
            }
        }
    }
}

fn write(
    writer: &mut WriterStateMachine,
    segments: &mut [SegmentStateMachine],
    copies: &[u32],
    point: bool,
) -> Lsn {
    let (index, header) = writer.allocate(PageId(0), point).unwrap();
    let record = RedoRecord {
        header,
        page: PageId(0),
        change: PageChange::Mark,
    };
    for copy in copies {
        let message = AppendMessage {
            epochs: writer.epochs(index).unwrap(),
            complete: AnnouncedDurablePoint::default(),
            records: vec![record.clone()],
        };
        let segment = &mut segments[*copy as usize];
        segment.append(&message).unwrap();
        writer.reached(index, *copy, segment.scl());
    }
    header.lsn
}

fn open(epoch: u64, segments: &mut [SegmentStateMachine], copies: &[u32]) -> VolumeRecovery {
    let mut opening = VolumeRecovery::begin(
        VolumeEpoch(epoch),
        ProtectionGroupPageCounts::even(100),
        group(),
    );
    talk(&mut opening, segments, copies);
    opening
}

#[test]
fn new_writer_keeps_what_was_acknowledged_and_cuts_at_the_last_consistency_point() {
    let mut segments = segments();
    let mut first = open(1, &mut segments, &[0, 1, 2, 3, 4, 5])
        .finished()
        .unwrap();
    let kept = write(&mut first, &mut segments, &[0, 1, 2, 3], true);
    assert_eq!(first.vdl(), kept);
    write(&mut first, &mut segments, &[0, 1], false);
    // Copies 0 and 1 are lost. Copies 2 and 3 have the acknowledged records, and 4 and 5 have none.
    let opening = open(2, &mut segments, &[2, 3, 4, 5]);
    assert!(opening.finished().is_none(), "two copies are not filled");
    let history = opening.decided.clone().unwrap();
    assert_eq!(history.last().unwrap().at, kept);
    let stale = AppendMessage {
        epochs: first.epochs(GROUP).unwrap(),
        complete: AnnouncedDurablePoint::default(),
        records: Vec::new(),
    };
    for segment in &mut segments[2..] {
        assert!(segment.append(&stale).is_err(), "the old writer is fenced");
    }
}

#[test]
fn the_cut_waits_for_the_only_zone_that_kept_a_write() {
    let mut segments = segments();
    let mut first = open(1, &mut segments, &[0, 1, 2, 3, 4, 5])
        .finished()
        .unwrap();
    let older = segments[..2].to_vec();
    let kept = write(&mut first, &mut segments, &[0, 1, 4, 5], true);
    segments[..2].clone_from_slice(&older);
    let mut second = open(2, &mut segments, &[2, 3]);
    let epochs = WriterRequestEpochs {
        epoch: VolumeEpoch(2),
        membership: GroupMembership::first().epoch,
    };
    for copy in [0, 1] {
        let (sealed, _) = segments[copy as usize].seal(epochs).unwrap();
        second.unverified(GROUP, copy, Some(sealed));
    }
    assert!(second.awaits_stragglers());

    let mut without_third_zone = second.clone();
    without_third_zone.unverified(GROUP, 4, None);
    without_third_zone.unverified(GROUP, 5, None);
    assert!(
        without_third_zone.decided.is_some(),
        "lost segments are not awaited"
    );

    talk(&mut second, &mut segments, &[4]);
    assert_eq!(second.decided.unwrap().last().unwrap().at, kept);
}

#[test]
fn three_segments_are_no_write_quorum() {
    let mut segments = segments();
    let opening = open(1, &mut segments, &[0, 1, 2]);
    assert!(opening.decided.is_none());
    assert!(opening.progress().starts_with("sealing: 3"));
}

#[test]
fn a_recovery_that_died_half_way_is_overruled() {
    let mut segments = segments();
    let all = [0, 1, 2, 3, 4, 5];
    let mut first = open(1, &mut segments, &all).finished().unwrap();
    write(&mut first, &mut segments, &all, true);
    let tail = write(&mut first, &mut segments, &[0], true);
    // The second writer cannot reach copy 0, and so truncates the log below `tail`. Only copy 5 adopts that truncation.
    let mut second = VolumeRecovery::begin(
        VolumeEpoch(2),
        ProtectionGroupPageCounts::even(100),
        group(),
    );
    let sealing = second.wanted();
    for (index, copy, wanted) in sealing.into_iter().filter(|(_, copy, _)| *copy > 0) {
        let SegmentRecoveryRequest::Seal(epochs) = wanted else {
            unreachable!()
        };
        let sealed = segments[copy as usize].seal(epochs).unwrap().0;
        second.sealed(index, copy, sealed);
    }
    let adopting = second.wanted().into_iter().find(|(_, copy, _)| *copy == 5);
    let Some((_, _, SegmentRecoveryRequest::Adopt(adopt))) = adopting else {
        unreachable!()
    };
    segments[5].adopt(&adopt).unwrap();
    // The third writer's recovery reaches copy 0, which has the last record. It misses copy 5, which alone adopted that record's
    // truncation.
    let third = open(3, &mut segments, &[0, 1, 2, 3]);
    assert_eq!(third.decided.as_ref().unwrap().last().unwrap().at, tail);
    let adopt = AdoptTruncationsMessage {
        epochs: WriterRequestEpochs {
            epoch: VolumeEpoch(3),
            membership: GroupMembership::first().epoch,
        },
        history: third.decided.clone().unwrap(),
        tail,
    };
    segments[5].adopt(&adopt).unwrap();
    assert!(segments[5].lacks_records());
}
#[test]
fn a_writer_that_was_replaced_gets_no_quorum_of_copies_put_in_since() {
    let mut segments = segments();
    segments.extend((6..8).map(|_| SegmentStateMachine::restore(Default::default(), Lsn(0), [])));
    let mut first = open(1, &mut segments, &[0, 1, 2, 3, 4, 5])
        .finished()
        .unwrap();
    // The second writer does not fence copies 2 and 3. It then replaces other copies while the protection group has no records.
    let mut second = open(2, &mut segments, &[0, 1, 4, 5]).finished().unwrap();
    let mut membership = GroupMembership::first();
    for (suspect, copy) in [(4, 6), (5, 7)] {
        membership = membership.begin_replacement(suspect, copy).unwrap();
        second.change_membership(GROUP, membership.clone());
        if !second.is_filled(GROUP) {
            let adopt = AdoptTruncationsMessage {
                epochs: second.epochs(GROUP).unwrap(),
                history: second.history().clone(),
                tail: second.complete(GROUP).tail,
            };
            segments[copy as usize].adopt(&adopt).unwrap();
            second.reached(GROUP, copy, segments[copy as usize].scl());
        }
        assert!(second.is_filled(GROUP));
        membership = membership.end_replacement(true).unwrap();
        second.change_membership(GROUP, membership.clone());
    }
    first.change_membership(GROUP, membership);
    let (_, header) = first.allocate(PageId(0), true).unwrap();
    for copy in [2, 3, 6, 7] {
        let epochs = first.epochs(GROUP).unwrap();
        let adopt = AdoptTruncationsMessage {
            epochs,
            history: first.history().clone(),
            tail: Lsn(0),
        };
        let message = AppendMessage {
            epochs,
            complete: AnnouncedDurablePoint::default(),
            records: vec![RedoRecord {
                header,
                page: PageId(0),
                change: PageChange::Mark,
            }],
        };
        let segment = &mut segments[copy as usize];
        if segment.adopt(&adopt).is_ok() && segment.append(&message).is_ok() {
            first.reached(GROUP, copy, segment.scl());
        }
    }
    assert_eq!(first.vdl(), first.history().last().unwrap().at);
}
