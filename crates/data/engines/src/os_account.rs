//! The unprivileged account that engines run as.
//!
//! PostgreSQL refuses to run as root. A node that runs as root gives its engines to a dedicated
//! account; a node that runs as an ordinary user runs them as itself. With a [`SandboxSettings`], root gives each member's
//! folder a user id of its own. The group stays the same: it lets engines pass through the node's folder.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use nix::unistd::{Gid, Uid, User};

use crate::confine::{SandboxMechanisms, SandboxSettings, user_ids};
use crate::durable_files;
use crate::error::EngineError;

/// The account used when the configuration names none.
pub const DEFAULT_ACCOUNT: &str = "quorate";

/// The folder of the user database. A process locks it while creating one of our accounts.
const USER_DATABASE_FOLDER: &str = "/etc";

const EXECUTE_OWNER: u32 = 0o100;
const EXECUTE_GROUP: u32 = 0o010;
const EXECUTE_OTHERS: u32 = 0o001;

/// The user and group that engines and their files belong to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineOsAccount {
    name: String,
    uid: u32,
    gid: u32,
    switches: bool,
    confinement: Option<Arc<SandboxSettings>>,
}

impl EngineOsAccount {
    /// The account for engines: as root, the account called `name` (`quorate` when `None`), made
    /// with `useradd` when it is missing; else the user that this process runs as.
    ///
    /// # Errors
    /// [`EngineError::Account`] when the account is missing and cannot be made, is root itself, or
    /// when the running user has no entry in the user database.
    pub fn resolve(name: Option<&str>) -> Result<EngineOsAccount, EngineError> {
        let uid = Uid::effective();
        if !uid.is_root() {
            let user = lookup(&uid.to_string(), || User::from_uid(uid))?;
            let user = user.ok_or_else(|| EngineError::Account {
                name: uid.to_string(),
                why: String::from(
                    "the user id that runs this program has no name (see /etc/passwd)",
                ),
            })?;
            return Ok(EngineOsAccount {
                name: user.name,
                uid: uid.as_raw(),
                gid: Gid::effective().as_raw(),
                switches: false,
                confinement: None,
            });
        }
        let name = name.unwrap_or(DEFAULT_ACCOUNT);
        let user = match lookup(name, || User::from_name(name))? {
            Some(user) => user,
            None => create(name, &[])?,
        };
        if user.uid.is_root() {
            return Err(EngineError::Account {
                name: name.to_owned(),
                why: String::from("it is root"),
            });
        }
        Ok(EngineOsAccount {
            name: user.name,
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
            switches: true,
            confinement: None,
        })
    }

    /// The account that root's engines would run as. Unlike [`EngineOsAccount::resolve`], this makes none: a missing one owns
    /// nothing and is in no group.
    ///
    /// # Errors
    /// [`EngineError::Account`] when the account is root itself, or the user database cannot be read.
    pub fn planned(name: &str) -> Result<EngineOsAccount, EngineError> {
        match lookup(name, || User::from_name(name))? {
            Some(_) => EngineOsAccount::resolve(Some(name)),
            None => Ok(EngineOsAccount {
                name: name.to_owned(),
                uid: u32::MAX,
                gid: u32::MAX,
                switches: true,
                confinement: None,
            }),
        }
    }

    /// Confines the account's engines. Returns the mechanisms that apply.
    pub fn confine(&mut self, mut confinement: SandboxSettings) -> SandboxMechanisms {
        let resource = EngineOsAccount {
            uid: user_ids::IDS.start,
            ..self.clone()
        };
        // Give each resource its own uid only if such uids can reach the node's folder. An ancestor folder may be open only to the
        // engines' shared account, which owns it.
        confinement.mechanisms.accounts &=
            self.switches && resource.can_reach(&confinement.node).is_ok();
        self.confinement.insert(Arc::new(confinement)).mechanisms
    }

    pub(crate) fn confinement(&self) -> Option<&SandboxSettings> {
        self.confinement.as_deref()
    }

    /// Whether each database or cache runs under an OS user id of its own.
    pub fn is_per_resource(&self) -> bool {
        self.confinement()
            .is_some_and(|confinement| confinement.mechanisms.accounts)
    }

    /// The OS account of the database member whose folder contains `path`; for other paths, this account.
    #[must_use]
    pub fn of(&self, path: &Path) -> EngineOsAccount {
        match self
            .home_of(path)
            .filter(|_| self.is_per_resource())
            .map(user_ids::id_of)
        {
            Some(uid) => EngineOsAccount {
                name: user_ids::name(uid),
                uid,
                ..self.clone()
            },
            None => self.clone(),
        }
    }

