//! The command line of the guard, an engine's supervisor process. It is written and read by this crate alone.
//!
//! `guard [--account UID:GID] [--lock FILE] [--cgroup DIR] [--workdir DIR] [--lease NS]`
//! `[--root DIR [--show DIR]… [--beside DIR --at DIR]]`
//! `[--confine MEANS [--signals any] [--connect no] [--own DIR]… [--shared DIR]… [--programs PATH]…] [--watch no] -- PROGRAM ARG…`
//!
//! `guard --probe` prints the confinement mechanisms that work.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use crate::confine::Sandbox;
use crate::rootfs::{EngineMountSpec, SecondaryRootfsMount};

pub(super) const PROBE: &str = "--probe";

/// The command-line arguments of the guard, an engine's supervisor process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct EngineGuardArgs {
    /// User and group to become before the engine starts.
    pub(super) account: Option<(u32, u32)>,
    /// The file on which the engine's supervisor process holds an exclusive lock.
    pub(super) lock: Option<PathBuf>,
    /// The control group that the engine goes into.
    pub(super) cgroup: Option<PathBuf>,
    /// The engine's working folder.
    pub(super) workdir: Option<PathBuf>,
    /// The first lease deadline, as a `CLOCK_BOOTTIME` in nanoseconds.
    pub(super) lease_ns: Option<u64>,
    /// The engine's root file system and bind mounts; none if it sees the host's.
    pub(super) view: Option<EngineMountSpec>,
    /// The engine's sandbox; none if it is not confined.
    pub(super) sandbox: Option<Sandbox>,
    /// Whether the supervisor process replaces itself with the command (exec) instead of supervising it. This is for commands that
    /// only print something.
    pub(super) unwatched: bool,
    /// The engine's program and arguments.
    pub(super) command: Vec<OsString>,
}

