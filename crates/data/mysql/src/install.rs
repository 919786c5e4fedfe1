//! Finds the MySQL and MariaDB servers of this machine.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_engines::{EngineError, EngineHostOrRootfs, EngineRootfs, output_of};

use crate::flavour::Flavour;

/// The script that initializes an empty data folder for MariaDB. MySQL's server does that itself.
const INSTALLER: &str = "mariadb-install-db";
/// Where packages put the server; its tools lie in `/usr/bin`.
const SERVER_PLACES: [&str; 4] = ["/usr/sbin", "/usr/local/sbin", "/usr/libexec", "/usr/bin"];
const TOOL_PLACES: [&str; 2] = ["/usr/bin", "/usr/local/bin"];
/// The subfolders in which an unpacked MySQL or MariaDB installation has its tools. The next constant lists the subfolders for the
/// server's error message files. Both cover the vendors' archives and Debian's packages.
const TOOL_FOLDERS: [&str; 2] = ["scripts", "bin"];
const MESSAGE_FOLDERS: [&str; 2] = ["share", "share/mysql"];
/// The oldest supported MySQL. Older versions use other names for the statements and variables used here.
const MYSQL_MIN: MysqlVersion = MysqlVersion(8, 0, 26);

/// A MySQL or MariaDB version, as in `10.11.19`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MysqlVersion(pub u32, pub u32, pub u32);

impl fmt::Display for MysqlVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

/// A complete installation of MySQL or MariaDB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MysqlInstall {
    /// MySQL or MariaDB.
    pub flavour: Flavour,
    /// The installation's version.
    pub version: MysqlVersion,
    /// The server's executable.
    pub server: PathBuf,
    /// The program that initializes an empty data folder: MariaDB's script, or the server itself.
    pub installer: PathBuf,
    /// The installation's base folder (`--basedir`), if it was relocated from the prefix that it was built for.
    base: Option<PathBuf>,
    /// Where the installation is: on the host, or in an unpacked container image.
    pub(crate) place: EngineHostOrRootfs,
}

impl MysqlInstall {
    /// The complete installations in an engine root (unpacked image).
    ///
    /// # Errors
    /// [`EngineError::Root`] when the root has an installation that cannot be run on this host.
    pub fn open_in(root: &EngineRootfs) -> Result<Vec<MysqlInstall>, EngineError> {
        let place = EngineHostOrRootfs::within(root);
        // Look for MariaDB first: its packages also install a `mysqld` symlink, and a root never has both engines.
        let flavour = match within(&place, &SERVER_PLACES, Flavour::Mariadb.server()) {
            Some(_) => Flavour::Mariadb,
            None => Flavour::Mysql,
        };
        let Some(server) = within(&place, &SERVER_PLACES, flavour.server()) else {
            return Ok(Vec::new());
        };
        let installer = match flavour {
            Flavour::Mariadb => within(&place, &TOOL_PLACES, INSTALLER),
            Flavour::Mysql => Some(server.clone()),
        };
        let Some(installer) = installer else {
            return Ok(Vec::new());
        };
        root.check_program(&server)?;
        root.check_locales()?;
        let text = said(&place, &server);
        let reported = text.as_deref().and_then(parse_version);
        let reported = reported.filter(|(is, _)| *is == flavour);
        let (_, version) = reported.ok_or_else(|| {
            root.refuse(format!("{} does not report its version", server.display()))
        })?;
        check_age(flavour, version).map_err(|why| root.refuse(why))?;
        Ok(vec![MysqlInstall {
            flavour,
            version,
            server,
            installer,
            base: None,
            place,
        }])
    }

    /// Why [`MysqlInstall::open_in`] skipped a server in this unpacked container image, if it did.
    #[must_use]
    pub fn skipped_in(root: &EngineRootfs) -> Option<String> {
        let place = EngineHostOrRootfs::within(root);
        let server = within(&place, &SERVER_PLACES, Flavour::Mariadb.server())?;
        let installer = within(&place, &TOOL_PLACES, INSTALLER);
        installer
            .is_none()
            .then(|| format!("{} cannot be used without {INSTALLER}", server.display()))
    }

    /// The engine root (unpacked image) that contains the installation; none if it is on the host.
    #[must_use]
    pub fn root(&self) -> Option<&EngineRootfs> {
        self.place.root()
    }