    fn home_of<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        self.confinement()?.home_of(path)
    }

    /// Changes the owner of the member folder that contains `path` to that member's account, if it differs, as after an upgrade.
    pub fn adopt(&self, path: &Path) -> io::Result<()> {
        match self.home_of(path).zip(self.of(path).ids()) {
            Some((home, owner)) => user_ids::adopt(home, owner),
            None => Ok(()),
        }
    }

    /// The account's name, as in `/etc/passwd`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The account's user id.
    #[must_use]
    pub fn uid(&self) -> u32 {
        self.uid
    }

    /// The account's group id.
    #[must_use]
    pub fn gid(&self) -> u32 {
        self.gid
    }

    /// Whether engines run as another OS user than this process.
    #[must_use]
    pub fn switches(&self) -> bool {
        self.switches
    }

    /// The uid and gid that root switches to before running an engine; none if the process already runs as the account.
    pub(crate) fn ids(&self) -> Option<(u32, u32)> {
        self.switches.then_some((self.uid, self.gid))
    }

    /// Makes the engine account the owner of one file or folder. Does not follow a symbolic link.
    pub fn chown(&self, path: &Path) -> io::Result<()> {
        if self.switches {
            std::os::unix::fs::lchown(path, Some(self.of(path).uid), Some(self.gid))?;
        }
        Ok(())
    }

    /// Makes the engine account the owner of `root` and everything below it, without following symbolic links.
    ///
    /// # Errors
    /// [`EngineError::Io`] with the path whose owner could not be changed.
    pub fn chown_tree(&self, root: &Path) -> Result<(), EngineError> {
        if !self.switches {
            return Ok(());
        }
        let failed = |path: &Path| {
            EngineError::io(format!(
                "change the owner of {} to {}",
                path.display(),
                self.name
            ))
        };
        let mut waiting = vec![root.to_path_buf()];
        while let Some(path) = waiting.pop() {
            self.chown(&path).map_err(failed(&path))?;
            if fs::symlink_metadata(&path).map_err(failed(&path))?.is_dir() {
                for entry in fs::read_dir(&path).map_err(failed(&path))? {
                    waiting.push(entry.map_err(failed(&path))?.path());
                }
            }
        }
        Ok(())
    }

    /// Makes `path` (and missing parents, which stay with the running user and can be passed
    /// through) a folder of mode 0700 that belongs to the account.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the folder cannot be created, or its owner cannot be changed.
    pub fn make_private_dir(&self, path: &Path) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("make the folder {}", path.display()));
        make_open_dir(path).map_err(failed())?;
        self.adopt(path).map_err(failed())?;
        // If each database has its own OS account, those need group permission to traverse the folder that contains their folders.
        let holds_homes = self
            .confinement()
            .is_some_and(|of| of.mechanisms.accounts && path.parent() == Some(&of.node));
        let mode = if holds_homes { 0o710 } else { 0o700 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(failed())?;
        self.chown(path).map_err(failed())
    }

    /// Writes a file that only the account can read, atomically.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn write_private(&self, path: &Path, text: &str) -> Result<(), EngineError> {
        durable_files::write_atomically(path, text.as_bytes(), 0o600, self)
            .map_err(EngineError::io(format!("write {}", path.display())))
    }

    /// Restricts traversal of `folder` to its owner and the account: engines reach their folders below, other accounts nothing.
    ///
    /// # Errors
    /// [`EngineError::Io`] when the folder belongs to somebody else.
    pub fn shut_out_others(&self, folder: &Path) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("restrict access to {}", folder.display()));
        let mode = if self.switches { 0o710 } else { 0o700 };
        if self.switches {
            std::os::unix::fs::chown(folder, None, Some(self.gid)).map_err(failed())?;
        }
        fs::set_permissions(folder, fs::Permissions::from_mode(mode)).map_err(failed())
    }

    /// Checks that the account may pass through every folder above `path` that exists.
    ///
    /// # Errors
    /// [`EngineError::Unreachable`] names the first folder that the account cannot traverse.
    pub fn can_reach(&self, path: &Path) -> Result<(), EngineError> {
        if !self.switches {
            return Ok(());
        }
        let absolute =
            std::path::absolute(path).map_err(EngineError::io("find the current folder"))?;
        let mut parents: Vec<&Path> = absolute.ancestors().skip(1).collect();
        parents.reverse();
        for parent in parents {
            let found = match fs::metadata(parent) {
                Ok(found) => found,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(error) => {
                    return Err(EngineError::io(format!("inspect {}", parent.display()))(
                        error,
                    ));
                }
            };
            let wanted = if found.uid() == self.of(&absolute).uid {
                EXECUTE_OWNER
            } else if found.gid() == self.gid {
                EXECUTE_GROUP
            } else {
                EXECUTE_OTHERS
            };
            if found.mode() & wanted == 0 {
                return Err(EngineError::Unreachable {
                    account: self.name.clone(),
                    blocking: parent.to_path_buf(),
                    path: PathBuf::from(path),
                });
            }
        }
        Ok(())
    }
}

/// Creates a folder and its missing ancestors, which others may traverse but not list. Our umask would deny that. An existing
/// folder stays unchanged.
///
/// # Errors
/// Any file system error.
pub fn make_open_dir(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let above = path.parent().filter(|above| !above.as_os_str().is_empty());
    above.map_or(Ok(()), make_open_dir)?;
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        Err(error) => Err(error),
        Ok(()) => fs::set_permissions(path, fs::Permissions::from_mode(0o711)),
    }
}

