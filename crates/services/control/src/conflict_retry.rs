//! Retries of read-modify-write operations after a write conflict.

use std::future::Future;
use std::time::Duration;

use quorate_wire::framework::ApiHandlerError;

use crate::error::CatalogError;

/// The maximum number of attempts.
const ATTEMPTS_MAX: u64 = 16;
/// The maximum backoff after the first conflict. It grows linearly with each further one.
const PAUSE_MS: u64 = 10;

/// An error that may be a write conflict.
pub trait ConflictAwareError {
    /// Whether the error is a write conflict.
    fn is_conflict(&self) -> bool;
}

impl ConflictAwareError for CatalogError {
    fn is_conflict(&self) -> bool {
        matches!(self, CatalogError::Conflict { .. })
    }
}

impl ConflictAwareError for ApiHandlerError {
    fn is_conflict(&self) -> bool {
        matches!(self, ApiHandlerError::Contested(_))
    }
}

impl From<CatalogError> for ApiHandlerError {
    fn from(error: CatalogError) -> ApiHandlerError {
        if error.is_conflict() {
            ApiHandlerError::Contested(error.to_string())
        } else {
            ApiHandlerError::Unavailable(error.to_string())
        }
    }
}

/// Runs a read-modify-write attempt, and retries on conflict. The backoff has jitter, so that concurrent writers do not collide
/// again.
///
/// # Errors
/// The attempt's error, or its conflict once the retries are exhausted.
pub async fn retry<T, E, F>(mut attempt: impl FnMut() -> F) -> Result<T, E>
where
    E: ConflictAwareError,
    F: Future<Output = Result<T, E>>,
{
    for tried in 1..ATTEMPTS_MAX {
        match attempt().await {
            Err(e) if e.is_conflict() => {
                let pause_ms = rand::random_range(0..=PAUSE_MS * tried);
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            }
            other => return other,
        }
    }
    attempt().await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_conflict_is_tried_again_and_not_for_ever() {
        let tried = Cell::new(0);
        let outcome = |conflicts: u64, then: Result<(), CatalogError>| {
            tried.set(0);
            let tried = &tried;
            async move {
                retry(|| async {
                    tried.set(tried.get() + 1);
                    if tried.get() <= conflicts {
                        let key = String::from("k");
                        return Err(CatalogError::Conflict { key });
                    }
                    then.clone()
                })
                .await
            }
        };
        assert_eq!(outcome(2, Ok(())).await, Ok(()));
        assert_eq!(tried.get(), 3);
        let lost = Err(CatalogError::Unavailable(String::from("no quorum")));
        assert_eq!(outcome(0, lost.clone()).await, lost);
        assert_eq!(tried.get(), 1);
        assert!(outcome(u64::MAX, Ok(())).await.unwrap_err().is_conflict());
        assert_eq!(tried.get(), ATTEMPTS_MAX);
    }
}
