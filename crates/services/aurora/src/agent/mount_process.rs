//! The Aurora agent's handle on a mount process: a child process that serves a volume through FUSE.
//!
//! Invariant: the process does not outlive [`MountProcess`], because it exits when its standard input closes.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{mpsc, watch};

use quorate_engines::EngineError;
use quorate_rds_agent::ReconcileError;
use quorate_volume::VolumeStatus;
use quorate_volume::protocol::Lsn;
use quorate_volume_fs::fuse::force_unmount;

use crate::mount_protocol::{
    MOUNT_COMMAND, MountControlMessage, MountEvent, MountSpec, ReaderMountControlMessage,
};

/// The most commands queued for the mount process.
const ORDERS_MAX: usize = 16;
/// How long a mount process has to end once it is told to.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// A mounted process reports twice a second. One that has not for this many seconds is hung, and so is its engine.
const SILENT_S_MAX: u32 = 20;

const ENDED: &str = "the mount process has ended";

/// The state of a volume's FUSE mount, as its process has reported it to the agent.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct MountState {
    /// A description of the mount process's progress in opening the volume.
    pub(super) opening: Option<String>,
    /// The volume's LSN when it was mounted; none until then.
    pub(super) mounted: Option<Lsn>,
    /// The volume's status, which only a writer reports.
    pub(super) volume: Option<VolumeStatus>,
    /// When the volume's status was last reported, counted from the mount process's start.
    pub(super) volume_at: Duration,
    /// The size of a reader's locally written pages (its overlay).
    pub(super) overlay_bytes: u64,
    /// The sequence number and result of the last command that the mount process completed.
    done: Option<(u64, Result<(), String>)>,
    /// Why the volume's mount has ended; none while it runs.
    pub(super) ended: Option<String>,
}

/// A running mount process.
pub(super) struct MountProcess {
    child: Child,
    mountpoint: PathBuf,
    orders: mpsc::Sender<MountControlMessage>,
    state: watch::Receiver<MountState>,
}

impl MountProcess {
    /// Starts a process that mounts what `spec` says; its log goes to `log`.
    pub(super) async fn start(spec: &MountSpec, log: &Path) -> Result<MountProcess, EngineError> {
        let failed = || EngineError::io(format!("mount {}", spec.mountpoint.display()));
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(log)
            .map_err(failed())?;
        let mut child = Command::new("/proc/self/exe")
            .arg(MOUNT_COMMAND)
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::from(log))
            .kill_on_drop(true)
            .spawn()
            .map_err(failed())?;
        let mut stdin = child.stdin.take().expect("it was piped");
        let stdout = child.stdout.take().expect("it was piped");
        write_line(&mut stdin, spec).await.map_err(failed())?;
        let (orders, waiting) = mpsc::channel(ORDERS_MAX);
        let (sender, state) = watch::channel(MountState::default());
        tokio::spawn(give_orders(stdin, waiting));
        tokio::spawn(hear(stdout, sender, child.id()));
        Ok(MountProcess {
            child,
            mountpoint: spec.mountpoint.clone(),
            orders,
            state,
        })
    }

    pub(super) fn state(&self) -> watch::Receiver<MountState> {
        self.state.clone()
    }

    pub(super) fn orders(&self) -> mpsc::Sender<MountControlMessage> {
        self.orders.clone()
    }

    pub(super) fn steps(&self) -> MountCommandSender {
        MountCommandSender {
            orders: self.orders(),
            state: self.state(),
        }
    }

    /// Kills the mount process, as a crash would. The mount point stays, and returns I/O errors until it is unmounted.
    pub(super) fn crash(&mut self) {
        if let Err(e) = self.child.start_kill() {
            tracing::warn!(error = %e, "a mount process cannot be killed");
        }
    }

    /// Unmounts the volume. No engine may run on it any more.
    pub(super) async fn end(mut self) {
        // Send a signal: the process's standard input would close only once all command senders are dropped.
        signal(self.child.id(), Signal::SIGTERM);
        if tokio::time::timeout(END_TIMEOUT, self.child.wait())
            .await
            .is_err()
            && let Err(e) = self.child.kill().await
        {
            tracing::error!(error = %e, "a mount process did not exit");
        }
        force_unmount(&self.mountpoint);
    }
}