    /// The folder of Quorate's plugins and libraries for this MySQL or MariaDB installation, below the node's folder `of_node`.
    #[must_use]
    pub fn modules(&self, of_node: &Path) -> PathBuf {
        self.place.modules(of_node)
    }

    /// The `--basedir` option that the programs of a relocated installation need.
    pub(crate) fn options(&self) -> Option<OsString> {
        let mut option = OsString::from("--basedir=");
        option.push(self.base.as_ref()?);
        Some(option)
    }

    /// The path of one of the installation's tools; only its name if it is not in the installation's tool folder.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        let beside = [&self.installer, &self.server]
            .into_iter()
            .filter_map(|program| program.parent());
        let own = self.base.iter().map(|base| base.join("bin"));
        let mut places = own
            .chain(beside.map(Path::to_path_buf))
            .map(|place| place.join(name));
        places
            .find(|path| self.place.is_file(path))
            .unwrap_or_else(|| PathBuf::from(name))
    }

    /// The installation with its server's current version: an upgrade replaces the program in place.
    ///
    /// # Errors
    /// [`EngineError::ServerMissing`] when the program is gone.
    pub fn poll_again(&self) -> Result<MysqlInstall, EngineError> {
        let text = said(&self.place, &self.server);
        let reported = text.as_deref().and_then(parse_version);
        let own = reported.filter(|(flavour, _)| *flavour == self.flavour);
        let (_, version) = own.ok_or_else(|| missing(self.flavour))?;
        Ok(MysqlInstall {
            version,
            ..self.clone()
        })
    }
}

fn missing(flavour: Flavour) -> EngineError {
    EngineError::ServerMissing {
        server: flavour.to_string(),
        package: flavour.package().to_owned(),
    }
}

fn within(place: &EngineHostOrRootfs, folders: &[&str], name: &str) -> Option<PathBuf> {
    let mut programs = folders.iter().map(|folder| Path::new(folder).join(name));
    programs.find(|program| place.is_file(program))
}

fn check_age(flavour: Flavour, version: MysqlVersion) -> Result<(), String> {
    if flavour == Flavour::Mysql && version < MYSQL_MIN {
        return Err(format!(
            "it has {flavour} {version}, but the oldest supported version is {MYSQL_MIN}"
        ));
    }
    Ok(())
}

/// Every complete installation of one flavour in `configured` folders, Debian's and on PATH, newest version first; for each
/// version, the first one found.
///
/// # Errors
/// [`EngineError::ServerMissing`] when there is none; it names Debian's package.
pub fn find_mysql(
    flavour: Flavour,
    configured: &[PathBuf],
) -> Result<Vec<MysqlInstall>, EngineError> {
    let mut found: BTreeMap<MysqlVersion, MysqlInstall> = BTreeMap::new();
    let host = EngineHostOrRootfs::default();
    for place in places(configured, &SERVER_PLACES) {
        let server = place.join(flavour.server());
        let text = said(&host, &server);
        let reported = text.as_deref().and_then(parse_version);
        let Some((_, version)) = reported.filter(|(is, _)| *is == flavour) else {
            continue;
        };
        if let Err(why) = check_age(flavour, version) {
            tracing::warn!(server = %server.display(), "an installation is skipped: {why}");
            continue;
        }
        let base = own_base(&place);
        let installer = match flavour {
            Flavour::Mariadb => installer_beside(place, base.as_deref(), configured),
            Flavour::Mysql => Some(server.clone()),
        };
        let Some(installer) = installer else {
            tracing::warn!(server = %server.display(), "MariaDB cannot be used without {INSTALLER}");
            continue;
        };
        found.entry(version).or_insert(MysqlInstall {
            flavour,
            version,
            server,
            installer,
            base,
            place: host.clone(),
        });
    }
    if found.is_empty() {
        return Err(missing(flavour));
    }
    Ok(found.into_values().rev().collect())
}

/// Finds the `mariadb-install-db` script that belongs to a server in `place`.
fn installer_beside(
    place: PathBuf,
    base: Option<&Path>,
    configured: &[PathBuf],
) -> Option<PathBuf> {
    let own = base
        .into_iter()
        .flat_map(|base| TOOL_FOLDERS.map(|folder| base.join(folder)));
    let own: Vec<PathBuf> = std::iter::once(place).chain(own).collect();
    let tools = own.into_iter().chain(places(configured, &TOOL_PLACES));
    let mut installers = tools.map(|place| place.join(INSTALLER));
    installers.find(|path| path.is_file())
}

