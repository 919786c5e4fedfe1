//! Tests that folders survive a snapshot and a restore, with small archive objects (packs).

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use quorate_base::UnixMillis;

use super::manifest::CHUNK_BYTES;
use super::*;

const DAY_MS: u64 = 24 * 3_600_000;

/// A data folder, and the archive of its snapshots.
struct SnapshotFixture {
    top: tempfile::TempDir,
    archive: BTreeMap<String, Vec<u8>>,
}

/// Test file content: this many distinct full chunks, and a partial one.
fn table(chunks: u8) -> Vec<u8> {
    let whole = (0..chunks).map(|number| vec![number; CHUNK_BYTES]);
    whole.chain([b"tail".to_vec()]).collect::<Vec<_>>().concat()
}

impl SnapshotFixture {
    fn new() -> SnapshotFixture {
        let world = SnapshotFixture {
            top: tempfile::tempdir().unwrap(),
            archive: BTreeMap::new(),
        };
        fs::create_dir_all(world.data().join("base/empty")).unwrap();
        for (name, bytes) in [
            ("base/table", table(3)),
            ("twin", table(1)),
            ("nothing", Vec::new()),
        ] {
            fs::write(world.data().join(name), bytes).unwrap();
        }
        world
    }

    fn data(&self) -> PathBuf {
        self.top.path().join("data")
    }

    fn take(
        &mut self,
        day: u64,
        pack_bytes: usize,
        earlier: Option<&PackedSnapshotManifest>,
    ) -> PackedSnapshotManifest {
        let data = self.data();
        let now = UnixMillis(day * DAY_MS);
        let store = |pack: CompletedChunkPack| {
            assert_eq!(self.archive.insert(pack.name, pack.bytes), None);
            Ok(())
        };
        let mut packer = ChunkPacker::new(format!("day{day}"), now, pack_bytes, store).unwrap();
        if let Some(earlier) = earlier {
            packer.share(earlier.clone(), |pack| {
                earlier.reusable_packs(now).contains(&pack)
            });
        }
        packer.add_tree(&data).unwrap();
        PackedSnapshotManifest::decode(&packer.finish().unwrap().encode().unwrap()).unwrap()
    }

    fn restore(&self, manifest: &PackedSnapshotManifest) -> io::Result<BTreeMap<PathBuf, Vec<u8>>> {
        let to = tempfile::tempdir()?;
        let unpacker = ChunkUnpacker::begin(manifest.clone(), to.path())?;
        for (number, pack) in manifest.packs().iter().enumerate() {
            unpacker.unpack_chunks(number, &self.archive[&pack.name])?;
        }
        Ok(content(to.path()))
    }
}

/// Every file and folder below a folder.
fn content(top: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut waiting = vec![top.to_owned()];
    while let Some(folder) = waiting.pop() {
        for path in fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().path())
        {
            let name = path.strip_prefix(top).unwrap().to_owned();
            if path.is_dir() {
                found.insert(name, b"folder".to_vec());
                waiting.push(path);
            } else {
                found.insert(name, fs::read(path).unwrap());
            }
        }
    }
    found
}

fn new_packs(manifest: &PackedSnapshotManifest, day: u64) -> usize {
    let is_new = |pack: &&ChunkPack| pack.made_at == UnixMillis(day * DAY_MS);
    manifest.packs().iter().filter(is_new).count()
}

#[test]
fn a_later_snapshot_stores_what_has_changed_and_both_come_back() {
    let mut world = SnapshotFixture::new();
    let first = world.take(1, 1, None);
    let before = content(&world.data());
    assert_eq!(first.packs().len(), 4, "equal chunks are stored once");
    assert_eq!(first.data_bytes(), 4 * CHUNK_BYTES as u64 + 8);
    let mut changed = table(3);
    changed[CHUNK_BYTES + 7] = 99;
    fs::write(world.data().join("base/table"), changed).unwrap();
    let second = world.take(2, 1, Some(&first));
    assert_eq!((new_packs(&second, 2), second.packs().len()), (1, 4));
    assert!(world.restore(&first).unwrap() == before);
    assert!(world.restore(&second).unwrap() == content(&world.data()));
}

