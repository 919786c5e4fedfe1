//! Makes a root the file system of this process and of all that it starts.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{chdir, getegid, geteuid, pivot_root};

use super::skeleton::{Shown, Skeleton, bind, during, make_place, seal};
use super::{accounts, time_zones};

/// What every program finds at the same path as outside.
const ALWAYS: [&str; 4] = ["/dev", "/proc", "/sys", "/tmp"];
/// With these a server finds others by their names.
const NAMES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// Files that are made for the tree lie in this folder of it.
const MADE: &str = ".quorate";
/// The tree in memory holds nothing but folders, links and short files.
const TREE: &str = "mode=755,size=4m";

/// The root of the host's own file system.
pub(super) const HOST: &str = "/";

/// What a program sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct View {
    /// The root's folder; `/` for the host's own file system, of which all is shown.
    pub(crate) root: PathBuf,
    /// Folders of the host that are at the same paths there; those that do not exist are left out.
    pub(crate) shown: Vec<PathBuf>,
    /// Another root that is seen, too.
    pub(crate) beside: Option<Beside>,
}

/// A root that is seen in a folder, so that programs of two roots work together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Beside {
    /// The root's folder, or `/`.
    pub(crate) root: PathBuf,
    /// An empty folder of the host that is shown.
    pub(crate) at: PathBuf,
}

/// Takes this process into the root. `account` is whom the engine will run as, if not as this process. Only a process with one
/// thread can do so, and there is no way back.
///
/// # Errors
/// Those of the system, with what was being done; the process must end then.
pub(crate) fn enter(view: &View, account: Option<u32>) -> io::Result<()> {
    let own = geteuid();
    leave_host(own.is_root())?;
    // Unmounts of the host reach this tree, ours nobody.
    let flags = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)?;
    if view.root == Path::new(HOST) {
        return match &view.beside {
            Some(beside) => bind(&beside.root, &beside.at).and_then(|()| seal(&beside.at)),
            None => Ok(()),
        };
    }
    let image = OpenOptions::new()
        .read(true)
        .custom_flags((OFlag::O_PATH | OFlag::O_DIRECTORY).bits())
        .open(&view.root)
        .map_err(during("open", &view.root))?;
    let image = (
        PathBuf::from(format!("/proc/self/fd/{}", image.as_raw_fd())),
        image,
    );
    // The tree grows over the root's own folder: that is there, and nobody here needs it under this name any more.
    let base = view.root.as_path();
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("quorate"), base, Some("tmpfs"), flags, Some(TREE))
        .map_err(|e| during("mount a file system in memory over", base)(e.into()))?;
    let made = base.join(MADE);
    make_place(&made, true)?;
    let uids: Vec<u32> = [own.as_raw()].into_iter().chain(account).collect();
    accounts::write(&image.0, &made, &uids)?;
    let skeleton = Skeleton {
        base,
        image: &image.0,
    };
    let zones = time_zones::complete(&image.0, &made, &Path::new(HOST).join(MADE))?;
    let mut shown = all_shown(view, &made);
    shown.extend(zones.clone());
    skeleton.build(&shown)?;
    if let Some(zones) = zones {
        seal(&base.join(zones.at))?;
    }
    if let Some(beside) = &view.beside {
        let at = beside.at.strip_prefix(HOST).unwrap_or(&beside.at);
        seal(&base.join(at))?;
    }
    seal(base)?;
    chdir(base)?;
    // The old root comes to lie over the new one, and goes.
    pivot_root(".", ".").map_err(|e| during("change the root to", base)(e.into()))?;
    umount2(".", MntFlags::MNT_DETACH)?;
    Ok(chdir("/")?)
}

fn all_shown(view: &View, made: &Path) -> Vec<Shown> {
    let always = ALWAYS.iter().map(Path::new);
    let folders = always.chain(view.shown.iter().map(PathBuf::as_path));
    let folders = folders.filter(|path| path.is_dir()).map(Shown::folder);
    let names = NAMES.iter().filter(|path| Path::new(path).is_file());
    let names = names.map(|path| (path.trim_start_matches('/'), PathBuf::from(path)));
    let accounts = ["passwd", "group"].map(|name| (name, made.join(name)));
    let accounts = accounts.map(|(name, source)| (["etc/", name].concat(), source));
    let files = names
        .map(|(at, source)| (at.to_owned(), source))
        .chain(accounts);
    let files = files.map(|(at, source)| Shown {
        at: at.into(),
        source,
        is_folder: false,
    });
    let beside = view.beside.as_ref().map(|beside| Shown {
        source: beside.root.clone(),
        ..Shown::folder(&beside.at)
    });
    folders.chain(files).chain(beside).collect()
}

/// Gets mounts of its own, and where this is not root the right to make some: as the only user of a namespace of users, in
/// which it keeps its number.
fn leave_host(is_root: bool) -> io::Result<()> {
    if is_root {
        return unshare(CloneFlags::CLONE_NEWNS).map_err(|e| {
            refused(
                "root may not mount anything here; a container needs the capability SYS_ADMIN",
                e,
            )
        });
    }
    let (uid, gid) = (geteuid(), getegid());
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS).map_err(|e| {
        refused(
            "this host lets only root make user namespaces: run Quorate as root, or allow them (the settings \
             kernel.unprivileged_userns_clone and kernel.apparmor_restrict_unprivileged_userns, and user.max_user_namespaces)",
            e,
        )
    })?;
    // Without this the kernel takes no map of groups from somebody who is not root.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

fn refused(why: &str, error: nix::Error) -> io::Error {
    io::Error::new(io::Error::from(error).kind(), format!("{why} ({error})"))
}
