//! Where an engine's executables are installed: on the host, or in an unpacked container image.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::enter::HOST;
use super::{EngineMountSpec, EngineRootfs};

/// The sorted names in a folder of the host.
fn names_in(folder: &Path) -> Vec<OsString> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<OsString> = entries.map(|entry| entry.file_name()).collect();
    names.sort();
    names
}

/// Where an engine is installed: on the host, or in an engine root (an unpacked image). Program paths are relative to that root.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EngineHostOrRootfs(Option<EngineRootfs>);

impl EngineHostOrRootfs {
    /// The location of an engine installation that is inside the unpacked container image `root`.
    pub fn within(root: &EngineRootfs) -> EngineHostOrRootfs {
        EngineHostOrRootfs(Some(root.clone()))
    }

    /// The unpacked root file system that contains the installation; none if it is on the host.
    pub fn root(&self) -> Option<&EngineRootfs> {
        self.0.as_ref()
    }

    /// Whether there is such a file.
    pub fn is_file(&self, path: &Path) -> bool {
        match &self.0 {
            Some(root) => root.is_file(path),
            None => path.is_file(),
        }
    }

    /// The bytes of a file.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match &self.0 {
            Some(root) => root.read(path),
            None => fs::read(path),
        }
    }

    /// A file's inode and its time of change; none if it cannot be seen.
    pub fn stamp(&self, path: &Path) -> Option<(u64, i64, i64)> {
        let file = fs::metadata(
            self.folder()
                .join(self.resolve(path).ok()?.strip_prefix("/").ok()?),
        )
        .ok()?;
        Some((file.ino(), file.ctime(), file.ctime_nsec()))
    }

    /// Canonicalizes a path, resolving symlinks.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        match &self.0 {
            Some(root) => root.resolve(path),
            None => fs::canonicalize(path),
        }
    }

    /// The folder of the installation's root file system; `/` for the host's own.
    pub(crate) fn folder(&self) -> &Path {
        self.0
            .as_ref()
            .map_or(Path::new(HOST), EngineRootfs::folder)
    }

    /// The names in a folder; none where there is no such folder.
    pub fn names(&self, path: &Path) -> Vec<OsString> {
        match &self.0 {
            Some(root) => root.names(path),
            None => names_in(path),
        }
    }

    /// A command that runs a program to capture its output, with these host folders visible.
    pub fn command(&self, program: &Path, args: &[&str], visible: &[&Path]) -> Command {
        match &self.0 {
            Some(root) => {
                let visible = visible.iter().map(|path| path.to_path_buf());
                root.command(program, args, visible.collect())
            }
            None => {
                let mut command = Command::new(program);
                command.args(args);
                command
            }
        }
    }

    /// Describes the mount namespace in which this installation's `programs` run. The host folders in `visible` are mounted into
    /// it.
    pub fn view(&self, programs: &[&Path], visible: &[&Path]) -> EngineMountSpec {
        let owned = |paths: &[&Path]| paths.iter().map(|path| path.to_path_buf()).collect();
        match &self.0 {
            Some(root) => root.view(owned(visible)),
            None => EngineMountSpec {
                root: PathBuf::from(HOST),
                visible: owned(visible),
                programs: owned(programs),
                signals_server: false,
                is_offline: false,
                beside: None,
            },
        }
    }

    /// This installation's subfolder of the node's plugin folder. Installations do not share tested plugins, because two of the
    /// same version may have different C libraries.
    pub fn modules(&self, of_node: &Path) -> PathBuf {
        match &self.0 {
            Some(root) => {
                let digest = crate::engine_folder_layout::fnv1a(
                    root.folder().as_os_str().as_encoded_bytes(),
                );
                of_node.join(format!("root-{digest:016x}"))
            }
            None => of_node.to_path_buf(),
        }
    }
}
