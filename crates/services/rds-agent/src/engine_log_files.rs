//! The log files of the engines on this node: listed and read for the API, and kept within bounds.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_engines::logs::LogFolder;
use quorate_engines::{EngineError, EngineOsAccount};
use quorate_rds::log_file_rpc::{LOGS_METHOD, LogFileOwner, LogFileRequest, read_logs};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;

/// The interval between checks of the logs' sizes. A check also runs at the start of each hour.
const KEEP_EVERY: Duration = Duration::from_secs(5);
const HOUR_MS: u64 = 3_600_000;

/// Registers the RPC handler that lists and reads log files.
pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        LOGS_METHOD,
        move |_: AuthenticatedRpcCaller, question: LogFileRequest| {
            let host = host.clone();
            async move {
                let config = &host.config;
                let (members, id) = match &question.owner {
                    LogFileOwner::Instance(id) => (&config.folder, id),
                    LogFileOwner::ClusterMember(id) => (&config.clusters, id),
                };
                let logs = LogFolder::new(members, id).ok_or("no member has this name")?;
                let node = config.node.clone();
                let piece = question.piece;
                let reading = move || read_logs(&logs, &node, piece.as_ref());
                let answer = tokio::task::spawn_blocking(reading).await;
                answer
                    .expect("reading a log does not panic")
                    .map_err(|e| e.to_string())
            }
        },
    );
}

/// Keeps the logs of this node's members within bounds, for ever.
pub(crate) async fn keep(host: &NodeAgentContext) {
    // The members whose log maintenance has failed, so that each is reported only once.
    let mut troubled = BTreeSet::new();
    let folders = [host.config.folder.clone(), host.config.clusters.clone()];
    loop {
        let left_of_hour = Duration::from_millis(HOUR_MS - UnixMillis::now().0 % HOUR_MS);
        tokio::time::sleep(KEEP_EVERY.min(left_of_hour)).await;
        let folders = folders.clone();
        let account = host.account.clone();
        let looking = move || {
            folders
                .iter()
                .flat_map(|at| keep_all(at, &account))
                .collect()
        };
        let polled = tokio::task::spawn_blocking(looking).await;
        let trouble: Vec<(PathBuf, EngineError)> = polled.expect("keeping logs does not panic");
        for (member, error) in &trouble {
            if !troubled.contains(member) {
                let member = member.display();
                tracing::warn!(%member, %error, "the logs of an engine could not be trimmed");
            }
        }
        troubled = trouble.into_iter().map(|(member, _)| member).collect();
    }
}

/// Runs log maintenance once for all members in a folder. Returns those for which it failed.
fn keep_all(members: &Path, account: &EngineOsAccount) -> Vec<(PathBuf, EngineError)> {
    let now = UnixMillis::now();
    // A missing folder has no members yet: the agent that runs the members creates it.
    let entries = std::fs::read_dir(members).into_iter().flatten().flatten();
    let keep = |name: String| {
        let kept = LogFolder::new(members, &name)?.index_and_trim(account, now.0);
        Some((members.join(name), kept.err()?))
    };
    entries
        .filter_map(|entry| keep(entry.file_name().into_string().ok()?))
        .collect()
}
