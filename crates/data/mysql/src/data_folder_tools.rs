//! Runs the tools of MySQL and MariaDB on a server's folder, and initializes an empty data folder.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_engines::guard::{GuardedCommand, GuardedEngineExit};
use quorate_engines::{EngineError, EngineStartupLog, NO_SPACE, stray_processes};

use crate::flavour::Flavour;
use crate::paths::MysqlPaths;
use crate::server::MysqlEnvironment;

const MARIADB_INSTALLER: &str = "mariadb-install-db";
const MYSQL_INSTALLER: &str = "mysqld-initialize";

/// Makes an empty database, straight in the data folder, which is a mount point and cannot be renamed. Existing content is
/// removed, and the folder is unusable after a failure. `lower_case` is the parameter `lower_case_table_names`, which MySQL keeps
/// for good.
///
/// # Errors
/// [`EngineError::Tool`], [`EngineError::NoSpace`], [`EngineError::Io`], [`EngineError::AlreadyServed`].
pub async fn install_in_place(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    lower_case: Option<&str>,
) -> Result<(), EngineError> {
    let data = paths.data();
    stray_processes::wait_unlocked(paths.folder(), &data).await?;
    empty(&data)?;
    paths.empty_tmp(&host.account)?;
    let mut command: Vec<OsString> = vec![host.install.installer.clone().into()];
    command.push("--no-defaults".into());
    command.extend(host.install.options());
    command.push(option("datadir", &data));
    command.push(option("tmpdir", &paths.tmp()));
    let (installer, options) = match host.install.flavour {
        Flavour::Mariadb => (
            MARIADB_INSTALLER,
            [
                "--auth-root-authentication-method=socket",
                "--skip-name-resolve",
                "--skip-test-db",
                "--innodb-checksum-algorithm=full_crc32",
            ]
            .as_slice(),
        ),
        Flavour::Mysql => {
            // Drop the passwordless root account that `--initialize-insecure` creates.
            let first = paths.init_file();
            host.account
                .write_private(&first, "DROP USER root@localhost;\n")?;
            command.push(option("init-file", &first));
            (MYSQL_INSTALLER, ["--initialize-insecure"].as_slice())
        }
    };
    command.extend(options.iter().map(OsString::from));
    command.push("--innodb-page-size=16384".into());
    if let Some(value) = lower_case {
        command.push(format!("--lower-case-table-names={value}").into());
    }
    run(host, paths, installer, command).await?;
    if paths.holds_data() {
        return Ok(());
    }
    Err(EngineError::DataUnusable {
        data,
        why: format!("{installer} did not create a database"),
    })
}

/// Builds the command-line option `--name=value` for a path.
pub(crate) fn option(name: &str, value: &Path) -> OsString {
    let mut option = OsString::from(format!("--{name}="));
    option.push(value);
    option
}

/// Runs a tool on a server's folder as the engines' account, and waits for it to exit.
pub(crate) async fn run(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    tool: &'static str,
    command: Vec<OsString>,
) -> Result<(), EngineError> {
    run_with(host, paths, tool, command, Some(paths.folder().lock())).await
}

/// As `run`, for a tool that works while a server is running on the folder.
pub(crate) async fn run_beside(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    tool: &'static str,
    command: Vec<OsString>,
) -> Result<(), EngineError> {
    run_with(host, paths, tool, command, None).await
}

async fn run_with(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    tool: &'static str,
    command: Vec<OsString>,
    lock: Option<PathBuf>,
) -> Result<(), EngineError> {
    let data = paths.data();
    let log = paths.root().join("log").join(format!("{tool}.log"));
    let (output, tail) = EngineStartupLog::open(&log, &host.account)?;
    let guarded = GuardedCommand {
        guard: &host.guard,
        account: &host.account,
        command,
        workdir: paths.root().to_path_buf(),
        lock,
        cgroup: None,
        lease: None,
        output,
        view: host.view(paths),
    };
    let started = EngineError::io(format!("start the guard of {tool}"));
    let exit = guarded.spawn().await.map_err(started)?.wait().await;
    match exit {
        GuardedEngineExit::Ended(0) => Ok(()),
        GuardedEngineExit::Locked => Err(EngineError::AlreadyServed { data }),
        exit => {
            let detail = tail.read();
            Err(if detail.contains(NO_SPACE) {
                EngineError::NoSpace { data, detail }
            } else {
                EngineError::Tool {
                    tool,
                    exit: exit.to_string(),
                    detail,
                }
            })
        }
    }
}

fn empty(folder: &Path) -> Result<(), EngineError> {
    let failed = || EngineError::io(format!("empty {}", folder.display()));
    for entry in fs::read_dir(folder).map_err(failed())?.flatten() {
        let path = entry.path();
        if path.is_dir() {
            fs::remove_dir_all(&path).map_err(failed())?;
        } else {
            fs::remove_file(&path).map_err(failed())?;
        }
    }
    Ok(())
}
