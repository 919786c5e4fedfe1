//! One engine process under its supervisor (guard): start, monitoring and shutdown.
//!
//! Invariant: dropping an [`EngineProcess`] closes the guard's pipe, so nothing of the engine survives its owner.

use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::cgroup::{self, CgroupLimits, CgroupUnavailableReason};
use crate::engine_folder_layout::EngineFolder;
use crate::error::EngineError;
use crate::guard::{
    EngineGuardPipe, EngineGuardProgram, GuardedCommand, GuardedEngineExit, Signal,
};
use crate::lease_deadline::LeaseDeadline;
use crate::log_tail::EngineStartupLog;
use crate::os_account::EngineOsAccount;
use crate::resource_usage::EngineResourceUsage;
use crate::rootfs::EngineMountSpec;
use crate::stray_processes;
use crate::thread_states::OsThreadStates;

/// How an engine ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EngineExitKind {
    /// The engine shut down on request.
    Stopped,
    /// The engine was killed on request.
    Killed,
    /// The engine exited unexpectedly, or another process killed it.
    Crashed {
        /// The engine's exit status.
        exit: String,
        /// The last lines of the engine's log.
        log_tail: String,
    },
    /// The engine exited because the disk is full. Holds the log line that says so.
    NoSpace(String),
    /// The engine's supervisor process killed it, because the node's lease had expired.
    LeaseLapsed,
    /// The node's pipe to the engine's supervisor process (guard) was closed.
    NodeGone,
}

impl fmt::Display for EngineExitKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EngineExitKind::Stopped => f.write_str("it was asked to stop"),
            EngineExitKind::Killed => f.write_str("it was killed, as asked"),
            EngineExitKind::Crashed { exit, .. } => f.write_str(exit),
            EngineExitKind::NoSpace(line) => write!(f, "the disk is full: {line}"),
            EngineExitKind::LeaseLapsed => f.write_str("its node's lease expired"),
            EngineExitKind::NodeGone => f.write_str("its node is gone"),
        }
    }
}

/// The parameters for starting an engine.
pub struct EngineLaunchOptions<'a> {
    /// The program that supervises the engine.
    pub guard: &'a EngineGuardProgram,
    /// The OS account that the engine runs as.
    pub account: &'a EngineOsAccount,
    /// The engine's folder.
    pub folder: &'a EngineFolder,
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// The working folder of all of the engine's processes, and of no other's.
    pub data: PathBuf,
    /// The log file that receives the engine's output.
    pub log: PathBuf,
    /// The engine's CPU and memory limits.
    pub limits: &'a CgroupLimits,
    /// The lease deadline. Unless it is renewed, the supervisor then freezes the engine, and kills it after a grace period.
    pub lease: Option<LeaseDeadline>,
    /// The address on which the engine is to listen.
    pub listen: SocketAddr,
    /// The signal for a graceful shutdown.
    pub stop: Signal,
    /// The file system that the engine sees.
    pub view: EngineMountSpec,
}

/// A started engine process of any kind, under its supervisor.
#[derive(Debug)]
pub struct EngineProcess {
    pid: Option<u32>,
    pipe: EngineGuardPipe,
    log: EngineStartupLog,
    data: PathBuf,
    listen: SocketAddr,
    stop: Signal,
    exit: watch::Receiver<Option<EngineExitKind>>,
    stop_requested: Arc<AtomicBool>,
    is_hung: Arc<AtomicBool>,
    /// Has a further reference while the node itself keeps the engine paused.
    pauses: Arc<()>,
    unlimited: Option<CgroupUnavailableReason>,
    group: Option<PathBuf>,
    started: Instant,
}

