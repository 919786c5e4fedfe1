//! Opens the configured backup archive, and checks that it works before a backup depends on it.

use std::time::Duration;

use quorate_archive::{Archive, ArchiveConfig, ArchiveError};
use quorate_control::NodeLeaseHandle;
use quorate_installation::config::InstallationConfig;
use quorate_rds::model::NodeArchiveAccessReport;

/// The intervals between checks of the backup archive: while it works, and while it fails.
const CHECK_EVERY: Duration = Duration::from_secs(600);
const CHECK_FAILING_EVERY: Duration = Duration::from_secs(5);
/// The timeout for the first check of a new installation's S3 bucket.
const FIRST_CHECK_WAIT: Duration = Duration::from_secs(10);

/// Opens the backup archive, or says why it cannot be used. The node runs either way, since databases need no archive. Snapshots
/// then fail with this reason.
pub(crate) fn open_archive(config: &InstallationConfig) -> Result<Archive, String> {
    let archive = config
        .archive
        .as_ref()
        .ok_or("no archive is configured; set `archive` in the configuration of all nodes")?;
    Archive::open(archive).map_err(|error| error.to_string())
}

/// Checks the archive periodically, and reports the result through the node's session. Runs until dropped.
pub(crate) async fn report_archive(archive: Result<Archive, String>, lease: NodeLeaseHandle) {
    let mut last = None;
    loop {
        let trouble = match &archive {
            Ok(archive) => archive.check().await.err().map(|error| error.to_string()),
            Err(why) => Some(why.clone()),
        };
        match (&trouble, &last) {
            (Some(why), None) => tracing::warn!(why, "this node cannot take or restore snapshots"),
            (None, Some(_)) => tracing::info!("the archive works again"),
            _ => {}
        }
        let pause = if trouble.is_some() {
            CHECK_FAILING_EVERY
        } else {
            CHECK_EVERY
        };
        last.clone_from(&trouble);
        let report = serde_json::to_vec(&NodeArchiveAccessReport { trouble })
            .expect("a report is plain data");
        lease.observe(NodeArchiveAccessReport::KEY, Some(report));
        tokio::time::sleep(pause).await;
    }
}

/// Refuses to begin a new installation with a bucket that could never restore a backup. Other failures may be transient, and are
/// left to the nodes to report.
pub(crate) async fn refuse_unfit_bucket(config: &InstallationConfig) -> anyhow::Result<()> {
    let Some(bucket @ ArchiveConfig::S3(_)) = &config.archive else {
        return Ok(());
    };
    let check = async { Archive::open(bucket)?.check().await };
    match tokio::time::timeout(FIRST_CHECK_WAIT, check).await {
        Ok(Ok(())) => {}
        Ok(Err(unfit @ ArchiveError::Unfit { .. })) => return Err(unfit.into()),
        Ok(Err(error)) => tracing::warn!(%error, "backups fail until the archive works"),
        Err(_) => {
            tracing::warn!("the archive's bucket does not answer: backups fail until it does")
        }
    }
    Ok(())
}
