//! Commands that wait for a catalog to have a quorum.

use std::time::{Duration, Instant};

use quorate_control::CatalogError;

/// How long a command waits for a catalog without a quorum: nodes may be starting again.
const PATIENCE: Duration = Duration::from_secs(60);
/// Backoff between retries of a catalog request.
const ASK_AGAIN: Duration = Duration::from_millis(200);

/// Retries a catalog request until there is a quorum. A write with an unknown outcome is repeated.
pub async fn retry_until_quorum<T, F>(mut ask: impl FnMut() -> F) -> Result<T, CatalogError>
where
    F: Future<Output = Result<T, CatalogError>>,
{
    let began = Instant::now();
    loop {
        match ask().await {
            Err(CatalogError::Unavailable(why)) if began.elapsed() < PATIENCE => {
                tracing::debug!(why, "retrying a request to the catalog");
                tokio::time::sleep(ASK_AGAIN).await;
            }
            answer => return answer,
        }
    }
}
