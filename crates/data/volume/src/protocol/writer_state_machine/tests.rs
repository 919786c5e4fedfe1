//! Tests of the writer's LSN allocation and completion tracking.

use super::super::truncation_history::LogTruncation;
use super::*;

fn writer(groups: u32) -> WriterStateMachine {
    let history = TruncationHistory::default().with(LogTruncation {
        epoch: VolumeEpoch(1),
        at: Lsn(0),
        start: Lsn(1),
    });
    let group = RecoveredProtectionGroup {
        membership: GroupMembership::first(),
        tail: Lsn(0),
        reached: BTreeMap::new(),
    };
    let groups = (0..groups).map(|i| (GroupIndex(i), group.clone()));
    WriterStateMachine::recovered(
        history,
        ProtectionGroupPageCounts::even(10),
        groups.collect(),
    )
}

fn all_reach(writer: &mut WriterStateMachine, group: u32, copies: std::ops::Range<u32>, scl: u64) {
    for copy in copies {
        writer.reached(GroupIndex(group), copy, Lsn(scl));
    }
}

#[test]
fn write_waits_for_the_fourth_copy() {
    let mut writer = writer(1);
    writer.allocate(PageId(0), true).unwrap();
    all_reach(&mut writer, 0, 0..3, 1);
    assert_eq!(writer.vdl(), Lsn(0));
    assert!(writer.reached(GroupIndex(0), 3, Lsn(1)));
    assert_eq!(writer.vdl(), Lsn(1));
}

#[test]
fn a_writer_that_has_written_nothing_waits_for_nothing() {
    let history = TruncationHistory::default().with(LogTruncation {
        epoch: VolumeEpoch(2),
        at: Lsn(7),
        start: Lsn(2_000_000),
    });
    let writer = WriterStateMachine::recovered(
        history,
        ProtectionGroupPageCounts::even(10),
        BTreeMap::new(),
    );
    assert_eq!((writer.last(), writer.vdl()), (Lsn(7), Lsn(7)));
    assert_eq!(writer.next(), Lsn(2_000_000));
}

#[test]
fn vdl_stops_at_the_last_consistency_point_and_at_the_first_hole() {
    let mut writer = writer(2);
    writer.allocate(PageId(0), true).unwrap();
    writer.allocate(PageId(10), false).unwrap();
    writer.allocate(PageId(1), false).unwrap();
    writer.allocate(PageId(11), true).unwrap();
    all_reach(&mut writer, 0, 0..4, 3);
    assert_eq!((writer.vcl(), writer.vdl()), (Lsn(1), Lsn(1)));
    all_reach(&mut writer, 1, 2..6, 2);
    assert_eq!((writer.vcl(), writer.vdl()), (Lsn(3), Lsn(1)));
    all_reach(&mut writer, 1, 2..6, 4);
    assert_eq!((writer.vcl(), writer.vdl()), (Lsn(4), Lsn(4)));
    assert_eq!(writer.complete(GroupIndex(0)).tail, Lsn(3));
    assert_eq!(writer.complete(GroupIndex(1)).tail, Lsn(4));
}

#[test]
fn a_doubled_group_needs_both_sets_and_settles_when_the_new_copy_is_filled() {
    let mut writer = writer(1);
    let group = GroupIndex(0);
    writer.allocate(PageId(0), true).unwrap();
    all_reach(&mut writer, 0, 0..4, 1);
    let both = GroupMembership::first().begin_replacement(5, 6).unwrap();
    writer.change_membership(group, both);
    writer.allocate(PageId(0), true).unwrap();
    // Copies 0, 1 and 2 acknowledge the record, and so does copy 5, which is being replaced. These four are a write quorum of the
    // old set of copies, but only three of them are in the new set.
    all_reach(&mut writer, 0, 0..3, 2);
    writer.reached(group, 5, Lsn(2));
    assert_eq!(writer.vdl(), Lsn(1));
    assert!(!writer.is_filled(group));
    writer.reached(group, 6, Lsn(2));
    assert_eq!(writer.vdl(), Lsn(2));
    assert!(writer.is_filled(group));
}

