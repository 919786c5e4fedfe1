//! Tests that container image layers are unpacked into a folder, and cannot escape it.

use std::os::unix::fs::MetadataExt;

use tar::{Builder, Header};

use super::*;

/// A builder for a test container image layer.
struct TestLayerBuilder(Builder<Vec<u8>>);

impl TestLayerBuilder {
    fn new() -> TestLayerBuilder {
        TestLayerBuilder(Builder::new(Vec::new()))
    }

    fn entry(
        mut self,
        path: &str,
        kind: EntryType,
        mode: u32,
        target: &str,
        bytes: &str,
    ) -> TestLayerBuilder {
        let mut header = Header::new_gnu();
        // Write the path's raw bytes: the tar library refuses paths with `..`.
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(bytes.len() as u64);
        header.set_cksum();
        self.0.append(&header, bytes.as_bytes()).unwrap();
        self
    }

    fn file(self, path: &str, text: &str) -> TestLayerBuilder {
        self.entry(path, EntryType::Regular, 0o644, "", text)
    }

    fn folder(self, path: &str, mode: u32) -> TestLayerBuilder {
        self.entry(path, EntryType::Directory, mode, "", "")
    }

    fn link(self, path: &str, target: &str) -> TestLayerBuilder {
        self.entry(path, EntryType::Symlink, 0o777, target, "")
    }

    fn hard_link(self, path: &str, target: &str) -> TestLayerBuilder {
        self.entry(path, EntryType::Link, 0o644, target, "")
    }
}

/// Unpacks container image layers into a temporary folder. A sibling folder, `outside`, must stay untouched.
fn apply(layers: Vec<TestLayerBuilder>) -> (tempfile::TempDir, PathBuf, Result<(), ImageError>) {
    let place = tempfile::tempdir().unwrap();
    fs::create_dir(place.path().join("outside")).unwrap();
    fs::write(place.path().join("outside/kept"), "kept").unwrap();
    let root = place.path().join("root");
    let mut tree = UnpackFolder::make(&root).unwrap();
    let mut applied = Ok(());
    for layer in layers {
        let bytes = layer.0.into_inner().unwrap();
        applied = applied.and_then(|()| tree.apply(bytes.as_slice()));
    }
    let applied = applied.and_then(|()| tree.finish());
    let kept = fs::read_to_string(place.path().join("outside/kept"));
    assert_eq!(kept.unwrap(), "kept");
    assert_eq!(
        fs::read_dir(place.path().join("outside")).unwrap().count(),
        1
    );
    (place, root, applied)
}

#[test]
fn a_layer_takes_away_and_replaces_what_others_made() {
    let (_place, root, applied) = apply(vec![
        TestLayerBuilder::new()
            .file("etc/a", "old")
            .file("etc/b", "old")
            .file("var/lib/x/deep", "old")
            .file("var/lib/y", "old")
            .link("run", "var")
            .folder("opt", 0o755),
        TestLayerBuilder::new()
            .file("etc/a", "new")
            .file("etc/.wh.b", "")
            .file("var/lib/x/fresh", "new")
            .file("var/lib/.wh..wh..opq", "")
            .folder("run", 0o755)
            .file("opt/c", "new")
            .hard_link("opt/d", "/opt/c"),
    ]);
    applied.unwrap();
    let text = |path: &str| fs::read_to_string(root.join(path)).ok();
    assert_eq!(text("etc/a").as_deref(), Some("new"));
    assert_eq!(text("etc/b"), None);
    assert_eq!(text("etc/.wh.b"), None);
    // A whiteout spares entries of its own layer, whatever their order in the tar file.
    assert_eq!(text("var/lib/x/fresh").as_deref(), Some("new"));
    assert_eq!((text("var/lib/x/deep"), text("var/lib/y")), (None, None));
    assert!(fs::symlink_metadata(root.join("run")).unwrap().is_dir());
    assert_eq!(text("opt/d").as_deref(), Some("new"));
}

#[test]
fn everybody_may_read_and_nobody_gets_another_ones_permissions() {
    let (_place, root, applied) = apply(vec![
        TestLayerBuilder::new()
            .folder("closed", 0o500)
            .file("closed/a", "")
            .entry("su", EntryType::Regular, 0o4755, "", "")
            .entry("null", EntryType::Char, 0o666, "", "")
            .file("made/for/it", ""),
    ]);
    applied.unwrap();
    let mode = |path: &str| fs::metadata(root.join(path)).unwrap().mode() & 0o7777;
    assert_eq!(
        (mode("closed"), mode("su"), mode("made")),
        (0o700, 0o755, 0o755)
    );
    assert!(!root.join("null").exists());
}

#[test]
fn links_are_followed_within_the_image() {
    let (_place, root, applied) = apply(vec![
        TestLayerBuilder::new()
            .folder("usr/lib", 0o755)
            .link("lib", "usr/lib")
            .link("var/run", "/run")
            .link("out", "../../outside")
            .file("usr/lib/old", ""),
        TestLayerBuilder::new()
            .file("lib/new", "new")
            .file("lib/.wh.old", "")
            .file("var/run/made", "")
            .file("out/new", "")
            .file("out/.wh.kept", "")
            .hard_link("linked", "lib/new"),
    ]);
    applied.unwrap();
    assert_eq!(fs::read_to_string(root.join("usr/lib/new")).unwrap(), "new");
    assert_eq!(fs::read_to_string(root.join("linked")).unwrap(), "new");
    assert!(!root.join("usr/lib/old").exists());
    assert!(root.join("run/made").is_file());
    assert!(root.join("outside/new").is_file());
    assert!(fs::symlink_metadata(root.join("lib")).unwrap().is_symlink());
}

#[test]
fn nothing_is_written_or_removed_outside() {
    let evil: [(&str, TestLayerBuilder); 7] = [
        (
            "a path upwards",
            TestLayerBuilder::new().file("../outside/new", ""),
        ),
        (
            "a path upwards within",
            TestLayerBuilder::new().file("a/../../outside/new", ""),
        ),
        (
            "a hard link upwards",
            TestLayerBuilder::new().hard_link("in", "../outside/kept"),
        ),
        (
            "links in a circle",
            TestLayerBuilder::new()
                .link("a", "b")
                .link("b", "a")
                .file("a/new", ""),
        ),
        (
            "a file below a file",
            TestLayerBuilder::new().file("a", "").file("a/new", ""),
        ),
        (
            "a whiteout of the folder above",
            TestLayerBuilder::new().file(".wh...", ""),
        ),
        (
            "a whiteout of nothing",
            TestLayerBuilder::new().file(".wh.", ""),
        ),
    ];
    for (what, layer) in evil {
        let (_place, root, applied) = apply(vec![layer]);
        assert!(
            matches!(applied, Err(ImageError::Damaged(_))),
            "{what}: {applied:?}"
        );
        assert!(root.is_dir(), "{what}");
    }
}

#[test]
fn a_layer_that_is_cut_short_is_damaged() {
    let whole = TestLayerBuilder::new()
        .file("a", &"x".repeat(5_000))
        .0
        .into_inner()
        .unwrap();
    let place = tempfile::tempdir().unwrap();
    let mut tree = UnpackFolder::make(&place.path().join("root")).unwrap();
    let cut = tree.apply(&whole[..3_000]);
    assert!(matches!(cut, Err(ImageError::Damaged(_))), "{cut:?}");
}
