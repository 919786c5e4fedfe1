//! The cache agent's main loop. It runs one reconcile task for each cache node that is assigned to this host, or that has a data
//! folder here.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use quorate_control::{drive_all, key_of, register};

use crate::agent::assignment::MemberId;
use crate::agent::dependencies::SharedAgentContext;
use crate::agent::member_state::LocalMember;
use crate::agent::sentinel::run_sentinels;
use crate::model::Cache;

/// Runs this host's cache nodes and Sentinels until `stop`, then stops their servers cleanly.
pub async fn run_agent(host: Arc<SharedAgentContext>, stop: CancellationToken) {
    if let Err(e) = host.account.make_private_dir(&host.config.folder) {
        tracing::error!(error = %e, "the folder for members cannot be created");
    }
    if !register(&stop, || host.register()).await {
        return;
    }
    let sentinels = host
        .config
        .sentinels
        .then(|| tokio::spawn(run_sentinels(host.clone(), stop.child_token())));
    let here = || wanted_or_here(&host);
    let member = |id: &MemberId| Some(LocalMember::new(host.clone(), id.clone()));
    tokio::select! {
        () = drive_all(host.catalog.view(), host.lease.polling(), key_of::<Cache>(""), &stop, here, member) => {}
        () = host.keep_scrubbing() => {}
    }
    if let Some(task) = sentinels
        && let Err(e) = task.await
    {
        tracing::error!(error = %e, "the Sentinels' supervisor did not stop cleanly");
    }
}

fn wanted_or_here(host: &SharedAgentContext) -> BTreeSet<MemberId> {
    let placed = host.placed().unwrap_or_else(|e| {
        tracing::error!(error = %e, "caches cannot be read");
        Vec::new()
    });
    let entries = std::fs::read_dir(&host.config.folder).into_iter().flatten();
    let here = entries.flatten().filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        MemberId::of_folder(&name)
    });
    placed.into_iter().chain(here).collect()
}