#[test]
fn a_replacement_finishes_although_the_new_copy_trails_steady_writes() {
    let mut writer = writer(1);
    let group = GroupIndex(0);
    writer.allocate(PageId(0), true).unwrap();
    all_reach(&mut writer, 0, 0..4, 1);
    let both = GroupMembership::first().begin_replacement(5, 6).unwrap();
    writer.change_membership(group, both.clone());
    writer.reached(group, 6, Lsn(0));
    assert!(!writer.is_filled(group), "it lacks an earlier record");
    writer.allocate(PageId(0), true).unwrap();
    all_reach(&mut writer, 0, 0..4, 2);
    // A layout that changes only for another group repeats this membership.
    writer.change_membership(group, both);
    writer.reached(group, 6, Lsn(1));
    assert!(writer.is_filled(group));
}

#[test]
fn a_replaced_copy_stays_until_the_others_have_what_counted_with_it() {
    let mut writer = writer(2);
    let group = GroupIndex(0);
    writer.allocate(PageId(10), true).unwrap();
    writer.allocate(PageId(0), true).unwrap();
    // Protection group 0 acknowledges its record. The volume's durable LSN still cannot advance, because the other group has not
    // acknowledged its earlier record.
    all_reach(&mut writer, 0, 2..6, 2);
    assert_eq!(writer.vdl(), Lsn(0));
    writer.change_membership(
        group,
        GroupMembership::first().begin_replacement(5, 6).unwrap(),
    );
    assert!(!writer.is_filled(group));
    writer.reached(group, 6, Lsn(2));
    assert!(writer.is_filled(group));
}

#[test]
fn an_empty_group_keeps_its_copy_until_the_other_one_is_heard_of() {
    let mut writer = writer(1);
    let group = GroupIndex(0);
    writer.change_membership(
        group,
        GroupMembership::first().begin_replacement(5, 6).unwrap(),
    );
    assert!(!writer.is_filled(group));
    writer.reached(group, 6, Lsn(0));
    assert!(writer.is_filled(group));
}

#[test]
fn what_stands_above_vdl_is_limited_and_a_consistency_point_always_fits() {
    let mut writer = writer(1);
    while writer.allocate(PageId(0), false).is_ok() {}
    let last = writer.last();
    assert_eq!(last, Lsn(LSN_ALLOCATION_LIMIT - 1));
    all_reach(&mut writer, 0, 0..4, last.0);
    assert_eq!((writer.vcl(), writer.vdl()), (last, Lsn(0)));
    assert_eq!(writer.space(), 0);
    let refused = writer.allocate(PageId(0), false);
    assert_eq!(refused, Err(LsnAllocationError::TooFarAhead));
    writer.allocate(PageId(0), true).unwrap();
    assert!(writer.allocate(PageId(0), true).is_err());
    all_reach(&mut writer, 0, 0..4, last.0 + 1);
    assert_eq!(writer.space(), LSN_ALLOCATION_LIMIT as usize - 1);
}

#[test]
fn a_copy_that_comes_back_with_more_than_was_known_counts() {
    let mut writer = writer(1);
    writer.allocate(PageId(0), true).unwrap();
    all_reach(&mut writer, 0, 0..3, 1);
    writer.fell_back(GroupIndex(0), 3, Lsn(1));
    assert_eq!(writer.reach_of(GroupIndex(0), 3), Lsn(0));
    assert!(writer.reached(GroupIndex(0), 3, Lsn(1)));
}

#[test]
fn page_of_a_group_without_segments_gets_no_lsn() {
    let mut writer = writer(1);
    let refused = writer.allocate(PageId(10), true);
    assert_eq!(refused, Err(LsnAllocationError::NoGroup(GroupIndex(1))));
    writer.add_group(GroupIndex(1), GroupMembership::first());
    assert!(writer.allocate(PageId(10), true).is_ok());
}
