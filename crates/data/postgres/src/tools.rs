//! The tools that make, copy and rewind a data folder.
//!
//! Each tool runs under a supervisor process (guard) that holds the member's lock: it dies with the node, and when its future is
//! dropped. None of them is given a password.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_disposal::DisposalReason;
use quorate_engines::guard::{GuardedCommand, GuardedEngineExit};
use quorate_engines::{
    BackupPipe, DataFolderState, EngineError, EngineStartupLog, MemberPaths, NO_SPACE, blocking,
    data_tarball, durable_files, stray_processes,
};

use crate::backup_stream::hold_log;
use crate::bundled_preload_libraries::PreloadModulePaths;
use crate::config::PostgresConfig;
use crate::conninfo::UpstreamSettings;
use crate::controldata::ControlData;
use crate::diverged_wal::files_after_fork;
use crate::preload_list::preloaded;
use crate::server::PostgresNodeContext;
use crate::{ADMIN_ROLE, bundled_locales, logical_slots};

/// The locales to try for `initdb`, in order of preference. The first one is ours (`locales`); the others sort by byte. So
/// members on hosts with different C libraries agree on the order in their indexes.
const LOCALES: [&str; 3] = ["en_US.UTF-8", "C.UTF-8", "C"];
/// The command-line options of every `pg_basebackup` run.
const COPY: [&str; 3] = ["--checkpoint=fast", "--no-password", "--no-manifest"];
/// How long reading a control file may take.
const CONTROLDATA_WAIT: Duration = Duration::from_secs(30);

/// The outcome of running `pg_rewind`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RewindOutcome {
    /// The data folder was rewound, and can replicate from the source.
    Rewound,
    /// No rewind was needed: the folder has not diverged from the source.
    NotNeeded,
    /// The data folder cannot be rewound, and may be damaged: copy it afresh.
    Impossible(String),
}

/// Runs `initdb`, `pg_basebackup` and `pg_rewind` on one server's folder.
#[derive(Debug, Clone)]
pub struct PostgresTools {
    host: PostgresNodeContext,
    paths: MemberPaths,
    segment_bytes: Option<u64>,
}

struct ToolOutput {
    exit: GuardedEngineExit,
    said: String,
}

impl PostgresTools {
    /// Creates the runner of PostgreSQL's tools for the server folder at `paths`. `MemberPaths::prepare` must have created that
    /// folder.
    #[must_use]
    pub fn new(host: PostgresNodeContext, paths: MemberPaths) -> PostgresTools {
        PostgresTools {
            host,
            paths,
            segment_bytes: None,
        }
    }

    /// Sets the WAL segment size for new databases.
    #[must_use]
    pub fn with_segment_bytes(mut self, bytes: u64) -> PostgresTools {
        self.segment_bytes = Some(bytes);
        self
    }

    /// Makes an empty database with checksums, in UTF-8; atomically.
    ///
    /// # Errors
    /// [`EngineError::DataUnusable`] when a database already exists, [`EngineError::Tool`], [`EngineError::NoSpace`].
    pub async fn initdb(&self) -> Result<(), EngineError> {
        let copying = self.paths.copying();
        self.initdb_at(&copying, || self.clear_staging()).await?;
        self.rename_staging()
    }

