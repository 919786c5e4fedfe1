//! Finds the cache servers of this machine: Redis, Valkey, Memcached.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use crate::error::EngineError;
use crate::rootfs::{EngineHostOrRootfs, EngineRootfs};
use crate::version_output::output_of;

/// Which server speaks Redis's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RedisFlavour {
    /// `redis-server` of Redis.
    Redis,
    /// `valkey-server`.
    Valkey,
}

/// An installed Redis or Valkey server executable, which can also run as a Sentinel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisInstall {
    /// Whether the server is Redis or Valkey.
    pub flavour: RedisFlavour,
    /// The server's version, as in `7.0.15`.
    pub version: String,
    /// The path of the Redis or Valkey server's executable.
    pub program: PathBuf,
    /// Where the executable is installed: on the host, or in an unpacked image (engine root).
    pub(crate) place: EngineHostOrRootfs,
}

impl RedisInstall {
    /// Whether this server version has the setting `availability-zone`, which it reports to clients.
    #[must_use]
    pub fn reports_zone(&self) -> bool {
        self.flavour == RedisFlavour::Valkey && numbers(&self.version) >= vec![8, 1]
    }
}

/// An installed Memcached server executable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemcachedInstall {
    /// The server's version, as in `1.6.18`.
    pub version: String,
    /// The path of Memcached's executable.
    pub program: PathBuf,
    /// Where the executable is installed: on the host, or in an unpacked image (engine root).
    pub(crate) place: EngineHostOrRootfs,
}

/// The folders of an engine root that are searched for cache servers. They cover Debian's packages and most images.
const ROOT_BINS: [&str; 4] = [
    "/usr/bin",
    "/usr/local/bin",
    "/opt/bitnami/redis/bin",
    "/opt/bitnami/valkey/bin",
];
const REDIS_PROGRAMS: [&str; 2] = ["redis-server", "valkey-server"];
const MEMCACHED_PROGRAMS: [&str; 1] = ["memcached"];

/// The paths at which packages and images install the Redis module for JSON commands. They are relative to `lib/redis` or
/// `lib/valkey`, under the server's install prefix or `/usr`.
const JSON_MODULES: [&str; 3] = ["libjson.so", "modules/libjson.so", "modules/rejson.so"];

/// The oldest supported major version of Redis or Valkey.
const REDIS_MAJOR_MIN: u32 = 7;

impl RedisInstall {
    /// The Redis and Valkey servers in an engine root (unpacked image), newest version first.
    ///
    /// # Errors
    /// [`EngineError::Root`] when the root has a server that cannot be run on this host.
    pub fn open_in(root: &EngineRootfs) -> Result<Vec<RedisInstall>, EngineError> {
        let programs = programs_inside(root, &REDIS_PROGRAMS)?;
        Ok(RedisInstall::among(
            &EngineHostOrRootfs::within(root),
            programs,
        ))
    }

    /// Explains, one sentence each, why [`RedisInstall::open_in`] skipped programs of an engine root.
    ///
    /// # Errors
    /// As `open_in`.
    pub fn skipped_in(root: &EngineRootfs) -> Result<Vec<String>, EngineError> {
        let place = EngineHostOrRootfs::within(root);
        let programs = programs_inside(root, &REDIS_PROGRAMS)?.into_iter();
        Ok(programs
            .filter_map(|program| RedisInstall::open(&place, program).err())
            .collect())
    }

    /// The engine root (unpacked image) that contains the program; none if it is installed on the host.
    #[must_use]
    pub fn root(&self) -> Option<&EngineRootfs> {
        self.place.root()
    }

    /// The module with JSON commands that is installed beside the server, if any.
    #[must_use]
    pub fn json_module(&self) -> Option<PathBuf> {
        let folder = match self.flavour {
            RedisFlavour::Redis => "lib/redis",
            RedisFlavour::Valkey => "lib/valkey",
        };
        let prefixes = [self.program.parent()?.parent()?, Path::new("/usr")];
        let folders = prefixes.map(|prefix| prefix.join(folder)).into_iter();
        let mut modules = folders.flat_map(|folder| JSON_MODULES.map(|name| folder.join(name)));
        modules.find(|module| self.place.is_file(module))
    }