#[test]
fn packs_that_are_old_or_mostly_unused_are_shared_no_further() {
    let mut world = SnapshotFixture::new();
    let first = world.take(1, PACK_BYTES, None);
    assert_eq!(new_packs(&world.take(7, PACK_BYTES, Some(&first)), 7), 0);
    assert_eq!(new_packs(&world.take(8, PACK_BYTES, Some(&first)), 8), 1);
    fs::remove_file(world.data().join("base/table")).unwrap();
    let smaller = world.take(2, PACK_BYTES, Some(&first));
    assert_eq!(new_packs(&smaller, 2), 0);
    assert_eq!(new_packs(&world.take(3, PACK_BYTES, Some(&smaller)), 3), 1);
}

#[test]
fn a_tar_gives_what_its_folder_gives() {
    let mut world = SnapshotFixture::new();
    let mut tar = tar::Builder::new(Vec::new());
    tar.append_path_with_name(world.data().join("nothing"), "twin")
        .unwrap();
    tar.append_dir_all(".", world.data()).unwrap();
    let store = |pack: CompletedChunkPack| {
        world.archive.insert(pack.name, pack.bytes);
        Ok(())
    };
    let mut packer =
        ChunkPacker::new(String::from("tar"), UnixMillis(0), PACK_BYTES, store).unwrap();
    packer.add_tar(&tar.into_inner().unwrap()[..]).unwrap();
    let manifest = packer.finish().unwrap();
    assert!(world.restore(&manifest).unwrap() == content(&world.data()));
}

#[test]
fn damage_is_refused() {
    let mut world = SnapshotFixture::new();
    let manifest = world.take(1, PACK_BYTES, None);
    let whole = world.archive["day1-00000000"].clone();
    let mut flipped = whole.clone();
    *flipped.last_mut().unwrap() ^= 1;
    for pack in [flipped, whole[..whole.len() - 1].to_vec()] {
        world.archive.insert(String::from("day1-00000000"), pack);
        let error = world.restore(&manifest).map(drop).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
    let changes: [fn(&mut PackedSnapshotManifest); 3] = [
        |manifest| manifest.files[0].path = String::from("../outside"),
        |manifest| manifest.files[0].chunks.push(99),
        |manifest| manifest.chunks[0].at = u64::MAX,
    ];
    for change in changes {
        let mut wrong = manifest.clone();
        change(&mut wrong);
        let error = PackedSnapshotManifest::decode(&wrong.encode().unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}

#[test]
fn a_snapshot_that_was_stored_in_format_2_comes_back_and_needs_no_preparing() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/snapshot-2");
    let manifest =
        PackedSnapshotManifest::decode(&fs::read(stored.join("manifest")).unwrap()).unwrap();
    let mut world = SnapshotFixture::new();
    let pack = "pack-00000000";
    world
        .archive
        .insert(pack.to_owned(), fs::read(stored.join(pack)).unwrap());
    let restored = world.restore(&manifest).unwrap();
    assert_eq!(restored[Path::new("base/table")], b"rows of a table\n");
    assert_eq!((restored.len(), manifest.is_unprepared()), (4, false));
}

#[test]
fn a_snapshot_that_is_still_to_be_prepared_has_format_3() {
    let mut packer =
        ChunkPacker::new(String::new(), UnixMillis(0), PACK_BYTES, |_| Ok(())).unwrap();
    packer.mark_unprepared();
    let stored = packer.finish().unwrap().encode().unwrap();
    assert!(stored.starts_with(b"quorate-snapshot 3\n"));
    assert!(
        PackedSnapshotManifest::decode(&stored)
            .unwrap()
            .is_unprepared()
    );
}
