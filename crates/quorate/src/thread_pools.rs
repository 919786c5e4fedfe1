//! Thread pools beside a node's main one, which serves Raft, leases and data and must not wait for a blocked task.

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// The number of threads in each extra thread pool. Tasks block these threads on disk I/O, so there are more than a small host has
/// processors.
const THREADS: usize = 4;
const CLEAN_UP_MAX: std::time::Duration = std::time::Duration::from_secs(2);

/// A pool whose tasks end with it.
pub(crate) struct OwnedTokioRuntime {
    runtime: Option<Runtime>,
    /// Whether dropping the pool waits until its tasks have been dropped.
    is_awaited: bool,
}

impl OwnedTokioRuntime {
    pub(crate) fn start(name: &str) -> std::io::Result<OwnedTokioRuntime> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name(name)
            .enable_all()
            .build()?;
        Ok(OwnedTokioRuntime {
            runtime: Some(runtime),
            is_awaited: false,
        })
    }

    /// A pool whose tasks clean up when they are dropped, so that the process must not exit before.
    pub(crate) fn start_awaited(name: &str) -> std::io::Result<OwnedTokioRuntime> {
        let mut threads = OwnedTokioRuntime::start(name)?;
        threads.is_awaited = true;
        Ok(threads)
    }

    /// Runs `work` on this pool until it ends, or the returned future is dropped.
    pub(crate) fn run<F: Future<Output = ()> + Send + 'static>(
        &self,
        work: F,
    ) -> impl Future<Output = ()> + use<F> {
        let mut task = JoinSet::new();
        task.spawn_on(
            work,
            self.runtime
                .as_ref()
                .expect("it is there until the drop")
                .handle(),
        );
        async move {
            task.join_all().await;
        }
    }
}

impl Drop for OwnedTokioRuntime {
    fn drop(&mut self) {
        match self.runtime.take() {
            // Tokio refuses to wait on a thread that runs tasks.
            Some(runtime) if self.is_awaited => std::thread::scope(|scope| {
                scope.spawn(|| runtime.shutdown_timeout(CLEAN_UP_MAX));
            }),
            Some(runtime) => runtime.shutdown_background(),
            None => {}
        }
    }
}
