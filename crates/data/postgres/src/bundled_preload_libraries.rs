//! Quorate's C libraries (modules) that PostgreSQL servers preload. One keeps a cancel request from ending a commit's wait for the
//! standby. The other lets the master user do the things that RDS allows it, but that PostgreSQL reserves for superusers.
//!
//! Owns how they are built. Their sources are in `module/`, and explain how they work. Quorate's binary embeds each library for
//! each major version (`build.rs`). If the embedded one does not work, the host's C compiler builds another. Each library is
//! test-loaded by the server's executable before use, since one that fails to load would keep every server from starting. Must not
//! know of DB instances.

use std::env;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use quorate_engines::quorate_plugin_folder::{is_first_failure, make_folder};
use quorate_engines::{MemberPaths, durable_files, fnv1a};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::server::PostgresNodeContext;
use crate::tools::PostgresTools;

/// A C library of ours that PostgreSQL servers preload.
struct BundledPreloadModule {
    name: &'static str,
    source: &'static str,
    /// The precompiled module for each major version of PostgreSQL; empty if Quorate was built without a C compiler.
    built: [(u32, &'static [u8]); 4],
    /// The feature that users lose if the module is unavailable.
    loss: &'static str,
}

macro_rules! module {
    ($name:literal, $loss:literal) => {
        BundledPreloadModule {
            name: $name,
            source: include_str!(concat!(env!("OUT_DIR"), "/", $name, ".c")),
            built: [
                (
                    15,
                    include_bytes!(concat!(env!("OUT_DIR"), "/", $name, "-15.so")),
                ),
                (
                    16,
                    include_bytes!(concat!(env!("OUT_DIR"), "/", $name, "-16.so")),
                ),
                (
                    17,
                    include_bytes!(concat!(env!("OUT_DIR"), "/", $name, "-17.so")),
                ),
                (
                    18,
                    include_bytes!(concat!(env!("OUT_DIR"), "/", $name, "-18.so")),
                ),
            ],
            loss: $loss,
        }
    };
}

static COMMIT_GUARD: BundledPreloadModule = module!(
    "commit_guard",
    "pg_cancel_backend is refused, a cancel over TLS or by an administrator acknowledges a commit too early if \
     that commit is waiting for its standby, and a failover loses logical replication slots"
);
static MASTER_USER: BundledPreloadModule = module!(
    "master_user",
    "the master user cannot create event triggers or untrusted extensions, and rds_replication does not grant logical \
     replication"
);

/// The paths of the Quorate libraries that one server preloads; none for an unavailable one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PreloadModulePaths {
    pub(crate) commit_guard: Option<PathBuf>,
    pub(crate) master_user: Option<PathBuf>,
}

impl PreloadModulePaths {
    /// Returns the paths of Quorate's preloaded libraries for the host's PostgreSQL version, and installs missing ones. `paths`
    /// holds a data folder without a running server, for testing that a library loads. Warns once per process about each
    /// unavailable library.
    pub(crate) async fn provide(
        host: &PostgresNodeContext,
        paths: &MemberPaths,
    ) -> PreloadModulePaths {
        PreloadModulePaths {
            commit_guard: COMMIT_GUARD.provide(host, paths).await,
            master_user: MASTER_USER.provide(host, paths).await,
        }
    }

    /// The features that users lose, one for each of Quorate's preloaded libraries that is unavailable.
    pub(crate) fn missing_features(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            (&self.commit_guard, &COMMIT_GUARD),
            (&self.master_user, &MASTER_USER),
        ];
        all.into_iter()
            .filter_map(|(file, module)| file.is_none().then_some(module.loss))
    }

    /// The preloaded libraries' paths in load order. `commit_guard.c`, which protects commits from cancels, must be loaded before
    /// any other library.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &Path> {
        let modules = [&self.commit_guard, &self.master_user];
        modules.into_iter().filter_map(|module| module.as_deref())
    }
}

/// The major versions of PostgreSQL against whose internal interfaces the modules' sources were checked.
pub const MAJORS: std::ops::RangeInclusive<u32> = 15..=18;
/// The C compilers to try, in order, if `CC` is not set.
const COMPILERS: [&str; 2] = ["cc", "gcc"];
const FLAGS: [&str; 5] = ["-shared", "-fPIC", "-O2", "-x", "c"];
/// Timeout for compiling a module, and for its load test.
const BUILD_WAIT: Duration = Duration::from_secs(10);

/// Serializes the builds of preloaded libraries, since servers that start together need the same file.
static BUILDING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
impl BundledPreloadModule {
    async fn provide(&self, host: &PostgresNodeContext, paths: &MemberPaths) -> Option<PathBuf> {
        let major = host.install.version().major;
        let digest = fnv1a(self.source.as_bytes());
        let file = host
            .modules
            .join(format!("{}-{major}-{digest:016x}.so", self.name));
        let _one = BUILDING.lock().await;
        if file.is_file() {
            return Some(file);
        }
        match self.build(host, paths, &file).await {
            Ok(()) => {
                tracing::info!(module = %file.display(), "a server module is installed");
                Some(file)
            }
            Err(why) => {
                if is_first_failure(&file) {
                    let name = self.name;
                    let loss = self.loss;
                    tracing::warn!(
                        "the module {name} could not be built: {why}. Until it is built and the servers are restarted, {loss}"
                    );
                }
                None
            }
        }
    }

