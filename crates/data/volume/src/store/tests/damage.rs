//! Tests of torn writes at the log's end, and of bit flips inside it.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::super::log_files::LogFiles;
use super::super::open::read_log;
use super::super::{
    SegmentDataLoss, SegmentStore, SegmentStoreError, SegmentStoreOptions, durable_end, scrub_log,
};
use super::fixture::*;
use crate::protocol::{Lsn, PageId};

/// The offset of the text `wanted` in the newest log file.
fn place(file: &[u8], wanted: &str) -> usize {
    let file = super::opened::opened(file);
    let mut windows = file.windows(wanted.len());
    windows
        .position(|bytes| bytes == wanted.as_bytes())
        .unwrap()
}

/// A store whose log has three batches. Each ends with a record of segment 1.
fn three_batches() -> StoreFixture {
    let mut fixture = StoreFixture::with(SegmentStoreOptions {
        log_file_bytes: 4_096,
        ..SegmentStoreOptions::default()
    });
    fixture.append(vec![create(0), create(1), record(1, 1, 0, image("r1-1"))]);
    fixture.append(vec![
        state(0, "state-1"),
        record(0, 1, 0, image("r0-1")),
        discard(0, 7, 1),
        record(0, 2, 1, image("r0-2")),
        record(1, 2, 0, image("r1-2")),
    ]);
    fixture.append(vec![
        record(0, 3, 2, image("r0-3")),
        record(1, 3, 0, image("r1-3")),
    ]);
    fixture.close();
    fixture
}

#[test]
fn the_last_batch_may_be_cut_at_any_byte() {
    let fixture = three_batches();
    let file = log_files(fixture.folder.path()).pop().unwrap();
    let whole = fs::read(&file).unwrap();
    let from = place(&whole, "r1-2") + 4;
    let third = [place(&whole, "r0-3") + 4, place(&whole, "r1-3") + 4];
    for cut in from..=third[1] {
        let mut torn = whole[..cut].to_vec();
        // A torn write leaves the file either truncated, or ending in its preallocated zeros.
        if cut % 2 == 0 {
            torn.resize(whole.len(), 0);
        }
        let wanted = third.map(|end| 2 + u64::from(cut >= end));
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(file.file_name().unwrap()), &torn).unwrap();
        for _ in 0..2 {
            let (lasts, damaged) = lasts_of(folder.path());
            assert_eq!((&lasts[..], damaged), (&wanted[..], false), "cut at {cut}");
        }
        if cut % 8 == 0 || third.contains(&cut) {
            goes_on_where_it_was_cut(&fixture, &torn, wanted);
        }
    }
}

#[test]
fn a_log_that_has_lost_its_synced_end_is_damaged() {
    for last in ["r1-1", "r1-2", "r0-3"] {
        let mut fixture = three_batches();
        let folder = fixture.folder.path().to_owned();
        assert_eq!(scrub_log(&folder).unwrap(), None);
        let file = log_files(&folder).pop().unwrap();
        let whole = fs::read(&file).unwrap();
        fs::write(&file, &whole[..place(&whole, last) + 4]).unwrap();
        assert!(scrub_log(&folder).unwrap().is_some(), "{last}");
        for _ in 0..2 {
            assert!(
                fixture.reopen().iter().all(|it| it.damage.is_some()),
                "{last}"
            );
            assert_eq!(scrub_log(&folder).unwrap(), None);
        }
    }
}

/// The last record of each segment in the log, and whether anything is damaged.
fn lasts_of(log: &Path) -> (Vec<u64>, bool) {
    let (_, replayed, damaged) = read_log(&LogFiles::open(log).unwrap(), 0).unwrap();
    let segments = replayed.segments.values();
    (
        segments.map(|segment| segment.index.last().0).collect(),
        damaged,
    )
}