/// Sends commands to a reader's mount process, such as switching to a newer snapshot (view) of the volume.
#[derive(Clone)]
pub(super) struct MountCommandSender {
    orders: mpsc::Sender<MountControlMessage>,
    state: watch::Receiver<MountState>,
}

impl MountCommandSender {
    /// Sends a command to the mount process, and returns its sequence number.
    pub(super) async fn begin(
        &self,
        step: ReaderMountControlMessage,
    ) -> Result<u64, ReconcileError> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let sent = self
            .orders
            .send(MountControlMessage::Step(number, step))
            .await;
        sent.map(|()| number)
            .map_err(|_| ReconcileError::Host(ENDED.to_owned()))
    }

    /// Sends a command to a reader's mount process, and waits for its result.
    pub(super) async fn take(&self, step: ReaderMountControlMessage) -> Result<(), ReconcileError> {
        let number = self.begin(step).await?;
        let result = |state: &MountState| match (&state.ended, &state.done) {
            (Some(why), _) => Some(Err(why.clone())),
            (None, Some((done, result))) if *done == number => Some(result.clone()),
            _ => None,
        };
        let mut state = self.state.clone();
        let seen = state.wait_for(|state| result(state).is_some()).await;
        let result = seen.ok().and_then(|state| result(&state));
        result
            .unwrap_or_else(|| Err(ENDED.to_owned()))
            .map_err(ReconcileError::Host)
    }
}

async fn write_line<T: serde::Serialize>(stdin: &mut ChildStdin, line: &T) -> std::io::Result<()> {
    let mut line = serde_json::to_vec(line)?;
    line.push(b'\n');
    stdin.write_all(&line).await
}

async fn give_orders(mut stdin: ChildStdin, mut waiting: mpsc::Receiver<MountControlMessage>) {
    while let Some(order) = waiting.recv().await {
        if let Err(e) = write_line(&mut stdin, &order).await {
            return tracing::debug!(error = %e, "a mount process no longer accepts commands");
        }
    }
}

fn signal(pid: Option<u32>, signal: Signal) {
    if let Some(pid) = pid.and_then(|pid| i32::try_from(pid).ok()) {
        // Ignore the error: the process may have exited already.
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), signal);
    }
}

async fn hear(stdout: ChildStdout, reported: watch::Sender<MountState>, pid: Option<u32>) {
    let started = Instant::now();
    let mut lines = BufReader::new(stdout).lines();
    // Counted second by second, so that a pause of the whole host counts as one.
    let mut silent_s = 0;
    loop {
        let line = match tokio::time::timeout(Duration::from_secs(1), lines.next_line()).await {
            Ok(Ok(Some(line))) => line,
            Ok(_) => break,
            Err(_) => {
                silent_s += u32::from(reported.borrow().mounted.is_some());
                if silent_s == SILENT_S_MAX {
                    tracing::warn!(pid, "a hung mount process is killed");
                    signal(pid, Signal::SIGKILL);
                }
                continue;
            }
        };
        silent_s = 0;
        match serde_json::from_str(&line) {
            Ok(news) => {
                reported.send_modify(|state| take(state, news, started.elapsed()));
            }
            Err(e) => tracing::error!(error = %e, "a mount process sent an unknown message"),
        }
    }
    reported.send_modify(|state| {
        let why = || ENDED.to_owned();
        state.ended.get_or_insert_with(why);
    });
}

fn take(state: &mut MountState, news: MountEvent, at: Duration) {
    match news {
        MountEvent::Opening(progress) => state.opening = Some(progress),
        MountEvent::Mounted { at } => state.mounted = Some(at),
        MountEvent::Status(status) => {
            state.volume = Some(status);
            state.volume_at = at;
        }
        MountEvent::Overlay(bytes) => state.overlay_bytes = bytes,
        MountEvent::Done(number, result) => {
            state.done = state.done.take().max(Some((number, result)))
        }
        MountEvent::Ended { why, .. } => state.ended = Some(why),
    }
}
