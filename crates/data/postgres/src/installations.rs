//! Finds the PostgreSQL installations of this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_engines::{EngineError, EngineHostOrRootfs, EngineMountSpec, EngineRootfs, output_of};

/// The executables that a PostgreSQL installation must have to be usable.
const PROGRAMS: [&str; 6] = [
    "postgres",
    "initdb",
    "pg_basebackup",
    "pg_controldata",
    "pg_ctl",
    "pg_rewind",
];

/// The oldest supported major version. Older ones lack tool options and functions that are used here.
const MAJOR_MIN: u32 = 14;
/// Where Debian and its relatives put each major version.
const DEBIAN_ROOT: &str = "/usr/lib/postgresql";

/// The folders to search for PostgreSQL's executables in an unpacked container image, besides Debian's: those of Red Hat's
/// packages, source builds, and some images.
const ROOT_BINS: [&str; 4] = [
    "/usr/local/bin",
    "/usr/bin",
    "/usr/local/pgsql/bin",
    "/opt/bitnami/postgresql/bin",
];

/// The library folders, relative to the parent of the `bin` folder, for Debian's and Red Hat's packages and for source builds.
const LIBRARY_FOLDERS: [&str; 3] = ["lib", "lib/postgresql", "lib64/postgresql"];

/// A string that the server's executable contains only if it was built with LDAP support (`auth.c`).
const OF_LDAP: &[u8] = b"could not initialize LDAP";

/// An engine's version: `15.18`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PostgresVersion {
    /// The major version, as in 15.
    pub major: u32,
    /// The minor version, as in 18; 0 for a development or beta version.
    pub minor: u32,
}

impl fmt::Display for PostgresVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// A complete installation of PostgreSQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostgresInstall {
    place: EngineHostOrRootfs,
    bin: PathBuf,
    version: PostgresVersion,
    asks_directories: bool,
    /// The server binary's inode and change time from before its version was read, used to detect an upgrade.
    stamp: Option<(u64, i64, i64)>,
}

impl PostgresInstall {
    /// Inspects the PostgreSQL installation whose executables are in the folder `bin`.
    ///
    /// # Errors
    /// [`EngineError::NotInstalled`] names the executable that is missing, or the version that cannot be read.
    pub fn open(bin: &Path) -> Result<PostgresInstall, EngineError> {
        PostgresInstall::inspect(EngineHostOrRootfs::default(), bin)
    }

    /// The complete installations in an engine root (unpacked image), newest version first.
    ///
    /// # Errors
    /// [`EngineError::Root`] when the root has an installation that cannot be run on this host, or is too old.
    pub fn open_in(root: &EngineRootfs) -> Result<Vec<PostgresInstall>, EngineError> {
        let place = EngineHostOrRootfs::within(root);
        let debian = root.names(Path::new(DEBIAN_ROOT)).into_iter();
        let debian = debian.map(|major| Path::new(DEBIAN_ROOT).join(major).join("bin"));
        let bins = debian.chain(ROOT_BINS.map(PathBuf::from));
        let mut found: Vec<PostgresInstall> = Vec::new();
        for bin in bins.filter(|bin| place.is_file(&bin.join("postgres"))) {
            root.check_program(&bin.join("postgres"))?;
            root.check_locales()?;
            let install = PostgresInstall::inspect(place.clone(), &bin).map_err(|e| match e {
                EngineError::NotInstalled { detail } => root.refuse(detail),
                other => other,
            })?;
            if found.iter().all(|known| known.version != install.version) {
                found.push(install);
            }
        }
        found.sort_by_key(|install| std::cmp::Reverse(install.version));
        Ok(found)
    }

    /// The same installation, with its current version.
    ///
    /// # Errors
    /// As [`PostgresInstall::open`].
    pub fn poll_again(&self) -> Result<PostgresInstall, EngineError> {
        // Skip the version query if the binary is unchanged. It takes tens of milliseconds, and a client may be waiting for this
        // start.
        if self.stamp.is_some() && self.stamp == self.place.stamp(&self.bin.join("postgres")) {
            return Ok(self.clone());
        }
        PostgresInstall::inspect(self.place.clone(), &self.bin)
    }

