//! Encrypts the plaintext data that an older release left in a node's stores, while the node serves.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_control::NodeLeaseHandle;
use quorate_journal::encrypted::DatabaseAwaitingEncryption;
use quorate_volume::SegmentHost;

const SUBJECT: &str = "unsealed data";
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// Encrypts the plaintext data that an older release left in this node's stores, and returns when none is left. Until then, the
/// node reports a warning to the operator.
pub(crate) async fn encrypt_old_data(
    node: PathBuf,
    segments: Arc<SegmentHost>,
    lease: NodeLeaseHandle,
) {
    loop {
        let databases = DatabaseAwaitingEncryption::below(&node);
        let store = segments.store_with_old_data();
        if databases.is_empty() && store.is_none() {
            return lease.warn(SUBJECT, None);
        }
        lease.warn(
            SUBJECT,
            Some(String::from(
                "The data of an older release is being encrypted.",
            )),
        );
        let work = move || {
            databases
                .iter()
                .try_for_each(DatabaseAwaitingEncryption::encrypt)?;
            anyhow::Ok(store.map_or(Ok(()), |store| store.encrypt_old_data())?)
        };
        // Use a detached thread, so that the node's shutdown does not wait for it.
        let (done, result) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || done.send(work()));
        if let Err(why) = result.await.unwrap_or_else(|ended| Err(ended.into())) {
            lease.warn(
                SUBJECT,
                Some(format!(
                    "The data of an older release is not encrypted yet: {}.",
                    why.root_cause()
                )),
            );
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}
