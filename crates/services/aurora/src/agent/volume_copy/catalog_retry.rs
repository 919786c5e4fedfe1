//! Retries while the catalog has no quorum, so that a short outage does not discard hours of copying.

use std::future::Future;
use std::time::Duration;

use quorate_control::CatalogError;
use tokio::time::Instant;

use crate::agent::volume_copy::error::VolumeCopyError;

/// How long the catalog may be unavailable before an attempt at a snapshot or restore gives up.
const AWAY_MAX: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_millis(500);

/// Runs a catalog read or write, and retries while there is no quorum. Writes must be idempotent, because a failed one may have
/// been applied.
pub(super) async fn retry_without_quorum<T, F>(
    mut step: impl FnMut() -> F,
) -> Result<T, VolumeCopyError>
where
    F: Future<Output = Result<T, VolumeCopyError>>,
{
    let deadline = Instant::now() + AWAY_MAX;
    loop {
        match step().await {
            Err(VolumeCopyError::Catalog(CatalogError::Unavailable(why)))
                if Instant::now() < deadline =>
            {
                tracing::debug!(why, "a copy waits for the catalog");
                tokio::time::sleep(PAUSE).await;
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn away() -> VolumeCopyError {
        VolumeCopyError::Catalog(CatalogError::Unavailable(String::from("no quorum")))
    }

    #[tokio::test(start_paused = true)]
    async fn a_catalog_that_is_away_is_waited_for_but_not_for_ever() {
        let began = Instant::now();
        let back_after = Duration::from_secs(120);
        let outcome = retry_without_quorum(|| async {
            match began.elapsed() < back_after {
                true => Err(away()),
                false => Ok(7),
            }
        });
        assert_eq!(outcome.await.unwrap(), 7);
        assert!(began.elapsed() < back_after + PAUSE * 2);

        let began = Instant::now();
        let outcome = retry_without_quorum(|| async { Err::<(), _>(away()) }).await;
        assert!(matches!(outcome, Err(VolumeCopyError::Catalog(_))));
        assert!(began.elapsed() >= AWAY_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn other_failures_are_reported_at_once() {
        let tried = Cell::new(0);
        let outcome = retry_without_quorum(|| async {
            tried.set(tried.get() + 1);
            Err::<(), _>(VolumeCopyError::Overruled)
        });
        assert!(matches!(outcome.await, Err(VolumeCopyError::Overruled)));
        assert_eq!(tried.get(), 1);
    }
}
