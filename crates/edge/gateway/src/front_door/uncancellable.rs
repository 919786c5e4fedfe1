//! Futures that run to completion even if their caller is cancelled.
//!
//! The future runs in the waiter's task. Only if the waiter is dropped does it get a task of its own: a task for each request would
//! cost more than the signature's check.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

/// The error of a future that panicked. The panic message has already been printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PanicError;

/// A future that runs to completion even if its caller drops it.
pub(crate) struct UncancellableFuture<T: Send + 'static> {
    work: Option<Pin<Box<dyn Future<Output = T> + Send>>>,
}

impl<T: Send + 'static> UncancellableFuture<T> {
    pub(crate) fn new(work: impl Future<Output = T> + Send + 'static) -> UncancellableFuture<T> {
        UncancellableFuture {
            work: Some(Box::pin(work)),
        }
    }
}

impl<T: Send + 'static> Future for UncancellableFuture<T> {
    type Output = Result<T, PanicError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(work) = &mut self.work else {
            return Poll::Pending;
        };
        // A future that panicked is dropped and never polled again.
        let polled = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
        let done = match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(done)) => Ok(done),
            Err(_) => Err(PanicError),
        };
        self.work = None;
        Poll::Ready(done)
    }
}

impl<T: Send + 'static> Drop for UncancellableFuture<T> {
    fn drop(&mut self) {
        // Finish abandoned work in a task of its own. If there is no runtime, the process is exiting anyway.
        if let Some(work) = self.work.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(work);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn work_that_nobody_waits_for_is_finished() {
        let (go, going) = oneshot::channel();
        let (say, said) = oneshot::channel();
        let mut work = UncancellableFuture::new(async move {
            let word: u32 = going.await.unwrap();
            say.send(word).unwrap();
        });
        let begun = std::future::poll_fn(|cx| Poll::Ready(Pin::new(&mut work).poll(cx)));
        assert!(begun.await.is_pending());
        drop(work);
        go.send(7).unwrap();
        assert_eq!(said.await, Ok(7));
    }

    #[tokio::test]
    async fn a_panic_is_reported_to_the_waiter() {
        let broken = UncancellableFuture::new(async {
            if true {
                panic!("as a broken service does");
            }
        });
        assert_eq!(broken.await, Err(PanicError));
        assert_eq!(UncancellableFuture::new(async { 5 }).await, Ok(5));
    }
}
