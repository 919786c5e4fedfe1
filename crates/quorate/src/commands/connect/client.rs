//! Replaces this process with an engine's client (exec). The password goes into its environment, never into its arguments.

use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, bail};
use nix::sys::memfd::{MFdFlags, memfd_create};

use quorate_region::ProcessTlsIdentity;

use super::target::ConnectTarget;
use crate::cli::ConnectArgs;
use crate::commands::env::gateway_of;

/// Replaces this process with the engine's client, so it returns only on an error.
pub(crate) async fn connect(args: ConnectArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    let (api, _) = gateway_of(&layout, layout.pick_region(args.region)?).await?;
    let target = ConnectTarget::find(&api, &args.id, args.reader).await?;
    let password = target
        .password(&api)
        .await
        .context("cannot read the managed password")?;
    // Pass the CA certificate in a memory file, which the client inherits, so that nothing needs cleaning up.
    let mut authority = File::from(memfd_create("ca.pem", MFdFlags::empty())?);
    authority.write_all(
        ProcessTlsIdentity::load(&layout.own_identity(&api.region)?)?
            .root_pem()
            .as_bytes(),
    )?;
    let ca = format!("/proc/self/fd/{}", authority.as_raw_fd());
    let mut command = match target.member("Engine").unwrap_or_default().as_str() {
        "postgres" | "aurora-postgresql" => psql(&target, &ca, password)?,
        "mysql" | "mariadb" | "aurora-mysql" => mysql(&target, &ca, password)?,
        "memcached" => bail!(
            "Memcached has no client of its own. It listens at {}:{}",
            target.host,
            target.port
        ),
        _ => redis_cli(&target, &ca)?,
    };
    Err(command.args(args.arguments).exec())
        .with_context(|| format!("cannot run {}", command.get_program().display()))
}

fn program(names: &[&str], package: &str) -> anyhow::Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut places = names
        .iter()
        .flat_map(|name| std::env::split_paths(&path).map(move |folder| folder.join(name)));
    places.find(|place| place.is_file()).with_context(|| {
        format!(
            "{} is not installed. Debian's package is {package}",
            names[0]
        )
    })
}

fn database(target: &ConnectTarget) -> Option<String> {
    target.member("DBName").or(target.member("DatabaseName"))
}

fn psql(target: &ConnectTarget, ca: &str, password: Option<String>) -> anyhow::Result<Command> {
    let mut command = Command::new(program(&["psql"], "postgresql-client")?);
    command
        // Unset `PGHOSTADDR` and `PGSERVICE`, which would send `psql` to another server.
        .env_remove("PGHOSTADDR")
        .env_remove("PGSERVICE")
        .envs([("PGHOST", &target.host), ("PGPORT", &target.port)])
        .envs([("PGSSLMODE", "verify-full"), ("PGSSLROOTCERT", ca)])
        .env(
            "PGDATABASE",
            database(target).as_deref().unwrap_or("postgres"),
        )
        .envs(target.member("MasterUsername").map(|user| ("PGUSER", user)))
        .envs(password.map(|password| ("PGPASSWORD", password)));
    Ok(command)
}

fn mysql(target: &ConnectTarget, ca: &str, password: Option<String>) -> anyhow::Result<Command> {
    let program = program(&["mariadb", "mysql"], "mariadb-client")?;
    let verifies = if program.ends_with("mariadb") {
        "--ssl-verify-server-cert"
    } else {
        "--ssl-mode=VERIFY_IDENTITY"
    };
    let asks = password.is_none() && std::env::var_os("MYSQL_PWD").is_none();
    let mut command = Command::new(program);
    command
        .args([
            "--protocol=tcp",
            "-h",
            &target.host,
            "-P",
            &target.port,
            "--ssl-ca",
            ca,
            verifies,
        ])
        .args(
            target
                .member("MasterUsername")
                .map(|user| format!("--user={user}")),
        )
        .args(database(target).map(|name| format!("--database={name}")))
        .args(asks.then_some("--password"))
        .envs(password.map(|password| ("MYSQL_PWD", password)));
    Ok(command)
}

fn redis_cli(target: &ConnectTarget, ca: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(program(&["redis-cli", "valkey-cli"], "redis-tools")?);
    command.args(["-c", "-h", &target.host, "-p", &target.port]);
    if target.is("TransitEncryptionEnabled") || target.member("ServerlessCacheName").is_some() {
        command.args(["--tls", "--cacert", ca]);
    }
    if target.is("AuthTokenEnabled") && std::env::var_os("REDISCLI_AUTH").is_none() {
        command.arg("--askpass");
    }
    Ok(command)
}