impl EngineProcess {
    /// Starts the engine, and a task that watches for its exit. The caller must have cleared leftovers of earlier processes from
    /// the folder.
    ///
    /// # Errors
    /// [`EngineError::AlreadyServed`]; [`EngineError::ExitedEarly`] when the program could not be started at all;
    /// [`EngineError::Io`].
    pub async fn launch(launch: EngineLaunchOptions<'_>) -> Result<EngineProcess, EngineError> {
        let EngineLaunchOptions {
            data, listen, stop, ..
        } = launch;
        let (group, unlimited) = cgroup::prepare(&launch.folder.short_name(), launch.limits);
        let (output, log) = EngineStartupLog::open(&launch.log, launch.account)?;
        let command = GuardedCommand {
            guard: launch.guard,
            account: launch.account,
            command: launch.command,
            workdir: data.clone(),
            lock: Some(launch.folder.lock()),
            cgroup: group.clone(),
            lease: launch.lease,
            output,
            view: launch.view,
        };
        let guarded = command.spawn().await.map_err(EngineError::io(format!(
            "start the guard of {}",
            data.display()
        )))?;
        if guarded.engine_pid.is_none() {
            return Err(match guarded.wait().await {
                GuardedEngineExit::Locked => EngineError::AlreadyServed { data },
                exit @ (GuardedEngineExit::LeaseLapsed | GuardedEngineExit::NodeGone) => {
                    EngineError::NotRunning {
                        detail: exit.to_string(),
                    }
                }
                exit => log.explain(exit.to_string(), &data, listen),
            });
        }
        let pid = guarded.engine_pid;
        let (mut wait, pipe) = guarded.split();
        let (sender, exit) = watch::channel(None);
        let stop_requested = Arc::new(AtomicBool::new(false));
        let its_data = data.clone();
        let its_log = log.clone();
        let requested = Arc::clone(&stop_requested);
        let is_hung = Arc::new(AtomicBool::new(false));
        let was_hung = Arc::clone(&is_hung);
        let its_group = group.clone();
        tokio::spawn(async move {
            let guard_exit = wait.wait().await;
            if guard_exit == GuardedEngineExit::GuardLost {
                let _ = stray_processes::sweep(&its_data).await;
            }
            if let Some(group) = its_group {
                cgroup::remove(&group);
            }
            let kind = if was_hung.load(Ordering::SeqCst) {
                EngineExitKind::Crashed {
                    exit: String::from("it was hung, and was killed"),
                    log_tail: its_log.read(),
                }
            } else {
                exit_kind(guard_exit, requested.load(Ordering::SeqCst), &its_log)
            };
            tracing::info!(data = %its_data.display(), ?kind, "an engine has ended");
            sender.send_replace(Some(kind));
        });
        Ok(EngineProcess {
            pid,
            pipe,
            log,
            data,
            listen,
            stop,
            exit,
            stop_requested,
            is_hung,
            pauses: Arc::default(),
            unlimited,
            group,
            started: Instant::now(),
        })
    }

