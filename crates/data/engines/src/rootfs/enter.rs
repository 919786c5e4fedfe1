//! Makes an engine root (unpacked image) the root file system of this process and of all that it starts.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{chdir, getegid, geteuid, pivot_root};

use super::host_mounts::{self, mount_memory, within};
use super::mount_tree::{BindMount, MountTreeBuilder, bind, during, make_place, make_read_only};
use super::{passwd_files, time_zones};
use crate::confine::Sandbox;

/// Host paths that are visible in every engine's root file system.
const ALWAYS: [&str; 2] = ["/proc", "/sys"];
/// Further host paths that an engine sees in its root file system if it runs without a sandbox.
const SCRATCH: [&str; 2] = ["/dev", "/tmp"];
/// The folder over which the sandbox's root file system is assembled for a host-installed engine. Every host has it, and no engine
/// needs it.
const BASE_ON_HOST: &str = "/dev/pts";
/// The files that name resolution needs.
const NAMES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// The folder for generated files in an engine's private root file system.
const MADE: &str = ".quorate";
/// Mount options of the tmpfs in which an engine's root file system is assembled. It holds only folders, links and short files.
const TREE: &str = "mode=755,size=4m";

/// The root of the host's own file system.
pub(super) const HOST: &str = "/";

/// The root file system and bind mounts with which an engine process runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineMountSpec {
    /// The folder that becomes the process's root file system; `/` for the host's own.
    pub(crate) root: PathBuf,
    /// Host folders that are bind-mounted at their original paths. Missing ones are skipped.
    pub(crate) visible: Vec<PathBuf>,
    /// The host's executables that must be runnable in the engine's mount namespace.
    pub(crate) programs: Vec<PathBuf>,
    /// Whether the sandboxed process must be able to signal a database server that runs under another supervisor process.
    pub signals_server: bool,
    /// Whether the sandboxed process may open no connection. It can still accept some.
    pub is_offline: bool,
    /// A second engine's root file system that the process also sees, as `pg_upgrade` needs.
    pub(crate) beside: Option<SecondaryRootfsMount>,
}

impl EngineMountSpec {
    /// Makes another installation's executables visible in this mount namespace. Their root file system is mounted at `at`, unless
    /// both share one.
    pub fn with(mut self, other: EngineMountSpec, at: &Path) -> EngineMountSpec {
        self.programs.extend(other.programs);
        self.beside = (self.root != other.root).then(|| SecondaryRootfsMount {
            root: other.root,
            at: at.to_path_buf(),
        });
        self
    }

    fn is_of_host(&self) -> bool {
        self.root == Path::new(HOST)
    }
}

/// A second root file system mounted at a folder, so that executables from two engines' container images can work together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SecondaryRootfsMount {
    /// The folder of the second root file system; `/` for the host's.
    pub(crate) root: PathBuf,
    /// The mount point: an empty host folder that is visible to the process.
    pub(crate) at: PathBuf,
}

/// Switches this process irreversibly to the root file system that `view` describes. The process must have only one thread.
/// `account` is the engine's user, if it differs from this process's. With a sandbox, only the sandbox's host paths stay visible.
///
/// # Errors
/// An OS error, with the operation that failed. The process must then exit.
pub(crate) fn enter(
    view: &EngineMountSpec,
    account: Option<(u32, u32)>,
    sandbox: Option<&Sandbox>,
) -> io::Result<()> {
    let sees_host = view.is_of_host() && sandbox.is_none();
    if sees_host && view.beside.is_none() {
        return Ok(());
    }
    leave_host(geteuid().is_root())?;
    // Make the mounts slaves: the host's unmounts propagate into this mount namespace, and ours do not propagate out.
    let flags = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)?;
    if let Some(beside) = view.beside.as_ref().filter(|_| sees_host) {
        return bind(&beside.root, &beside.at).and_then(|()| make_read_only(&beside.at));
    }
    let opened = OpenOptions::new()
        .read(true)
        .custom_flags((OFlag::O_PATH | OFlag::O_DIRECTORY).bits())
        .open(&view.root)
        .map_err(during("open", &view.root))?;
    let image = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
    // Assemble the new root file system over the unpacked container image's own folder. It is known to exist, and the image stays
    // reachable through the open descriptor.
    let base = if view.is_of_host() {
        Path::new(BASE_ON_HOST)
    } else {
        &view.root
    };
    mount_memory(base, TREE)?;
    let made = base.join(MADE);
    make_place(&made, true)?;
    let ids: Vec<_> = [(geteuid().as_raw(), getegid().as_raw())]
        .into_iter()
        .chain(account)
        .collect();
    passwd_files::write(&image, &made, &ids)?;
    let visible = bind_mounts(view, &made, sandbox)?;
    match sandbox.filter(|_| view.is_of_host()) {
        Some(sandbox) => lay_host(base, &visible, sandbox)?,
        None => lay_root(base, &image, visible)?,
    }
    let shared = sandbox.into_iter().flat_map(|sandbox| &sandbox.shared);
    for path in shared.chain(view.beside.as_ref().map(|beside| &beside.at)) {
        let place = within(base, path);
        if place.is_dir() {
            make_read_only(&place)?;
        }
    }
    make_read_only(base)?;
    chdir(base)?;
    // The old root is stacked over the new one, and then unmounted.
    pivot_root(".", ".").map_err(|e| during("change the root to", base)(e.into()))?;
    umount2(".", MntFlags::MNT_DETACH)?;
    Ok(chdir("/")?)
}

