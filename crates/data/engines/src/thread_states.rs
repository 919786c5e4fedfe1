//! Signs of life of an engine's processes, which tell a hung engine from a busy one.

use std::fs;
use std::path::Path;

use nix::unistd::Pid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use crate::guard::process_tree::descendants;

/// The scheduler's states of an engine's threads, at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OsThreadStates {
    /// Whether the engine's first process is stopped by a signal.
    pub is_main_stopped: bool,
    /// Whether any of its processes is stopped by a signal.
    pub is_any_stopped: bool,
    /// Whether any thread runs, or waits for a processor or a disk.
    pub is_working: bool,
}

impl OsThreadStates {
    /// Looks at the first process alone, which is cheap.
    pub(crate) fn of_main(pid: u32) -> OsThreadStates {
        let is_main_stopped = state_in(Path::new(&format!("/proc/{pid}/stat"))) == Some('T');
        OsThreadStates {
            is_main_stopped,
            is_any_stopped: is_main_stopped,
            is_working: false,
        }
    }

    /// Looks at all threads of a process and of its descendants. Blocks.
    pub(crate) fn of_all(pid: u32) -> OsThreadStates {
        let main = Pid::from_raw(pid.cast_signed());
        let mut vitals = OsThreadStates::of_main(pid);
        for process in descendants(main).into_iter().chain([main]) {
            // Processes and threads end while they are listed.
            let threads = fs::read_dir(format!("/proc/{process}/task"));
            for thread in threads.into_iter().flatten().flatten() {
                let state = state_in(&thread.path().join("stat"));
                vitals.is_any_stopped |= state == Some('T');
                vitals.is_working |= matches!(state, Some('R' | 'D'));
            }
        }
        vitals
    }
}

fn state_in(stat: &Path) -> Option<char> {
    // The state follows the process's name, which may contain parentheses.
    let stat = fs::read_to_string(stat).ok()?;
    stat.rsplit_once(") ")?.1.chars().next()
}

/// Returns once a server reacts to a new connection that sends `greeting`. A refusal is a reaction too, so this needs no free
/// connection slot, no account and no lock. The caller bounds the time.
pub async fn answers_login(socket: &Path, greeting: &[u8]) {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(greeting).await?;
        stream.read(&mut [0]).await
    };
    // A full backlog says that nobody accepts.
    if let Err(error) = exchange.await
        && error.kind() == std::io::ErrorKind::WouldBlock
    {
        std::future::pending().await
    }
}
