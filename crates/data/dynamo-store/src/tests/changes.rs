//! Tests of the change log and its timestamps across splits, snapshots and restarts.

use super::fixture::*;

const TAP: ChangeConsumerId = ChangeConsumerId(5);

fn set_taps(partition: &Partition, revision: u64, open: &[bool], clock_ms: u64) {
    let tap = |(is_open, id): (&bool, u64)| ChangeConsumer {
        id: ChangeConsumerId(id),
        is_open: *is_open,
        old_images: true,
        new_images: true,
    };
    let taps = ChangeConsumers {
        revision,
        list: open.iter().zip(TAP.0..).map(tap).collect(),
    };
    apply(
        partition,
        &PartitionRaftLogEntry::SetTaps { taps, clock_ms }.encode(),
    );
}

fn set(name: &str, n: u32) -> WriteOp {
    update(name, 1, "SET n = :n", &format!(r#"{{":n":{{"N":"{n}"}}}}"#))
}

fn changes(partition: &Partition) -> Vec<ItemChange> {
    let log = partition.change_log();
    let page = partition
        .changes(log.first..log.next, usize::MAX)
        .unwrap()
        .unwrap();
    page.changes.into_iter().map(|(_, change)| change).collect()
}

#[test]
fn only_an_open_tap_gets_changes_and_a_late_word_does_not_open_it_again() {
    let home = TempStore::open();
    let partition = home.base(1);
    write(&partition, &set("a", 1));
    assert_eq!(partition.change_log(), ChangeLogMetadata::default());
    set_taps(&partition, 1, &[true], 0);
    let answer = write(&partition, &set("a", 2));
    set_taps(&partition, 2, &[false], 0);
    set_taps(&partition, 1, &[true], 0);
    write(&partition, &set("a", 3));
    let [change] = &changes(&partition)[..] else {
        panic!("not one change")
    };
    let items =
        [&change.old, &change.new].map(|image| image.as_ref().map(|image| image.item().unwrap()));
    assert_eq!(items, [answer.old, answer.new]);
    assert_eq!(change.keys(&schema()).unwrap(), key("a", 1));
}

#[test]
fn a_change_stays_until_every_tap_has_released_it() {
    let home = TempStore::open();
    let partition = home.base(1);
    set_taps(&partition, 1, &[true, true], 0);
    write(&partition, &set("a", 1));
    let end = partition.change_log().next;
    for (tap, left) in [(TAP, 1), (ChangeConsumerId(6), 0)] {
        apply(
            &partition,
            &PartitionRaftLogEntry::Release {
                taps: vec![(tap, end)],
            }
            .encode(),
        );
        assert_eq!(changes(&partition).len(), left);
    }
    assert_eq!(partition.changes(ChangeSequence(0)..end, 9).unwrap(), None);
}

#[test]
fn a_prepared_transaction_holds_the_settled_point_in_time_back_and_keeps_its_stamp() {
    let home = TempStore::open();
    let partition = home.base(1);
    let ops = [set("a", 1)];
    let txn = TxnId(1);
    let prepared = partition
        .prepare(2_000, txn, &ops, &latched(&partition, &ops))
        .unwrap();
    apply(&partition, &prepared.effect);
    set_taps(&partition, 1, &[true], 9_000);
    assert_eq!(partition.extent().unwrap().settled_ms, 2_000);
    apply(
        &partition,
        &PartitionRaftLogEntry::CommitAt {
            txn,
            stamp_ms: 2_500,
        }
        .encode(),
    );
    // Simulate a write from a partition leader whose clock is behind.
    write(&partition, &set("a", 2));
    let stamps: Vec<u64> = changes(&partition)
        .iter()
        .map(|change| change.stamp_ms)
        .collect();
    assert_eq!(
        (stamps, partition.extent().unwrap().settled_ms),
        (vec![2_500, 9_000], 9_000)
    );
}

#[test]
fn shards_and_changes_outlive_a_split_a_snapshot_and_a_start() {
    let TempStore { store, folder } = TempStore::open();
    let left = store.create(PartitionId(1), plain_spec()).unwrap();
    set_taps(&left, 1, &[true], 0);
    write(&left, &set("a", 1));
    apply(
        &left,
        &PartitionRaftLogEntry::Split {
            at: 1,
            right: PartitionId(2),
            right_items: 1,
            right_bytes: 1,
        }
        .encode(),
    );
    let right = store.partition(PartitionId(2)).unwrap().unwrap();
    write(&right, &set("a", 2));
    let parent = left.change_log().shards[0];
    for child in [left.change_log().shards[1], right.change_log().shards[0]] {
        assert_eq!((child.parent, child.last), (Some(parent.id), None));
        assert!(child.first > parent.last.unwrap() && child.id > parent.id);
    }
    let seen = |partition: &Partition| (partition.change_log(), changes(partition));
    let other = TempStore::open();
    let mut snapshot = Vec::new();
    let copy = other.base(1);
    let mark = left.write_snapshot(&mut snapshot).unwrap();
    copy.read_snapshot(&mut &snapshot[..], &mark).unwrap();
    assert_eq!(seen(&copy), seen(&left));
    other.store.remove(PartitionId(1)).unwrap();
    assert!(dump(&copy).is_empty());
    let before = [seen(&left), seen(&right)];
    store.flush().unwrap();
    drop((left, right, store));
    let store = NodePartitionStore::open(folder.path()).unwrap();
    assert_eq!(
        [1, 2].map(|id| seen(&store.partition(PartitionId(id)).unwrap().unwrap())),
        before
    );
}
