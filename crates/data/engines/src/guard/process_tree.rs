//! Finds and kills all descendants of the supervisor process (guard).
//!
//! Backends of PostgreSQL call setsid, so neither process groups nor sessions hold the tree
//! together. The guard is its subreaper: whoever loses a parent becomes the guard's own child. So
//! when the guard has no child left, nothing is left.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::thread;

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid};
use quorate_base::Backoff;

const KILL_BACKOFF: Backoff = Backoff::from_millis(1, 50);

/// How a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProcessExit {
    /// The process exited with this status.
    Status(i32),
    /// The process was killed by this signal.
    Signal(Signal),
}

/// Reaps all exited children. Returns the status of `engine` when it is among them, and whether any child is left.
pub(super) fn reap(engine: Pid) -> (Option<ProcessExit>, bool) {
    let mut ended = None;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == engine => {
                ended = Some(ProcessExit::Status(code))
            }
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == engine => {
                ended = Some(ProcessExit::Signal(signal));
            }
            Ok(WaitStatus::StillAlive) => return (ended, true),
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => return (ended, false),
        }
    }
}

/// Kills all descendant processes and returns when nothing is left, however long that takes: a process in an uninterruptible wait
/// dies only when its disk answers.
pub(super) fn kill_all(engine: Pid, cgroup_kill: Option<&OwnedFd>) {
    let mut backoff = KILL_BACKOFF;
    loop {
        if let Some(file) = cgroup_kill {
            let _ = nix::unistd::write(file, b"1");
        }
        signal_all(Signal::SIGKILL);
        let (_, left) = reap(engine);
        if !left {
            return;
        }
        thread::sleep(backoff.next_pause());
    }
}

/// Signals all descendant processes. A process that has ended meanwhile needs no signal.
pub(super) fn signal_all(signal: Signal) {
    for pid in descendants(getpid()) {
        let _ = kill(pid, signal);
    }
}

/// All descendants of a process, nearest first: a parent is killed before it can start another child.
pub(crate) fn descendants(of: Pid) -> Vec<Pid> {
    // Reading all of /proc for each engine costs seconds on a host with many, but not every kernel lists children.
    let scanned = (!Path::new("/proc/thread-self/children").exists()).then(children_by_parent);
    let children = |pid: &i32| match &scanned {
        Some(scanned) => scanned.get(pid).cloned().unwrap_or_default(),
        None => children_of(*pid),
    };
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    let mut level = vec![of.as_raw()];
    while !level.is_empty() {
        level = level
            .iter()
            .flat_map(children)
            .filter(|pid| seen.insert(*pid))
            .collect();
        found.extend(level.iter().copied().map(Pid::from_raw));
    }
    found
}

/// The PIDs of a process's children; empty if it has exited.
fn children_of(pid: i32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let listed: String = threads
        .filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok())
        .collect();
    listed
        .split_whitespace()
        .filter_map(|pid| pid.parse().ok())
        .collect()
}

fn children_by_parent() -> HashMap<i32, Vec<i32>> {
    let mut children: HashMap<i32, Vec<i32>> = HashMap::new();
    let Ok(entries) = fs::read_dir("/proc") else {
        return children;
    };
    for entry in entries.flatten() {
        let pid = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        let Some(pid) = pid else { continue };
        let Ok(stat) = fs::read(entry.path().join("stat")) else {
            continue;
        };
        if let Some(parent) = parent_of(&stat) {
            children.entry(parent).or_default().push(pid);
        }
    }
    children
}

/// Parses the parent's PID, the fourth field of `/proc/PID/stat`. The second, a name in brackets, may itself hold spaces and
/// brackets.
fn parent_of(stat: &[u8]) -> Option<i32> {
    let end = stat.iter().rposition(|byte| *byte == b')')?;
    let rest = std::str::from_utf8(&stat[end + 1..]).ok()?;
    rest.split_ascii_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_name_with_brackets_does_not_mislead() {
        assert_eq!(parent_of(b"12 (post) 9 (gres) S 7 12 12 0"), Some(7));
        assert_eq!(parent_of(b"12 (x) S"), None);
        assert_eq!(parent_of(b""), None);
    }
}
