//! The mount process's lifecycle: commands, status reports and exit.

use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};
use tokio::task::JoinSet;

use quorate_aurora::mount_protocol::{MountControlMessage, MountEvent, MountSpec};
use quorate_installation::process_tree::runs;
use quorate_installation::region_rpc_clients::keep_directory;
use quorate_region::ProcessTlsIdentity;
use quorate_region::transport::RpcClient;
use quorate_volume::{PageIoError, VolumeOpenError};

use super::storage::MountStorage;

/// The interval between volume status reports.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// The interval between checks that the node is alive.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// How long standard input may take to close after the parent node is killed.
const END_WITHIN: Duration = Duration::from_secs(1);

/// Runs the mount that the first line of standard input describes.
pub(crate) fn main() -> ExitCode {
    let log = crate::logging::start("info".into());
    // Limit the worker threads: with more, each commit would wake several of them.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(e) => {
            tracing::error!(error = %e, "no runtime");
            return ExitCode::FAILURE;
        }
    };
    std::thread::spawn(end_with_node);
    let ended = runtime.block_on(run());
    if let Err(e) = &ended {
        tracing::error!(error = format!("{e:#}"), "the mount has failed");
        let fenced = matches!(e.downcast_ref(), Some(VolumeOpenError::Fenced(_)))
            || e.downcast_ref() == Some(&PageIoError::Fenced);
        report(&MountEvent::Ended {
            why: format!("{e:#}"),
            fenced,
        });
    }
    // Flush the log and exit at once: file system calls that still wait for segments, and their threads, end with the process.
    drop(log);
    std::process::exit(i32::from(ended.is_err()));
}

/// Ends this process once its node was killed. Standard input signals that too late when a thread of the node waits for one of
/// these files: the kernel ends the node after that thread, and the thread waits for this process.
fn end_with_node() {
    let node = nix::unistd::getppid().as_raw();
    while runs(node) {
        std::thread::sleep(POLL_EVERY);
    }
    std::thread::sleep(END_WITHIN);
    std::process::exit(1);
}

pub(super) fn report(news: &MountEvent) {
    let line = serde_json::to_string(news).expect("news are plain data");
    // The write fails only if the node is gone, and then standard input closes too.
    let _ = writeln!(std::io::stdout().lock(), "{line}");
}

async fn run() -> anyhow::Result<()> {
    let mut orders = BufReader::new(tokio::io::stdin()).lines();
    let Some(line) = orders.next_line().await? else {
        return Ok(());
    };
    let spec: MountSpec =
        serde_json::from_str(&line).context("unreadable description of a mount")?;
    let identity = ProcessTlsIdentity::load(&spec.identity)?;
    let caller = Arc::new(RpcClient::new(&identity)?);
    if let Some(folder) = spec.identity.parent() {
        keep_directory(&caller, folder)?;
    }
    let storage = Arc::new(MountStorage::new(spec, caller));
    let telling = async {
        let at = storage.open().await?;
        report(&MountEvent::Mounted { at });
        loop {
            storage.report_status();
            tokio::time::sleep(REPORT_EVERY).await;
        }
    };
    let ended = tokio::select! {
        ended = execute_commands(&mut orders, &storage) => ended,
        ended = telling => ended,
        why = storage.ended() => Err(why.into()),
    };
    ended.and(storage.detach())
}

/// Executes the agent's commands until standard input closes. They run concurrently, so that a failover never waits for a reader's
/// switch to a newer view.
async fn execute_commands(
    orders: &mut Lines<BufReader<Stdin>>,
    storage: &Arc<MountStorage>,
) -> anyhow::Result<()> {
    let mut steps = JoinSet::new();
    loop {
        let line = tokio::select! {
            line = orders.next_line() => line?,
            Some(ended) = steps.join_next() => {
                ended??;
                continue;
            }
        };
        let Some(line) = line else { return Ok(()) };
        match serde_json::from_str(&line).context("unreadable order to a mount")? {
            MountControlMessage::Layout(layout) => storage.set_layout(layout),
            MountControlMessage::Step(number, step) => {
                drop(steps.spawn(storage.clone().take_step(number, step)))
            }
        }
    }
}