    /// Runs a Redis or Valkey executable to learn its flavour and version. The error says why it cannot be used.
    fn open(place: &EngineHostOrRootfs, program: PathBuf) -> Result<RedisInstall, String> {
        let displayed = program.display();
        let text = said(place, &program).unwrap_or_default();
        let Some((flavour, version)) = parse_redis(&text) else {
            return Err(format!(
                "{displayed} does not report a version of Redis or Valkey"
            ));
        };
        // Before version 7 a server cannot deny single subcommands to its users.
        if numbers(&version) < vec![REDIS_MAJOR_MIN] {
            return Err(format!(
                "{displayed} has version {version}, but the oldest supported version is {REDIS_MAJOR_MIN}"
            ));
        }
        Ok(RedisInstall {
            flavour,
            version,
            program,
            place: place.clone(),
        })
    }

    fn among(place: &EngineHostOrRootfs, programs: Vec<PathBuf>) -> Vec<RedisInstall> {
        let mut found: Vec<RedisInstall> = Vec::new();
        for program in programs {
            match RedisInstall::open(place, program) {
                Ok(new)
                    if found
                        .iter()
                        .any(|i| i.flavour == new.flavour && i.version == new.version) => {}
                Ok(new) => found.push(new),
                Err(why) => tracing::warn!("an installation is skipped: {why}"),
            }
        }
        found.sort_by_key(|i| (i.flavour, std::cmp::Reverse(numbers(&i.version))));
        found
    }
}

impl MemcachedInstall {
    /// The Memcached servers in an engine root (unpacked image), newest version first.
    ///
    /// # Errors
    /// As [`RedisInstall::open_in`].
    pub fn open_in(root: &EngineRootfs) -> Result<Vec<MemcachedInstall>, EngineError> {
        let programs = programs_inside(root, &MEMCACHED_PROGRAMS)?;
        Ok(MemcachedInstall::among(
            &EngineHostOrRootfs::within(root),
            programs,
        ))
    }

    /// The engine root (unpacked image) that contains the program; none if it is installed on the host.
    #[must_use]
    pub fn root(&self) -> Option<&EngineRootfs> {
        self.place.root()
    }

    fn among(place: &EngineHostOrRootfs, programs: Vec<PathBuf>) -> Vec<MemcachedInstall> {
        let mut found: Vec<MemcachedInstall> = Vec::new();
        for program in programs {
            let Some(version) = said(place, &program).as_deref().and_then(parse_memcached) else {
                continue;
            };
            if !found.iter().any(|i| i.version == version) {
                found.push(MemcachedInstall {
                    version,
                    program,
                    place: place.clone(),
                });
            }
        }
        found.sort_by_key(|i| std::cmp::Reverse(numbers(&i.version)));
        found
    }
}

/// Every Redis and Valkey server in `configured` folders, Debian's and on PATH, newest version first; for each version, the first
/// one found.
///
/// # Errors
/// [`EngineError::ServerMissing`] when there is none; it names Debian's package.
pub fn find_redis(configured: &[PathBuf]) -> Result<Vec<RedisInstall>, EngineError> {
    let programs = programs_in(configured, &REDIS_PROGRAMS);
    let found = RedisInstall::among(&EngineHostOrRootfs::default(), programs);
    missing_unless(!found.is_empty(), "Redis or Valkey", "redis-server")?;
    Ok(found)
}

/// Finds every installed Memcached server, in the same folders as [`find_redis`].
///
/// # Errors
/// [`EngineError::ServerMissing`] when there is none; it names Debian's package.
pub fn find_memcached(configured: &[PathBuf]) -> Result<Vec<MemcachedInstall>, EngineError> {
    let programs = programs_in(configured, &MEMCACHED_PROGRAMS);
    let found = MemcachedInstall::among(&EngineHostOrRootfs::default(), programs);
    missing_unless(!found.is_empty(), "Memcached", "memcached")?;
    Ok(found)
}

