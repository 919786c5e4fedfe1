//! Tests of GSI propagation, from a base partition's outbox to an index partition.

use super::*;

/// Sends all queued GSI updates from `base` to `index`, in batches of two, and trims the queue.
pub(crate) fn drain(base: &Partition, index: &Partition) {
    loop {
        let entries = base.outbox(0, 2).unwrap();
        let Some(upto) = entries.last().map(|entry| entry.sequence) else {
            return;
        };
        let batch = PartitionRaftLogEntry::IndexBatch {
            source: base.source(),
            entries,
        };
        assert_eq!(apply(index, &batch.encode()), ApplyOutcome::Applied);
        assert_eq!(apply(index, &batch.encode()), ApplyOutcome::Ignored);
        assert_eq!(index.last_applied_from(base.source()).unwrap(), upto);
        apply(base, &PartitionRaftLogEntry::TrimOutbox { upto }.encode());
    }
}

fn indexed(sk: u32, g: &str, a: u32) -> WriteOp {
    put(&format!(
        r#"{{"pk":{{"S":"p"}},"sk":{{"N":"{sk}"}},"g":{{"S":"{g}"}},"a":{{"N":"{a}"}}}}"#
    ))
}

#[test]
fn rows_come_move_and_go_with_their_items() {
    let home = TempStore::open();
    let base = home.base(1);
    let index = home.index(2);
    write(&base, &indexed(1, "g", 1));
    write(
        &base,
        &put(r#"{"pk":{"S":"p"},"sk":{"N":"2"},"g":{"S":"g"}}"#),
    );
    drain(&base, &index);
    assert_eq!(all_items(&index), [indexed(1, "g", 1).key().clone()]);
    write(&base, &indexed(1, "h", 1));
    assert_eq!(base.outbox_len(), 2);
    assert!(base.outbox(0, 9).unwrap()[0].is_removal());
    drain(&base, &index);
    assert_eq!(all_items(&index), [indexed(1, "h", 1).key().clone()]);
    assert_eq!(index.stats().items, 1);
    write(&base, &delete("p", 1));
    drain(&base, &index);
    assert_eq!((index.stats().items, index.stats().bytes), (0, 0));
    assert_eq!(base.outbox_len(), 0);
}

#[test]
fn reads_of_the_outbox_begin_behind_its_trims_and_miss_no_later_entry() {
    let home = TempStore::open();
    let base = home.base(1);
    let trim = |upto| apply(&base, &PartitionRaftLogEntry::TrimOutbox { upto }.encode());
    write(&base, &indexed(1, "g", 1));
    assert_eq!(trim(u64::MAX), ApplyOutcome::Applied);
    write(&base, &indexed(2, "g", 1));
    // Plant an invalid row in the trimmed part of the GSI update queue. A read of that part would fail on it.
    let below = key_layout::outbox_row(base.id(), 1);
    base.inner.shared.rows.insert(below, "rubbish").unwrap();
    assert_eq!(trim(1), ApplyOutcome::Ignored);
    assert_eq!(base.outbox(0, 9).unwrap().len(), 1);
    assert_eq!((trim(2), base.outbox_len()), (ApplyOutcome::Applied, 0));
}

#[test]
fn an_index_is_paged_by_both_keys() {
    let home = TempStore::open();
    let base = home.base(1);
    let index = home.index(2);
    for sk in 0..5 {
        write(&base, &indexed(sk, "g", 1));
    }
    drain(&base, &index);
    let mut plan = QueryPageRequest {
        index: ReadIndexSelector::Table,
        condition: quorate_dynamo_lang::KeyCondition {
            hash: vec![(
                String::from("g"),
                quorate_dynamo_lang::AttributeValue::S(String::from("g")),
            )],
            range_equals: Vec::new(),
            range: None,
        },
        forward: true,
        start: None,
        wanted: PageReadOptions {
            limit: Some(2),
            ..PageReadOptions::default()
        },
    };
    let page = index.query(&plan).unwrap().decode().unwrap();
    assert_eq!(page.last.as_ref(), Some(indexed(1, "g", 1).key()));
    plan.start = page.last;
    let page = index.query(&plan).unwrap().decode().unwrap();
    assert_eq!(page.items[0], *indexed(2, "g", 1).key());
}

#[test]
fn an_index_of_an_old_table_is_filled_in_steps() {
    let home = TempStore::open();
    let mut spec = base_spec();
    let global_indexes = std::mem::take(&mut spec.global_indexes);
    let base = home.store.create(PartitionId(1), spec).unwrap();
    let index = home.index(2);
    for sk in 0..5 {
        write(&base, &indexed(sk, "g", sk));
    }
    let set = PartitionRaftLogEntry::SetIndexes {
        global_indexes,
        ttl_attribute: None,
    };
    assert_eq!(apply(&base, &set.encode()), ApplyOutcome::Applied);
    write(&base, &indexed(1, "h", 1));
    let mut after = None;
    let mut steps = 0;
    loop {
        let fill = PartitionRaftLogEntry::Backfill {
            index: GLOBAL,
            after,
            limit: 2,
        };
        steps += 1;
        match apply(&base, &fill.encode()) {
            ApplyOutcome::Next(None) => break,
            ApplyOutcome::Next(next) => after = next,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(steps, 3);
    drain(&base, &index);
    assert_eq!(all_items(&index), all_items(&base));
}

#[test]
fn what_was_sent_before_a_split_is_fenced_and_what_comes_again_does_no_harm() {
    let home = TempStore::open();
    let base = home.base(1);
    let index = home.index(2);
    write(&base, &indexed(1, "g", 1));
    let late = PartitionRaftLogEntry::IndexBatch {
        source: base.source(),
        entries: base.outbox(0, 9).unwrap(),
    };
    let split = PartitionRaftLogEntry::Split {
        at: 1,
        right: PartitionId(3),
        right_items: 1,
        right_bytes: 0,
    };
    assert_eq!(apply(&base, &split.encode()), ApplyOutcome::Applied);
    let right = home.store.partition(PartitionId(3)).unwrap().unwrap();
    assert_eq!((base.outbox_len(), right.outbox_len()), (0, 1));
    for source in right.fences() {
        assert_eq!(
            apply(&index, &PartitionRaftLogEntry::Fence { source }.encode()),
            ApplyOutcome::Applied
        );
    }
    write(&right, &indexed(1, "g", 2));
    drain(&right, &index);
    assert_eq!(apply(&index, &late.encode()), ApplyOutcome::Refused);
    assert_eq!(all_items(&index), all_items(&right));
}
