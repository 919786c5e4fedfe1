//! Thread pools beside a node's main one, which serves Raft, leases and data and must not wait for a blocked task.

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// The number of threads in each extra thread pool. Tasks block these threads on disk I/O, so there are more than a small host has
/// processors.
const THREADS: usize = 4;

/// A pool whose tasks end with it.
pub(crate) struct Threads(Option<Runtime>);

impl Threads {
    pub(crate) fn start(name: &str) -> std::io::Result<Threads> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name(name)
            .enable_all()
            .build()?;
        Ok(Threads(Some(runtime)))
    }

    /// Runs `work` on this pool until it ends, or the returned future is dropped.
    pub(crate) fn run<F: Future<Output = ()> + Send + 'static>(
        &self,
        work: F,
    ) -> impl Future<Output = ()> + use<F> {
        let mut task = JoinSet::new();
        task.spawn_on(
            work,
            self.0
                .as_ref()
                .expect("it is there until the drop")
                .handle(),
        );
        async move {
            task.join_all().await;
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
