//! Starts the engine as a child of its supervisor process (guard).
#![allow(unsafe_code)]

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;

use super::args::EngineGuardArgs;
use crate::confine::Sandbox;

/// Starts the engine as a child that dies with this supervisor process, and is in the cgroup from its first instruction. Its output
/// goes to the supervisor's stderr.
pub(super) fn spawn_engine(args: &EngineGuardArgs, group: Option<OwnedFd>) -> io::Result<Pid> {
    let (program, rest) = args
        .command
        .split_first()
        .ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
    let guard = nix::unistd::getpid();
    let mut command = Command::new(program);
    command.args(rest).stdin(Stdio::null()).stdout(io::stderr());
    if let Some(dir) = &args.workdir {
        command.current_dir(dir);
    }
    let sandbox = args.sandbox.as_ref();
    if let Some(home) = sandbox
        .filter(|sandbox| !sandbox.mechanisms.mounts)
        .and_then(|sandbox| sandbox.own.first())
    {
        // Without a mount namespace the engine has no private `/tmp`, and may not use the host's.
        command.env("TMPDIR", home);
    }
    let mut restriction = sandbox.map(Sandbox::restriction).transpose()?;
    let prepare = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // If the supervisor died before the parent-death signal was set, that signal never comes. So check that it is still the
        // parent.
        if nix::unistd::getppid() != guard {
            return Err(io::Error::from(io::ErrorKind::BrokenPipe));
        }
        if let Some(group) = &group {
            nix::unistd::write(group, b"0")?;
        }
        // Unblock all signals: the supervisor blocks some, and a signal mask survives exec.
        SigSet::empty().thread_set_mask()?;
        restriction.take().map_or(Ok(()), |restrict| restrict())
    };
    // SAFETY: between fork and exec `prepare` makes system calls on values that it owns, and frees them. The forking process has
    // one thread, so the allocator finds no lock held.
    unsafe {
        command.pre_exec(prepare);
    }
    let child = command.spawn()?;
    let pid = i32::try_from(child.id()).map_err(io::Error::other)?;
    Ok(Pid::from_raw(pid))
}
