//! The processor time and the memory that an engine takes, and that its host has. Only files that every account may read are used.

use std::path::Path;
use std::{fs, io};

use nix::unistd::Pid;

use crate::guard::process_tree::descendants;

/// Linux reports times in hundredths of a second on every architecture.
const TICKS_PER_S: f64 = 100.0;

/// The CPU and memory usage of all processes of one engine.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct EngineResourceUsage {
    /// The engine's CPU time since its start, including that of its exited processes.
    pub cpu_s: f64,
    /// The engine's memory that the kernel cannot reclaim. Shared memory counts as much as one process has touched of it.
    pub memory_bytes: f64,
    /// Memory that is swapped out.
    pub swap_bytes: f64,
}

/// The CPUs and memory of this host, or of its container if that has less.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct HostCapacity {
    /// The number of CPUs that Quorate may use.
    pub cpus: f64,
    /// The total memory of the host or its container, in bytes.
    pub memory_bytes: f64,
    /// Memory that is free, or could be freed.
    pub available_bytes: f64,
}

fn bytes(text: &str, field: &str) -> f64 {
    let kib = text.lines().find_map(|line| {
        line.strip_prefix(field)?
            .trim()
            .strip_suffix(" kB")?
            .parse()
            .ok()
    });
    kib.unwrap_or(0.0) * 1_024.0
}

impl HostCapacity {
    /// Measures the host's current CPU count and memory.
    ///
    /// # Errors
    /// When `/proc` cannot be read.
    pub fn read() -> io::Result<HostCapacity> {
        let memory = fs::read_to_string("/proc/meminfo")?;
        let cpus = std::thread::available_parallelism()?.get() as f64;
        let mut usage = HostCapacity {
            cpus,
            memory_bytes: bytes(&memory, "MemTotal:"),
            available_bytes: bytes(&memory, "MemAvailable:"),
        };
        // Without cgroup v2 there is no container memory limit to read.
        if let Ok(group) = crate::cgroup::own_group() {
            usage.limit_to(&group);
        }
        Ok(usage)
    }

    /// Applies the memory limits of a control group and of those above it: a unit's, a container's, a pod's.
    fn limit_to(&mut self, group: &Path) {
        for group in group.ancestors() {
            let number = |file: &str, field: &str| {
                let text = fs::read_to_string(group.join(file)).ok()?;
                text.lines()
                    .find_map(|line| line.strip_prefix(field)?.parse::<f64>().ok())
            };
            if let Some(limit) = number("memory.max", "") {
                let left = limit - number("memory.stat", "anon ").unwrap_or(0.0);
                self.memory_bytes = self.memory_bytes.min(limit);
                self.available_bytes = self.available_bytes.min(left.max(0.0));
            }
        }
    }
}

impl EngineResourceUsage {
    pub(crate) fn read(first: u32, group: Option<&Path>) -> io::Result<EngineResourceUsage> {
        let first = first.to_string();
        let mut others: Vec<String> = match group {
            Some(group) => fs::read_to_string(group.join("cgroup.procs"))?
                .lines()
                .map(str::to_owned)
                .collect(),
            None => descendants(Pid::from_raw(first.parse().map_err(io::Error::other)?))
                .iter()
                .map(Pid::to_string)
                .collect(),
        };
        others.retain(|pid| *pid != first);
        let mut usage = EngineResourceUsage::default();
        let mut shared_bytes = 0.0_f64;
        // Read the engine's main process before its children. Otherwise the CPU time of a child that exits meanwhile could be
        // counted twice.
        for pid in [&first].into_iter().chain(&others) {
            let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}"));
            let (stat, status) = match read("stat").and_then(|stat| Ok((stat, read("status")?))) {
                Err(_) if *pid != first => continue,
                both => both?,
            };
            let times = stat
                .rsplit(')')
                .next()
                .unwrap_or_default()
                .split_whitespace()
                .skip(11)
                .take(4);
            usage.cpu_s += times
                .filter_map(|ticks| ticks.parse::<f64>().ok())
                .sum::<f64>()
                / TICKS_PER_S;
            usage.memory_bytes += bytes(&status, "RssAnon:");
            usage.swap_bytes += bytes(&status, "VmSwap:");
            shared_bytes = shared_bytes.max(bytes(&status, "RssShmem:"));
        }
        usage.memory_bytes += shared_bytes;
        Ok(usage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_limit_above_the_own_group_counts() {
        let root = tempfile::tempdir().unwrap();
        let own = root.path().join("slice/pod/container");
        fs::create_dir_all(&own).unwrap();
        for (group, (limit, used)) in own
            .ancestors()
            .zip([("max", 10), ("500", 100), ("900", 700)])
        {
            fs::write(group.join("memory.max"), limit).unwrap();
            fs::write(group.join("memory.stat"), format!("anon {used}")).unwrap();
        }
        let host = |memory_bytes, available_bytes| HostCapacity {
            cpus: 2.0,
            memory_bytes,
            available_bytes,
        };
        let mut usage = host(8_000.0, 6_000.0);
        usage.limit_to(&own);
        assert_eq!(usage, host(500.0, 200.0));
    }
}