    /// The process id of the engine's first process.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.pid
    }

    /// Why the engine's CPU and memory limits are not enforced; `None` if they are.
    #[must_use]
    pub fn unlimited(&self) -> Option<&CgroupUnavailableReason> {
        self.unlimited.as_ref()
    }

    /// Changes the engine's CPU and memory limits, where cgroups enforce them.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub async fn set_limits(&self, cpu: f64, memory_bytes: u64) -> Result<(), EngineError> {
        let Some(group) = self.group.clone().filter(|_| self.unlimited.is_none()) else {
            return Ok(());
        };
        blocking(move || cgroup::set_limits(&group, cpu, memory_bytes))
            .await
            .map_err(EngineError::io("change the engine's limits"))
    }

    /// Measures the CPU time and memory of the engine's processes.
    ///
    /// # Errors
    /// [`EngineError::NotRunning`], [`EngineError::Io`].
    pub async fn usage(&self) -> Result<EngineResourceUsage, EngineError> {
        let pid = self.pid.ok_or_else(|| self.not_running())?;
        let group = self.group.clone();
        blocking(move || EngineResourceUsage::read(pid, group.as_deref()))
            .await
            .map_err(EngineError::io("measure the engine"))
    }

    /// When the engine was started.
    #[must_use]
    pub fn started(&self) -> Instant {
        self.started
    }

    /// How the engine ended; `None` while it runs.
    #[must_use]
    pub fn exit(&self) -> Option<EngineExitKind> {
        self.exit.borrow().clone()
    }

    /// Waits for the engine's end: then no process of it is left.
    pub async fn exited(&self) -> EngineExitKind {
        let mut exit = self.exit.clone();
        let lost = || EngineExitKind::Crashed {
            exit: String::from("the task that watched it ended"),
            log_tail: String::new(),
        };
        match exit.wait_for(Option::is_some).await {
            Ok(kind) => kind.clone().unwrap_or_else(lost),
            Err(_) => lost(),
        }
    }

    /// Moves the lease deadline, after which the supervisor process freezes and then kills the engine. `None` removes it. Never
    /// blocks. False if the supervisor could not be notified: the older deadline then stands.
    pub fn set_lease(&self, lease: Option<LeaseDeadline>) -> bool {
        self.pipe.set_lease(lease)
    }

    /// Sends a signal to the engine's first process. Never blocks.
    pub fn signal(&self, signal: Signal) -> bool {
        self.pipe.signal(signal)
    }

    /// Stops the engine gracefully and waits for its end. No engine waits for its clients.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] when it has not ended `within`: kill it, or wait on.
    pub async fn stop(&self, within: Duration) -> Result<EngineExitKind, EngineError> {
        self.stop_by(self.stop, within).await
    }

    /// As [`EngineProcess::stop`], by another signal.
    pub async fn stop_by(
        &self,
        signal: Signal,
        within: Duration,
    ) -> Result<EngineExitKind, EngineError> {
        self.stop_requested.store(true, Ordering::SeqCst);
        self.pipe.signal(signal);
        let ended = tokio::time::timeout(within, self.exited());
        ended.await.map_err(|_| EngineError::Timeout {
            doing: String::from("stop the server"),
            waited_ms: millis(within),
        })
    }

    /// Kills the engine with all its processes and waits until they are gone.
    pub async fn kill(&self) -> EngineExitKind {
        self.pipe.kill();
        self.exited().await
    }

    /// Kills an engine that makes no progress. Its end counts as a crash.
    pub fn kill_as_hung(&self) {
        self.is_hung.store(true, Ordering::SeqCst);
        self.pipe.kill();
    }

    /// Announces that the node pauses the engine until the result is dropped, so that it does not count as hung.
    #[must_use]
    pub fn announce_pause(&self) -> Arc<()> {
        Arc::clone(&self.pauses)
    }

    /// Whether the node itself keeps the engine paused.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        Arc::strong_count(&self.pauses) > 1
    }

    /// Whether the engine's first process is stopped by a signal.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.pid
            .is_some_and(|pid| OsThreadStates::of_main(pid).is_main_stopped)
    }

    /// Reads the states of all the engine's threads.
    ///
    /// # Errors
    /// [`EngineError::NotRunning`], [`EngineError::Io`].
    pub async fn vitals(&self) -> Result<OsThreadStates, EngineError> {
        let pid = self.pid.ok_or_else(|| self.not_running())?;
        blocking(move || Ok(OsThreadStates::of_all(pid)))
            .await
            .map_err(EngineError::io("look at the engine's processes"))
    }

    /// The tail of the engine's log since its last start.
    pub fn read_log_tail(&self) -> String {
        self.log.read()
    }

    /// Chooses the error for an engine that exited before serving. Callers blame [`EngineError::ExitedEarly`] on parameters or
    /// data, so an engine that its supervisor killed is reported only as not running.
    pub fn explain_end(&self, kind: &EngineExitKind) -> EngineError {
        match kind {
            EngineExitKind::Crashed { .. } | EngineExitKind::NoSpace(_) => {
                self.log.explain(kind.to_string(), &self.data, self.listen)
            }
            _ => EngineError::NotRunning {
                detail: kind.to_string(),
            },
        }
    }

    /// The error for a query to an engine that is no longer running.
    pub fn not_running(&self) -> EngineError {
        EngineError::NotRunning {
            detail: self.exit().map_or_else(
                || String::from("its guard is gone"),
                |kind| kind.to_string(),
            ),
        }
    }
}

fn exit_kind(
    exit: GuardedEngineExit,
    stop_requested: bool,
    log: &EngineStartupLog,
) -> EngineExitKind {
    match exit {
        GuardedEngineExit::LeaseLapsed => EngineExitKind::LeaseLapsed,
        GuardedEngineExit::NodeGone => EngineExitKind::NodeGone,
        GuardedEngineExit::Killed => EngineExitKind::Killed,
        GuardedEngineExit::Ended(_) if stop_requested => EngineExitKind::Stopped,
        other => match log.no_space() {
            Some(line) => EngineExitKind::NoSpace(line),
            None => EngineExitKind::Crashed {
                exit: other.to_string(),
                log_tail: log.read(),
            },
        },
    }
}

/// Runs file I/O on a blocking thread.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> std::io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// A duration in whole milliseconds.
pub fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
