//! The lifecycle of an engine's supervisor process (guard): prepare, start the engine, supervise it, kill it, and report why.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{self, ExitCode};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal as Unix, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::unistd::{Gid, Pid, Uid, setgroups, setresgid, setresuid, setsid};

use super::args::{EngineGuardArgs, PROBE};
use super::commands::{GuardCommandReader, NodeToGuardMessage};
use super::process_tree::{self, ProcessExit};
use super::spawn::spawn_engine;
use super::{EXIT_KILLED, EXIT_LEASE_LAPSED, EXIT_LOCKED, EXIT_NODE_GONE, EXIT_NOT_STARTED};
use crate::confine::SandboxMechanisms;
use crate::lease_deadline::LeaseDeadline;
use crate::{os_account, rootfs};

/// How long an engine stays frozen after its lease expires, before it is killed. A renewal that was only late then costs no crash
/// recovery.
const FROZEN_MAX_NS: u64 = 5_000_000_000;

/// Runs an engine's supervisor process (guard). `args` follow the word `guard` on the command line. Returns once all descendant
/// processes are gone. The exit code is the engine's (128 plus the signal's number, if a signal ended it), or one of the `EXIT_`
/// constants.
///
/// Must be called before the process starts a second thread: signals are blocked for this thread only, and the engine's
/// parent-death signal is tied to it.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut args = args.into_iter().peekable();
    if args.next_if(|first| first == PROBE).is_some() {
        return match serde_json::to_writer(io::stdout(), &SandboxMechanisms::try_all()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => refuse(&error.to_string()),
        };
    }
    let args = match EngineGuardArgs::parse(args) {
        Ok(args) => args,
        Err(why) => return refuse(&why),
    };
    if args.unwatched {
        return refuse(&run_in_place(&args).to_string());
    }
    match EngineGuardState::start(&args) {
        Ok(guard) => ExitCode::from(guard.watch()),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => ExitCode::from(EXIT_LOCKED),
        Err(error) => refuse(&error.to_string()),
    }
}

fn refuse(why: &str) -> ExitCode {
    let _ = writeln!(io::stderr(), "quorate guard: {why}");
    ExitCode::from(EXIT_NOT_STARTED)
}

/// Execs the command; returns only on failure.
fn run_in_place(args: &EngineGuardArgs) -> io::Error {
    let Some((program, rest)) = args.command.split_first() else {
        return io::Error::from(io::ErrorKind::InvalidInput);
    };
    let ready = enter_namespaces(args).and_then(|()| become_account(args));
    match ready {
        Ok(()) => process::Command::new(program).args(rest).exec(),
        Err(error) => error,
    }
}

/// Enters the root file system and the namespaces that the engine is to run in.
fn enter_namespaces(args: &EngineGuardArgs) -> io::Result<()> {
    let sandbox = args.sandbox.as_ref();
    let mechanisms = sandbox
        .map(|sandbox| sandbox.mechanisms)
        .unwrap_or_default();
    if let Some((uid, gid)) = args
        .account
        .filter(|_| mechanisms.accounts && !mechanisms.mounts)
    {
        os_account::register(uid, gid).map_err(io::Error::other)?;
    }
    if let Some(view) = &args.view {
        rootfs::enter(view, args.account, sandbox.filter(|_| mechanisms.mounts))?;
    }
    if mechanisms.ipc {
        unshare(CloneFlags::CLONE_NEWIPC)?;
    }
    Ok(())
}

fn become_account(args: &EngineGuardArgs) -> io::Result<()> {
    if let Some((uid, gid)) = args.account {
        let uid = Uid::from_raw(uid);
        let gid = Gid::from_raw(gid);
        setgroups(&[gid])?;
        setresgid(gid, gid, gid)?;
        setresuid(uid, uid, uid)?;
    }
    Ok(())
}

/// The supervisor process's state while its engine runs.
struct EngineGuardState {
    engine: Pid,
    signals: SignalFd,
    timer: TimerFd,
    lease_ns: Option<u64>,
    is_frozen: bool,
    cgroup_kill: Option<OwnedFd>,
    reader: GuardCommandReader,
    _lock: Option<File>,
}

/// Why an engine's supervisor process stopped supervising it.
enum GuardKillReason {
    LeaseLapsed,
    NodeGone,
    Killed,
    Ended(ProcessExit),
}

