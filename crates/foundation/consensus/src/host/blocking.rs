//! Work that blocks, off the async threads.

use std::io;

use crate::host::boot_clock::is_simulated;

/// Runs blocking work on a blocking thread, or inline in the single-threaded simulation.
pub(crate) async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if is_simulated() {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)
}
