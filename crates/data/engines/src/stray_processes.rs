//! Cleans up after an earlier server in a data folder: kills its leftover processes, and removes its stale PID and socket files.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::engine_folder_layout::EngineFolder;
use crate::error::EngineError;

/// How long to wait for a dead node's supervisor process (guard) to release the folder's lock.
const UNLOCK_WAIT: Duration = Duration::from_secs(3);
/// How long a killed process may take to be gone.
const GONE_WAIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(10);

/// Waits for the previous supervisor process to unlock the folder, kills orphaned processes in `data`, and removes sockets and
/// the `stale` files that would make an engine think that another one is running.
pub async fn clear(
    folder: &EngineFolder,
    data: &Path,
    stale: &[PathBuf],
) -> Result<(), EngineError> {
    wait_unlocked(folder, data).await?;
    sweep(data).await?;
    let failed = || EngineError::io(format!("clear {}", folder.root().display()));
    for stale in stale {
        match fs::remove_file(stale) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed()(error)),
            _ => {}
        }
    }
    for entry in fs::read_dir(folder.socket())
        .into_iter()
        .flatten()
        .flatten()
    {
        let _ = fs::remove_file(entry.path());
    }
    Ok(())
}

/// Waits until no supervisor process (guard) holds the folder's lock.
///
/// # Errors
/// [`EngineError::AlreadyServed`] when the lock is still held at the timeout.
pub async fn wait_unlocked(folder: &EngineFolder, data: &Path) -> Result<(), EngineError> {
    let since = Instant::now();
    while is_locked(&folder.lock())? {
        if since.elapsed() > UNLOCK_WAIT {
            return Err(EngineError::AlreadyServed {
                data: data.to_path_buf(),
            });
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

fn is_locked(lock: &Path) -> Result<bool, EngineError> {
    let failed = || EngineError::io(format!("lock {}", lock.display()));
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(lock)
        .map_err(failed())?;
    match file.try_lock() {
        Ok(()) => Ok(false),
        Err(fs::TryLockError::WouldBlock) => Ok(true),
        Err(fs::TryLockError::Error(error)) => Err(failed()(error)),
    }
}

/// Kills every process whose working folder is `data`, which identifies a server's processes. Call it only when no live supervisor
/// process owns them.
pub(crate) async fn sweep(data: &Path) -> Result<(), EngineError> {
    let since = Instant::now();
    loop {
        let left = processes_in(data);
        if left.is_empty() {
            return Ok(());
        }
        if since.elapsed() > GONE_WAIT {
            return Err(EngineError::AlreadyServed {
                data: data.to_path_buf(),
            });
        }
        for pid in left {
            tracing::warn!(pid = pid.as_raw(), data = %data.display(), "killing a process left over from an earlier run");
            let _ = kill(pid, Signal::SIGKILL);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn processes_in(named: &Path) -> Vec<Pid> {
    let Ok(data) = fs::canonicalize(named) else {
        return Vec::new();
    };
    // A process inside an unpacked container image reports the folder's path as given, without the host's symlinks resolved.
    let is_there = |workdir: &Path| workdir == data || workdir == named;
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
            let workdir = fs::read_link(entry.path().join("cwd")).ok()?;
            (is_there(&workdir) && !is_elsewhere(&entry.path(), &data)).then(|| Pid::from_raw(pid))
        })
        .collect()
}

/// Whether a process's `data` path is a different folder from ours, as in another container that shares our PID namespace. An
/// unreadable folder counts as ours: it may be a FUSE mount whose server has died.
fn is_elsewhere(process: &Path, data: &Path) -> bool {
    let mounts = |process: &Path| fs::read_link(process.join("ns/mnt")).ok();
    if mounts(process) == mounts(Path::new("/proc/self")) {
        return false;
    }
    match (fs::metadata(process.join("cwd")), fs::metadata(data)) {
        (Ok(theirs), Ok(ours)) => (theirs.dev(), theirs.ino()) != (ours.dev(), ours.ino()),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command, Stdio};

    use nix::unistd::Uid;

    use super::*;

    /// Spawns a process that works in `data`, but sees the folder `its` at that path, as one in another container would.
    fn elsewhere(its: &Path, data: &Path) -> Child {
        let mut command = Command::new("unshare");
        if !Uid::effective().is_root() {
            command.arg("--map-root-user");
        }
        command
            .args(["--mount", "sh", "-c"])
            .arg(r#"mount --bind "$1" "$2" && cd "$2" && exec sleep 60"#)
            .args([Path::new("sh"), its, data])
            .stdin(Stdio::null());
        command.spawn().unwrap()
    }

    #[tokio::test]
    async fn a_stray_is_killed_and_a_neighbour_with_the_same_path_is_not() {
        let place = tempfile::tempdir().unwrap();
        let data = place.path().join("data");
        let its = place.path().join("its");
        fs::create_dir(&data).unwrap();
        fs::create_dir(&its).unwrap();
        let mut neighbour = elsewhere(&its, &data);
        let at = format!("/proc/{}/cwd", neighbour.id());
        while fs::read_link(&at).unwrap() != data {
            tokio::time::sleep(PAUSE).await;
        }
        let mut stray = Command::new("sleep")
            .arg("60")
            .current_dir(&data)
            .spawn()
            .unwrap();
        let reaped = std::thread::spawn(move || stray.wait());
        sweep(&data).await.unwrap();
        assert!(!reaped.join().unwrap().unwrap().success());
        assert!(neighbour.try_wait().unwrap().is_none());
        neighbour.kill().unwrap();
        neighbour.wait().unwrap();
    }
}