impl EngineGuardState {
    fn start(args: &EngineGuardArgs) -> io::Result<EngineGuardState> {
        // Block these signals instead of ignoring them. Ctrl-C is for the node to handle: it stops its engines in order.
        let mut blocked = SigSet::empty();
        for signal in [
            Unix::SIGTERM,
            Unix::SIGINT,
            Unix::SIGHUP,
            Unix::SIGQUIT,
            Unix::SIGUSR1,
            Unix::SIGUSR2,
            Unix::SIGPIPE,
            Unix::SIGTSTP,
            Unix::SIGCHLD,
        ] {
            blocked.add(signal);
        }
        blocked.thread_block()?;
        let mut children = SigSet::empty();
        children.add(Unix::SIGCHLD);
        let signals =
            SignalFd::with_flags(&children, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
        // `setsid` fails only if this process already leads its own process group, which is enough.
        let _ = setsid();
        let _ = prctl::set_name(c"quorate-guard");
        prctl::set_child_subreaper(true)?;

        let lock = args.lock.as_deref().map(take_lock).transpose()?;
        // Open the cgroup before dropping privileges: write permission is checked at open time.
        let group = args
            .cgroup
            .as_deref()
            .and_then(|dir| open_for_write(&dir.join("cgroup.procs")));
        let cgroup_kill = args
            .cgroup
            .as_deref()
            .and_then(|dir| open_for_write(&dir.join("cgroup.kill")));
        // Enter the engine's root only after opening the lock file and the cgroup, which are not visible inside it.
        enter_namespaces(args)?;
        become_account(args)?;
        let timer = TimerFd::new(
            ClockId::CLOCK_BOOTTIME,
            TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK,
        )?;
        let guard = EngineGuardState {
            engine: spawn_engine(args, group)?,
            signals,
            timer,
            lease_ns: args.lease_ns,
            is_frozen: false,
            cgroup_kill,
            reader: GuardCommandReader::default(),
            _lock: lock,
        };

        let mut out = io::stdout();
        let _ = writeln!(out, "pid {}", guard.engine).and_then(|()| out.flush());
        Ok(guard)
    }

    /// Supervises the engine until it exits or must be killed, kills all remaining descendants, and returns the exit status.
    fn watch(mut self) -> u8 {
        let verdict = loop {
            if let Some(verdict) = self.enforce_lease().or_else(|| self.wait_once()) {
                break verdict;
            }
        };
        process_tree::kill_all(self.engine, self.cgroup_kill.as_ref());
        match verdict {
            GuardKillReason::LeaseLapsed => EXIT_LEASE_LAPSED,
            GuardKillReason::NodeGone => EXIT_NODE_GONE,
            GuardKillReason::Killed => EXIT_KILLED,
            GuardKillReason::Ended(ProcessExit::Status(code)) => {
                u8::try_from(code).unwrap_or(u8::MAX)
            }
            GuardKillReason::Ended(ProcessExit::Signal(signal)) => {
                128 + u8::try_from(signal as i32).unwrap_or(0)
            }
        }
    }

    /// Waits for one event of the supervisor's loop. The command pipe is checked before the lease timer, so a renewal that was
    /// written in time counts even if it is read late.
    fn wait_once(&mut self) -> Option<GuardKillReason> {
        let stdin = io::stdin();
        let mut events = [
            PollFd::new(stdin.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.signals.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.timer.as_fd(), PollFlags::POLLIN),
        ];
        let _ = poll(&mut events, PollTimeout::NONE);
        let ready = |event: &PollFd<'_>| event.any().unwrap_or(true);
        let pipe = ready(&events[0]);
        let children = ready(&events[1]);
        if pipe {
            let mut bytes = [0_u8; 1024];
            match nix::unistd::read(stdin.as_fd(), &mut bytes) {
                Ok(0) => return Some(GuardKillReason::NodeGone),
                Ok(count) => {
                    for command in self.reader.take(&bytes[..count]) {
                        match command {
                            NodeToGuardMessage::Lease(ns) => self.lease_ns = ns,
                            NodeToGuardMessage::Signal(signal) => {
                                let _ = kill(self.engine, signal.unix());
                            }
                            NodeToGuardMessage::Kill => return Some(GuardKillReason::Killed),
                        }
                    }
                }
                Err(nix::Error::EINTR | nix::Error::EAGAIN) => {}
                Err(_) => return Some(GuardKillReason::NodeGone),
            }
        }
        if children {
            while let Ok(Some(_)) = self.signals.read_signal() {}
            if let (Some(ended), _) = process_tree::reap(self.engine) {
                return Some(GuardKillReason::Ended(ended));
            }
        }
        None
    }

    /// Freezes the engine when its lease expires, thaws it on renewal, or ends supervision after the grace period. Arms the timer
    /// for the next deadline.
    fn enforce_lease(&mut self) -> Option<GuardKillReason> {
        let has_passed = |ns: &u64| LeaseDeadline::at_boottime_ns(*ns).has_passed();
        let kill_ns = self
            .lease_ns
            .filter(has_passed)
            .map(|ns| ns + FROZEN_MAX_NS);
        match kill_ns {
            Some(ns) if has_passed(&ns) => return Some(GuardKillReason::LeaseLapsed),
            // Send SIGSTOP again after every event: the event may be that someone else resumed the engine with SIGCONT.
            Some(_) => process_tree::signal_all(Unix::SIGSTOP),
            None if self.is_frozen => process_tree::signal_all(Unix::SIGCONT),
            None => {}
        }
        self.is_frozen = kill_ns.is_some();
        self.set_timer(kill_ns.or(self.lease_ns));
        None
    }

    fn set_timer(&self, at_ns: Option<u64>) {
        let _ = match at_ns {
            // Use at least 1 ns, because zero would disarm the timer. The deadline itself is checked after every event.
            Some(ns) => {
                let ns = i64::try_from(ns.max(1)).unwrap_or(i64::MAX);
                let at = TimeSpec::new(ns / 1_000_000_000, ns % 1_000_000_000);
                self.timer.set(
                    Expiration::OneShot(at),
                    TimerSetTimeFlags::TFD_TIMER_ABSTIME,
                )
            }
            None => self.timer.unset(),
        };
    }
}

fn take_lock(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
        .map_err(|error| io::Error::other(format!("open {}: {error}", path.display())))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => Err(io::Error::from(io::ErrorKind::WouldBlock)),
        Err(fs::TryLockError::Error(error)) => Err(error),
    }
}

fn open_for_write(path: &Path) -> Option<OwnedFd> {
    OpenOptions::new()
        .write(true)
        .open(path)
        .ok()
        .map(OwnedFd::from)
}
