//! The user's scripts, which fill a region once it is ready.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, ensure};
use tokio::process::{Child, Command};

use quorate_installation::aws_api_client::ApiClient;
use quorate_installation::layout::DataFolder;
use quorate_installation::process_tree::kill_tree;

use crate::output::say;

/// Runs the folder's scripts in the order of their names, and fails with the first one that fails.
pub(super) async fn run_scripts(
    folder: &Path,
    layout: &DataFolder,
    api: &ApiClient,
) -> anyhow::Result<()> {
    let list = || {
        std::fs::read_dir(std::path::absolute(folder)?)?
            .map(|entry| Ok(entry?.path()))
            .collect::<std::io::Result<Vec<_>>>()
    };
    let mut files =
        list().with_context(|| format!("cannot read the scripts in {}", folder.display()))?;
    files.retain(|file| {
        file.is_file()
            && file
                .file_name()
                .is_some_and(|name| !name.as_encoded_bytes().starts_with(b"."))
    });
    files.sort();
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(
        [write_aws_wrappers(layout)?]
            .into_iter()
            .chain(std::env::split_paths(&inherited)),
    )?;
    for file in files {
        let name = file.display();
        let Some(mut command) =
            command_for(&file).with_context(|| format!("cannot read {name}"))?
        else {
            say(&format!("{name} is not a script, and is not run."));
            continue;
        };
        say(&format!("Running {name}."));
        command.current_dir(folder).stdin(Stdio::null()).env_clear();
        // Filter the environment: an AWS profile or a per-service endpoint could send the script to the real AWS.
        command.envs(
            std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"AWS_")),
        );
        command
            .envs(api.variables())
            .env("AWS_PAGER", "")
            .env("QUORATE_DATA", layout.root())
            .env("PATH", &path);
        command.envs(on_path("aws").map(|aws| ("QUORATE_AWS", aws)));
        let mut script = RunningInitScript(
            command
                .spawn()
                .with_context(|| format!("cannot run {name}"))?,
        );
        let status = script.0.wait().await?;
        ensure!(status.success(), "the script {name} has failed ({status})");
    }
    Ok(())
}

/// A running script. It is killed with all its children if the region stops.
struct RunningInitScript(Child);

impl Drop for RunningInitScript {
    fn drop(&mut self) {
        if self.0.id().is_some_and(|pid| !kill_tree(pid.cast_signed())) {
            tracing::warn!("processes of a script are still there");
        }
    }
}

/// The command that runs a script. File modes are unreliable: checkouts and mounts drop the execute bit, or set it on every file.
fn command_for(file: &Path) -> std::io::Result<Option<Command>> {
    use std::io::Read;
    let mut head = Vec::new();
    std::fs::File::open(file)?
        .take(256)
        .read_to_end(&mut head)?;
    let head = String::from_utf8_lossy(&head);
    let named = head.lines().next().and_then(|line| line.strip_prefix("#!"));
    let interpreter = named.or(match file.extension().and_then(|ending| ending.to_str()) {
        Some("sh") => Some("sh -e"),
        Some("py") => Some("python3"),
        _ => None,
    });
    let mut words = interpreter.unwrap_or_default().split_whitespace();
    Ok(words.next().map(|program| {
        let mut command = Command::new(program);
        command.args(words).arg(file);
        command
    }))
}

/// Writes wrapper scripts for the aws command line. Older versions of `aws` ignore `AWS_ENDPOINT_URL`. Scripts for LocalStack
/// call `awslocal`.
fn write_aws_wrappers(layout: &DataFolder) -> std::io::Result<PathBuf> {
    const WRAPPER: &str = "#!/bin/sh\nexec \"${QUORATE_AWS:?the aws command line is not installed}\" --endpoint-url \"$AWS_ENDPOINT_URL\" \"$@\"\n";
    let folder = layout.root().join("bin");
    std::fs::create_dir_all(&folder)?;
    for name in ["aws", "awslocal"] {
        std::fs::write(folder.join(name), WRAPPER)?;
        std::fs::set_permissions(folder.join(name), std::fs::Permissions::from_mode(0o700))?;
    }
    Ok(folder)
}

pub(crate) fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let found = std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|file| file.is_file());
    std::path::absolute(found?).ok()
}
