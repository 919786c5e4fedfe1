//! Landlock's rules: which files an engine opens, which sockets it connects to, and which processes it signals.

use std::io;

use landlock::{
    ABI, Access, AccessFs, LandlockStatus, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr, RulesetError, RulesetStatus, Scope, make_bitflags, path_beneath_rules,
};

use super::{DEVICES, Sandbox};

/// The newest Landlock ABI whose permissions are used. An older kernel enforces those that it knows.
const NEWEST: ABI = ABI::V9;
/// The oldest usable Landlock ABI. Version 1 refuses every rename from one folder to another, which databases need.
const VERSION_MIN: u8 = 2;

fn deny_all(signals_outside: bool) -> Result<RulesetCreated, RulesetError> {
    let mut scopes = Scope::from_all(NEWEST);
    scopes.set(Scope::Signal, !signals_outside);
    Ruleset::default()
        .handle_access(AccessFs::from_all(NEWEST))?
        .scope(scopes)?
        .create()
}

/// Denies this process all file access. Returns the Landlock ABI version that enforced it, or 0.
pub(super) fn try_version() -> u8 {
    match deny_all(false)
        .and_then(RulesetCreated::restrict_self)
        .map(|status| status.landlock)
    {
        Ok(LandlockStatus::Available { effective_abi, .. })
            if effective_abi as u8 >= VERSION_MIN =>
        {
            effective_abi as u8
        }
        _ => 0,
    }
}

/// Builds a sandbox's Landlock ruleset. This process must already have entered the sandbox's mount namespace, if it has one.
pub(super) fn of(sandbox: &Sandbox) -> io::Result<RulesetCreated> {
    let read = AccessFs::from_read(NEWEST);
    // Engines may not create symlinks or FIFOs: the node also opens files in their folders, and would be redirected or blocked.
    let write = AccessFs::from_all(NEWEST)
        & !make_bitflags!(AccessFs::{MakeSym | MakeFifo | MakeChar | MakeBlock});
    let (readable, scratch): (&[&str], &[&str]) = match sandbox.mechanisms.mounts {
        true => (&["/"], &["/dev/shm", "/tmp"]),
        false => (&["/proc", "/sys"], &["/dev/shm"]),
    };
    let rules = || {
        deny_all(sandbox.signals_outside)?
            .add_rules(path_beneath_rules(readable, read))?
            .add_rules(path_beneath_rules(
                sandbox.programs.iter().chain(&sandbox.shared),
                read,
            ))?
            .add_rules(path_beneath_rules(scratch.iter().chain(&DEVICES), write))?
            .add_rules(path_beneath_rules(&sandbox.own, write))
    };
    rules().map_err(io::Error::other)
}

pub(super) fn apply(rules: RulesetCreated) -> io::Result<()> {
    match rules.restrict_self().map_err(io::Error::other)?.ruleset {
        RulesetStatus::NotEnforced => Err(nix::Error::ENOSYS.into()),
        RulesetStatus::PartiallyEnforced | RulesetStatus::FullyEnforced => Ok(()),
    }
}
