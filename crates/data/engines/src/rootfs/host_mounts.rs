//! The parts of the host that a confined engine sees, and its own `/dev` and `/tmp`.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};

use super::mount_tree::{BindMount, bind, during, make_place, make_read_only};
use crate::confine::DEVICES;

/// The mount point of the host's `/etc` in the sandbox. It has the same depth as `/etc`, so relative symlinks still resolve.
const SETTINGS: &str = ".etc";

/// Maps an absolute host path to its place in the root file system being assembled at `base`.
pub(super) fn within(base: &Path, path: &Path) -> PathBuf {
    base.join(path.strip_prefix("/").unwrap_or(path))
}

pub(super) fn mount_memory(at: &Path, options: &str) -> io::Result<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("quorate"), at, Some("tmpfs"), flags, Some(options))
        .map_err(|e| during("mount a file system in memory over", at)(e.into()))
}

/// Creates a sandboxed engine's private `/dev` and `/tmp` below the folder `made`, and returns their bind mounts.
pub(super) fn scratch(made: &Path) -> io::Result<[BindMount; 2]> {
    for (folder, options) in [("tmp", "size=256m"), ("dev/shm", "size=50%")] {
        make_place(&made.join(folder), true)?;
        mount_memory(&made.join(folder), options)?;
    }
    for device in DEVICES.map(Path::new) {
        make_place(&within(made, device), false)?;
        bind(device, &within(made, device))?;
    }
    for (name, target) in [
        ("fd", "/proc/self/fd"),
        ("stdin", "fd/0"),
        ("stdout", "fd/1"),
        ("stderr", "fd/2"),
    ] {
        symlink(target, made.join("dev").join(name))?;
    }
    Ok(["dev", "tmp"].map(|name| BindMount {
        at: name.into(),
        source: made.join(name),
        is_folder: true,
    }))
}

/// Bind-mounts host paths read-only into the root file system being assembled at `base`. No path may contain another.
pub(super) fn bind_read_only(base: &Path, paths: &[PathBuf]) -> io::Result<()> {
    for path in paths.iter().filter(|path| path.exists()) {
        let is_on_top = path.parent() == Some(Path::new("/"));
        if path == Path::new("/etc") {
            show_settings(base)?;
        } else if is_on_top && path.is_symlink() && fs::canonicalize(path)?.starts_with("/usr") {
            symlink(fs::read_link(path)?, within(base, path))?;
        } else {
            show_at(path, &within(base, path))?;
        }
    }
    Ok(())
}

fn show_at(path: &Path, place: &Path) -> io::Result<()> {
    make_place(place, path.is_dir())?;
    bind(path, place)?;
    make_read_only(place)
}

/// Fills the sandbox's `/etc` with symlinks to the host's files, keeping the generated user database. A mount over the host's
/// `passwd` would vanish whenever the host replaces that file.
fn show_settings(base: &Path) -> io::Result<()> {
    show_at(Path::new("/etc"), &base.join(SETTINGS))?;
    make_place(&base.join("etc"), true)?;
    for entry in fs::read_dir("/etc")? {
        let entry = entry?;
        // Keep the targets of existing symlinks: programs read the time zone's name from that of `/etc/localtime`.
        let target = fs::read_link(entry.path())
            .unwrap_or_else(|_| Path::new("..").join(SETTINGS).join(entry.file_name()));
        match symlink(target, base.join("etc").join(entry.file_name())) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            linked => linked?,
        }
    }
    Ok(())
}
