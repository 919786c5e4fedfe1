//! The listening sockets of other processes.

use std::fs;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::sockets;

/// The socket that listens on `at` in this network, taken from the process that has it; none when there is none.
///
/// # Errors
/// When this process may not look at that one.
pub fn find_listener(at: SocketAddrV4) -> io::Result<Option<OwnedFd>> {
    let Some(inode) = sockets::listener(at)? else {
        return Ok(None);
    };
    let link = format!("socket:[{inode}]");
    let mut pids = Vec::new();
    for process in fs::read_dir("/proc")? {
        pids.extend(
            process?
                .file_name()
                .to_str()
                .and_then(|name| name.parse::<i32>().ok()),
        );
    }
    // The server has usually just started, and older processes may have thousands of open files.
    for pid in pids.into_iter().rev() {
        let Some(descriptor) = descriptor_of(pid, &link) else {
            continue;
        };
        let Some(pid) = Pid::from_raw(pid) else {
            continue;
        };
        let process = pidfd_open(pid, PidfdFlags::empty())?;
        let socket = pidfd_getfd(&process, descriptor, PidfdGetfdFlags::empty())?;
        // The process may have closed it meanwhile, and have something else there.
        let is_it = sockets::inode_of(&socket)? == inode;
        return Ok(is_it.then_some(socket));
    }
    Ok(None)
}

/// The number under which a process has what `link` says. None of a process that ended meanwhile, too.
fn descriptor_of(pid: i32, link: &str) -> Option<i32> {
    let folder = format!("/proc/{pid}/fd");
    let mut descriptors = fs::read_dir(folder).ok()?.flatten();
    descriptors.find_map(|entry| {
        let leads_to = fs::read_link(entry.path()).ok()?;
        let is_it = leads_to == Path::new(link);
        is_it.then(|| entry.file_name().to_str()?.parse().ok())?
    })
}