    fn inspect(place: EngineHostOrRootfs, bin: &Path) -> Result<PostgresInstall, EngineError> {
        let wrong = |detail: String| EngineError::NotInstalled { detail };
        if let Some(missing) = PROGRAMS.iter().find(|name| !place.is_file(&bin.join(name))) {
            return Err(wrong(format!("`{}` has no {missing}", bin.display())));
        }
        let stamp = place.stamp(&bin.join("postgres"));
        let text = output_of(&mut place.command(&bin.join("postgres"), &["--version"], &[]))
            .map_err(|error| wrong(format!("{}/postgres cannot be run: {error}", bin.display())))?;
        let version = parse_version(&text).ok_or_else(|| {
            wrong(format!(
                "{}/postgres --version says `{}`",
                bin.display(),
                text.trim()
            ))
        })?;
        if version.major < MAJOR_MIN {
            return Err(wrong(format!(
                "{} has PostgreSQL {version}, and {MAJOR_MIN} is the oldest that is run here",
                bin.display()
            )));
        }
        let program = place
            .read(&bin.join("postgres"))
            .map_err(|error| wrong(format!("{}/postgres: {error}", bin.display())))?;
        Ok(PostgresInstall {
            place,
            bin: bin.to_path_buf(),
            version,
            asks_directories: memchr::memmem::find(&program, OF_LDAP).is_some(),
            stamp,
        })
    }

    /// Whether the server was built with LDAP. Without it, an `ldap` rule in `pg_hba.conf` keeps the server from starting.
    #[must_use]
    pub fn asks_directories(&self) -> bool {
        self.asks_directories
    }

    /// Why users cannot log in with tokens; none where they can.
    #[must_use]
    pub fn lacks_tokens(&self) -> Option<String> {
        (!self.asks_directories).then(|| {
            format!(
                "PostgreSQL {} was built without LDAP, which it needs to verify tokens. Install a build with LDAP, such as \
                 Debian's.",
                self.version
            )
        })
    }

    /// The installation's version.
    #[must_use]
    pub fn version(&self) -> PostgresVersion {
        self.version
    }

    /// The folder of the installation's executables.
    #[must_use]
    pub fn bin(&self) -> &Path {
        &self.bin
    }

    /// Whether the installation has a loadable library of this name; none if its library folder is unknown.
    #[must_use]
    pub fn has_library(&self, name: &str) -> Option<bool> {
        let prefix = self.bin.parent()?;
        let mut folders = LIBRARY_FOLDERS.iter().map(|folder| prefix.join(folder));
        // Recognize the library folder by `plpgsql.so`, which every installation has.
        let folder = folders.find(|folder| self.place.is_file(&folder.join("plpgsql.so")))?;
        let library = folder.join(name).with_extension("so");
        Some(self.place.is_file(&library))
    }

    /// The engine root (unpacked image) that contains the installation; none if it is on the host.
    #[must_use]
    pub fn root(&self) -> Option<&EngineRootfs> {
        self.place.root()
    }

    /// The path of one of the installation's executables, inside the installation's root file system.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        self.bin.join(name)
    }

    /// A command that runs one of the installation's programs to capture its output. The host folders in `visible` are visible to
    /// it.
    pub(crate) fn command(&self, name: &str, args: &[&str], visible: &[&Path]) -> Command {
        self.place.command(&self.program(name), args, visible)
    }

    /// Describes the mounts with which the installation's executables run, with these host folders visible.
    pub(crate) fn view(&self, visible: &[&Path]) -> EngineMountSpec {
        self.place.view(&[&self.program("postgres")], visible)
    }

    /// Where the installation is: on the host, or in an unpacked container image.
    pub(crate) fn place(&self) -> &EngineHostOrRootfs {
        &self.place
    }

    /// This installation's subfolder of the node's folder for Quorate's preloaded libraries.
    #[must_use]
    pub fn modules(&self, of_node: &Path) -> PathBuf {
        self.place.modules(of_node)
    }
}