fn lookup(
    name: &str,
    find: impl FnOnce() -> nix::Result<Option<User>>,
) -> Result<Option<User>, EngineError> {
    find().map_err(|errno| EngineError::Account {
        name: name.to_owned(),
        why: format!("the user database cannot be read: {errno}"),
    })
}

/// Adds a resource's account to the host's user database, for an engine without a mount namespace. Engines look up their own user
/// name.
pub(crate) fn register(uid: u32, gid: u32) -> Result<(), EngineError> {
    // The lastlog file has a slot for each uid, and would appear to be hundreds of gigabytes.
    let options = [
        "--no-log-init",
        "--uid",
        &uid.to_string(),
        "--gid",
        &gid.to_string(),
    ];
    create(&user_ids::name(uid), &options).map(drop)
}

/// Creates an OS account with `useradd`, unless another node of this machine has done so meanwhile.
fn create(name: &str, options: &[&str]) -> Result<User, EngineError> {
    let failed = |why: String| EngineError::Account {
        name: name.to_owned(),
        why,
    };
    // Lock out other nodes. If two run `useradd` concurrently, the second recreates the account, and orphans the uid that the first
    // assigned.
    let folder = File::open(USER_DATABASE_FOLDER);
    let locked = folder.and_then(|folder| folder.lock().map(|()| folder));
    let _one = locked.map_err(|error| failed(format!("{USER_DATABASE_FOLDER}: {error}")))?;
    if let Some(user) = lookup(name, || User::from_name(name))? {
        return Ok(user);
    }
    let made = Command::new("useradd")
        .args(options)
        .args([
            "--system",
            "--no-create-home",
            "--shell",
            "/usr/sbin/nologin",
            "--",
        ])
        .arg(name)
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .output()
        .map_err(|error| failed(format!("useradd cannot be run: {error}")))?;
    lookup(name, || User::from_name(name))?.ok_or_else(|| {
        failed(format!(
            "useradd said: {}",
            String::from_utf8_lossy(&made.stderr).trim()
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stranger() -> EngineOsAccount {
        EngineOsAccount {
            name: String::from("stranger"),
            uid: 64_321,
            gid: 64_321,
            switches: true,
            confinement: None,
        }
    }

    #[test]
    fn a_shut_folder_above_the_data_is_named() {
        let root = tempfile::tempdir().unwrap();
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let shut = root.path().join("shut");
        fs::create_dir(&shut).unwrap();
        fs::set_permissions(&shut, fs::Permissions::from_mode(0o700)).unwrap();
        let wanted = shut.join("deep/data");
        match stranger().can_reach(&wanted) {
            Err(EngineError::Unreachable { blocking, .. }) => assert_eq!(blocking, shut),
            other => panic!("expected the shut folder to be named, got {other:?}"),
        }
        assert!(stranger().can_reach(&root.path().join("open/data")).is_ok());
    }

    #[test]
    fn a_guarded_folder_lets_its_account_through_and_nobody_else() {
        if !Uid::effective().is_root() {
            return println!("left out: only root gives folders away");
        }
        let root = tempfile::tempdir().unwrap();
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let node = root.path().join("region/node");
        make_open_dir(&node).unwrap();
        let members = node.join("members");
        let other = EngineOsAccount {
            name: String::from("other"),
            uid: 64_322,
            gid: 64_322,
            switches: true,
            confinement: None,
        };
        assert!(other.can_reach(&members).is_ok());
        stranger().shut_out_others(&node).unwrap();
        assert!(stranger().can_reach(&members).is_ok());
        assert!(matches!(
            other.can_reach(&members),
            Err(EngineError::Unreachable { blocking, .. }) if blocking == node
        ));
    }

    #[test]
    fn the_running_user_or_an_unprivileged_account_is_found() {
        let account = EngineOsAccount::resolve(None).unwrap();
        assert_ne!(account.uid(), 0);
        assert_eq!(account.switches(), Uid::effective().is_root());
    }

    #[test]
    fn nodes_that_start_together_make_one_account() {
        const NAME: &str = "quorate-accounts-test";
        if !Uid::effective().is_root() {
            return println!("left out: only root makes accounts");
        }
        let resolve = || EngineOsAccount::resolve(Some(NAME)).unwrap();
        let found: Vec<EngineOsAccount> = std::thread::scope(|scope| {
            let nodes: Vec<_> = (0..6).map(|_| scope.spawn(resolve)).collect();
            nodes.into_iter().map(|node| node.join().unwrap()).collect()
        });
        let made = User::from_name(NAME).unwrap().unwrap();
        let removed = Command::new("/usr/sbin/userdel").arg(NAME).status();
        assert!(removed.unwrap().success());
        for account in found {
            assert_eq!(
                (account.uid(), account.gid()),
                (made.uid.as_raw(), made.gid.as_raw())
            );
        }
    }
}
