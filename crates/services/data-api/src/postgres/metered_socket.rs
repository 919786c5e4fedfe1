//! A socket that counts the bytes it reads, to limit them: the driver alone would buffer even a gigabyte row.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;

use crate::session::READ_BYTES_MAX;

/// Bytes that were read for the present statement.
#[derive(Clone, Default)]
pub(super) struct ReadByteCounter(Arc<AtomicUsize>);

impl ReadByteCounter {
    pub(super) fn restart(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.0.load(Ordering::Relaxed) > READ_BYTES_MAX
    }
}

pub(super) struct MeteredReader(pub(super) OwnedReadHalf, pub(super) ReadByteCounter);

impl AsyncRead for MeteredReader {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (MeteredReader(socket, meter), space) = (self.get_mut(), buffer.remaining());
        if meter.is_exceeded() {
            return Poll::Ready(Err(io::Error::other("the result is too large")));
        }
        let polled = Pin::new(socket).poll_read(context, buffer);
        meter
            .0
            .fetch_add(space - buffer.remaining(), Ordering::Relaxed);
        polled
    }
}
