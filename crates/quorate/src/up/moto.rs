//! Runs a server of moto, the AWS emulator, beside the regions of `quorate up`.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use http::Method;

use quorate_base::AccountId;
use quorate_installation::layout::DataFolder;
use quorate_installation::process_tree::{kill_tree, runs};
use quorate_installation::unsigned_client::call_unsigned;

const PROGRAM: &str = "moto_server";
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_millis(20);
/// A shell script that runs its arguments, and kills its process group when standard input closes. So moto exits with `quorate up`,
/// even after SIGKILL.
const TIED_TO_INPUT: &str =
    r#"exec 3<&0; { read -r _ <&3; kill -s KILL 0; } & exec "$@" </dev/null"#;

/// A running moto server, which is stopped on drop.
pub(super) struct MotoServer {
    process: Child,
    address: SocketAddr,
    log: PathBuf,
}

impl MotoServer {
    pub(super) fn start(layout: &DataFolder, account: &AccountId) -> anyhow::Result<MotoServer> {
        let program = super::init_scripts::on_path(PROGRAM)
            .with_context(|| format!("{PROGRAM} is not on PATH: install it with `pipx install 'moto[server]'`, or with pip in a virtual environment"))?;
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let log = layout.root().join("moto.log");
        let out = File::create(&log)?;
        let is_private = |name: &std::ffi::OsStr| {
            [&b"AWS_"[..], b"QUORATE_"]
                .iter()
                .any(|prefix| name.as_encoded_bytes().starts_with(prefix))
        };
        let process = Command::new("/bin/sh")
            .args(["-c", TIED_TO_INPUT, PROGRAM])
            .arg(program)
            .args(["--host", "127.0.0.1", "--port", &address.port().to_string()])
            .env_clear()
            // Load AWS's managed IAM policies: most stacks attach one.
            .env("MOTO_IAM_LOAD_MANAGED_POLICIES", "true")
            .envs(std::env::vars_os().filter(|(name, _)| !is_private(name)))
            .env("MOTO_ACCOUNT_ID", account.as_str())
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(out.try_clone()?)
            .stderr(out)
            .spawn()
            .with_context(|| format!("cannot start {PROGRAM}"))?;
        Ok(MotoServer {
            process,
            address,
            log,
        })
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) async fn wait_until_ready(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        while tokio::net::TcpStream::connect(self.address).await.is_err() {
            if !runs(self.process.id().cast_signed()) || began.elapsed() > TIMEOUT {
                bail!(
                    "{PROGRAM} does not serve. It needs the package `moto[server]`. It said:\n{}",
                    std::fs::read_to_string(&self.log)?
                );
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    pub(super) async fn reset(&self) -> anyhow::Result<()> {
        let answer = call_unsigned(self.address, Method::POST, "/moto-api/reset", TIMEOUT)
            .await
            .context("moto cannot be reset")?;
        ensure!(
            answer.status().is_success(),
            "moto has answered its reset with {}",
            answer.status()
        );
        Ok(())
    }
}

impl Drop for MotoServer {
    fn drop(&mut self) {
        if !kill_tree(self.process.id().cast_signed()) {
            tracing::warn!("processes of moto are still there");
        }
    }
}
