//! Mounts and unmounts a volume's file system through FUSE.

use std::fs::OpenOptions;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fuser::{BackgroundSession, Config, MountOption, Session, SessionACL};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, umount2};
use nix::sys::statvfs::statvfs;
use nix::unistd::geteuid;

use super::kernel_features::REQUEST_BYTES_MAX;
use super::mount_support::{DEVICE, MountUnsupportedReason, supported};
use super::options::MountOptions;
use super::serve::FuseServer;
use super::unmount_on_kill::{UnmountOnExitHelper, lock_out_janitors};
use crate::error::FsError;
use crate::filesystem::FileSystem;

/// A counter that gives each FUSE mount of this process a unique number.
static MOUNTS: AtomicU64 = AtomicU64::new(0);

/// Why a file system cannot be mounted or unmounted.
#[derive(Debug, thiserror::Error)]
pub enum MountError {
    /// This machine does not allow FUSE mounts.
    #[error(transparent)]
    Unsupported(#[from] MountUnsupportedReason),
    /// A process has a file open, or its working folder, in the mount.
    #[error("{0} is in use")]
    Busy(PathBuf),
    /// The kernel refused to mount or unmount at this path.
    #[error("{0}: {1}")]
    Refused(PathBuf, io::Error),
    /// The file system was unmounted, but its final sync failed, so the last writes may not be durable.
    #[error("after unmounting: {0}")]
    LastSync(FsError),
}

/// A mounted file system. Dropping it unmounts lazily, without waiting for open files.
pub struct MountedFileSystem {
    mountpoint: PathBuf,
    /// The mount's unique source name in `/proc/self/mountinfo`.
    source: String,
    file_system: Arc<FileSystem>,
    session: Option<BackgroundSession>,
    _janitor: UnmountOnExitHelper,
}

/// Mounts a file system. A dead mount at the mount point is removed first.
///
/// # Errors
/// When the machine does not allow mounts, or the mount point is not a folder.
pub fn mount(
    file_system: Arc<FileSystem>,
    mountpoint: &Path,
    options: &MountOptions,
) -> Result<MountedFileSystem, MountError> {
    supported()?;
    let refused = |error| MountError::Refused(mountpoint.to_owned(), error);
    let _locked = lock_out_janitors(mountpoint).map_err(refused)?;
    remove_dead_mount(mountpoint).map_err(refused)?;
    let mountpoint = mountpoint.canonicalize().map_err(refused)?;
    let server = FuseServer::new(file_system.clone(), options);
    let number = MOUNTS.fetch_add(1, Ordering::Relaxed);
    // Allow only characters that `mountinfo` does not escape, so that the name can be found there.
    let plain = |c: char| c.is_ascii_alphanumeric() || "-._/".contains(c);
    let name = options.name.replace(|c| !plain(c), "-");
    let source = format!("{name}:{}.{number}", std::process::id());
    let config = config(options, &source, file_system.is_read_only());
    let janitor = UnmountOnExitHelper::start(&mountpoint, &source).map_err(refused)?;
    let session = if geteuid().is_root() {
        mount_as_root(server, &mountpoint, &source, &config)
    } else {
        fuser::spawn_mount(server, &mountpoint, &config)
    };
    let session = session.map_err(refused)?;
    read_further_ahead(&source);
    Ok(MountedFileSystem {
        source,
        mountpoint,
        file_system,
        session: Some(session),
        _janitor: janitor,
    })
}

fn config(options: &MountOptions, source: &str, read_only: bool) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(source.to_owned()),
        MountOption::Subtype("quorate".to_owned()),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
        MountOption::NoDev,
        MountOption::NoSuid,
    ];
    if read_only {
        config.mount_options.push(MountOption::RO);
    }
    config.acl = match geteuid().is_root() {
        true => SessionACL::All,
        false => SessionACL::Owner,
    };
    config.n_threads = Some(options.threads.max(1));
    // Share one FUSE descriptor among the threads. With one for each, the kernel never learns that we ignore interrupt requests,
    // and sends one for each signal.
    config.clone_fd = false;
    config
}

/// Mounts directly, instead of through the `fuser` crate. That crate unmounts by path on drop, even if another mount has taken the
/// path by then.
fn mount_as_root(
    server: FuseServer,
    mountpoint: &Path,
    source: &str,
    config: &Config,
) -> io::Result<BackgroundSession> {
    let device = OpenOptions::new().read(true).write(true).open(DEVICE)?;
    let read_only = server.is_read_only();
    let how = format!(
        "fd={},rootmode=40000,user_id=0,group_id=0,default_permissions,allow_other",
        device.as_raw_fd()
    );
    let mut flags = MsFlags::MS_NOATIME | MsFlags::MS_NODEV | MsFlags::MS_NOSUID;
    if read_only {
        flags |= MsFlags::MS_RDONLY;
    }
    let kind = Some("fuse.quorate");
    nix::mount::mount(Some(source), mountpoint, kind, flags, Some(how.as_str()))?;
    Session::from_fd(server, device.into(), config.acl, config.clone())
        .and_then(Session::spawn)
        .inspect_err(|_| {
            // Report the original error. If this cleanup fails too, the next mount attempt removes the mount.
            let _ = detach(mountpoint);
        })
}

/// Removes the stale FUSE mount that a dead process left at this mount point.
fn remove_dead_mount(mountpoint: &Path) -> io::Result<()> {
    loop {
        // Probe with `statvfs`: the kernel may answer `stat` from its cache, even for a dead mount.
        match statvfs(mountpoint) {
            Err(Errno::ENOTCONN) => detach(mountpoint)?,
            Err(error) => return Err(error.into()),
            Ok(_) => return Ok(()),
        }
    }
}

