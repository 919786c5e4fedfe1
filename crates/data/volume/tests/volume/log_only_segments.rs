//! Tests in which one of a node's two segments keeps the pages, and the other keeps only its log.

use std::sync::Arc;

use quorate_volume::WritableVolume;

use crate::support::{TestRegion, blocking, put, starts_with};

const PAGES: u64 = 40;
const TEXT: &[u8] = b"the text of a page";

/// Creates a test volume whose log records are all coalesced into pages, and removed from the segments' logs.
async fn in_pages() -> (TestRegion, Arc<WritableVolume>) {
    let mut region = TestRegion::start().await;
    region.keep_little_log();
    region.restart().await;
    let volume = Arc::new(region.open(1).await.unwrap());
    let writer = volume.clone();
    blocking(move || (0..PAGES).for_each(|page| put(&writer, page, TEXT))).await;
    region.wait_for_all(volume.status().vdl).await;
    region.coalesce().await;
    (region, volume)
}

async fn assert_read_from_zone_alone(mut region: TestRegion, zone: char) {
    let view = region.view(1).await.unwrap();
    for other in ['a', 'b', 'c'].into_iter().filter(|other| *other != zone) {
        region.kill(other);
    }
    blocking(move || assert!((0..PAGES).all(|page| starts_with(&view, page, TEXT)))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_node_has_the_pages_once_also_after_a_restart() {
    let (mut region, volume) = in_pages().await;
    let vdl = volume.status().vdl;
    region.restart().await;
    for zone in ['a', 'b', 'c'] {
        region
            .wait_for(|status| status.coalesced == vdl, zone)
            .await;
        assert_eq!(
            region.page_bytes(zone, &region.layout),
            PAGES * TEXT.len() as u64
        );
    }
    assert_read_from_zone_alone(region, 'c').await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_whose_page_holder_is_gone_fetches_the_pages() {
    let (mut region, _volume) = in_pages().await;
    let group = region.layout.groups.values_mut().next().unwrap();
    group.membership = group.membership.begin_replacement(0, 6).unwrap();
    group.places.insert(6, group.places[&2].clone());
    region.settle().await;
    region
        .wait_for(
            |status| status.page_bytes > 0 && status.pages_copied.is_none(),
            'a',
        )
        .await;
    assert_read_from_zone_alone(region, 'a').await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_page_is_mended_from_another_node() {
    let (mut region, _volume) = in_pages().await;
    region.kill('b');
    region.damage('b', "page-files", TEXT);
    region.revive('b').await;
    let view = region.view(2).await.unwrap();
    blocking(move || assert!((0..PAGES).all(|page| starts_with(&view, page, TEXT)))).await;
    // Wait for the repair itself: another node may have served the read before it finished.
    region.wait_for_text('b', "page-files", TEXT, PAGES).await;
    assert_read_from_zone_alone(region, 'b').await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_segment_beside_a_page_holder_that_stays_copies_no_pages() {
    let (mut region, volume) = in_pages().await;
    let vdl = volume.status().vdl;
    region.wait_for(|status| status.coalesced == vdl, 'a').await;
    region.replace(1, 6).await;
    volume.set_layout(region.layout.clone());
    region.wait_for(|status| status.coalesced == vdl, 'a').await;
    assert_eq!(
        region.page_bytes('a', &region.layout),
        PAGES * TEXT.len() as u64
    );
}
