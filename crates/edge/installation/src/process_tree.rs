//! Signals to entire process trees.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

use quorate_aurora::mount_protocol::MOUNT_COMMAND;

/// How long killed processes may take to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// A database server that runs as a descendant of a node's process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChildEngineProcess {
    /// The PID of the database server's main process.
    pub pid: i32,
    /// The database server's data folder.
    pub data: PathBuf,
}

/// A process and all its current descendants, parents first.
pub fn process_tree(root: i32) -> Vec<i32> {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok())
        else {
            continue;
        };
        if let Some(parent) = parent_of(pid) {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut found = vec![root];
    let mut at = 0;
    while let Some(pid) = found.get(at) {
        found.extend(children.get(pid).into_iter().flatten());
        at += 1;
    }
    found
}

/// Signals a process and all its descendants, and repeats until no new descendant appears.
pub fn signal_tree(root: i32, signal: Signal) {
    let mut reported = std::collections::BTreeSet::new();
    loop {
        let fresh: Vec<i32> = process_tree(root)
            .into_iter()
            .filter(|pid| reported.insert(*pid))
            .collect();
        if fresh.is_empty() {
            return;
        }
        for pid in fresh {
            send(pid, signal);
        }
    }
}

/// Kills a process and all below it, and waits until they are gone.
pub fn kill_tree(root: i32) -> bool {
    /// How long to wait for the top process to die before killing its children. It may be blocked on a stopped FUSE mount.
    const ROOT_WAIT: Duration = Duration::from_millis(100);
    let members = process_tree(root);
    // Stop all processes first, so that none reacts to another's death, as when a host loses power.
    members.iter().for_each(|pid| send(*pid, Signal::SIGSTOP));
    // Kill the top process first, so that its sockets close promptly. The kernel closes them after freeing its memory, which
    // hundreds of dying children would delay.
    send(root, Signal::SIGKILL);
    let began = Instant::now();
    let has_threads =
        || std::fs::read_dir(format!("/proc/{root}/task")).is_ok_and(|tasks| tasks.count() > 1);
    while (runs(root) || has_threads()) && began.elapsed() < ROOT_WAIT {
        std::thread::sleep(Duration::from_millis(1));
    }
    for pid in members[1..].iter().rev() {
        send(*pid, Signal::SIGKILL);
    }
    wait_gone(&members)
}

/// Waits for killed processes to exit. False if some still run at the timeout.
pub fn wait_gone(pids: &[i32]) -> bool {
    let deadline = Instant::now() + KILL_TIMEOUT;
    while pids.iter().any(|pid| runs(*pid)) {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    true
}

/// The PostgreSQL, MySQL and MariaDB servers below a node: their first process, and where their data lies.
pub fn engines_below(node: i32) -> Vec<NodeChildEngineProcess> {
    process_tree(node)
        .into_iter()
        .filter_map(|pid| {
            let line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
            let args: Vec<_> = line
                .split(|b| *b == 0)
                .map(String::from_utf8_lossy)
                .collect();
            let args: Vec<&str> = args.iter().map(AsRef::as_ref).collect();
            Some(NodeChildEngineProcess {
                pid,
                data: data_of(&args)?,
            })
        })
        .collect()
}

/// Extracts a server's data folder from its command line, as `quorate-engines` builds it.
fn data_of(args: &[&str]) -> Option<PathBuf> {
    let (program, args) = args.split_first()?;
    if program.ends_with("/postgres") {
        let mut args = args.iter().skip_while(|arg| **arg != "-D");
        return args.nth(1).map(PathBuf::from);
    }
    let config = args.first()?.strip_prefix("--defaults-file=")?;
    let is_server = program.ends_with("/mariadbd") || program.ends_with("/mysqld");
    is_server.then(|| Path::new(config).with_file_name("data"))
}

/// The PIDs of a node's FUSE processes, which serve Aurora volumes.
pub fn mounts_below(node: i32) -> Vec<i32> {
    let serves = |pid: &i32| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|b| *b == 0).nth(1) == Some(MOUNT_COMMAND.as_bytes())
    };
    process_tree(node).into_iter().filter(serves).collect()
}

/// Whether any process has this path, or one below it, among its command-line arguments.
pub(crate) fn any_process_uses(folder: &std::path::Path) -> bool {
    let mut all = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    folder.exists()
        && all.any(|process| {
            let line = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
            line.split(|b| *b == 0)
                .any(|word| word.starts_with(folder.as_os_str().as_encoded_bytes()))
        })
}

/// Kills a node whose data is about to be removed. A killed PostgreSQL would leave its shared memory behind for good, so it gets
/// a short time for an immediate shutdown.
pub fn discard_tree(node: i32) -> bool {
    const SHUTDOWN_MAX: Duration = Duration::from_millis(500);
    signal_tree(node, Signal::SIGCONT);
    send(node, Signal::SIGSTOP);
    let mut servers = engines_below(node);
    servers.retain(|engine| {
        std::fs::read(format!("/proc/{}/comm", engine.pid)).is_ok_and(|name| name == b"postgres\n")
    });
    servers
        .iter()
        .for_each(|server| send(server.pid, Signal::SIGQUIT));
    let began = Instant::now();
    while servers.iter().any(|server| runs(server.pid)) && began.elapsed() < SHUTDOWN_MAX {
        std::thread::sleep(Duration::from_millis(2));
    }
    kill_tree(node)
}

/// Whether a process exists and is not a zombie.
pub fn runs(pid: i32) -> bool {
    state_of(pid).is_some_and(|state| state != 'Z')
}

/// Whether a process is stopped by a signal.
pub fn is_stopped(pid: i32) -> bool {
    state_of(pid) == Some('T')
}

fn send(pid: i32, signal: Signal) {
    match kill(Pid::from_raw(pid), signal) {
        Ok(()) | Err(Errno::ESRCH) => {}
        Err(e) => tracing::warn!(pid, %signal, error = %e, "a signal could not be sent"),
    }
}

fn parent_of(pid: i32) -> Option<i32> {
    stat_field(pid, 1)?.parse().ok()
}

fn state_of(pid: i32) -> Option<char> {
    stat_field(pid, 0)?.chars().next()
}

/// A field of `/proc/PID/stat`, counted from the one after the program's name (proc(5)).
fn stat_field(pid: i32, at: usize) -> Option<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(at).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_distinguished_from_their_guards_and_their_children() {
        let postgres = [
            "/usr/lib/postgresql/15/bin/postgres",
            "-D",
            "/srv/m/data",
            "",
        ];
        assert_eq!(data_of(&postgres), Some(PathBuf::from("/srv/m/data")));
        for program in ["/usr/sbin/mariadbd", "/usr/sbin/mysqld"] {
            let server = [program, "--defaults-file=/srv/m/my.cnf", ""];
            assert_eq!(data_of(&server), Some(PathBuf::from("/srv/m/data")));
        }
        for other in [
            &["postgres: checkpointer", ""][..],
            &["/proc/self/exe", "guard", "--", "/usr/sbin/mariadbd", ""],
            &[""],
        ] {
            assert_eq!(data_of(other), None, "{other:?}");
        }
    }
}