fn goes_on_where_it_was_cut(fixture: &StoreFixture, torn: &[u8], wanted: [u64; 2]) {
    let after = tempfile::tempdir().unwrap();
    copy_folder(fixture.folder.path(), after.path());
    fs::remove_file(after.path().join(durable_end::FILE)).unwrap();
    fs::write(&log_files(after.path())[0], torn).unwrap();
    for _ in 0..2 {
        let (store, found) = open(after.path(), &fixture.options);
        let last = |copy: usize| found[copy].headers.last().unwrap().lsn.0;
        assert_eq!([last(0), last(1)], wanted);
        let lsn = wanted[1] + 1;
        let position = store.append(vec![record(1, lsn, 0, image("on"))]).unwrap();
        store.synced_blocking(position).unwrap();
        drop(store);
        let (store, found) = open(after.path(), &fixture.options);
        assert_eq!(found[1].headers.last().unwrap().lsn, Lsn(lsn));
        let position = store.append(vec![discard(1, lsn - 1, 9)]).unwrap();
        store.synced_blocking(position).unwrap();
    }
}

/// The data that a reopened store has of one segment: its records' LSNs, its protocol state, and any detected corruption.
type ReopenedSegmentData = (Vec<u64>, Option<Bytes>, Option<SegmentDataLoss>);

/// Flips a bit in the log, opens the store three times, and returns the segments' state from each opening.
fn after_a_flip(fixture: &StoreFixture, at: usize) -> Vec<Vec<ReopenedSegmentData>> {
    let after = tempfile::tempdir().unwrap();
    copy_folder(fixture.folder.path(), after.path());
    let file = log_files(after.path()).pop().unwrap();
    let mut bytes = fs::read(&file).unwrap();
    bytes[at] ^= 4;
    fs::write(&file, bytes).unwrap();
    let describe = || {
        let (_, found) = open(after.path(), &fixture.options);
        let reported = found.into_iter().map(|found| {
            let lsns = found.headers.iter().map(|header| header.lsn.0).collect();
            (lsns, found.state, found.damage)
        });
        reported.collect()
    };
    vec![describe(), describe(), describe()]
}

#[test]
fn a_damaged_record_cuts_its_own_segment() {
    let fixture = three_batches();
    let file = fs::read(log_files(fixture.folder.path()).pop().unwrap()).unwrap();
    for reported in after_a_flip(&fixture, place(&file, "r0-2")) {
        let damage = SegmentDataLoss {
            intact_to: Lsn(1),
            discards_lost: false,
            state_lost: false,
        };
        let state = Some(Bytes::from("state-1"));
        assert_eq!(reported[0], (vec![1], state, Some(damage)));
        assert_eq!(reported[1], (vec![1, 2, 3], None, None));
    }
}

#[test]
fn a_damaged_state_is_reported() {
    let fixture = three_batches();
    let file = fs::read(log_files(fixture.folder.path()).pop().unwrap()).unwrap();
    for reported in after_a_flip(&fixture, place(&file, "state-1")) {
        let damage = SegmentDataLoss {
            intact_to: Lsn(0),
            discards_lost: true,
            state_lost: true,
        };
        assert_eq!(reported[0], (vec![], None, Some(damage)));
        assert_eq!(reported[1], (vec![1, 2, 3], None, None));
    }
}

#[test]
fn no_flipped_bit_goes_unnoticed() {
    let fixture = three_batches();
    let file = log_files(fixture.folder.path()).pop().unwrap();
    let whole = fs::read(&file).unwrap();
    let third = place(&whole, "r1-2") + 4;
    // Flip bits in all that precedes the last batch, since that was acknowledged. Skip the zero padding after the file header's
    // checksum.
    for at in (0..28).chain(64..third) {
        let bit = at % 8;
        let folder = tempfile::tempdir().unwrap();
        let mut bytes = whole.clone();
        bytes[at] ^= 1 << bit;
        fs::write(folder.path().join(file.file_name().unwrap()), bytes).unwrap();
        let (_, damaged) = lasts_of(folder.path());
        assert!(damaged, "bit {bit} of byte {at}");
    }
}

