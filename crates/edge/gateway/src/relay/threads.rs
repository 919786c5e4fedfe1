//! The relay threads, which copy bytes between clients and databases. Each is a single-threaded runtime that owns its
//! connections.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

/// A fixed pool of relay threads; they end when `stop` is cancelled, and their connections with them.
pub(crate) struct RelayThreads {
    handles: Vec<Handle>,
    next: AtomicUsize,
}

impl RelayThreads {
    /// Starts `count` relay threads, each with a single-threaded runtime. They end when `stop` is cancelled.
    pub(crate) fn start(count: usize, stop: &CancellationToken) -> io::Result<RelayThreads> {
        let handles = (0..count)
            .map(|number| {
                let runtime = Builder::new_current_thread().enable_all().build()?;
                let handle = runtime.handle().clone();
                let stop = stop.clone();
                std::thread::Builder::new()
                    .name(format!("relay-{number}"))
                    .spawn(move || runtime.block_on(stop.cancelled()))?;
                Ok(handle)
            })
            .collect::<io::Result<Vec<_>>>()?;
        Ok(RelayThreads {
            handles,
            next: AtomicUsize::new(0),
        })
    }

    /// The relay thread for the next connection, round robin.
    pub(crate) fn pick(&self) -> &Handle {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        &self.handles[turn % self.handles.len()]
    }
}
