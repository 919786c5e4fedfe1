//! Tests of copying a volume snapshot's pages into files and into other volumes, while the writer keeps writing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quorate_volume::image::{
    PageImageFileReader, SnapshotPageFileWriter, SnapshotPageReader, VolumePageImporter,
};
use quorate_volume::protocol::PageId;
use quorate_volume::{
    ConsistencyPointFlag, PageDevice, PageWrite, PageWriteContent, VolumeReadView, WritableVolume,
};

use crate::support::{TestRegion, blocking, bytes, put};

const PAGES: u64 = 700;

/// Writes one generation of test data: stamps pages with the number `round`, discards some pages, and rewrites others.
fn write_round(volume: &WritableVolume, round: u64) {
    for page in (0..PAGES).step_by(7) {
        let mut unit = vec![bytes(page, 64, &round.to_le_bytes())];
        unit.push(bytes(page + 1, 0, format!("{round} {page}").as_bytes()));
        if (page / 7 + round).is_multiple_of(3) {
            unit.push(PageWrite {
                page: PageId(page + 2),
                content: PageWriteContent::Discard,
            });
        } else {
            unit.push(bytes(page + 2, 100, b"here"));
        }
        volume
            .write(unit, ConsistencyPointFlag::Consistent)
            .unwrap();
    }
}

/// Reads all of a read view's pages, one by one.
fn all_of(pages: &impl PageDevice) -> BTreeMap<u64, Bytes> {
    let read = |page| (page, pages.read(PageId(page)).unwrap());
    let all = (0..PAGES + 10).map(read);
    all.filter(|(_, bytes)| bytes.iter().any(|b| *b != 0))
        .collect()
}

fn to_part(view: &Arc<VolumeReadView>) -> Vec<u8> {
    let page_bytes = u32::try_from(view.page_bytes()).unwrap();
    let mut part =
        SnapshotPageFileWriter::new(Vec::new(), page_bytes, quorate_volume::VOLUME_FORMAT).unwrap();
    let mut source = SnapshotPageReader::new(view.clone()).unwrap();
    while let Some(pages) = source.next_pages().unwrap() {
        for (page, bytes) in pages {
            part.put(page, &bytes).unwrap();
        }
    }
    assert_eq!(source.pages_read(), source.pages());
    part.finish().unwrap()
}