impl EngineGuardArgs {
    /// Parses the arguments of the engine supervisor's command line, after the word `guard`.
    pub(super) fn parse(
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<EngineGuardArgs, String> {
        let mut parsed = EngineGuardArgs::default();
        let mut args = args.into_iter();
        while let Some(arg) = args.next() {
            if arg == "--" {
                parsed.command = args.by_ref().collect();
                break;
            }
            let name = arg.to_str().unwrap_or("?").to_owned();
            let value = args.next().ok_or_else(|| format!("{name} needs a value"))?;
            match name.as_str() {
                "--account" => parsed.account = Some(parse_account(&value)?),
                "--lock" => parsed.lock = Some(PathBuf::from(value)),
                "--cgroup" => parsed.cgroup = Some(PathBuf::from(value)),
                "--workdir" => parsed.workdir = Some(PathBuf::from(value)),
                "--lease" => parsed.lease_ns = Some(number(&value)?),
                "--root" => {
                    parsed.view = Some(EngineMountSpec {
                        root: PathBuf::from(value),
                        visible: Vec::new(),
                        programs: Vec::new(),
                        signals_server: false,
                        is_offline: false,
                        beside: None,
                    });
                }
                "--show" => match &mut parsed.view {
                    Some(view) => view.visible.push(PathBuf::from(value)),
                    None => return Err(String::from("--show needs a --root before it")),
                },
                "--beside" => match &mut parsed.view {
                    Some(view) => {
                        view.beside = Some(SecondaryRootfsMount {
                            root: PathBuf::from(value),
                            at: PathBuf::new(),
                        });
                    }
                    None => return Err(String::from("--beside needs a --root before it")),
                },
                "--at" => match parsed.view.as_mut().and_then(|view| view.beside.as_mut()) {
                    Some(beside) => beside.at = PathBuf::from(value),
                    None => return Err(String::from("--at needs a --beside before it")),
                },
                "--confine" => {
                    let mechanisms = serde_json::from_slice(value.as_encoded_bytes());
                    parsed.sandbox.get_or_insert_default().mechanisms =
                        mechanisms.map_err(|e| format!("--confine: {e}"))?;
                }
                "--own" => parsed
                    .sandbox
                    .get_or_insert_default()
                    .own
                    .push(value.into()),
                "--shared" => parsed
                    .sandbox
                    .get_or_insert_default()
                    .shared
                    .push(value.into()),
                "--programs" => parsed
                    .sandbox
                    .get_or_insert_default()
                    .programs
                    .push(value.into()),
                "--signals" if value == "any" => {
                    parsed.sandbox.get_or_insert_default().signals_outside = true
                }
                "--connect" if value == "no" => {
                    parsed.sandbox.get_or_insert_default().is_offline = true
                }
                "--watch" if value == "no" => parsed.unwatched = true,
                _ => return Err(format!("unknown option {name}")),
            }
        }
        if parsed.command.is_empty() {
            return Err(String::from("no command to guard"));
        }
        Ok(parsed)
    }

    /// The command line that [`EngineGuardArgs::parse`] reads.
    pub(super) fn to_args(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = Vec::new();
        let mut option = |name: &str, value: Option<OsString>| {
            if let Some(value) = value {
                args.push(name.into());
                args.push(value);
            }
        };
        option(
            "--account",
            self.account.map(|(u, g)| format!("{u}:{g}").into()),
        );
        option("--lock", self.lock.clone().map(Into::into));
        option("--cgroup", self.cgroup.clone().map(Into::into));
        option("--workdir", self.workdir.clone().map(Into::into));
        option("--lease", self.lease_ns.map(|ns| ns.to_string().into()));
        if let Some(view) = &self.view {
            option("--root", Some(view.root.clone().into()));
            for visible in &view.visible {
                option("--show", Some(visible.clone().into()));
            }
            if let Some(beside) = &view.beside {
                option("--beside", Some(beside.root.clone().into()));
                option("--at", Some(beside.at.clone().into()));
            }
        }
        if let Some(sandbox) = &self.sandbox {
            let mechanisms =
                serde_json::to_string(&sandbox.mechanisms).expect("mechanisms are plain data");
            option("--signals", sandbox.signals_outside.then(|| "any".into()));
            option("--connect", sandbox.is_offline.then(|| "no".into()));
            option("--confine", Some(mechanisms.into()));
            for (name, paths) in [
                ("--own", &sandbox.own),
                ("--shared", &sandbox.shared),
                ("--programs", &sandbox.programs),
            ] {
                for path in paths {
                    option(name, Some(path.into()));
                }
            }
        }
        option("--watch", self.unwatched.then(|| "no".into()));
        args.push("--".into());
        args.extend(self.command.iter().cloned());
        args
    }
}

fn parse_account(value: &OsStr) -> Result<(u32, u32), String> {
    value
        .to_str()
        .and_then(|text| text.split_once(':'))
        .and_then(|(uid, gid)| Some((uid.parse().ok()?, gid.parse().ok()?)))
        .ok_or_else(|| String::from("--account needs UID:GID"))
}

fn number(value: &OsStr) -> Result<u64, String> {
    let number = value.to_str().and_then(|text| text.parse().ok());
    number.ok_or_else(|| String::from("--lease needs nanoseconds"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guard_reads_what_the_node_writes() {
        let args = EngineGuardArgs {
            account: Some((107, 113)),
            lock: Some(PathBuf::from("/d/lock")),
            cgroup: None,
            workdir: Some(PathBuf::from("/d")),
            lease_ns: Some(7),
            view: Some(EngineMountSpec {
                root: PathBuf::from("/srv/trixie"),
                visible: vec![PathBuf::from("/d"), PathBuf::from("/run/d")],
                programs: Vec::new(),
                signals_server: false,
                is_offline: false,
                beside: Some(SecondaryRootfsMount {
                    root: PathBuf::from("/"),
                    at: PathBuf::from("/d/other"),
                }),
            }),
            sandbox: Some(Sandbox {
                mechanisms: crate::SandboxMechanisms {
                    landlock: 6,
                    ..Default::default()
                },
                signals_outside: true,
                is_offline: true,
                own: vec!["/d".into()],
                shared: vec!["/modules".into()],
                programs: vec!["/usr".into()],
            }),
            unwatched: true,
            command: vec!["/bin/sh".into(), "-c".into(), "--".into()],
        };
        assert_eq!(EngineGuardArgs::parse(args.to_args()), Ok(args));
    }

    #[test]
    fn a_guard_without_a_command_is_refused() {
        assert!(EngineGuardArgs::parse([OsString::from("--")]).is_err());
        assert!(EngineGuardArgs::parse([OsString::from("--mars"), OsString::from("1")]).is_err());
        assert!(
            EngineGuardArgs::parse([OsString::from("--account"), OsString::from("root")]).is_err()
        );
        assert!(
            EngineGuardArgs::parse(["--show", "/d", "--", "true"].map(OsString::from)).is_err()
        );
        assert!(EngineGuardArgs::parse(["--at", "/d", "--", "true"].map(OsString::from)).is_err());
    }
}