    /// Installs the precompiled module embedded in Quorate, or else compiles it.
    async fn build(
        &self,
        host: &PostgresNodeContext,
        paths: &MemberPaths,
        file: &Path,
    ) -> Result<(), String> {
        let major = host.install.version().major;
        if !MAJORS.contains(&major) {
            return Err(format!(
                "it supports PostgreSQL {} to {}, but this is {major}",
                MAJORS.start(),
                MAJORS.end()
            ));
        }
        make_folder(&host.modules).map_err(|e| format!("{}: {e}", host.modules.display()))?;
        let mut carried = self
            .built
            .iter()
            .filter(|(of, bytes)| *of == major && !bytes.is_empty());
        if let Some((_, bytes)) = carried.next() {
            match install(host, paths, file, EmbeddedOrCompiledLibrary::Carried(bytes)).await {
                Ok(()) => return Ok(()),
                Err(why) => tracing::info!(why, "the bundled module cannot be used"),
            }
        }
        install(
            host,
            paths,
            file,
            EmbeddedOrCompiledLibrary::Compiler(self.source, major),
        )
        .await
    }
}

/// The origin of a preloaded library: embedded in Quorate, or compiled on this host.
enum EmbeddedOrCompiledLibrary<'a> {
    Carried(&'a [u8]),
    /// The preloaded library is compiled on this host, from this C source and for this major version of PostgreSQL.
    Compiler(&'a str, u32),
}

/// Creates a preloaded library's file under a temporary name, tests that PostgreSQL can load it, and renames it to `module`.
async fn install(
    host: &PostgresNodeContext,
    paths: &MemberPaths,
    module: &Path,
    origin: EmbeddedOrCompiledLibrary<'_>,
) -> Result<(), String> {
    let trial = module.with_extension(format!("{}.so", std::process::id()));
    let built = async {
        match origin {
            EmbeddedOrCompiledLibrary::Carried(bytes) => {
                fs::write(&trial, bytes).map_err(|e| format!("{}: {e}", trial.display()))?;
            }
            EmbeddedOrCompiledLibrary::Compiler(source, major) => {
                compile(source, major, &trial).await?
            }
        }
        let readable = fs::Permissions::from_mode(0o644);
        fs::set_permissions(&trial, readable).map_err(|e| format!("{}: {e}", trial.display()))?;
        let tools = PostgresTools::new(host.clone(), paths.clone());
        tokio::time::timeout(BUILD_WAIT, tools.try_library(&trial))
            .await
            .map_err(|_| format!("the server did not answer within {BUILD_WAIT:?}"))?
            .map_err(|error| error.to_string())?;
        let keep = || {
            fs::File::open(&trial)?.sync_all()?;
            fs::rename(&trial, module)?;
            durable_files::sync_parent(module)
        };
        keep().map_err(|e| format!("{}: {e}", module.display()))
    };
    let built = built.await;
    if built.is_err() {
        let _ = fs::remove_file(&trial);
    }
    built
}

async fn compile(source: &str, major: u32, to: &Path) -> Result<(), String> {
    let named = env::var("CC").ok().filter(|name| !name.trim().is_empty());
    let compilers = match &named {
        Some(name) => vec![name.as_str()],
        None => COMPILERS.to_vec(),
    };
    for compiler in compilers {
        match run_compiler(compiler, source, major, to).await {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => {
                let said = String::from_utf8_lossy(&output.stderr).into_owned();
                return Err(format!("{compiler}: {}: {}", output.status, said.trim()));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("{compiler}: {error}")),
        }
    }
    Err(format!(
        "there is no C compiler (looked for {}): install the packages gcc and libc6-dev",
        named.as_deref().unwrap_or("cc and gcc")
    ))
}

async fn run_compiler(compiler: &str, source: &str, major: u32, to: &Path) -> io::Result<Output> {
    // `CC` may hold flags, as for make.
    let mut words = compiler.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    let mut child = command
        .args(words)
        .args(FLAGS)
        .arg(format!("-DPG_MAJOR={major}"))
        .arg("-o")
        .arg(to)
        .arg("-")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let run = async {
        if let Some(mut input) = child.stdin.take() {
            // Ignore a write error: a compiler that exits early reports the reason itself.
            let _ = input.write_all(source.as_bytes()).await;
        }
        child.wait_with_output().await
    };
    tokio::time::timeout(BUILD_WAIT, run)
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn the_sources_compile_without_a_warning_for_each_version() {
        for (module, major) in [&COMMIT_GUARD, &MASTER_USER]
            .into_iter()
            .flat_map(|module| MAJORS.map(move |major| (module, major)))
        {
            let mut compiler = std::process::Command::new("cc")
                .args(["-Wall", "-Wextra", "-Werror", "-fsyntax-only", "-x", "c"])
                .arg(format!("-DPG_MAJOR={major}"))
                .arg("-")
                .stdin(Stdio::piped())
                .spawn()
                .expect("these tests need a C compiler");
            let mut input = compiler.stdin.take().unwrap();
            input.write_all(module.source.as_bytes()).unwrap();
            drop(input);
            let name = module.name;
            assert!(compiler.wait().unwrap().success(), "{name} for {major}");
        }
    }
}
