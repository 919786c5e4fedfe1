//! Tests of a reader instance's file system: it replays a writer's changes, switches to newer volume snapshots, and is promoted.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_volume::{PageDevice, PageIoError};
use quorate_volume_fs::testing::InMemoryVolume;
use quorate_volume_fs::{
    AttributeChanges, CopyOnWriteOverlay, FileSharingRules, FileSystem, Ino, NewFileOwner,
    ReaderFileSystem, ReaderWriteRedundancyRule, SnapshotSwitchError,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const PAGE: usize = 4096;
const SHARING: FileSharingRules = FileSharingRules {
    kind_of: |path| match path {
        "log" | "log2" => Some(ReaderWriteRedundancyRule::Log),
        "table" | "index" => Some(ReaderWriteRedundancyRule::Versioned),
        "map" => Some(ReaderWriteRedundancyRule::Plain),
        _ => None,
    },
    version_of: |page| Some(u64::from(page[0])).filter(|version| *version > 0),
    checkpoint_file: "control",
    checkpoint_bytes: 0..1,
};

struct WriterReaderPair {
    volume: Arc<InMemoryVolume>,
    writer: FileSystem,
    overlay: Arc<CopyOnWriteOverlay>,
    reader: ReaderFileSystem,
}

impl WriterReaderPair {
    fn new() -> WriterReaderPair {
        let volume = Arc::new(InMemoryVolume::new(PAGE, 100_000));
        let writer = FileSystem::open_or_format(volume.clone()).unwrap();
        for name in ["control", "log", "table", "private"] {
            put(&writer, name, 0, 1);
        }
        let view = volume.after(volume.units());
        let file = tempfile::NamedTempFile::new().unwrap();
        let overlay = Arc::new(CopyOnWriteOverlay::new(Arc::new(view), file.path()).unwrap());
        let reader = ReaderFileSystem::open(overlay.clone(), SHARING).unwrap();
        WriterReaderPair {
            volume,
            writer,
            overlay,
            reader,
        }
    }

    fn view(&self) -> FileSystem {
        self.view_after(self.volume.units())
    }

    fn view_after(&self, units: usize) -> FileSystem {
        FileSystem::open_read_only(Arc::new(self.volume.after(units))).unwrap()
    }

    fn move_on(&self) {
        self.reader
            .move_onto(&self.view(), self.reader.stamp())
            .unwrap();
    }

    fn seal(&self) -> FileSystem {
        let sealed =
            FileSystem::open_read_only(self.volume.clone() as Arc<dyn PageDevice>).unwrap();
        self.reader.inherit_log(&sealed).unwrap();
        sealed
    }
}

fn file(files: &FileSystem, name: &str) -> Ino {
    files.find(name).unwrap_or_else(|| {
        let made = files
            .make(
                Ino::ROOT,
                name.as_bytes(),
                0o600,
                0,
                NewFileOwner { uid: 1, gid: 1 },
            )
            .unwrap();
        files.forget(made.ino, 1);
        made.ino
    })
}

fn put(files: &FileSystem, name: &str, block: usize, version: u8) {
    let page = Bytes::from(vec![version; PAGE]);
    files
        .write(file(files, name), (block * PAGE) as u64, &page, None)
        .unwrap();
}

/// The version of each block of each file.
fn versions(files: &FileSystem) -> BTreeMap<String, Vec<u8>> {
    let of_file = |ino| {
        files
            .read(ino, 0, usize::MAX)
            .unwrap()
            .chunks(PAGE)
            .map(|page| page[0])
            .collect()
    };
    let entries = files.entries(Ino::ROOT).unwrap().into_iter();
    entries
        .map(|entry| {
            (
                String::from_utf8(entry.name).unwrap(),
                of_file(entry.attributes.ino),
            )
        })
        .collect()
}

/// Makes the same few random changes to the writer's and the reader's files. Blocks' version numbers may repeat, as in a recreated
/// file.
fn change_both(pair: &WriterReaderPair, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(0..25) {
        let name = ["table", "index", "map", "private"][rng.random_range(0..4)];
        let what = rng.random_range(0..12);
        let block = rng.random_range(0..12);
        let version = rng.random_range(0..5);
        for files in [&pair.writer, pair.reader.files()] {
            let ino = file(files, name);
            let size = AttributeChanges {
                size: Some((block * PAGE) as u64),
                ..AttributeChanges::default()
            };
            match what {
                0 => files.unlink(Ino::ROOT, name.as_bytes()).unwrap(),
                1 => drop(files.set_attributes(ino, size).unwrap()),
                _ => put(files, name, block, version),
            }
        }
        // An extra write makes writer and reader allocate different pages for the same block.
        put(&pair.writer, "scratch", block, 9);
    }
    file(&pair.writer, "scratch");
    pair.writer.unlink(Ino::ROOT, b"scratch").unwrap();
}

#[test]
fn files_stay_equal_through_moves_a_handover_and_a_crash_at_any_point_of_it() {
    for seed in 0..60 {
        let pair = WriterReaderPair::new();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for _ in 0..rng.random_range(0..8) {
            change_both(&pair, &mut rng);
            let stamp = pair.reader.stamp();
            let view = pair.view();
            change_both(&pair, &mut rng);
            pair.reader.move_onto(&view, stamp).unwrap();
            assert_eq!(
                versions(pair.reader.files()),
                versions(&pair.writer),
                "seed {seed}"
            );
        }
        change_both(&pair, &mut rng);
        put(&pair.writer, "log", 0, 2);
        put(&pair.writer, "log2", 3, 3);
        let expected = versions(&pair.writer);
        let before = pair.volume.units();
        pair.reader.hand_over(&pair.seal()).unwrap();
        assert_eq!(versions(pair.reader.files()), expected, "seed {seed}");
        pair.reader.drain().unwrap();
        pair.reader.files().check().unwrap();
        assert_eq!(pair.overlay.bytes_used(), 0, "seed {seed}");
        for units in pair.volume.crash_points(before) {
            let found = pair.view_after(units);
            found.check().unwrap();
            assert_eq!(versions(&found), expected, "seed {seed}, {units} units");
        }
    }
}

#[test]
fn own_pages_go_once_the_writer_has_written_them_too() {
    let pair = WriterReaderPair::new();
    let fill = |files, version| (0..50).for_each(|block| put(files, "table", block, version));
    fill(&pair.writer, 1);
    fill(pair.reader.files(), 2);
    pair.move_on();
    let before = pair.overlay.bytes_used();
    assert_eq!(versions(pair.reader.files())["table"], [2; 50]);
    fill(&pair.writer, 3);
    pair.move_on();
    assert_eq!(
        pair.overlay.bytes_used(),
        before,
        "they are compared again only after a checkpoint"
    );
    put(&pair.writer, "control", 0, 2);
    pair.move_on();
    assert_eq!(before - pair.overlay.bytes_used(), 50 * PAGE as u64);
    assert_eq!(versions(pair.reader.files())["table"], [3; 50]);
}

#[test]
fn log_that_the_writer_removed_stays_with_the_reader() {
    let pair = WriterReaderPair::new();
    pair.writer.unlink(Ino::ROOT, b"log").unwrap();
    pair.move_on();
    pair.reader.hand_over(&pair.seal()).unwrap();
    assert_eq!(versions(&pair.view())["log"], [1]);
}

#[test]
fn a_checkpoint_reaches_the_volume_only_with_all_of_the_readers_pages() {
    let pair = WriterReaderPair::new();
    for block in 0..100 {
        put(&pair.writer, "table", block, 1);
        put(pair.reader.files(), "table", block, 2);
    }
    pair.reader.hand_over(&pair.seal()).unwrap();
    put(pair.reader.files(), "control", 0, 1);
    assert_eq!(
        versions(&pair.view())["table"],
        [1; 100],
        "a handover does not wait for these"
    );
    put(pair.reader.files(), "table", 0, 3);
    put(pair.reader.files(), "control", 0, 2);
    assert_eq!(
        versions(&pair.view())["table"],
        [&[3][..], &[2; 99]].concat()
    );
}

#[test]
fn a_refused_handover_changes_neither_side() {
    let pair = WriterReaderPair::new();
    put(pair.reader.files(), "private", 0, 2);
    let sealed = pair.seal();
    let units = pair.volume.units();
    assert_eq!(
        pair.reader.move_onto(&pair.view(), pair.reader.stamp()),
        Err(SnapshotSwitchError::HandingOver)
    );
    pair.volume
        .refuse(Some(PageIoError::NoSpace(String::from("full"))));
    pair.reader.hand_over(&sealed).unwrap_err();
    assert_eq!(pair.volume.units(), units);
    assert_eq!(versions(pair.reader.files())["private"], [2]);
}