#[test]
fn after_a_flipped_bit_what_is_left_is_true_and_stays() {
    let fixture = three_batches();
    let file = fs::read(log_files(fixture.folder.path()).pop().unwrap()).unwrap();
    let third = place(&file, "r1-2") + 4;
    for at in (0..28).chain(64..third).step_by(17) {
        let reported = after_a_flip(&fixture, at);
        assert_eq!(reported[0], reported[1], "flip at {at}");
        assert_eq!(reported[0], reported[2], "flip at {at}");
        let whole =
            reported[0].len() == 2 && reported[0].iter().all(|(lsns, ..)| *lsns == [1, 2, 3]);
        let is_reported = reported[0].iter().any(|(.., damage)| damage.is_some());
        assert!(!whole || is_reported, "flip at {at}: {:?}", reported[0]);
        for (lsns, ..) in &reported[0] {
            assert!(
                [1, 2, 3].starts_with(lsns),
                "flip at {at}: {:?}",
                reported[0]
            );
        }
    }
}

#[test]
fn reported_damage_is_cleared_by_a_state_entry() {
    let mut fixture = three_batches();
    let file = log_files(fixture.folder.path()).pop().unwrap();
    let mut bytes = fs::read(&file).unwrap();
    let at = place(&bytes, "r0-1");
    bytes[at] ^= 1;
    fs::write(&file, bytes).unwrap();
    let found = fixture.reopen();
    assert_eq!(found[0].damage.unwrap().intact_to, Lsn(0));
    // Append the lost records, as from a peer, and then a state entry, which clears the reported damage.
    fixture.append(vec![
        record(0, 1, 0, image("r0-1")),
        record(0, 2, 1, image("r0-2")),
    ]);
    assert!(fixture.reopen()[0].damage.is_some());
    assert_eq!(fixture.lsns(0, 0), [1, 2]);
    fixture.append(vec![state(0, "mended")]);
    for _ in 0..2 {
        let found = fixture.reopen();
        assert_eq!(found[0].damage, None);
        assert_eq!(found[0].headers.len(), 2);
        assert_eq!(fixture.read(0, 0, 9), page("r0-1"));
    }
}

#[test]
fn a_missing_file_in_the_middle_is_damage() {
    let mut fixture = StoreFixture::small();
    fixture.append(vec![create(0)]);
    for lsn in 1..=60 {
        fixture.append(vec![record(0, lsn, 0, bytes_at(0, "abc"))]);
    }
    fixture.close();
    let files = log_files(fixture.folder.path());
    fs::remove_file(&files[2]).unwrap();
    let found = fixture.reopen();
    let damage = found[0].damage.unwrap();
    assert!(damage.state_lost && damage.discards_lost);
    assert!(damage.intact_to > Lsn(0) && damage.intact_to < Lsn(60));
    let lsns: Vec<u64> = (1..=damage.intact_to.0).collect();
    assert_eq!(fixture.lsns(0, 0), lsns);
}

#[test]
fn a_damaged_row_about_a_segment_loses_its_pages_and_is_reported() {
    let mut fixture = StoreFixture::new();
    fixture.append(vec![create(0), state(0, "s"), record(0, 1, 0, image("1"))]);
    fixture.coalesce(0, 1, 1);
    fixture.append(vec![record(0, 2, 0, bytes_at(1, "2"))]);
    fixture.store().inner.pages.damage_meta(1);
    for _ in 0..3 {
        let found = fixture.reopen();
        assert!(found[0].damage.is_some());
        assert_eq!(found[0].coalesced_to, Lsn(0));
        assert_eq!(found[0].headers, []);
        assert_eq!(found[0].state.as_deref(), Some(&b"s"[..]));
    }
}