    /// Makes an empty database as [`PostgresTools::initdb`] does, straight in the data folder, which is a mount point and cannot
    /// be renamed. When this fails, the folder's content is unusable.
    ///
    /// # Errors
    /// [`EngineError::Tool`], [`EngineError::NoSpace`], [`EngineError::Io`].
    pub async fn initdb_in_place(&self) -> Result<(), EngineError> {
        let data = self.paths.data();
        self.initdb_at(&data, || {
            let failed = || EngineError::io(format!("empty {}", data.display()));
            for entry in fs::read_dir(&data).map_err(failed())?.flatten() {
                let path = entry.path();
                if path.is_dir() {
                    fs::remove_dir_all(&path).map_err(failed())?;
                } else {
                    fs::remove_file(&path).map_err(failed())?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Runs `initdb` for the first locale that the system has; `clear_staging` empties the target folder before each try.
    async fn initdb_at(
        &self,
        folder: &Path,
        make_way: impl Fn() -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut last = None;
        for locale in LOCALES {
            make_way()?;
            let mut args: Vec<OsString> = [
                "--data-checksums",
                "--encoding=UTF8",
                "--auth-local=peer",
                "--auth-host=reject",
                "--no-instructions",
            ]
            .map(OsString::from)
            .into();
            args.extend(
                self.segment_bytes
                    .map(|bytes| format!("--wal-segsize={}", bytes >> 20).into()),
            );
            args.push("--locale=C".into());
            args.push(format!("--lc-collate={locale}").into());
            args.push(format!("--lc-ctype={locale}").into());
            args.push(format!("--username={ADMIN_ROLE}").into());
            args.push("--pgdata".into());
            args.push(folder.into());
            let is_ours = locale == LOCALES[0];
            let before = match is_ours.then(|| bundled_locales::before_command(&self.host)) {
                None => Vec::new(),
                Some(Ok(before)) => before,
                Some(Err(error)) => {
                    tracing::warn!(%error, locale, "the locales cannot be unpacked: new data sorts by byte");
                    continue;
                }
            };
            let ran = self.run_as("initdb", "initdb", before, args, &[]).await?;
            if ran.exit == GuardedEngineExit::Ended(0) {
                return match is_ours {
                    true => bundled_locales::mark(folder, &self.host.account)
                        .map_err(EngineError::io(format!("mark {}", folder.display()))),
                    false => Ok(()),
                };
            }
            let wrong_locale = ran.said.contains("invalid locale");
            if wrong_locale {
                tracing::warn!(locale, "the host's C library does not have this locale");
            }
            last = Some(self.failure("initdb", ran));
            if !wrong_locale {
                break;
            }
        }
        Err(last.expect("there is a locale to try"))
    }

    /// Copies the upstream's data, with the log that the copy needs; atomically. Goes through the upstream's slot, which must
    /// exist, where one is named.
    ///
    /// # Errors
    /// [`EngineError::DataUnusable`] when there is data, [`EngineError::Tool`],
    /// [`EngineError::NoSpace`].
    pub async fn base_backup(&self, upstream: &UpstreamSettings) -> Result<(), EngineError> {
        self.copy(upstream, &[]).await?;
        self.rename_staging()
    }

    /// As [`PostgresTools::base_backup`], into one file for `data_tarball::unpack`, which is not synced. The data never lies here unpacked:
    /// to write and remove gigabytes holds up the commits of a server on the same disk.
    ///
    /// # Errors
    /// As `base_backup`.
    pub async fn packed_backup(
        &self,
        upstream: &UpstreamSettings,
        file: &Path,
    ) -> Result<(), EngineError> {
        self.copy(upstream, &["--format=tar", "--compress=1", "--no-sync"])
            .await?;
        let made = self.paths.copying();
        let file = file.to_owned();
        let joined = tokio::task::spawn_blocking(move || {
            let data = made.join("base.tar.gz");
            let log = made.join("pg_wal.tar.gz");
            fs::rename(data, &file)?;
            data_tarball::append(&file, &log, "pg_wal")?;
            fs::remove_file(log)?;
            // Removing the folder fails if a tablespace left an extra tar file. That is intended, since the backup would be
            // incomplete.
            fs::remove_dir(made)
        });
        let joined = joined.await.unwrap_or_else(|e| Err(e.into()));
        joined.map_err(EngineError::io("pack the copy into one file"))
    }

    /// As [`PostgresTools::base_backup`], into a pipe. Only success here says that the tar in it was whole.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Tool`]; the latter also when the server has logged more meanwhile than a slot may keep.
    pub async fn streamed_backup(
        &self,
        upstream: &UpstreamSettings,
        pipe: BackupPipe,
    ) -> Result<(), EngineError> {
        const TOOL: &str = "pg_basebackup";
        let _slot = hold_log(upstream).await?;
        let before = pipe.redirection();
        let to_pipe = ["--format=tar", "--pgdata=-", "--wal-method=fetch"];
        let mut args: Vec<OsString> = to_pipe.iter().chain(&COPY).map(OsString::from).collect();
        args.extend(["--dbname".into(), upstream.conninfo().into()]);
        let ran = self
            .run_as(TOOL, TOOL, before, args, &upstream.tls.folders())
            .await?;
        if ran.exit != GuardedEngineExit::Ended(0) {
            return Err(self.failure(TOOL, ran));
        }
        Ok(())
    }

    async fn copy(&self, upstream: &UpstreamSettings, options: &[&str]) -> Result<(), EngineError> {
        self.clear_staging()?;
        let mut args: Vec<OsString> = vec!["--wal-method=stream".into()];
        args.extend(COPY.iter().chain(options).map(OsString::from));
        args.push("--pgdata".into());
        args.push(self.paths.copying().into());
        args.push("--dbname".into());
        args.push(upstream.conninfo().into());
        if let Some(slot) = &upstream.slot {
            args.push(format!("--slot={slot}").into());
        }
        let ran = self.run("pg_basebackup", args, upstream).await?;
        if ran.exit != GuardedEngineExit::Ended(0) {
            return Err(self.failure("pg_basebackup", ran));
        }
        Ok(())
    }

    /// Runs `pg_rewind` to undo this folder's writes since it diverged from the source. The server must be stopped; one that
    /// crashed is recovered first. `config` is the one that the server will start with. The source must have written a checkpoint
    /// since its promotion: before that its control file still tells of the older timeline, and the tool would find nothing to
    /// do. The log after the fork goes to `undone`.
    ///
    /// # Errors
    /// [`EngineError::Sql`] or [`EngineError::Tool`] when the source could not be reached: the folder is as it was.
    /// [`EngineError::DataUnusable`] when there is nothing to rewind, [`EngineError::NoSpace`].
    pub async fn rewind(
        &self,
        source: &UpstreamSettings,
        config: &PostgresConfig,
        undone: &DisposalReason,
    ) -> Result<RewindOutcome, EngineError> {
        let paths = &self.paths;
        if paths.data_state() != DataFolderState::Whole {
            return Err(EngineError::DataUnusable {
                data: paths.data(),
                why: format!("nothing to rewind ({:?})", paths.data_state()),
            });
        }
        paths.clear(&self.host.account).await?;
        let control = match self.controldata().await {
            Err(EngineError::Tool { detail, .. }) => return self.give_up_rewind(detail),
            control => control?,
        };
        let files = files_after_fork(&paths.data(), &control, source).await?;
        let (undone, home) = (undone.clone(), paths.root().to_owned());
        blocking(move || undone.keep_before_overwrite(&home, &files))
            .await
            .map_err(EngineError::io("keep the log after the fork"))?;
        paths.forget_flushed()?;
        // Configure the folder as a primary: `pg_rewind` may first run crash recovery, which refuses standby mode.
        config.write(
            paths,
            &self.host.account,
            &PreloadModulePaths::default(),
            Some(false),
        )?;
        self.mark_rewinding()?;
        let mut args: Vec<OsString> = vec!["--target-pgdata".into(), paths.data().into()];
        args.push("--source-server".into());
        args.push(source.conninfo().into());
        let ran = self.run("pg_rewind", args, source).await?;
        let unmark =
            || durable_files::remove(&paths.rewinding()).map_err(EngineError::io("end a rewind"));
        if ran.exit == GuardedEngineExit::Ended(0) {
            // Remove the old primary's slots ourselves: `pg_rewind` does so only when it has something to rewind.
            logical_slots::remove_stale_slots(paths)?;
            unmark()?;
            return Ok(if ran.said.contains("no rewind required") {
                RewindOutcome::NotNeeded
            } else {
                RewindOutcome::Rewound
            });
        }
        if ran.said.contains("connection to server") && !ran.said.contains("servers diverged") {
            // The folder is untouched, because `pg_rewind` connects before it writes.
            unmark()?;
            return Err(self.failure("pg_rewind", ran));
        }
        match self.failure("pg_rewind", ran) {
            EngineError::Tool { detail, .. } => Ok(RewindOutcome::Impossible(detail)),
            other => Err(other),
        }
    }

    fn mark_rewinding(&self) -> Result<(), EngineError> {
        let mark = self.paths.rewinding();
        durable_files::write_atomically(&mark, b"", 0o600, &self.host.account)
            .map_err(EngineError::io(format!("mark {}", mark.display())))
    }

    fn give_up_rewind(&self, why: String) -> Result<RewindOutcome, EngineError> {
        self.mark_rewinding()?;
        Ok(RewindOutcome::Impossible(why))
    }

    /// Checks that `postgres` can load a shared library, without starting a server. The data folder must be initialized, and no
    /// server may run on it. It is only read.
    ///
    /// # Errors
    /// [`EngineError::Tool`] with the reason why the library cannot be loaded.
    pub(crate) async fn try_library(&self, library: &Path) -> Result<(), EngineError> {
        let preload = preloaded([library].into_iter(), None);
        // `postgres -C` with a runtime-computed setting loads the preload libraries, prints the value, and exits.
        let args: Vec<OsString> = vec![
            "-D".into(),
            self.paths.data().into(),
            "-C".into(),
            "shared_memory_size".into(),
            "-c".into(),
            "config_file=/dev/null".into(),
            "-c".into(),
            format!("shared_preload_libraries={preload}").into(),
        ];
        let ran = self
            .run_as("postgres", "trial", Vec::new(), args, &[])
            .await?;
        if ran.exit == GuardedEngineExit::Ended(0) {
            Ok(())
        } else {
            Err(self.failure("postgres", ran))
        }
    }

    /// Reads the control file of a folder.
    ///
    /// # Errors
    /// [`EngineError::Tool`], [`EngineError::Unexpected`].
    pub async fn controldata(&self) -> Result<ControlData, EngineError> {
        let doing = || EngineError::io("run pg_controldata");
        let install = &self.host.install;
        self.host
            .account
            .adopt(self.paths.root())
            .map_err(EngineError::io("change the owner of the data"))?;
        let command = install.command("pg_controldata", &[], &[self.paths.root()]);
        let run = tokio::process::Command::from(command)
            .arg("-D")
            .arg(self.paths.data())
            .env("LC_ALL", "C")
            .kill_on_drop(true)
            .output();
        let said = tokio::time::timeout(CONTROLDATA_WAIT, run)
            .await
            .map_err(|_| EngineError::Timeout {
                doing: String::from("read the control file"),
                waited_ms: quorate_engines::millis(CONTROLDATA_WAIT),
            })?
            .map_err(doing())?;
        if !said.status.success() {
            return Err(EngineError::Tool {
                tool: "pg_controldata",
                exit: said.status.to_string(),
                detail: String::from_utf8_lossy(&said.stderr).trim().to_owned(),
            });
        }
        ControlData::parse(&String::from_utf8_lossy(&said.stdout))
    }

    /// Clears the staging folder for a new data folder.
    fn clear_staging(&self) -> Result<(), EngineError> {
        if self.paths.data_state() != DataFolderState::Missing {
            return Err(EngineError::DataUnusable {
                data: self.paths.data(),
                why: String::from("it already contains data, which must be removed first"),
            });
        }
        durable_files::remove_tree(&self.paths.copying()).map_err(EngineError::io(format!(
            "remove {}",
            self.paths.copying().display()
        )))
    }

    /// Renames the finished staging folder to the data folder. The tools have synced what is in it.
    fn rename_staging(&self) -> Result<(), EngineError> {
        let from = self.paths.copying();
        let to = self.paths.data();
        let failed = || EngineError::io(format!("rename {} to {}", from.display(), to.display()));
        durable_files::remove_tree(&to).map_err(failed())?;
        fs::rename(&from, &to).map_err(failed())?;
        durable_files::sync_parent(&to).map_err(failed())
    }

    /// Runs a tool that connects to `upstream`. Makes this server's client certificate visible to the tool, which may work in
    /// another folder.
    async fn run(
        &self,
        tool: &'static str,
        args: Vec<OsString>,
        upstream: &UpstreamSettings,
    ) -> Result<ToolOutput, EngineError> {
        let before = bundled_locales::before_command_on(&self.host, &self.paths.data())
            .map_err(EngineError::io("unpack the locales"))?;
        self.run_as(tool, tool, before, args, &upstream.tls.folders())
            .await
    }

    /// Runs a tool with the command prefix `before`, and writes its output to the log named `log`. In an unpacked container image
    /// it also sees the host folders in `also`.
    async fn run_as(
        &self,
        tool: &'static str,
        log: &str,
        before: Vec<OsString>,
        args: Vec<OsString>,
        also: &[&Path],
    ) -> Result<ToolOutput, EngineError> {
        stray_processes::wait_unlocked(self.paths.folder(), &self.paths.data()).await?;
        let log = self.paths.root().join("log").join(format!("{log}.log"));
        let (output, tail) = EngineStartupLog::open(&log, &self.host.account)?;
        let mut command = before;
        command.push(self.host.install.program(tool).into());
        command.extend(args);
        let guarded = GuardedCommand {
            guard: &self.host.guard,
            account: &self.host.account,
            command,
            workdir: self.paths.root().to_path_buf(),
            lock: Some(self.paths.lock()),
            cgroup: None,
            lease: None,
            output,
            view: self.host.view(&self.paths, also),
        }
        .spawn()
        .await
        .map_err(EngineError::io(format!("start the guard of {tool}")))?;
        match guarded.wait().await {
            GuardedEngineExit::Locked => Err(EngineError::AlreadyServed {
                data: self.paths.data(),
            }),
            exit => Ok(ToolOutput {
                exit,
                said: tail.read(),
            }),
        }
    }

    fn failure(&self, tool: &'static str, ran: ToolOutput) -> EngineError {
        if ran.said.contains(NO_SPACE) {
            return EngineError::NoSpace {
                data: self.paths.data(),
                detail: ran.said,
            };
        }
        EngineError::Tool {
            tool,
            exit: ran.exit.to_string(),
            detail: ran.said,
        }
    }
}
