//! Tests of reading a released version's catalog backup, and of choosing the backup to restore (`docs/design/archive.md`).

use tempfile::TempDir;

use quorate_archive::ArchiveConfig;
use quorate_control::NamedRegionSecret;

use super::*;
use crate::archive_key::FoundingHostSecrets;
use crate::keys_of_copies;

/// A catalog backup from a released version: number 9 of timeline 42. It has three nodes, a secret, and one former key. Add
/// fixtures, and never change this one.
pub(crate) const RELEASED: &[u8] = include_bytes!("../../fixtures/catalog-copy-1");
pub(crate) const NAME: &str = "catalog/us-east-1/0000002a/000000000009";

/// A fixed test key. Key 1 decrypts the catalog backup fixture, and key 2 is that region's previous key.
pub(crate) fn fake_key(number: u8) -> EncryptionKey {
    format!("quorate-key-1.{number:064}").parse().unwrap()
}

pub(crate) fn history(id: u32, copy: u64) -> CatalogTimeline {
    let stored = serde_json::json!({
        "id": id, "since": 1_000, "owns": [null, id], "inherited": [7], "copy": copy, "token": copy * 11,
    });
    serde_json::from_value(stored).unwrap()
}

pub(crate) async fn archive_with(bytes: &'static [u8]) -> (TempDir, Archive) {
    let folder = tempfile::tempdir().unwrap();
    let archive = Archive::open(&ArchiveConfig::Folder(folder.path().join("archive"))).unwrap();
    archive
        .store_bytes(&NAME.parse().unwrap(), bytes.into())
        .await
        .unwrap();
    (folder, archive)
}

async fn store(
    archive: &Archive,
    history: CatalogTimeline,
    catalog: CatalogRewriteDraft,
) -> ObjectName {
    let region = "us-east-1".parse().unwrap();
    let name = name_of(&region, &history).unwrap();
    let bytes = CatalogBackup::encode(region, &history, catalog).unwrap();
    archive.store_bytes(&name, bytes.into()).await.unwrap();
    name
}

fn damage(folder: &TempDir, name: &str) {
    for file in folder
        .path()
        .join(format!("archive/{name}.data"))
        .read_dir()
        .unwrap()
    {
        let path = file.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[9] ^= 1;
        std::fs::write(path, bytes).unwrap();
    }
}

#[tokio::test]
async fn a_released_copy_gives_its_records_authority_and_object_keys() {
    let (_folder, archive) = archive_with(RELEASED).await;
    let copies = CatalogBackup::newest(&archive).await.unwrap();
    let copy = &copies[0];
    let key = fake_key(1);
    assert_eq!(
        (copy.history.as_str(), copy.since.0, copy.token),
        ("0000002a", 1_000, 99)
    );
    assert_eq!(
        name_of(&copy.region, &history(42, 9)).unwrap().as_str(),
        NAME
    );
    assert!(copy.list().unwrap().is_empty() && !copy.opens_with(&fake_key(2)));
    let catalog = copy.open(&key).unwrap();
    assert_eq!(
        catalog.read(CatalogTimeline::ID).unwrap(),
        Some(history(42, 9))
    );
    let secret: NamedRegionSecret = catalog.read("folders").unwrap().unwrap();
    assert_eq!(secret.text, "fake secret");
    let office = FoundingHostSecrets::open(&catalog, &key).unwrap();
    assert_eq!(office.ca.certificate_pem(), "fake certificate");
    assert_eq!(office.credentials.unwrap().access_key_id, "AKIAFAKE");
    let of_objects = [1, 2].map(|n| fake_key(n).derive(b"catalog").derive(b"objects"));
    assert_eq!(keys_of_copies(&copies, &key).unwrap(), of_objects);
}

#[tokio::test]
async fn secrets_are_only_in_the_encrypted_part_and_are_left_out_without_a_key() {
    let (_folder, archive) = archive_with(RELEASED).await;
    let newest = async || CatalogBackup::newest(&archive).await.unwrap().remove(0);
    let mut catalog = newest().await.open(&fake_key(1)).unwrap();
    for (number, has_key) in [(10, true), (11, false)] {
        store(&archive, history(42, number), catalog.clone()).await;
        let copy = newest().await;
        assert_eq!(
            [copy.has_key(), copy.open(&fake_key(1)).is_ok()],
            [has_key; 2]
        );
        assert!(
            copy.backups()
                .unwrap()
                .changes_since(&CatalogRewriteDraft::default())
                .is_empty()
        );
        catalog.discard::<ArchiveKeysRecord>(ArchiveKeysRecord::ID);
    }
}

#[tokio::test]
async fn a_damaged_copy_gives_way_to_the_one_before_but_never_to_another_history() {
    let (folder, archive) = archive_with(RELEASED).await;
    store(&archive, history(7, 1), CatalogRewriteDraft::default()).await;
    let tenth = store(&archive, history(42, 10), CatalogRewriteDraft::default()).await;
    for (expected, next) in [([11, 110], tenth.as_str()), ([11, 99], NAME)] {
        let copies = CatalogBackup::newest(&archive).await.unwrap();
        assert_eq!(Vec::from_iter(copies.iter().map(|it| it.token)), expected);
        damage(&folder, next);
    }
    let why = CatalogBackup::newest(&archive).await.err().unwrap();
    assert!(why.to_string().contains("damaged"), "{why}");
}

#[tokio::test]
async fn a_copy_of_a_newer_release_does_not_give_way_to_an_older_one() {
    let (_folder, archive) = archive_with(b"QCAT\x02").await;
    store(&archive, history(42, 8), CatalogRewriteDraft::default()).await;
    let why = CatalogBackup::newest(&archive).await.err().unwrap();
    assert!(why.to_string().contains("newer release"), "{why}");
}

#[test]
fn each_regions_last_history_is_chosen_unless_two_ran_side_by_side() {
    let old = ("us-east-1", "old", 0, 10);
    let new = ("us-east-1", "new", 11, 30);
    let rehearsal = ("us-east-1", "rehearsal", 15, 20);
    let abroad = ("eu-west-1", "abroad", 0, 25);
    for (histories, named, expected) in [
        (&[old, new][..], &[][..], Some(&["new"][..])),
        (&[new, abroad, old], &[], Some(&["abroad", "new"])),
        (&[old, new], &["old"], Some(&["old"])),
        (&[old, new], &["old", "typo"], None),
        (&[old, new, rehearsal], &[], None),
        (&[new, rehearsal], &["new", "rehearsal"], None),
        (&[new, rehearsal], &["rehearsal"], Some(&["rehearsal"])),
    ] {
        let copies = histories
            .iter()
            .map(|&(region, name, since, until)| CatalogBackup {
                region: region.parse().unwrap(),
                history: name.into(),
                since: UnixMillis(since),
                written_at: UnixMillis(until),
                token: 0,
                backups: Vec::new(),
                encrypted: Vec::new(),
            });
        let named = Vec::from_iter(named.iter().map(|name| String::from(*name)));
        let chosen = choose_histories(copies.collect(), &named).ok();
        let names = chosen
            .as_ref()
            .map(|all| Vec::from_iter(all.iter().map(|it| it.history.as_str())));
        assert_eq!(names.as_deref(), expected, "{histories:?} {named:?}");
    }
}
