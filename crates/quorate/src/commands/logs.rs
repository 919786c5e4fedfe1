//! `logs`: of nodes, and of the engines of instances, clusters and caches.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;

use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use crate::cli::LogsArgs;
use crate::log_locations;
use crate::output::say;

/// The polling interval when following a log.
const FOLLOW_EVERY: Duration = Duration::from_millis(300);

/// Prints the ends of logs, and what is added to them.
pub(crate) async fn logs(args: LogsArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    // A node's own log must be readable even if this host cannot reach its region.
    let mut logs = log_locations::find(&layout, &[], args.of.as_deref()).await?;
    if logs.is_empty() {
        let regions = GatewayInternalRpcClients::follow_all(&layout)?;
        logs = log_locations::find(&layout, &regions, args.of.as_deref()).await?;
    }
    ensure!(!logs.is_empty(), "that log does not exist yet");
    let mut at = Vec::new();
    for (name, path) in &logs {
        let (lines, end) = log_locations::tail(path, args.lines)?;
        for line in lines {
            say(&format!("{name}  {line}"));
        }
        at.push(end);
    }
    if !args.follow {
        return Ok(());
    }
    loop {
        tokio::time::sleep(FOLLOW_EVERY).await;
        for ((name, path), at) in logs.iter().zip(&mut at) {
            *at = print_from(name, path, *at)?;
        }
    }
}

fn print_from(name: &str, path: &PathBuf, at: u64) -> anyhow::Result<u64> {
    let mut file = File::open(path)?;
    // A log that shrank was rotated or truncated.
    let at = if file.metadata()?.len() < at { 0 } else { at };
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    // Print only complete lines.
    let whole = bytes
        .iter()
        .rposition(|b| *b == b'\n')
        .map_or(0, |end| end + 1);
    for line in String::from_utf8_lossy(&bytes[..whole]).lines() {
        say(&format!("{name}  {line}"));
    }
    Ok(at + whole as u64)
}
