//! Keeps requests that block on the volume from occupying all FUSE worker threads. Otherwise the rest of a split `write()` could
//! arrive too late, and a page be torn.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Runs FUSE requests that may block. A request runs on the calling worker thread if that leaves other workers free, or else on a
/// new thread. The kernel's limit on requests in flight bounds the threads.
#[derive(Clone)]
pub(super) struct BlockingRequestRunner {
    under_way: Arc<AtomicUsize>,
    /// Maximum requests that may block on the FUSE worker threads. Further ones get threads of their own.
    inline_max: usize,
}

impl BlockingRequestRunner {
    pub(super) fn new(threads: usize) -> BlockingRequestRunner {
        BlockingRequestRunner {
            under_way: Arc::default(),
            inline_max: threads / 2,
        }
    }

    pub(super) fn run(&self, work: impl FnOnce() + Send + 'static) {
        let leaves_others = self.under_way.fetch_add(1, Ordering::Relaxed) < self.inline_max;
        let under_way = self.under_way.clone();
        let work = move || {
            work();
            under_way.fetch_sub(1, Ordering::Relaxed);
        };
        if leaves_others {
            work();
        } else {
            std::thread::spawn(work);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn waiting_work_leaves_half_of_the_threads_free() {
        let waiting = BlockingRequestRunner::new(2);
        let (sender, receiver) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let inner = waiting.clone();
        let outer = std::thread::spawn(move || {
            waiting.run(move || released.recv().unwrap());
        });
        while inner.under_way.load(Ordering::Relaxed) == 0 {
            std::thread::yield_now();
        }
        let here = std::thread::current().id();
        inner.run(move || sender.send(std::thread::current().id()).unwrap());
        assert_ne!(receiver.recv().unwrap(), here);
        release.send(()).unwrap();
        outer.join().unwrap();
    }
}
