//! Checks that each region's stream of a strongly consistent global table has every change exactly once, in order.

use std::collections::BTreeMap;

use quorate_dynamo_global::PartitionLeaderHandle;
use quorate_dynamo_store::{
    ApplyOutcome, ChangeConsumer, ChangeConsumerId, ChangeConsumers, PartitionRaftLogEntry,
};
use quorate_oracle::convergence::GlobalTableWrite;

use crate::client::entry_of;
use crate::partition_leader::SimulatedPartitionLeader;
use crate::replica::SimulatedRegionReplica;

/// The sequence of values of each key, according to one region's change stream.
type StreamValuesByKey = BTreeMap<String, Vec<u64>>;

/// Enables the change stream on a table's first partition.
pub(crate) fn open(seat: &SimulatedPartitionLeader) {
    let tap = ChangeConsumer {
        id: ChangeConsumerId(1),
        is_open: true,
        old_images: false,
        new_images: true,
    };
    let taps = ChangeConsumers {
        revision: 1,
        list: vec![tap],
    };
    let effect = PartitionRaftLogEntry::SetTaps { taps, clock_ms: 0 };
    assert_eq!(seat.apply(&effect.encode()), ApplyOutcome::Applied);
}

/// Reads a region's stream in the order of its partitions' creation. Keys only move to newer partitions, so parents come before
/// children.
fn read(replica: &SimulatedRegionReplica) -> StreamValuesByKey {
    let mut stream = StreamValuesByKey::new();
    for seat in replica.seats() {
        let log = seat.partition().change_log();
        let first = log.shards.iter().map(|shard| shard.first).min();
        let range = first.expect("it is tapped")..log.next;
        let page = seat.partition().changes(range, usize::MAX);
        let page = page.expect("the store works").expect("nothing is released");
        assert_eq!(page.next, log.next, "a run's changes fit a page");
        for image in page.changes.into_iter().filter_map(|(_, one)| one.new) {
            let (key, value) = entry_of(&image.item().expect("the store works"));
            stream.entry(key).or_default().push(value);
        }
    }
    stream
}

/// The acknowledged writes that a region's stream lacks, repeats or has out of order.
pub(crate) fn check(replica: &SimulatedRegionReplica, agreed: &[GlobalTableWrite]) -> Vec<String> {
    let stream = read(replica);
    let is_wrong = |write: &&GlobalTableWrite| {
        let values = stream.get(&write.key).map_or(&[][..], Vec::as_slice);
        let places = (0..values.len()).filter(|at| Some(values[*at]) == write.value);
        let [place] = places.collect::<Vec<_>>()[..] else {
            return true;
        };
        // Check the replaced value only if it was written in strongly consistent mode. Earlier items arrived by backfill.
        let is_agreed = |value: &u64| agreed.iter().any(|other| other.value == Some(*value));
        let before = place.checked_sub(1).map(|at| values[at]);
        write
            .replaced
            .filter(is_agreed)
            .is_some_and(|value| before != Some(value))
    };
    let wrong = agreed.iter().filter(is_wrong);
    let describe = |write: &GlobalTableWrite| {
        format!(
            "{:?} has {:?} for {write:?}",
            replica.id,
            stream.get(&write.key)
        )
    };
    wrong.map(describe).collect()
}
