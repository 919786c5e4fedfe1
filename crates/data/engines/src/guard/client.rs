//! Starts and controls a guard, the process that supervises an engine for its node.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{self, Stdio};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::Signal as Unix;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

use super::args::{EngineGuardArgs, PROBE};
use super::commands::NodeToGuardMessage;
use super::{EXIT_KILLED, EXIT_LEASE_LAPSED, EXIT_LOCKED, EXIT_NODE_GONE, EXIT_NOT_STARTED};
use crate::engine_folder_layout::socket_base;
use crate::lease_deadline::LeaseDeadline;
use crate::os_account::EngineOsAccount;
use crate::rootfs::EngineMountSpec;

/// The program and arguments with which a node starts an engine's supervisor process (guard).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineGuardProgram {
    program: PathBuf,
    args: Vec<OsString>,
}

impl EngineGuardProgram {
    /// `program args… [guard's own arguments]`, as in `quorate guard`. The guard starts as the
    /// node's user, so the engine account need not be able to reach the program.
    pub fn new(
        program: impl Into<PathBuf>,
        args: impl IntoIterator<Item = OsString>,
    ) -> EngineGuardProgram {
        EngineGuardProgram {
            program: program.into(),
            args: args.into_iter().collect(),
        }
    }

    /// Starts supervisor processes from the running executable with the argument `guard`, even if its file has been replaced
    /// since.
    #[must_use]
    pub fn own() -> EngineGuardProgram {
        EngineGuardProgram::new("/proc/self/exe", [OsString::from("guard")])
    }

    /// Builds the command that probes this host's sandbox mechanisms, and prints those that work.
    pub(crate) fn probe(&self) -> process::Command {
        let mut command = process::Command::new(&self.program);
        command.args(&self.args).arg(PROBE);
        command
    }

    /// A command that enters an engine root (unpacked image) and runs a program there as the account. The guard execs the
    /// program, so nothing supervises it.
    pub(crate) fn run_inside(
        &self,
        account: &EngineOsAccount,
        view: EngineMountSpec,
        command: Vec<OsString>,
    ) -> process::Command {
        let args = EngineGuardArgs {
            account: view
                .visible
                .first()
                .map_or_else(|| account.ids(), |folder| account.of(folder).ids()),
            view: Some(view),
            unwatched: true,
            command,
            ..EngineGuardArgs::default()
        };
        let mut command = process::Command::new(&self.program);
        command.args(&self.args).args(args.to_args());
        command
    }
}

/// A signal that an engine's supervisor process (guard) forwards to the engine's main process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// SIGHUP: read the configuration again.
    Hangup,
    /// SIGINT: stop, rolling transactions back.
    Interrupt,
    /// SIGQUIT: stop at once; the next start recovers.
    Quit,
    /// SIGTERM: shut down gracefully.
    Terminate,
    /// SIGUSR1: check for signal files.
    User1,
}

impl Signal {
    /// Every signal.
    const ALL: [Signal; 5] = [
        Signal::Hangup,
        Signal::Interrupt,
        Signal::Quit,
        Signal::Terminate,
        Signal::User1,
    ];

    /// The signal's name in the commands that a node sends to an engine's supervisor process.
    pub(super) fn name(self) -> &'static str {
        match self {
            Signal::Hangup => "HUP",
            Signal::Interrupt => "INT",
            Signal::Quit => "QUIT",
            Signal::Terminate => "TERM",
            Signal::User1 => "USR1",
        }
    }

    /// The signal of that name.
    pub(super) fn from_name(name: &str) -> Option<Signal> {
        Signal::ALL.into_iter().find(|signal| signal.name() == name)
    }

    /// The system's signal.
    pub(super) fn unix(self) -> Unix {
        match self {
            Signal::Hangup => Unix::SIGHUP,
            Signal::Interrupt => Unix::SIGINT,
            Signal::Quit => Unix::SIGQUIT,
            Signal::Terminate => Unix::SIGTERM,
            Signal::User1 => Unix::SIGUSR1,
        }
    }
}

/// A command to run under a supervisor process (guard).
#[derive(Debug)]
pub struct GuardedCommand<'a> {
    /// The supervisor's program.
    pub guard: &'a EngineGuardProgram,
    /// The OS account that the command runs as.
    pub account: &'a EngineOsAccount,
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// The command's working folder.
    pub workdir: PathBuf,
    /// The file that the supervisor process keeps locked while it runs.
    pub lock: Option<PathBuf>,
    /// The cgroup that the command joins.
    pub cgroup: Option<PathBuf>,
    /// The lease deadline. Unless it is renewed, the supervisor then freezes the command, and kills it after a grace period.
    pub lease: Option<LeaseDeadline>,
    /// Where the output of the command goes.
    pub output: File,
    /// The root file system and bind mounts with which the supervised command runs.
    pub view: EngineMountSpec,
}

impl GuardedCommand<'_> {
    /// Starts the supervisor process and its command. Must be called within a tokio runtime.
    pub async fn spawn(self) -> io::Result<EngineSupervisorProcess> {
        self.account.adopt(&self.workdir)?;
        let sockets = socket_base(self.account);
        let sandbox = self
            .account
            .confinement()
            .map(|of| of.sandbox(&self.workdir, &self.view, &sockets));
        let args = EngineGuardArgs {
            sandbox: sandbox.transpose()?,
            account: self.account.of(&self.workdir).ids(),
            lock: self.lock,
            cgroup: self.cgroup,
            workdir: Some(self.workdir),
            lease_ns: self.lease.map(LeaseDeadline::boottime_ns),
            view: Some(self.view),
            unwatched: false,
            command: self.command,
        };
        let (theirs, ours) = nix::unistd::pipe2(OFlag::O_CLOEXEC)?;
        fcntl(&ours, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let mut command = tokio::process::Command::new(&self.guard.program);
        command
            .args(&self.guard.args)
            .args(args.to_args())
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .env("LC_ALL", "C")
            .env("HOME", "/nonexistent")
            .stdin(Stdio::from(theirs))
            .stdout(Stdio::piped())
            .stderr(Stdio::from(self.output));
        let mut child = command.spawn()?;
        drop(command);
        let mut line = String::new();
        if let Some(stdout) = child.stdout.take() {
            BufReader::new(stdout).read_line(&mut line).await?;
        }
        let engine_pid = line
            .trim()
            .strip_prefix("pid ")
            .and_then(|pid| pid.parse().ok());
        Ok(EngineSupervisorProcess {
            child,
            pipe: EngineGuardPipe(ours),
            engine_pid,
        })
    }
}