/// Raises the kernel's read-ahead for this mount to the maximum FUSE request size; the default is an eighth of that. Does nothing
/// where `/sys` is read-only, as in many containers.
fn read_further_ahead(source: &str) {
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let ours = |line: &&str| {
        let source_of = line
            .split_once(" - ")
            .and_then(|(_, of)| of.split(' ').nth(1));
        source_of == Some(source)
    };
    if let Some(device) = mounts
        .lines()
        .find(ours)
        .and_then(|line| line.split(' ').nth(2))
    {
        let limit = format!("/sys/class/bdi/{device}/read_ahead_kb");
        let _ = std::fs::write(limit, (REQUEST_BYTES_MAX / 1024).to_string());
    }
}

/// Whether the mount with this source name exists, and no other mount covers it.
fn is_on_top(source: &str) -> bool {
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mounts = mounts.lines().rev().filter_map(|line| {
        let (place, source) = line.split_once(" - ")?;
        Some((place.split(' ').nth(4)?, source.split(' ').nth(1)?))
    });
    let mounts: Vec<(&str, &str)> = mounts.collect();
    let ours = mounts.iter().find(|(_, of)| *of == source);
    ours.is_some_and(|ours| mounts.iter().find(|(at, _)| *at == ours.0) == Some(ours))
}

/// Unmounts whatever is at a mount point, such as the stale mount of a killed process. Finding nothing is no error.
pub fn force_unmount(mountpoint: &Path) {
    let _ = detach(mountpoint);
}

/// Unmounts all volumes below a folder, after their processes were killed.
///
/// # Errors
/// When the kernel refuses.
pub fn force_unmount_below(folder: &Path) -> io::Result<()> {
    let folder = folder.canonicalize()?;
    let mounts = std::fs::read("/proc/self/mountinfo")?;
    for line in String::from_utf8_lossy(&mounts).lines() {
        let Some((mount, _)) = line.split_once(" - fuse.quorate ") else {
            continue;
        };
        let place = PathBuf::from(
            mount
                .split(' ')
                .nth(4)
                .unwrap_or_default()
                .replace("\\040", " "),
        );
        if place.starts_with(&folder) {
            detach(&place)?;
        }
    }
    Ok(())
}

/// Unmounts lazily: the mount is detached at once, and ends with its last user.
fn detach(mountpoint: &Path) -> io::Result<()> {
    if geteuid().is_root() {
        return Ok(umount2(mountpoint, MntFlags::MNT_DETACH)?);
    }
    fusermount("-uz", mountpoint)
}

/// Unmounts for a user other than root. A mount that is in use gives `EBUSY`, as it does for root.
fn fusermount(flags: &str, mountpoint: &Path) -> io::Result<()> {
    let mut command = Command::new("fusermount3");
    command.env("LC_ALL", "C").args([flags, "--"]);
    let output = command.arg(mountpoint).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(())
    } else if said.contains(Errno::EBUSY.desc()) {
        Err(Errno::EBUSY.into())
    } else {
        Err(io::Error::other(format!("fusermount3 {flags}: {said}")))
    }
}

impl MountedFileSystem {
    /// Where it is mounted.
    #[must_use]
    pub fn mountpoint(&self) -> &Path {
        &self.mountpoint
    }

    /// The mounted file system.
    #[must_use]
    pub fn file_system(&self) -> &Arc<FileSystem> {
        &self.file_system
    }

    /// Unmounts and syncs. When somebody uses a file nothing happens: it can be tried again.
    ///
    /// # Errors
    /// When somebody uses a file, the kernel refuses, or the last sync fails.
    pub fn unmount(&mut self) -> Result<(), MountError> {
        if self.session.is_some() {
            let flags = MntFlags::empty();
            let place = self.mountpoint.clone();
            let gone = match geteuid().is_root() {
                true => umount2(&self.mountpoint, flags).map_err(io::Error::from),
                false => fusermount("-u", &self.mountpoint),
            };
            match gone {
                Ok(()) => {}
                Err(error) => match error.raw_os_error().map(Errno::from_raw) {
                    // Another process has already unmounted the file system.
                    Some(Errno::EINVAL | Errno::ENOENT) => {}
                    Some(Errno::EBUSY) => return Err(MountError::Busy(place)),
                    _ => return Err(MountError::Refused(place, error)),
                },
            }
            let session = self.session.take().expect("it was found");
            let ended = session.join();
            ended.map_err(|error| MountError::Refused(self.mountpoint.clone(), error))?;
        }
        self.file_system.sync_all().map_err(MountError::LastSync)
    }

    /// Unmounts lazily, without waiting. Open files stay usable until the process ends.
    ///
    /// # Errors
    /// When the kernel refuses.
    pub fn detach(mut self) -> Result<(), MountError> {
        self.detach_now()
            .map_err(|error| MountError::Refused(self.mountpoint.clone(), error))
    }

    fn detach_now(&mut self) -> io::Result<()> {
        let Some(session) = self.session.take() else {
            return Ok(());
        };
        // Unmount only our own mount: if it has died, another may have taken the mount point.
        let ours = is_on_top(&self.source);
        let gone = if ours {
            detach(&self.mountpoint)
        } else {
            Ok(())
        };
        drop(session);
        gone
    }
}

impl Drop for MountedFileSystem {
    fn drop(&mut self) {
        // There is no caller to report to, and the next mount removes a leftover one.
        let _ = self.detach_now();
    }
}
