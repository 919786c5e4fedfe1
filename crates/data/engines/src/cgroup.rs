//! One engine's control group, where the machine lets us make one.
//!
//! A cgroup is the surest way to kill a whole process tree (`cgroup.kill`) and the only way to bound its CPU and memory. Where
//! cgroup v2 cannot be written, engines run without: the guard process finds the tree by itself, and limits are not enforced.

mod parent;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

pub(crate) use parent::own_group;
pub use parent::{CgroupUnavailableReason, enable_limits};

/// The most CPU and memory that an engine may take; enforced where cgroup v2 controllers are
/// available.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct CgroupLimits {
    /// The CPU limit, as a number of CPUs such as 2.0.
    pub cpu: Option<f64>,
    /// The engine's memory limit, in bytes.
    pub memory_bytes: Option<u64>,
}

/// The period of the `cpu.max` quota.
const CPU_PERIOD_US: u64 = 100_000;

/// Makes (or finds) an engine's cgroup, kills what an earlier engine left in it, and sets the limits. Returns the group if there
/// are writable groups, and the reason if the limits do not apply.
pub(crate) fn prepare(
    name: &str,
    limits: &CgroupLimits,
) -> (Option<PathBuf>, Option<CgroupUnavailableReason>) {
    match own_group().and_then(|parent| Ok((make(&parent, name)?, parent))) {
        Ok((leaf, parent)) => {
            let unlimited = apply(&parent, &leaf, limits).err();
            (Some(leaf), unlimited)
        }
        Err(why) => (None, Some(why)),
    }
}

/// Removes a cgroup whose processes are gone; one that still has some stays for the next start.
pub(crate) fn remove(leaf: &Path) {
    let _ = fs::remove_dir(leaf);
}

/// Removes an empty cgroup by name. Does nothing on a host without cgroups.
pub(crate) fn remove_named(name: &str) {
    if let Ok(parent) = own_group() {
        remove(&parent.join(name));
    }
}

fn make(parent: &Path, name: &str) -> io::Result<PathBuf> {
    let leaf = parent.join(name);
    match fs::create_dir(&leaf) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    fs::write(leaf.join("cgroup.kill"), "1")?;
    Ok(leaf)
}

fn apply(parent: &Path, leaf: &Path, limits: &CgroupLimits) -> Result<(), CgroupUnavailableReason> {
    if limits.cpu.is_none() && limits.memory_bytes.is_none() {
        return Ok(());
    }
    parent::enable(parent)?;
    // Reset `memory.high`: an earlier engine may have left this cgroup with another value.
    fs::write(leaf.join("memory.high"), "max")?;
    if let Some(cpu) = limits.cpu {
        fs::write(leaf.join("cpu.max"), cpu_max(cpu))?;
    }
    fs::write(
        leaf.join("memory.max"),
        limits
            .memory_bytes
            .map_or_else(|| "max".to_owned(), |bytes| bytes.to_string()),
    )?;
    Ok(())
}

/// Changes a running engine's CPU and memory limits. Above `memory.high` the kernel reclaims and slows it down, but kills
/// nothing.
pub(crate) fn set_limits(leaf: &Path, cpu: f64, memory_bytes: u64) -> io::Result<()> {
    fs::write(leaf.join("cpu.max"), cpu_max(cpu))?;
    fs::write(leaf.join("memory.high"), memory_bytes.to_string())
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss
)]
fn cpu_max(cpu: f64) -> String {
    let quota_us = (cpu.max(0.01) * CPU_PERIOD_US as f64) as u64;
    format!("{quota_us} {CPU_PERIOD_US}")
}

fn mount_point(mounts: &str) -> Option<PathBuf> {
    mounts.lines().find_map(|line| {
        let mut fields = line.split(' ');
        let (_, place, kind) = (fields.next()?, fields.next()?, fields.next()?);
        (kind == "cgroup2").then(|| PathBuf::from(place))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_written_once_the_parent_hands_both_controllers_on() {
        let folder = tempfile::tempdir().unwrap();
        let parent = folder.path();
        let leaf = make(parent, "engine").unwrap();
        let limits = CgroupLimits {
            cpu: Some(2.0),
            memory_bytes: Some(1 << 30),
        };
        fs::write(parent.join("cgroup.controllers"), "cpuset memory\n").unwrap();
        assert!(matches!(
            apply(parent, &leaf, &limits),
            Err(CgroupUnavailableReason::NoController("cpu"))
        ));
        fs::write(parent.join("cgroup.controllers"), "cpu io memory\n").unwrap();
        apply(parent, &leaf, &limits).unwrap();
        let read = |file| fs::read_to_string(parent.join(file)).unwrap();
        assert_eq!(read("cgroup.subtree_control"), "+cpu +memory");
        assert_eq!(read("engine/cpu.max"), "200000 100000");
        assert_eq!(read("engine/memory.max"), "1073741824");
    }

    #[test]
    fn the_second_hierarchy_is_found_beside_the_first() {
        let mounts = "cgroup /sys/fs/cgroup/cpu cgroup rw 0 0\ncgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
        assert_eq!(
            mount_point(mounts),
            Some(PathBuf::from("/sys/fs/cgroup/unified"))
        );
        assert_eq!(mount_point("tmpfs /tmp tmpfs rw 0 0\n"), None);
    }

    #[test]
    fn processors_become_a_quota_of_the_period() {
        assert_eq!(cpu_max(2.0), "200000 100000");
        assert_eq!(cpu_max(0.0), "1000 100000");
    }
}
