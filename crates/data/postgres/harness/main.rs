//! The program that this crate's tests run as an engine's supervisor (guard), and as a node that can be killed.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{CgroupLimits, EngineOsAccount, LeaseDeadline, MemberPaths};
use quorate_postgres::{PostgresConfig, PostgresNodeContext, PostgresServer, find_postgres};

/// The interval between renewals of the test node's lease.
const RENEWAL: Duration = Duration::from_millis(100);
const READY_WITHIN: Duration = Duration::from_secs(30);

fn main() -> ExitCode {
    let mut args = env::args_os().skip(1);
    match args.next().as_deref().and_then(|mode| mode.to_str()) {
        Some("guard") => quorate_engines::guard::main(args),
        Some("node") => match node(args.collect()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(why) => {
                eprintln!("harness node: {why}");
                ExitCode::FAILURE
            }
        },
        _ => ExitCode::FAILURE,
    }
}

/// Runs a test node, `node ROOT PORT LEASE_MS`: starts the server in ROOT, and renews its lease for as long as it runs. Prints
/// `ready` once the server is.
#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn node(args: Vec<OsString>) -> Result<(), Box<dyn std::error::Error>> {
    let text = |at: usize| {
        args.get(at)
            .and_then(|arg| arg.to_str())
            .unwrap_or_default()
    };
    let root = PathBuf::from(text(0));
    let port: u16 = text(1).parse()?;
    let lease = Duration::from_millis(text(2).parse()?);
    let account = EngineOsAccount::resolve(None)?;
    let paths = MemberPaths::new(Path::new(&root), &account)?;
    let host = PostgresNodeContext {
        install: find_postgres(&[])?.remove(0),
        account,
        guard: EngineGuardProgram::own(),
        modules: root.with_file_name("modules"),
    };
    let config = PostgresConfig {
        listen: ([127, 0, 0, 1], port).into(),
        cluster_name: String::from("harness"),
        parameters: BTreeMap::new(),
        tls: paths.server_tls(),
        force_ssl: false,
        token_logins: TokenLoginMode::Off,
        upstream: None,
        synchronous_standby: None,
        full_page_writes: true,
        shares_files: false,
        waits_for_upstream: false,
    };
    let server = PostgresServer::new(host, paths, CgroupLimits::default());
    let first = LeaseDeadline::after(lease + READY_WITHIN);
    let running = server.start(config, Some(first), READY_WITHIN).await?;
    running
        .process()
        .set_lease(Some(LeaseDeadline::after(lease)));
    tokio::fs::write(root.join("ready"), "").await?;
    loop {
        tokio::time::sleep(RENEWAL).await;
        running
            .process()
            .set_lease(Some(LeaseDeadline::after(lease)));
    }
}
