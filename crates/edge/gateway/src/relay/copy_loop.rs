//! The copy loop between a client and its database: one task, both directions, no locks.
//!
//! Bytes are read into a buffer that belongs to the thread and written on at once, without asking
//! whether the other side is ready to take them: it nearly always is. Only what it did not take is
//! kept, in a buffer of the connection, and nothing more is read in that direction until it is gone.
//!
//! Invariants
//! - A connection holds no buffer while both sides keep up, and at most one read of each
//!   direction (`READ_BYTES_MAX`) when they do not.
//! - The end of one direction is passed on as the end of that direction only (half-close).

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Bytes that one read takes at most.
pub(crate) const READ_BYTES_MAX: usize = 64 * 1024;

thread_local! {
    /// The thread's read buffer. It is used only within one poll, so all connections share it and it stays in the CPU cache.
    static SCRATCH: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES_MAX].into_boxed_slice());
}

/// The copy state of one direction of a relayed connection.
#[derive(Default)]
struct CopyDirectionState {
    /// The bytes that were read from the sender and did not fit into the receiver's socket. Empty while the receiver keeps up.
    spill: Vec<u8>,
    /// The number of bytes of `spill` that were already written to the receiver.
    sent: usize,
    /// Whether the sender has closed its direction (EOF).
    ended: bool,
    /// Whether the EOF has been forwarded to the receiver.
    closed: bool,
}

/// The side that closed a relayed connection first: the client or the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstToClose {
    Client,
    Target,
}

/// Copies both ways until both directions have ended, counting bytes as they are written. Tells who ended first.
///
/// # Errors
/// The first error of either side; the connection is then of no more use.
pub(crate) async fn pump(
    client: &mut TcpStream,
    backend: &mut TcpStream,
    to_backend: &AtomicU64,
    to_client: &AtomicU64,
) -> io::Result<FirstToClose> {
    let mut up = CopyDirectionState::default();
    let mut down = CopyDirectionState::default();
    let mut first = None;
    poll_fn(|cx| {
        SCRATCH.with_borrow_mut(|scratch| {
            let sent = up.poll(cx, client, backend, scratch, to_backend)?;
            let received = down.poll(cx, backend, client, scratch, to_client)?;
            if up.ended || down.ended {
                first.get_or_insert(if up.ended {
                    FirstToClose::Client
                } else {
                    FirstToClose::Target
                });
            }
            if sent.is_ready() && received.is_ready() {
                Poll::Ready(Ok(first.unwrap_or(FirstToClose::Client)))
            } else {
                Poll::Pending
            }
        })
    })
    .await
}

impl CopyDirectionState {
    /// Copies the available bytes in one direction, and is ready once EOF has been forwarded. The runtime's cooperative budget
    /// bounds how long one call goes on.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut TcpStream,
        to: &mut TcpStream,
        scratch: &mut [u8],
        count: &AtomicU64,
    ) -> Poll<io::Result<()>> {
        while !self.closed {
            ready!(self.poll_spill(cx, to, count))?;
            if self.ended {
                // Ignore errors: a peer that is already gone needs no EOF.
                let _ = ready!(Pin::new(&mut *to).poll_shutdown(cx));
                self.closed = true;
                break;
            }
            let mut read = ReadBuf::new(scratch);
            ready!(Pin::new(&mut *from).poll_read(cx, &mut read))?;
            if read.filled().is_empty() {
                self.ended = true;
                continue;
            }
            let mut rest = read.filled();
            while !rest.is_empty() {
                match Pin::new(&mut *to).poll_write(cx, rest)? {
                    Poll::Ready(taken) => {
                        count.fetch_add(taken as u64, Ordering::Relaxed);
                        rest = &rest[taken..];
                    }
                    Poll::Pending => {
                        self.spill.extend_from_slice(rest);
                        return Poll::Pending;
                    }
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_spill(
        &mut self,
        cx: &mut Context<'_>,
        to: &mut TcpStream,
        count: &AtomicU64,
    ) -> Poll<io::Result<()>> {
        while self.sent < self.spill.len() {
            let taken = ready!(Pin::new(&mut *to).poll_write(cx, &self.spill[self.sent..]))?;
            count.fetch_add(taken as u64, Ordering::Relaxed);
            self.sent += taken;
        }
        if self.sent > 0 {
            // Free the spill buffer, so that a connection that was slow once does not keep its memory while idle.
            *self = CopyDirectionState {
                ended: self.ended,
                ..CopyDirectionState::default()
            };
        }
        Poll::Ready(Ok(()))
    }
}
