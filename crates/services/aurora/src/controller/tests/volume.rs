//! A volume grows, and loses segments.

use quorate_control::{NodeRecord, Txn};
use quorate_volume::protocol::{GroupIndex, MembershipEpoch, VolumeId};

use super::region::{REPLACE_AFTER_MS, TestRegion, node};

#[tokio::test]
async fn a_volume_grows_by_the_groups_that_its_writer_wants() {
    let region = TestRegion::running(1).await;
    let stored = region.volume().await;
    let mut record = stored.record.clone();
    record.wanted_groups = 3;
    let txn = Txn::new().replace(&stored, &record);
    region.catalog.commit(txn).await.unwrap();
    region.decide().await;
    let volume = region.volume().await.record;
    assert_eq!(volume.groups.len(), 3);
    let id = VolumeId("cluster-TEST".into());
    assert_eq!(volume.segments_of(&id, &node("b-1")).len(), 6);
    assert_eq!(volume.segments_of(&id, &node("a-2")).len(), 3);
}

#[tokio::test]
async fn a_node_with_the_only_place_in_its_zone_is_waited_for() {
    let mut region = TestRegion::running(0).await;
    region.lose("b-1", 2 * REPLACE_AFTER_MS);
    assert!(region.decide().await.is_empty());
}

#[tokio::test]
async fn a_segment_on_a_lost_node_goes_to_the_zones_other_one() {
    let mut region = TestRegion::running(0).await;
    // Both nodes of zone a already hold a segment. So the segment of the lost node a-2 must be replaced on a-1, beside the other.
    region.lose("a-2", 2 * REPLACE_AFTER_MS);
    region.filling.insert(6);
    region.decide().await;
    let group = region.volume().await.record.groups[0].clone();
    let incoming = group.replacement().unwrap().0.clone();
    assert_eq!((incoming.copy, incoming.node), (6, node("a-1")));
}

#[tokio::test]
async fn a_replacement_is_finished_when_it_is_filled() {
    let mut region = TestRegion::running(0).await;
    let stored = region.volume().await;
    let mut record = stored.record.clone();
    // Put both segments of zone a on node a-1, as if they were placed while a-2 was down.
    for place in &mut record.groups[0].sets[0] {
        if place.node == node("a-2") {
            place.node = node("a-1");
        }
    }
    let txn = Txn::new().replace(&stored, &record);
    region.catalog.commit(txn).await.unwrap();
    region.lose("a-1", REPLACE_AFTER_MS);
    region.filling.insert(6);
    region.decide().await;
    let group = region.volume().await.record.groups[0].clone();
    assert_eq!((group.sets.len(), group.epoch), (2, MembershipEpoch(2)));
    let incoming = group.replacement().unwrap().0.clone();
    assert_eq!((incoming.copy, incoming.node), (6, node("a-2")));

    region.filling.clear();
    region.decide().await;
    let group = region.volume().await.record.groups[0].clone();
    // The second segment on the lost node a-1 must have been replaced too.
    assert_eq!((group.sets.len(), group.epoch), (1, MembershipEpoch(5)));
    assert!(
        group
            .segments()
            .iter()
            .all(|place| place.node != node("a-1"))
    );
}

/// Gives the volume `groups - 1` protection groups, and then lets the controller add the last one.
async fn grow_to(region: &TestRegion, groups: u32, volume_format: u32) -> Option<GroupIndex> {
    let stored = region.volume().await;
    let mut record = stored.record.clone();
    record
        .groups
        .resize(groups as usize - 1, stored.record.groups[0].clone());
    record.wanted_groups = groups;
    let known = NodeRecord {
        reads_sealed: true,
        address: quorate_rds::clusters::fixture::address(1),
        voter: true,
        started_at: quorate_base::UnixMillis(0),
        version: String::new(),
        volume_format,
        separates_replication: true,
        refuses_encrypted: false,
    };
    let txn = Txn::new()
        .replace(&stored, &record)
        .put(node("b-1").as_str(), &known);
    region.catalog.commit(txn).await.unwrap();
    region.decide().await;
    region.volume().await.record.larger_from
}

#[tokio::test]
async fn groups_get_larger_once_there_are_many_and_every_node_knows_how() {
    let region = TestRegion::running(1).await;
    assert_eq!(grow_to(&region, 64, 2).await, None);
    assert_eq!(grow_to(&region, 70, 0).await, None);
    assert_eq!(grow_to(&region, 71, 2).await, Some(GroupIndex(70)));
    assert_eq!(grow_to(&region, 397, 2).await, Some(GroupIndex(70)));
    let bytes = serde_json::to_vec(&region.volume().await.record)
        .unwrap()
        .len();
    eprintln!("the record of 397 groups has {bytes} bytes");
    assert!(bytes < 128 << 10);
}
