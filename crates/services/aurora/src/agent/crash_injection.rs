//! Crash injection that users request by SQL, for the crashes that the engine cannot cause itself: of its mount process, or of
//! both.

use std::path::Path;
use std::time::Duration;

use crate::agent::member_state::LocalMemberState;

/// The file in which the engine leaves a user's crash injection request: `dispatcher` or `node`.
const ORDER: &str = "quorate.crash";
/// The timeout for durably removing a crash injection request from the volume. Otherwise the next writer would find it again.
const TAKE_WITHIN: Duration = Duration::from_secs(5);

impl LocalMemberState {
    /// Executes a pending crash injection request. Returns whether there was one.
    pub(super) async fn crash_on_order(&mut self) -> bool {
        let data = self.mountpoint(self.slot);
        let taking = tokio::task::spawn_blocking(move || take(&data));
        let order = match tokio::time::timeout(TAKE_WITHIN, taking).await {
            Ok(taken) => taken.expect("taking an order does not panic"),
            Err(_) => return false,
        };
        let order = match order {
            Ok(order) => order,
            Err(e) => {
                tracing::warn!(resource = %self.resource_id, error = %e, "a requested crash cannot be triggered");
                return false;
            }
        };
        let Some(order) = order else {
            return false;
        };
        tracing::info!(resource = %self.resource_id, order, "triggering a requested crash");
        if let Some(mount) = &mut self.mount {
            mount.process.crash();
        }
        if order == "node"
            && let Some(engine) = &self.engine
        {
            engine.server.process().kill().await;
        }
        true
    }
}

/// Durably removes the crash injection request, and returns it.
fn take(data: &Path) -> std::io::Result<Option<String>> {
    let file = data.join(ORDER);
    let order = match std::fs::read_to_string(&file) {
        Ok(order) => order,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(e),
    };
    std::fs::remove_file(&file)?;
    std::fs::File::open(data)?.sync_all()?;
    Ok(Some(order.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_taken_once() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(take(folder.path()).unwrap(), None);
        std::fs::write(folder.path().join(ORDER), "dispatcher\n").unwrap();
        let order = take(folder.path()).unwrap();
        assert_eq!(order.as_deref(), Some("dispatcher"));
        assert_eq!(take(folder.path()).unwrap(), None);
    }
}
