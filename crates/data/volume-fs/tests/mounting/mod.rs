//! A file system over pages in memory, mounted in a folder of its own.
#![allow(dead_code, reason = "each test file uses its part")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_volume::PageDevice;
use quorate_volume_fs::fuse::{MountError, MountOptions, MountedFileSystem, mount, supported};
use quorate_volume_fs::testing::InMemoryVolume;
use quorate_volume_fs::{AttributeChanges, FileSystem, Ino};

/// Whether FUSE mounts work here. If not, prints the reason, and the test should be skipped.
pub(crate) fn can_mount() -> bool {
    match supported() {
        Ok(()) => true,
        Err(why) => {
            println!("left out: {why}");
            false
        }
    }
}

/// Opens or formats a file system in which the tests' user may write. A new one belongs to root.
pub(crate) fn open_as_owner(pages: Arc<dyn PageDevice>) -> Arc<FileSystem> {
    let file_system = FileSystem::open_or_format(pages).unwrap();
    let user = nix::unistd::geteuid();
    if !user.is_root() {
        let owner = AttributeChanges {
            uid: Some(user.as_raw()),
            ..AttributeChanges::default()
        };
        file_system.set_attributes(Ino::ROOT, owner).unwrap();
    }
    Arc::new(file_system)
}

/// `cargo test` runs all tests in one process. A child that another test starts holds this test's files until its `exec`.
pub(crate) fn unmount_when_idle(mounted: &mut MountedFileSystem) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        match mounted.unmount() {
            Err(MountError::Busy(_)) if Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(5));
            }
            result => return result.unwrap(),
        }
    }
}

pub(crate) struct TestMount {
    pub(crate) pages: Arc<InMemoryVolume>,
    mounted: Option<MountedFileSystem>,
    folder: tempfile::TempDir,
}

impl TestMount {
    /// Mounts the file system in these pages. Formats them first if they are empty.
    pub(crate) fn new(pages: InMemoryVolume) -> TestMount {
        let folder = tempfile::Builder::new()
            .prefix("quorate-test-volume-fs-")
            .tempdir()
            .unwrap();
        let mut place = TestMount {
            pages: Arc::new(pages),
            mounted: None,
            folder,
        };
        std::fs::create_dir(place.path()).unwrap();
        place.mount();
        place
    }

    pub(crate) fn empty() -> TestMount {
        TestMount::new(InMemoryVolume::new(8192, 1 << 20))
    }

    pub(crate) fn mount(&mut self) {
        let file_system = open_as_owner(self.pages.clone());
        let mounted = mount(file_system, &self.path(), &MountOptions::default()).unwrap();
        self.mounted = Some(mounted);
    }

    pub(crate) fn unmount(&mut self) {
        unmount_when_idle(&mut self.mounted.take().unwrap());
    }

    pub(crate) fn file_system(&self) -> &Arc<FileSystem> {
        self.mounted.as_ref().unwrap().file_system()
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.folder.path().join("mnt")
    }
}

impl Drop for TestMount {
    fn drop(&mut self) {
        // Unmount before the temporary folder is removed, or the removal would empty the mounted file system.
        self.mounted = None;
        if !std::thread::panicking() {
            let left = std::fs::read_dir(self.path()).map(Iterator::count);
            assert_eq!(left.ok(), Some(0), "nothing stays mounted");
        }
    }
}
