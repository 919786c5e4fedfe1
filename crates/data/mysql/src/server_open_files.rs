//! Reads the list of a server's open files, which also has those that were deleted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, setfsgid, setfsuid};
use quorate_engines::EngineOsAccount;

/// Applies `read` to the descriptor of each deleted file that a process has open, and whose former path is wanted. Blocks.
pub(crate) fn map_deleted<T: Send>(
    (pid, account): (u32, &EngineOsAccount),
    is_wanted: impl Fn(&Path) -> bool + Sync,
    read: impl Fn(PathBuf) -> io::Result<T> + Sync,
) -> io::Result<Vec<T>> {
    // The name is checked first: other open files may be on an Aurora member's mount, which can hang.
    let read_one = |descriptor: PathBuf| {
        let target = fs::read_link(&descriptor)?;
        let target = target.to_string_lossy();
        let former = target.strip_suffix(" (deleted)").map(Path::new);
        let is_wanted = former.is_some_and(&is_wanted);
        is_wanted.then(|| read(descriptor)).transpose()
    };
    let read_all = || {
        let mut found = Vec::new();
        for open in fs::read_dir(format!("/proc/{pid}/fd"))? {
            match read_one(open?.path()) {
                // The file was closed meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                one => found.extend(one?),
            }
        }
        Ok(found)
    };
    match read_all() {
        // Root in a container lacks `CAP_SYS_PTRACE`. One short-lived thread therefore takes the engine's ids.
        Err::<_, io::Error>(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            std::thread::scope(|scope| {
                let thread = std::thread::Builder::new().spawn_scoped(scope, || {
                    setfsgid(Gid::from_raw(account.gid()));
                    setfsuid(Uid::from_raw(account.uid()));
                    read_all()
                })?;
                thread.join().expect("listing files does not panic")
            })
        }
        found => found,
    }
}