/// Derives the base folder of an unpacked installation from the folder of its server program.
fn own_base(place: &Path) -> Option<PathBuf> {
    let base = place.parent()?;
    let has_messages = |share: &str| base.join(share).join("english").is_dir();
    let is_own = base != Path::new("/usr") && MESSAGE_FOLDERS.into_iter().any(has_messages);
    is_own.then(|| base.to_path_buf())
}

fn places(configured: &[PathBuf], usual: &[&str]) -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let on_path = env::split_paths(&path).filter(|place| place.is_absolute());
    let mut places: Vec<PathBuf> = Vec::new();
    let all = configured.iter().cloned();
    for place in all.chain(usual.iter().map(PathBuf::from)).chain(on_path) {
        let real = fs::canonicalize(&place).unwrap_or(place);
        if !places.contains(&real) {
            places.push(real);
        }
    }
    places
}

fn said(place: &EngineHostOrRootfs, program: &Path) -> Option<String> {
    // Debian's configuration may have the server log to a file: `--no-defaults` has to come first.
    output_of(&mut place.command(program, &["--no-defaults", "--version"], &[])).ok()
}

/// Reads `mariadbd  Ver 10.11.19-MariaDB-0+deb12u1 for debian-linux-gnu on x86_64 (Debian 12)` and
/// `mysqld  Ver 8.4.2 for Linux on x86_64 (MySQL Community Server - GPL)`.
fn parse_version(text: &str) -> Option<(Flavour, MysqlVersion)> {
    let (_, rest) = text.split_once("Ver ")?;
    let reported = rest.split_whitespace().next()?;
    let (numbers, more) = reported.split_once('-').unwrap_or((reported, ""));
    let flavour = if more.starts_with("MariaDB") {
        Flavour::Mariadb
    } else {
        Flavour::Mysql
    };
    let mut numbers = numbers.split('.').map(|number| number.parse().ok());
    let version = MysqlVersion(numbers.next()??, numbers.next()??, numbers.next()??);
    Some((flavour, version))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_version_is_read_as_the_server_prints_it() {
        let text =
            "mariadbd  Ver 10.11.19-MariaDB-0+deb12u1 for debian-linux-gnu on x86_64 (Debian 12)";
        let mariadb = (Flavour::Mariadb, MysqlVersion(10, 11, 19));
        assert_eq!(parse_version(text), Some(mariadb));
        for text in [
            "/usr/sbin/mysqld  Ver 8.0.36 for Linux on x86_64 (MySQL Community Server - GPL)",
            "mysqld  Ver 8.0.36-28 for Linux on x86_64 (Percona Server (GPL), Release 28)",
        ] {
            let mysql = (Flavour::Mysql, MysqlVersion(8, 0, 36));
            assert_eq!(parse_version(text), Some(mysql), "{text}");
        }
        assert_eq!(parse_version("postgres (PostgreSQL) 15.18"), None);
        assert_eq!(MysqlVersion(10, 11, 19).to_string(), "10.11.19");
    }

    #[test]
    fn an_installation_that_was_unpacked_somewhere_is_given_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let base = folder.path().canonicalize().unwrap();
        for inner in ["bin", "scripts", "share/english"] {
            fs::create_dir_all(base.join(inner)).unwrap();
        }
        let server = base.join("bin").join(Flavour::Mariadb.server());
        fs::write(
            &server,
            "#!/bin/sh\necho 'mariadbd  Ver 9.1.7-MariaDB for Linux'\n",
        )
        .unwrap();
        fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(base.join("scripts").join(INSTALLER), "").unwrap();
        let found = find_mysql(Flavour::Mariadb, &[base.join("bin")]).unwrap();
        let own = found
            .iter()
            .find(|install| install.version == MysqlVersion(9, 1, 7));
        let own = own.expect("the version that the program says");
        assert_eq!(own.installer, base.join("scripts").join(INSTALLER));
        assert_eq!(
            own.options(),
            Some(format!("--basedir={}", base.display()).into())
        );
    }

    #[test]
    fn the_server_of_this_machine_is_found() {
        let found = find_mysql(Flavour::Mariadb, &[]).expect("MariaDB must be installed");
        assert!(found[0].installer.ends_with(INSTALLER));
        assert_eq!(found[0].options(), None);
    }
}