/// A running supervisor process (guard). Dropping this closes its pipe, which kills the supervised processes.
#[derive(Debug)]
pub struct EngineSupervisorProcess {
    child: Child,
    /// The pipe that carries the node's commands to the engine's supervisor process.
    pub(crate) pipe: EngineGuardPipe,
    /// The PID of the engine's main process. `None` if it did not start; its supervisor's exit status then says why.
    pub(crate) engine_pid: Option<u32>,
}

impl EngineSupervisorProcess {
    /// Splits the handle of an engine's supervisor process into a waiter for its exit, and the command pipe that keeps it alive.
    pub(crate) fn split(self) -> (GuardExitWaiter, EngineGuardPipe) {
        (GuardExitWaiter(self.child), self.pipe)
    }

    /// Waits until the supervisor and all its descendant processes have exited. Dropping the future kills them.
    pub async fn wait(self) -> GuardedEngineExit {
        let (mut wait, pipe) = self.split();
        let exit = wait.wait().await;
        drop(pipe);
        exit
    }
}

/// A handle for awaiting the exit of an engine's supervisor process.
#[derive(Debug)]
pub(crate) struct GuardExitWaiter(Child);

impl GuardExitWaiter {
    /// Waits until the supervisor and all its descendant processes have exited.
    pub(crate) async fn wait(&mut self) -> GuardedEngineExit {
        match self.0.wait().await {
            Ok(status) => match status.code() {
                Some(code) => GuardedEngineExit::from_code(u8::try_from(code).unwrap_or(u8::MAX)),
                None => GuardedEngineExit::GuardLost,
            },
            Err(_) => GuardedEngineExit::GuardLost,
        }
    }
}

/// The node's end of the command pipe to an engine's supervisor process.
#[derive(Debug)]
pub(crate) struct EngineGuardPipe(OwnedFd);

impl EngineGuardPipe {
    /// Sends the engine's supervisor a new lease deadline. Never blocks: false if the supervisor is gone, or does not read its
    /// pipe.
    pub(crate) fn set_lease(&self, lease: Option<LeaseDeadline>) -> bool {
        self.send(NodeToGuardMessage::Lease(
            lease.map(LeaseDeadline::boottime_ns),
        ))
    }

    /// Sends a signal to the engine's first process. Never blocks.
    pub(crate) fn signal(&self, signal: Signal) -> bool {
        self.send(NodeToGuardMessage::Signal(signal))
    }

    /// Kills the engine's whole process tree. Never blocks.
    pub(crate) fn kill(&self) -> bool {
        self.send(NodeToGuardMessage::Kill)
    }

    /// Writes one command to the pipe of the engine's supervisor. The write is atomic, since a line is shorter than `PIPE_BUF`.
    fn send(&self, command: NodeToGuardMessage) -> bool {
        nix::unistd::write(&self.0, command.to_line().as_bytes()).is_ok()
    }
}

/// Why an engine's supervisor process exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GuardedEngineExit {
    /// The supervised command exited by itself with this exit status.
    Ended(u8),
    /// The supervised command was ended by this signal, which its supervisor did not send.
    Signaled(u8),
    /// The engine's lease deadline passed without a renewal.
    LeaseLapsed,
    /// The node closed its command pipe to the engine's supervisor process.
    NodeGone,
    /// The supervised command could not be started; the supervisor's output says why.
    NotStarted,
    /// Another supervisor process holds the lock on the engine's folder.
    Locked,
    /// Killed at the node's request.
    Killed,
    /// The engine's supervisor process was itself killed, so engine processes may remain.
    GuardLost,
}

impl GuardedEngineExit {
    fn from_code(code: u8) -> GuardedEngineExit {
        match code {
            EXIT_LEASE_LAPSED => GuardedEngineExit::LeaseLapsed,
            EXIT_NODE_GONE => GuardedEngineExit::NodeGone,
            EXIT_NOT_STARTED => GuardedEngineExit::NotStarted,
            EXIT_LOCKED => GuardedEngineExit::Locked,
            EXIT_KILLED => GuardedEngineExit::Killed,
            129..=192 => GuardedEngineExit::Signaled(code - 128),
            code => GuardedEngineExit::Ended(code),
        }
    }
}

impl std::fmt::Display for GuardedEngineExit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            GuardedEngineExit::Ended(code) => write!(f, "exit status {code}"),
            GuardedEngineExit::Signaled(number) => write!(f, "signal {number}"),
            GuardedEngineExit::LeaseLapsed => f.write_str("its lease expired"),
            GuardedEngineExit::NodeGone => f.write_str("its node went away"),
            GuardedEngineExit::NotStarted => f.write_str("it could not be started"),
            GuardedEngineExit::Locked => f.write_str("its folder is locked by another process"),
            GuardedEngineExit::Killed => f.write_str("killed on request"),
            GuardedEngineExit::GuardLost => f.write_str("its guard was killed"),
        }
    }
}