/// Every complete installation in `configured`, in Debian's folders and on PATH, newest version first; for each version, the
/// first one found.
///
/// # Errors
/// [`EngineError::NotInstalled`] when there is none, with what was incomplete.
pub fn find_postgres(configured: &[PathBuf]) -> Result<Vec<PostgresInstall>, EngineError> {
    let mut found: BTreeMap<PostgresVersion, PostgresInstall> = BTreeMap::new();
    let mut complaints = Vec::new();
    let mut seen = BTreeSet::new();
    for bin in candidates(configured) {
        if !bin.join("postgres").is_file() && !configured.contains(&bin) {
            continue;
        }
        if !seen.insert(fs::canonicalize(&bin).unwrap_or_else(|_| bin.clone())) {
            continue;
        }
        match PostgresInstall::open(&bin) {
            Ok(install) => {
                found.entry(install.version).or_insert(install);
            }
            Err(EngineError::NotInstalled { detail }) => complaints.push(detail),
            Err(other) => return Err(other),
        }
    }
    if found.is_empty() {
        complaints.insert(0, format!("looked in {DEBIAN_ROOT}/*/bin and on PATH"));
        return Err(EngineError::NotInstalled {
            detail: complaints.join("; "),
        });
    }
    Ok(found.into_values().rev().collect())
}

fn candidates(configured: &[PathBuf]) -> Vec<PathBuf> {
    let mut bins = configured.to_vec();
    if let Ok(entries) = fs::read_dir(DEBIAN_ROOT) {
        let mut debian: Vec<PathBuf> = entries.flatten().map(|e| e.path().join("bin")).collect();
        debian.sort();
        bins.extend(debian);
    }
    if let Some(path) = env::var_os("PATH") {
        bins.extend(env::split_paths(&path).filter(|p| p.is_absolute()));
    }
    bins
}

/// Reads `postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)`, `… 17beta1`.
fn parse_version(text: &str) -> Option<PostgresVersion> {
    let rest = text.trim().strip_prefix("postgres (PostgreSQL) ")?;
    let number: String = rest
        .chars()
        .take_while(|c| c.is_ascii_digit() || *c == '.')
        .collect();
    let mut parts = number.split('.');
    Some(PostgresVersion {
        major: parts.next()?.parse().ok()?,
        minor: parts.next().and_then(|p| p.parse().ok()).unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_as_postgres_prints_them() {
        let version = |text| parse_version(text).map(|v| v.to_string());
        assert_eq!(
            version("postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)\n").as_deref(),
            Some("15.18")
        );
        assert_eq!(
            version("postgres (PostgreSQL) 17beta1").as_deref(),
            Some("17.0")
        );
        assert_eq!(version("mariadbd  Ver 10.11"), None);
        assert_eq!(version(""), None);
    }

    #[test]
    fn an_incomplete_folder_is_refused_with_the_missing_program() {
        let empty = tempfile::tempdir().unwrap();
        let error = PostgresInstall::open(empty.path()).unwrap_err().to_string();
        assert!(error.contains("has no postgres"), "{error}");
        assert!(error.contains("apt-get install postgresql"), "{error}");
    }

    #[test]
    fn libraries_are_looked_for_where_the_server_does() {
        let found = find_postgres(&[]).expect("PostgreSQL must be installed to run these tests");
        assert_eq!(found[0].has_library("pg_stat_statements"), Some(true));
        assert_eq!(found[0].has_library("no_such_library"), Some(false));
        assert!(found[0].asks_directories());
        let prefix = tempfile::tempdir().unwrap();
        let elsewhere = PostgresInstall {
            place: EngineHostOrRootfs::default(),
            bin: prefix.path().join("bin"),
            version: found[0].version(),
            stamp: None,
            asks_directories: true,
        };
        assert_eq!(elsewhere.has_library("pg_stat_statements"), None);
    }

    #[test]
    fn the_installed_versions_come_newest_first() {
        let found = find_postgres(&[]).expect("PostgreSQL must be installed to run these tests");
        assert!(
            found
                .windows(2)
                .all(|pair| pair[0].version() > pair[1].version())
        );
    }
}