fn from_part(part: &[u8], volume: &Arc<WritableVolume>, present: &VolumeReadView) {
    let mut sink = VolumePageImporter::new(volume.clone(), present).unwrap();
    let mut reader = PageImageFileReader::new(part).unwrap();
    while let Some((page, bytes)) = reader.next_page().unwrap() {
        sink.put(page, bytes).unwrap();
    }
    sink.finish().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_is_copied_page_by_page_while_the_writer_goes_on() {
    let region = TestRegion::start().await;
    let volume = Arc::new(region.open(1).await.unwrap());
    let writer = volume.clone();
    let writer = blocking(move || {
        write_round(&writer, 1);
        let last = writer
            .write(Vec::new(), ConsistencyPointFlag::Consistent)
            .unwrap();
        writer.sync(last).unwrap();
        writer
    })
    .await;
    let ended = Arc::new(AtomicBool::new(false));
    let stop = ended.clone();
    let load = tokio::task::spawn_blocking(move || {
        let mut round = 2;
        while !stop.load(Ordering::Relaxed) {
            write_round(&writer, round);
            round += 1;
        }
    });
    let view = Arc::new(region.view_of(&region.layout, 7).await.unwrap());
    let copied = view.clone();
    let part = blocking(move || to_part(&copied)).await;

    // Put pages into the target volume, as an interrupted earlier copy would have. The new copy must remove them.
    let other = region.other_volume().await;
    let left = region.open_other(&other, 1).await;
    blocking(move || {
        let unit = vec![bytes(2, 0, b"left"), bytes(PAGES + 5, 0, b"left")];
        let last = left.write(unit, ConsistencyPointFlag::Consistent).unwrap();
        left.sync(last).unwrap();
    })
    .await;
    let filled = Arc::new(region.open_other(&other, 2).await);
    let present = region.view_of(&other, 8).await.unwrap();
    blocking(move || from_part(&part, &filled, &present)).await;
    ended.store(true, Ordering::Relaxed);
    load.await.unwrap();

    let restored = region.open_other(&other, 3).await;
    blocking(move || {
        let wanted = all_of(&*view);
        let found = all_of(&restored);
        assert!(wanted.len() > 200, "{} pages", wanted.len());
        assert_eq!(
            wanted.keys().collect::<Vec<_>>(),
            found.keys().collect::<Vec<_>>()
        );
        assert!(wanted == found, "pages differ");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_has_all_that_was_acknowledged_before() {
    let region = TestRegion::start().await;
    let volume = Arc::new(region.open(1).await.unwrap());
    for round in 1..=20_u64 {
        let writer = volume.clone();
        blocking(move || {
            let unit = vec![bytes(5, 0, &round.to_le_bytes())];
            let lsn = writer
                .write(unit, ConsistencyPointFlag::Consistent)
                .unwrap();
            writer.sync(lsn).unwrap();
        })
        .await;
        let view = region.view_of(&region.layout, round).await.unwrap();
        blocking(move || {
            let read = view.read(PageId(5)).unwrap();
            assert_eq!(read[..8], round.to_le_bytes());
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_several_groups_are_listed_with_a_zone_gone() {
    let mut region = TestRegion::start().await;
    region.grow_to(2).await;
    let volume = Arc::new(region.open(1).await.unwrap());
    let beyond = region.layout.pages_per_group + 3;
    let writer = volume.clone();
    blocking(move || {
        let unit = vec![bytes(9, 0, b"first"), bytes(beyond, 0, b"second")];
        let lsn = writer
            .write(unit, ConsistencyPointFlag::Consistent)
            .unwrap();
        writer.sync(lsn).unwrap();
    })
    .await;
    region.kill('c');
    let view = Arc::new(region.view_of(&region.layout, 1).await.unwrap());
    blocking(move || {
        let mut source = SnapshotPageReader::new(view).unwrap();
        let pages = source.next_pages().unwrap().unwrap();
        let found: Vec<u64> = pages.iter().map(|(page, _)| page.0).collect();
        assert_eq!(found, [9, beyond]);
        assert_eq!(source.next_pages().unwrap(), None);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_copy_and_the_changes_after_it_give_the_later_view() {
    let region = TestRegion::start().await;
    let volume = Arc::new(region.open(1).await.unwrap());
    let mut copy = BTreeMap::new();
    let mut last = None;
    for round in 1..=5 {
        let writer = volume.clone();
        blocking(move || {
            write_round(&writer, round);
            put(&writer, 7 * round + 3, b"written once");
        })
        .await;
        // Coalesce the segments' logs after every second round of writes. After that, the segments have no trace of the discarded
        // pages.
        if round % 2 == 0 {
            region.wait_for_all(volume.status().vdl).await;
            region.coalesce().await;
        }
        let view = Arc::new(
            region
                .view_of(&region.layout, round)
                .await
                .unwrap()
                .released_on_drop(),
        );
        (copy, last) = blocking(move || {
            let mut source = match last {
                Some((since, listed)) => SnapshotPageReader::changed(view.clone(), since, &listed),
                None => SnapshotPageReader::new(view.clone()),
            }
            .unwrap();
            while let Some(pages) = source.next_pages().unwrap() {
                assert!(
                    pages
                        .iter()
                        .all(|(page, _)| page.0 % 7 != 3 || page.0 / 7 == round),
                    "an unchanged page is copied"
                );
                copy.extend(pages.into_iter().map(|(page, bytes)| (page.0, bytes)));
            }
            copy.retain(|_, bytes| bytes.iter().any(|byte| *byte != 0));
            assert!(copy == all_of(&*view), "round {round}");
            (copy, Some((view.at(), source.listed().clone())))
        })
        .await;
    }
}
