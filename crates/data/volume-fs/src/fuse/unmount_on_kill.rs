//! Removes a mount when its process is killed together with all others that could do so, as by `pkill -9 quorate`.
//!
//! FUSE's own `auto_unmount` needs `allow_other`, which an ordinary user may not ask for. So a shell waits for the end of a pipe.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::unistd::geteuid;

/// The shell script that unmounts once its input pipe closes. Its arguments are the folder to lock, the mount's source, and the
/// command that unmounts.
const SCRIPT: &str = r#"read -r _; exec <"$1" && flock 0 && grep -qF " $2 " /proc/self/mountinfo && shift 2 && exec "$@""#;

/// A helper process that unmounts if this process dies. Dropping it ends the helper without unmounting.
pub(super) struct UnmountOnExitHelper(Child);

impl UnmountOnExitHelper {
    pub(super) fn start(mountpoint: &Path, source: &str) -> io::Result<UnmountOnExitHelper> {
        let unmount = if geteuid().is_root() {
            ["umount", "-lc", "--"]
        } else {
            ["fusermount3", "-uz", "--"]
        };
        Command::new("/bin/sh")
            .args(["-c", SCRIPT, "janitor"])
            .arg(above(mountpoint))
            .arg(source)
            .args(unmount)
            .arg(mountpoint)
            .current_dir("/")
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map(UnmountOnExitHelper)
    }
}

impl Drop for UnmountOnExitHelper {
    fn drop(&mut self) {
        // Errors are ignored: they only mean that the helper has already exited.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Takes a lock for the duration of a mount call, so that an earlier mount's cleanup process cannot unmount the new one.
pub(super) fn lock_out_janitors(mountpoint: &Path) -> io::Result<File> {
    let folder = File::open(above(mountpoint))?;
    folder.lock()?;
    Ok(folder)
}

fn above(mountpoint: &Path) -> &Path {
    let parent = mountpoint
        .parent()
        .filter(|parent| *parent != Path::new(""));
    parent.unwrap_or(Path::new("."))
}