#[test]
fn a_file_of_a_later_build_is_refused() {
    let fixture = three_batches();
    let file = log_files(fixture.folder.path()).pop().unwrap();
    let mut bytes = fs::read(&file).unwrap();
    bytes[8] = 9;
    let crc = crc32fast::hash(&bytes[..24]);
    bytes[24..28].copy_from_slice(&crc.to_le_bytes());
    fs::write(&file, bytes).unwrap();
    let opened = SegmentStore::open(fixture.folder.path(), fixture.options.clone());
    assert!(matches!(
        opened,
        Err(SegmentStoreError::Version { version: 9, .. })
    ));
}

#[test]
fn a_record_that_is_damaged_while_the_store_runs_is_reported_and_mended() {
    let mut fixture = StoreFixture::small();
    fixture.append(vec![create(0), record(0, 1, 0, image("damaged"))]);
    fixture.append(vec![record(0, 2, 1, image("sound"))]);
    let file = log_files(fixture.folder.path()).pop().unwrap();
    let at = place(&fs::read(&file).unwrap(), "damaged");
    let open = fs::File::options().write(true).open(&file).unwrap();
    open.write_all_at(b"DAMAGED", at as u64).unwrap();
    let store = fixture.store();
    for damaged in [
        store.read_page(&segment(0), PageId(0), Lsn(2)).map(|_| ()),
        store.records(&segment(0), Lsn(0), 9).map(|_| ()),
        store
            .coalesce(&segment(0), Lsn(2), &keep_from(2))
            .map(|_| ()),
    ] {
        let Err(SegmentStoreError::BadRecord { lsn, .. }) = damaged else {
            panic!("{damaged:?}");
        };
        assert_eq!(lsn, Lsn(1));
    }
    assert_eq!(fixture.read(0, 1, 2), page("sound"));
    fixture.append(vec![record(0, 1, 0, image("damaged"))]);
    assert_eq!(fixture.read(0, 0, 2), page("damaged"));
    assert_eq!(fixture.coalesce(0, 2, 2), 2);
    fixture.reopen();
    assert_eq!(fixture.read(0, 0, 2), page("damaged"));
}

#[test]
fn healing_may_end_at_any_step() {
    let mut fixture = StoreFixture::with(SegmentStoreOptions {
        log_file_bytes: 400,
        ..SegmentStoreOptions::default()
    });
    fixture.append(vec![create(0), create(1), state(1, "kept")]);
    for lsn in 1..=20 {
        fixture.append(vec![
            record(0, lsn, 0, image("zero")),
            record(1, lsn, 0, image("one!")),
        ]);
    }
    fixture.close();
    let file = &log_files(fixture.folder.path())[2];
    let mut bytes = fs::read(file).unwrap();
    let at = place(&bytes, "zero");
    bytes[at] ^= 1;
    fs::write(file, bytes).unwrap();
    let mut stopped = 0;
    for step in (1..=6).chain((7..40).step_by(4)) {
        let after = tempfile::tempdir().unwrap();
        copy_folder(fixture.folder.path(), after.path());
        let options = SegmentStoreOptions {
            faults: Arc::default(),
            ..fixture.options.clone()
        };
        options.faults.stop_truncation_at(step);
        let first = SegmentStore::open(after.path(), options);
        stopped += u32::from(first.is_err());
        drop(first);
        for _ in 0..2 {
            let (_, found) = open(after.path(), &fixture.options);
            let damage = found[0].damage.unwrap();
            assert!((1..20).contains(&damage.intact_to.0), "step {step}");
            assert_eq!(found[0].headers.len() as u64, damage.intact_to.0);
            assert_eq!(found[1].damage, None);
            assert_eq!(found[1].headers.len(), 20);
            assert_eq!(found[1].state.as_deref(), Some(&b"kept"[..]));
        }
    }
    assert!((5..15).contains(&stopped), "{stopped} steps were reached");
}
