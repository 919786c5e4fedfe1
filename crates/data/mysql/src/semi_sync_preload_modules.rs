//! The modules that servers preload so that no client sees success for a commit that the standby lacks, and no standby
//! acknowledges before its fsync. Their sources are `module/mariadb/in_step.c` and `module/mysql/relay_sync.c`. Quorate
//! carries them built.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use quorate_engines::quorate_plugin_folder::{is_first_failure, make_folder, write_file};
use quorate_engines::{fnv1a, output_of};

use crate::flavour::Flavour;
use crate::install::MysqlInstall;
use crate::server::MysqlEnvironment;
use crate::server_plugins::has_names;

/// The compiled `LD_PRELOAD` library that hardens MariaDB's semi-synchronous replication. Empty if Quorate was built without a C
/// compiler.
const OF_MARIADB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/mariadb/in_step.so"));
const OF_MYSQL: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/mysql/relay_sync.so"));

/// The server symbols that our preloaded library for MariaDB needs. The first one appeared when MariaDB began to count commits
/// whose semi-synchronous wait was ended.
const NEEDED: [&[u8]; 9] = [
    b"_ZN21Repl_semi_sync_master20report_binlog_updateEP3THDS1_PKcy\0",
    b"rpl_semi_sync_master_enabled\0",
    b"rpl_semi_sync_master_timeout\0",
    b"rpl_semi_sync_master_no_transactions\0",
    b"rpl_semi_sync_master_yes_transactions\0",
    b"global_rpl_semi_sync_slave_enabled\0",
    b"_current_thd\0",
    b"thd_current_command\0",
    b"thd_user_name\0",
];

/// The server symbols that our preloaded library for MySQL needs.
const NEEDED_OF_MYSQL: [&[u8]; 3] = [
    b"_Z19thd_get_current_thdv\0",
    b"_Z24thd_get_security_contextP3THDPP16Security_context\0",
    b"_Z27security_context_get_optionP16Security_contextPKcPv\0",
];

/// Serializes the installation and load test of our preloaded library, since servers that start together use the same file.
static TRYING: Mutex<()> = Mutex::new(());

/// Installs the preloaded module that hardens semi-synchronous replication, and returns its path. None if it is unavailable for
/// this version, which is logged once.
pub(crate) fn provide(host: &MysqlEnvironment) -> Option<PathBuf> {
    let MysqlInstall {
        flavour, version, ..
    } = host.install;
    let (built, name, loss) = match flavour {
        Flavour::Mariadb => (
            OF_MARIADB,
            format!("in-step-{version}"),
            "a KILL or a replica outside can end a commit's wait for the standby, and standbys acknowledge more slowly",
        ),
        Flavour::Mysql => (
            OF_MYSQL,
            format!("relay-sync-{version}"),
            "a replica outside can end a commit's wait for the standby, and standbys acknowledge more slowly",
        ),
    };
    let file = format!("{name}-{:016x}.so", fnv1a(built));
    let module = host.modules.join(file);
    let _one = TRYING.lock().unwrap_or_else(PoisonError::into_inner);
    if module.is_file() {
        return Some(module);
    }
    match make(host, built, &module) {
        Ok(()) => Some(module),
        Err(error) => {
            if is_first_failure(&module) {
                tracing::warn!(%error, "with {flavour} {version} {loss}");
            }
            None
        }
    }
}

fn make(host: &MysqlEnvironment, built: &[u8], module: &Path) -> io::Result<()> {
    if built.is_empty() {
        return Err(io::Error::other(
            "this program was built without a C compiler",
        ));
    }
    let needed = match host.install.flavour {
        Flavour::Mariadb => &NEEDED[..],
        Flavour::Mysql => &NEEDED_OF_MYSQL,
    };
    has_names(host, needed).map_err(io::Error::other)?;
    make_folder(&host.modules)?;
    let unfinished = module.with_extension(std::process::id().to_string());
    write_file(&unfinished, built)?;
    try_out(host, &unfinished)?;
    fs::rename(&unfinished, module)
}

/// Checks that the module really loads under `LD_PRELOAD`, and deletes it otherwise. With an older C library the loader only
/// warns, and runs the program without it.
fn try_out(host: &MysqlEnvironment, module: &Path) -> io::Result<()> {
    let preload = format!("LD_PRELOAD={}", module.display());
    let maps = ["/bin/cat", "/proc/self/maps"];
    let place = &host.install.place;
    let mut trial = place.command(
        Path::new("/usr/bin/env"),
        &[&[preload.as_str()], &maps[..]].concat(),
        &[&host.modules],
    );
    if output_of(&mut trial)?.contains(&*module.to_string_lossy()) {
        return Ok(());
    }
    fs::remove_file(module)?;
    Err(io::Error::other(
        "its C library cannot load the module that this program was built with",
    ))
}
