//! The parent cgroup of the engines' cgroups.
//!
//! A group with processes cannot hand controllers to its children (cgroup v2's "no internal processes" rule). So Quorate's processes
//! move into a leaf first:
//!
//! ```text
//!   quorate.service/        no process
//!     quorate.supervisors/  up, nodes, guards, mounts, a container's init
//!     quorate-…/            one engine
//! ```
//!
//! Invariant: nothing moves unless every process in the group is Quorate's, and nothing leaves the group's subtree.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::errno::Errno;

const SUPERVISORS: &str = "quorate.supervisors";
/// The CPU weight of Quorate's own processes, ten times an engine's. A node that is starved of CPU loses its lease.
const SUPERVISORS_WEIGHT: &str = "1000";
const CONTROLLERS: [&str; 2] = ["cpu", "memory"];
/// The programs that start Quorate in its container.
const INITS: [&str; 3] = ["tini", "docker-init", "podman-init"];
/// Maximum passes when moving processes to another cgroup. One is not enough, since they may fork meanwhile.
const ROUNDS_MAX: usize = 10;
const EXIT_WAIT: Duration = Duration::from_millis(50);
const ANCESTORS_MAX: usize = 64;

/// Why CPU and memory limits do not apply.
#[derive(Debug, thiserror::Error)]
pub enum CgroupUnavailableReason {
    /// The host has only cgroup v1, or none.
    #[error("cgroup v2 is not mounted")]
    NoHierarchy,
    /// The kernel lacks this cgroup controller, or it was not delegated to our cgroup.
    #[error("Quorate's control group lacks the {0} controller of cgroup v2")]
    NoController(&'static str),
    /// Quorate shares its cgroup with other processes, as in a login session.
    #[error("Quorate shares its control group with other programs")]
    Shared,
    /// The cgroup is read-only, or another account's.
    #[error("Quorate cannot change its control group: {0}")]
    Refused(#[from] io::Error),
}

/// The cgroup that Quorate was started in.
pub(crate) fn own_group() -> Result<PathBuf, CgroupUnavailableReason> {
    let root = super::mount_point(&fs::read_to_string("/proc/self/mounts")?)
        .ok_or(CgroupUnavailableReason::NoHierarchy)?;
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    let mut group = root.join(own.ok_or(CgroupUnavailableReason::NoHierarchy)?);
    if group.ends_with(SUPERVISORS) {
        group.pop();
    }
    Ok(group)
}

/// Prepares this process's cgroup so that engines' CPU and memory can be limited. It is idempotent, and several nodes may call it
/// concurrently.
///
/// # Errors
/// The reason why engines run without limits.
pub fn enable_limits() -> Result<(), CgroupUnavailableReason> {
    enable(&own_group()?)
}

pub(super) fn enable(group: &Path) -> Result<(), CgroupUnavailableReason> {
    // Only the root cgroup lacks `cgroup.type`, and it is exempt from the "no internal processes" rule.
    let is_root = !group.join("cgroup.type").exists();
    if !is_root {
        vacate(group)?;
    }
    let offered = fs::read_to_string(group.join("cgroup.controllers"))?;
    let is_offered = |name: &str| offered.split_whitespace().any(|word| word == name);
    if let Some(missing) = CONTROLLERS.into_iter().find(|name| !is_offered(name)) {
        return Err(CgroupUnavailableReason::NoController(missing));
    }
    for rounds_left in (0..ROUNDS_MAX).rev() {
        match fs::write(group.join("cgroup.subtree_control"), "+cpu +memory") {
            // A process that is exiting cannot be moved, and still counts as being in the cgroup.
            Err(error)
                if error.kind() == io::ErrorKind::ResourceBusy && !is_root && rounds_left > 0 =>
            {
                std::thread::sleep(EXIT_WAIT);
                vacate(group)?;
            }
            written => {
                written?;
                break;
            }
        }
    }
    if !is_root {
        fs::write(
            group.join(SUPERVISORS).join("cpu.weight"),
            SUPERVISORS_WEIGHT,
        )?;
    }
    Ok(())
}

fn processes(group: &Path) -> io::Result<Vec<u32>> {
    let listed = fs::read_to_string(group.join("cgroup.procs"))?;
    listed
        .lines()
        .map(|pid| pid.parse().map_err(io::Error::other))
        .collect()
}

fn vacate(group: &Path) -> Result<(), CgroupUnavailableReason> {
    let leaf = group.join(SUPERVISORS);
    for _ in 0..ROUNDS_MAX {
        let (own, others): (Vec<u32>, Vec<u32>) =
            processes(group)?.into_iter().partition(|pid| is_own(*pid));
        // List the cgroup again: one of our processes that has just exited looks foreign, but is gone from the second listing.
        if processes(group)?.iter().any(|pid| others.contains(pid)) {
            return Err(CgroupUnavailableReason::Shared);
        }
        if own.is_empty() {
            break;
        }
        fs::create_dir_all(&leaf)?;
        for pid in own {
            match fs::write(leaf.join("cgroup.procs"), pid.to_string()) {
                Err(error) if error.raw_os_error() == Some(Errno::ESRCH as i32) => {}
                moved => moved?,
            }
        }
    }
    Ok(())
}

/// Whether a process is Quorate's: it runs this executable, descends from one that does, or is the container's init. False if it
/// cannot be inspected.
fn is_own(pid: u32) -> bool {
    let program = |pid: u32| {
        let file = fs::metadata(format!("/proc/{pid}/exe")).ok()?;
        Some((file.dev(), file.ino()))
    };
    let own = std::process::id();
    let is_init = status(pid, "Name:").is_some_and(|name| INITS.contains(&name.as_str()));
    (is_init && lineage(own).any(|ancestor| ancestor == pid))
        || lineage(pid)
            .filter_map(program)
            .any(|runs| Some(runs) == program(own))
}

/// A process and its ancestors.
fn lineage(pid: u32) -> impl Iterator<Item = u32> {
    std::iter::successors(Some(pid), |pid| status(*pid, "PPid:")?.parse().ok()).take(ANCESTORS_MAX)
}

fn status(pid: u32, field: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(value.trim().to_owned())
}
