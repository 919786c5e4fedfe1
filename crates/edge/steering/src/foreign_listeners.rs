//! The listening sockets of other processes.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Mutex;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::tcp_socket_diag;

/// A cache of each process's socket descriptors, by inode. Scanning all processes takes long, and a zone's failovers need dozens of
/// listeners at once.
static SEEN: Mutex<BTreeMap<i32, BTreeMap<u64, i32>>> = Mutex::new(BTreeMap::new());

/// Duplicates the socket that listens on `at` in this network namespace from its owning process. None if nothing listens.
///
/// # Errors
/// When this process may not inspect the socket's process.
pub fn find_listener(at: SocketAddr) -> io::Result<Option<OwnedFd>> {
    let Some(inode) = tcp_socket_diag::listener(at)? else {
        return Ok(None);
    };

    let mut pids = Vec::new();
    for process in fs::read_dir("/proc")? {
        pids.extend(
            process?
                .file_name()
                .to_str()
                .and_then(|name| name.parse::<i32>().ok()),
        );
    }
    let mut seen = SEEN
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    pids.sort_unstable();
    seen.retain(|pid, _| pids.binary_search(pid).is_ok());
    // Search the socket's last known owner first, then unscanned processes, newest first: the server has often just started.
    pids.reverse();
    pids.sort_by_cached_key(|pid| match seen.get(pid) {
        Some(sockets) if sockets.contains_key(&inode) => 0,
        None => 1,
        Some(_) => 2,
    });
    for pid in pids {
        seen.insert(pid, sockets_of(pid));
        let Some(&descriptor) = seen[&pid].get(&inode) else {
            continue;
        };
        let Some(pid) = Pid::from_raw(pid) else {
            continue;
        };
        let process = pidfd_open(pid, PidfdFlags::empty())?;
        let socket = pidfd_getfd(&process, descriptor, PidfdGetfdFlags::empty())?;
        // Verify the socket's inode: its owning process may have closed the file descriptor, and reused the number.
        let is_it = tcp_socket_diag::inode_of(&socket)? == inode;
        return Ok(is_it.then_some(socket));
    }
    Ok(None)
}

/// A process's descriptors of sockets, by inode. Empty if it has ended meanwhile.
fn sockets_of(pid: i32) -> BTreeMap<u64, i32> {
    let socket = |entry: fs::DirEntry| {
        let link = fs::read_link(entry.path()).ok()?;
        let inode = link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?;
        Some((
            inode.parse().ok()?,
            entry.file_name().to_str()?.parse().ok()?,
        ))
    };
    fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(socket)
        .collect()
}
