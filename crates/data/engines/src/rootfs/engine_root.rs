//! A database engine's unpacked root file system (engine root), as a node accesses it from outside.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{Dir, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;

use super::EngineMountSpec;
use super::cpu_architecture::CpuArchitecture;
use crate::error::EngineError;
use crate::guard::EngineGuardProgram;
use crate::os_account::EngineOsAccount;
use crate::version_output::output_of;

/// Maximum attempts to open a path while openat2 reports a concurrent mount or rename.
const OPEN_TRIES: u32 = 100;

/// An unpacked root file system that contains an engine, with the account and supervisor program to run it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineRootfs {
    folder: PathBuf,
    account: EngineOsAccount,
    guard: EngineGuardProgram,
}

impl EngineRootfs {
    /// Describes the unpacked root file system in `folder`, an absolute path. Its executables run as `account`. Does no I/O.
    #[must_use]
    pub fn new(
        folder: PathBuf,
        account: EngineOsAccount,
        guard: EngineGuardProgram,
    ) -> EngineRootfs {
        EngineRootfs {
            folder,
            account,
            guard,
        }
    }

    /// The folder of the unpacked root file system.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether a path inside the engine's unpacked root file system is a file. Symlinks resolve within that root, and never escape
    /// it.
    pub(crate) fn is_file(&self, inside: &Path) -> bool {
        let poll = || {
            let Some(file) = self.find(inside, OFlags::PATH)? else {
                return Ok(false);
            };
            Ok(File::from(file).metadata()?.is_file())
        };
        self.or_default_logged(inside, poll())
    }

    /// The sorted names in a folder of the engine's unpacked root file system; empty if the folder is missing.
    pub fn names(&self, inside: &Path) -> Vec<OsString> {
        let poll = || {
            let Some(folder) = self.find(inside, OFlags::RDONLY | OFlags::DIRECTORY)? else {
                return Ok(Vec::new());
            };
            let mut names = Vec::new();
            for entry in Dir::read_from(&folder)? {
                let name = entry?.file_name().to_bytes().to_vec();
                if name != b"." && name != b".." {
                    names.push(OsString::from_vec(name));
                }
            }
            names.sort();
            Ok(names)
        };
        self.or_default_logged(inside, poll())
    }

    /// Returns the result's value, or logs the error and returns the default.
    fn or_default_logged<T: Default>(&self, inside: &Path, found: io::Result<T>) -> T {
        found.unwrap_or_else(|error| {
            let root = self.folder.display();
            tracing::error!(%error, "{} in the root {root} cannot be inspected", inside.display());
            T::default()
        })
    }

    /// Reads a whole file, given by its path inside the engine's unpacked root file system.
    pub(crate) fn read(&self, inside: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::from(self.open(inside, OFlags::RDONLY)?).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Opens a path inside the engine's unpacked root file system. None if it does not exist.
    fn find(&self, inside: &Path, flags: OFlags) -> io::Result<Option<OwnedFd>> {
        match self.open(inside, flags) {
            Ok(found) => Ok(Some(found)),
            Err(error) => match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Ok(None),
                _ => Err(error),
            },
        }
    }

    fn open(&self, inside: &Path, flags: OFlags) -> io::Result<OwnedFd> {
        let root = File::open(&self.folder)?;
        let flags = flags | OFlags::CLOEXEC;
        let mut tries = 0;
        loop {
            tries += 1;
            match openat2(&root, inside, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                // Retry: a concurrent mount or rename kept the kernel from resolving the path safely (openat2(2)).
                Err(Errno::AGAIN) if tries < OPEN_TRIES => {}
                opened => return Ok(opened?),
            }
        }
    }

    /// Describes the mounts of a process that runs in this unpacked root file system, with these host folders bind-mounted.
    pub(crate) fn view(&self, visible: Vec<PathBuf>) -> EngineMountSpec {
        EngineMountSpec {
            root: self.folder.clone(),
            visible,
            programs: Vec::new(),
            signals_server: false,
            is_offline: false,
            beside: None,
        }
    }

    /// Canonicalizes a path within the engine's unpacked root file system.
    pub(crate) fn resolve(&self, inside: &Path) -> io::Result<PathBuf> {
        let found = self.open(inside, OFlags::PATH)?;
        let found = fs::read_link(format!("/proc/self/fd/{}", found.as_raw_fd()))?;
        let folder = fs::canonicalize(&self.folder)?;
        let inside = found.strip_prefix(folder).map_err(io::Error::other)?;
        Ok(Path::new("/").join(inside))
    }

    /// Builds a command that runs an executable inside this unpacked root file system, to capture its output.
    pub(crate) fn command(&self, program: &Path, args: &[&str], visible: Vec<PathBuf>) -> Command {
        let args = args.iter().map(OsString::from);
        let command = [program.into()].into_iter().chain(args).collect();
        self.guard
            .run_inside(&self.account, self.view(visible), command)
    }

    /// Checks that a server executable in this unpacked root file system can run on this host.
    ///
    /// # Errors
    /// [`EngineError::Root`] names the cause: another CPU architecture, a missing library, or a missing permission;
    /// [`EngineError::Io`].
    pub fn check_program(&self, program: &Path) -> Result<(), EngineError> {
        self.check_processor(program)?;
        match output_of(&mut self.command(program, &["--version"], Vec::new())) {
            Ok(_) => Ok(()),
            Err(error) => Err(self.refuse(format!("{} cannot be run: {error}", program.display()))),
        }
    }

    fn check_processor(&self, program: &Path) -> Result<(), EngineError> {
        let read = |file: &mut File| {
            let mut start = [0; CpuArchitecture::BYTES];
            file.read_exact(&mut start).map(|()| start)
        };
        let failed = || {
            EngineError::io(format!(
                "read {} in {}",
                program.display(),
                self.folder.display()
            ))
        };
        let mut theirs = File::from(self.open(program, OFlags::RDONLY).map_err(failed())?);
        let theirs = CpuArchitecture::of(&read(&mut theirs).map_err(failed())?);
        let own = File::open("/proc/self/exe").and_then(|mut own| read(&mut own));
        let own = CpuArchitecture::of(&own.map_err(EngineError::io("read this program"))?);
        if theirs == own {
            return Ok(());
        }
        Err(self.refuse(format!(
            "{} is for {theirs}, and this host has {own}",
            program.display()
        )))
    }

    /// Rejects an unpacked root file system with musl. That C library accepts any locale but sorts by byte, so the data's indexes
    /// would be wrong on any other installation.
    ///
    /// # Errors
    /// [`EngineError::Root`].
    pub fn check_locales(&self) -> Result<(), EngineError> {
        let libraries = self.names(Path::new("/lib"));
        let is_musl = |name: &OsString| name.as_encoded_bytes().starts_with(b"ld-musl-");
        if !libraries.iter().any(is_musl) {
            return Ok(());
        }
        let why = "its C library is musl, which has no locales: use a Debian-based image, whose name does not end in `-alpine`";
        Err(self.refuse(why.to_owned()))
    }

    /// Builds the error for an unpacked root file system whose engine is unusable.
    pub fn refuse(&self, why: String) -> EngineError {
        EngineError::Root {
            root: self.folder.clone(),
            why,
        }
    }
}
