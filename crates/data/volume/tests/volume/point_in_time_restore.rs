//! Tests that a volume's log, read while its writers run, can restore another volume to any LSN.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::UnixMillis;
use quorate_volume::image::VolumePageImporter;
use quorate_volume::protocol::{Lsn, PageId};
use quorate_volume::redo_backup::{
    ArchivedRedoEntry, BackupRedoReader, RedoBackupReadError, VolumeDurablePoint,
};
use quorate_volume::{
    ConsistencyPointFlag, PageDevice, PageWrite, PageWriteContent, WritableVolume,
};

use crate::support::{TestRegion, blocking};

const DEADLINE: Duration = Duration::from_secs(60);

fn at(page: u64, offset: usize, data: &[u8]) -> PageWrite {
    PageWrite {
        page: PageId(page),
        content: PageWriteContent::Bytes {
            offset,
            data: Bytes::copy_from_slice(data),
        },
    }
}

fn put(volume: &WritableVolume, unit: Vec<PageWrite>) -> Lsn {
    let lsn = volume
        .write(unit, ConsistencyPointFlag::Consistent)
        .unwrap();
    volume.sync(lsn).unwrap();
    lsn
}

/// Waits until the segments report the log as durable up to `lsn`.
async fn complete(redo: &BackupRedoReader, lsn: Lsn) -> VolumeDurablePoint {
    let known = async {
        loop {
            if let Ok(complete) = redo.complete().await
                && complete.vdl >= lsn
            {
                return complete;
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, known).await.unwrap()
}

async fn read(redo: &BackupRedoReader, after: Lsn, to: Lsn) -> Vec<ArchivedRedoEntry> {
    let complete = complete(redo, to).await;
    let mut reading = redo.read(&complete, after, UnixMillis::now()).await;
    let mut all = Vec::new();
    loop {
        let entries = reading.next_entries().await.unwrap();
        if entries.is_empty() {
            assert_eq!(reading.at(), complete.vdl);
            return all;
        }
        all.extend(entries);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_write_keeps_its_time_when_it_is_read_later() {
    let region = TestRegion::start().await;
    let volume = region.open(1).await.unwrap();
    let (lsn, _volume) = blocking(move || (put(&volume, vec![at(1, 0, b"last")]), volume)).await;
    let redo = region.redo(5);
    let complete = complete(&redo, lsn).await;
    let known = UnixMillis::now();
    let later = UnixMillis(known.0 + 1_000);
    let mut reading = redo.read(&complete, Lsn(0), later).await;
    let last = reading.next_entries().await.unwrap().pop();
    assert!(
        matches!(last, Some(ArchivedRedoEntry::TimeMark(end)) if end.lsn == lsn && end.at <= known)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_two_writers_and_two_groups_fills_another_volume() {
    let mut region = TestRegion::start().await;
    region.grow_to(2).await;
    let beyond = region.layout.pages_per_group;
    let first = region.open(1).await.unwrap();
    let first = blocking(move || {
        for round in 0..30_u64 {
            let text = format!("round {round}");
            put(
                &first,
                vec![
                    at(round % 5, 8, text.as_bytes()),
                    at(beyond + round, 0, b"far"),
                ],
            );
        }
        put(&first, vec![at(900, 0, &[7; 8_192])]);
        // Write half of an atomic operation, without a consistency point. The next writer's recovery must truncate it.
        first
            .write(vec![at(901, 0, b"half")], ConsistencyPointFlag::Inside)
            .unwrap();
        first
    })
    .await;
    let second = region.open(2).await.unwrap();
    drop(first);
    let last = blocking(move || {
        let discard = PageWrite {
            page: PageId(900),
            content: PageWriteContent::Discard,
        };
        put(&second, vec![discard, at(3, 100, b"second")]);
        (put(&second, vec![at(beyond, 4, b"end")]), second)
    })
    .await;
    let entries = read(&region.redo(5), Lsn(0), last.0).await;
    let Some(ArchivedRedoEntry::TimeMark(end)) = entries.last() else {
        panic!("a moment is the end of what was read");
    };
    assert_eq!(end.lsn, last.0);

    let other = region.other_volume().await;
    let filled = Arc::new(region.open_other(&other, 1).await);
    let present = region.view_of(&other, 8).await.unwrap();
    let sunk = filled.clone();
    blocking(move || {
        let mut sink = VolumePageImporter::new(sunk, &present).unwrap();
        for entry in entries {
            if let ArchivedRedoEntry::Record(record) = entry {
                sink.apply(record).unwrap();
            }
        }
        sink.finish().unwrap();
        let second = last.1;
        for page in (0..1_000).chain(beyond..beyond + 40) {
            let page = PageId(page);
            assert!(
                filled.read(page).unwrap() == second.read(page).unwrap(),
                "page {page}"
            );
        }
        assert!(
            filled
                .read(PageId(901))
                .unwrap()
                .iter()
                .all(|byte| *byte == 0)
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_goes_on_where_it_ended_with_a_zone_gone() {
    let mut region = TestRegion::start().await;
    let volume = region.open(1).await.unwrap();
    let (volume, middle) = blocking(move || {
        let middle = put(&volume, vec![at(1, 0, b"one")]);
        (volume, middle)
    })
    .await;
    let count = |entries: &[ArchivedRedoEntry]| {
        let records = entries
            .iter()
            .filter(|e| matches!(e, ArchivedRedoEntry::Record(_)));
        records.count()
    };
    let redo = region.redo(5);
    assert_eq!(count(&read(&redo, Lsn(0), middle).await), 1);
    assert_eq!(count(&read(&redo, middle, middle).await), 0);
    region.kill('b');
    let last = blocking(move || {
        put(&volume, vec![at(2, 0, b"two")]);
        (put(&volume, vec![at(3, 0, b"three")]), volume)
    })
    .await;
    assert_eq!(count(&read(&redo, middle, last.0).await), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn log_that_is_in_pages_alone_is_gone_and_what_is_held_is_not() {
    let mut region = TestRegion::start().await;
    region.keep_little_log();
    for zone in ['a', 'b', 'c'] {
        region.kill(zone);
        region.revive(zone).await;
    }
    let volume = region.open(1).await.unwrap();
    let fill = |volume: WritableVolume, letter: u8| {
        blocking(move || {
            let mut last = Lsn(0);
            for page in 0..100 {
                last = put(&volume, vec![at(page, 0, &[letter; 500])]);
            }
            (volume, last)
        })
    };
    let (volume, middle) = fill(volume, b'a').await;
    let redo = region.redo(5);
    complete(&redo, middle).await;
    redo.hold(middle).await;
    let (volume, last) = fill(volume, b'b').await;
    complete(&redo, last).await;
    region.coalesce().await;
    let held = read(&redo, middle, last).await;
    assert!(held.len() > 100, "{}", held.len());
    redo.release_hold().await;
    region.coalesce().await;
    let (volume, last) = fill(volume, b'c').await;
    region.wait_for_all(last).await;
    region.coalesce().await;
    let complete = complete(&redo, last).await;
    let mut reading = redo.read(&complete, middle, UnixMillis::now()).await;
    let refused = reading.next_entries().await.unwrap_err();
    assert!(matches!(refused, RedoBackupReadError::Gone(_)), "{refused}");
    drop(volume);
}