fn lay_host(base: &Path, visible: &[BindMount], sandbox: &Sandbox) -> io::Result<()> {
    let image = &base.join(MADE).join("empty");
    make_place(image, true)?;
    MountTreeBuilder { base, image }.build(visible)?;
    host_mounts::bind_read_only(base, &sandbox.programs)
}

fn lay_root(base: &Path, image: &Path, mut visible: Vec<BindMount>) -> io::Result<()> {
    let names = NAMES.iter().map(Path::new).filter(|path| path.is_file());
    visible.extend(names.map(|path| BindMount {
        is_folder: false,
        ..BindMount::folder(path)
    }));
    let zones = time_zones::complete(image, &base.join(MADE), &Path::new(HOST).join(MADE))?;
    visible.extend(zones.clone());
    MountTreeBuilder { base, image }.build(&visible)?;
    zones.map_or(Ok(()), |zones| make_read_only(&base.join(zones.at)))
}

fn bind_mounts(
    view: &EngineMountSpec,
    made: &Path,
    sandbox: Option<&Sandbox>,
) -> io::Result<Vec<BindMount>> {
    let folders = match sandbox {
        Some(sandbox) => [&sandbox.own[..], &sandbox.shared].concat(),
        None => [&view.visible[..], &SCRATCH.map(PathBuf::from)].concat(),
    };
    let folders = ALWAYS
        .iter()
        .map(Path::new)
        .chain(folders.iter().map(PathBuf::as_path));
    let mut visible: Vec<BindMount> = folders
        .filter(|path| path.is_dir())
        .map(BindMount::folder)
        .collect();
    visible.extend(["passwd", "group"].map(|name| BindMount {
        at: Path::new("etc").join(name),
        source: made.join(name),
        is_folder: false,
    }));
    if sandbox.is_some() {
        visible.extend(host_mounts::scratch(made)?);
    }
    if let Some(beside) = &view.beside {
        let mut source = beside.root.clone();
        if let Some(sandbox) = sandbox.filter(|_| source == Path::new(HOST)) {
            source = made.join("host");
            make_place(&source, true)?;
            host_mounts::bind_read_only(&source, &sandbox.programs)?;
        }
        visible.push(BindMount {
            source,
            ..BindMount::folder(&beside.at)
        });
    }
    Ok(visible)
}

/// Enters a new mount namespace. A non-root process gets the privilege to mount from a user namespace that maps only its own uid.
fn leave_host(is_root: bool) -> io::Result<()> {
    if is_root {
        return unshare(CloneFlags::CLONE_NEWNS).map_err(|e| {
            refused(
                "root may not mount anything here; a container needs the capability SYS_ADMIN",
                e,
            )
        });
    }
    let uid = geteuid();
    let gid = getegid();
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS).map_err(|e| {
        refused(
            "this host lets only root make user namespaces: run Quorate as root, or allow them (the settings \
             kernel.unprivileged_userns_clone and kernel.apparmor_restrict_unprivileged_userns, and user.max_user_namespaces)",
            e,
        )
    })?;
    // The kernel accepts a gid map from an unprivileged process only after `setgroups` is denied.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

fn refused(why: &str, error: nix::Error) -> io::Error {
    io::Error::new(io::Error::from(error).kind(), format!("{why} ({error})"))
}