/// Finds the executables with these names in an unpacked container image. Fails if this host cannot run one of them.
fn programs_inside(root: &EngineRootfs, names: &[&str]) -> Result<Vec<PathBuf>, EngineError> {
    let places = ROOT_BINS.iter().map(Path::new);
    let programs = places.flat_map(|place| names.iter().map(|name| place.join(name)));
    let programs: Vec<PathBuf> = programs.filter(|program| root.is_file(program)).collect();
    for program in &programs {
        root.check_program(program)?;
    }
    Ok(programs)
}

fn missing_unless(found: bool, server: &str, package: &str) -> Result<(), EngineError> {
    let missing = || EngineError::ServerMissing {
        server: server.to_owned(),
        package: package.to_owned(),
    };
    found.then_some(()).ok_or_else(missing)
}

/// Finds the executables with these names in the configured and standard folders, without duplicates.
fn programs_in(configured: &[PathBuf], names: &[&str]) -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let places = configured
        .iter()
        .cloned()
        .chain([PathBuf::from("/usr/bin")])
        .chain(env::split_paths(&path).filter(|p| p.is_absolute()));
    let mut seen = Vec::new();
    let mut programs = Vec::new();
    for place in places {
        for program in names.iter().map(|name| place.join(name)) {
            let Ok(real) = fs::canonicalize(&program) else {
                continue;
            };
            if !seen.contains(&real) {
                seen.push(real);
                programs.push(program);
            }
        }
    }
    programs
}

fn said(place: &EngineHostOrRootfs, program: &Path) -> Option<String> {
    output_of(&mut place.command(program, &["--version"], &[])).ok()
}

/// Reads `Redis server v=7.0.15 sha=…`, `Valkey server v=8.0.1 sha=…`, and `Server v=7.2.7 sha=…`: Valkey has its name
/// there from 8.0 on.
fn parse_redis(text: &str) -> Option<(RedisFlavour, String)> {
    let flavour = match text.split_whitespace().next()? {
        "Redis" => RedisFlavour::Redis,
        "Valkey" | "Server" => RedisFlavour::Valkey,
        _ => return None,
    };
    let version = text.split_whitespace().find_map(|w| w.strip_prefix("v="))?;
    Some((flavour, version.to_owned()))
}

/// Reads `memcached 1.6.18`.
fn parse_memcached(text: &str) -> Option<String> {
    let version = text.trim().strip_prefix("memcached ")?;
    Some(version.to_owned())
}

pub(crate) fn numbers(version: &str) -> Vec<u32> {
    version.split('.').map(|n| n.parse().unwrap_or(0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_as_the_servers_print_them() {
        let redis = "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64";
        let known = Some((RedisFlavour::Redis, String::from("7.0.15")));
        assert_eq!(parse_redis(redis), known);
        let valkey = "Valkey server v=8.0.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64";
        let known = Some((RedisFlavour::Valkey, String::from("8.0.1")));
        assert_eq!(parse_redis(valkey), known);
        assert_eq!(parse_redis("postgres (PostgreSQL) 15.18"), None);
        assert_eq!(
            parse_memcached("memcached 1.6.18\n").as_deref(),
            Some("1.6.18")
        );
    }

    #[test]
    fn a_missing_server_names_the_package() {
        let error = missing_unless(false, "Memcached", "memcached").unwrap_err();
        assert!(error.to_string().contains("apt-get install memcached"));
    }

    #[test]
    fn the_servers_of_this_machine_are_found() {
        assert!(!find_redis(&[]).expect("Redis must be installed").is_empty());
        assert!(
            !find_memcached(&[])
                .expect("Memcached must be installed")
                .is_empty()
        );
    }
}
