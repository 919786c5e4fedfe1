//! Sends and receives frames on one connection.
//!
//! Outgoing frames gather in the outbox while the last bytes are written: calls under way at the same time share system calls and
//! TLS records.

use std::io;
use std::sync::Mutex;
use std::time::Duration;

use bytes::BytesMut;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::MESSAGE_BYTES_MAX;
use super::frame::{self, RpcFrame, RpcFrameKind};

/// Bytes that may wait to be sent on a connection.
const WAITING_BYTES_MAX: usize = 2 * MESSAGE_BYTES_MAX;
/// The capacity that an empty buffer keeps.
const KEPT_BYTES_MAX: usize = 256 << 10;
/// The read buffer size.
const READ_BYTES: usize = 64 << 10;
/// How long sent bytes may stay unacknowledged before the connection counts as broken. So a host that returns from a partition is
/// reached by a new connection, without waiting for the old one's growing retransmission timer.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(10);

/// Why a frame is not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameSendError {
    #[error("the connection has ended")]
    Ended,
    #[error("too much waits to be sent")]
    Full,
}

#[derive(Default)]
struct OutboxState {
    bytes: BytesMut,
    ended: bool,
}

/// The queue of outgoing frames.
#[derive(Default)]
pub(super) struct FrameOutbox {
    waiting: Mutex<OutboxState>,
    wakeup: Notify,
}

impl FrameOutbox {
    /// Queues a frame for sending.
    pub(super) fn put(
        &self,
        call: u64,
        kind: RpcFrameKind,
        parts: &[&[u8]],
    ) -> Result<(), FrameSendError> {
        let was_empty = {
            let mut waiting = self.waiting.lock().expect("no holder panics");
            if waiting.ended {
                return Err(FrameSendError::Ended);
            }
            if waiting.bytes.len() > WAITING_BYTES_MAX {
                return Err(FrameSendError::Full);
            }
            let was_empty = waiting.bytes.is_empty();
            frame::put(&mut waiting.bytes, call, kind, parts);
            was_empty
        };
        if was_empty {
            self.wakeup.notify_one();
        }
        Ok(())
    }

    /// Closes the queue to further frames.
    pub(super) fn end(&self) {
        let mut waiting = self.waiting.lock().expect("no holder panics");
        waiting.ended = true;
        waiting.bytes = BytesMut::new();
    }

    pub(super) fn has_ended(&self) -> bool {
        self.waiting.lock().expect("no holder panics").ended
    }

    /// Waits until outgoing frames are queued, and moves their bytes into the empty buffer `empty`.
    async fn take(&self, empty: &mut BytesMut) {
        loop {
            {
                let mut waiting = self.waiting.lock().expect("no holder panics");
                if !waiting.bytes.is_empty() {
                    std::mem::swap(&mut waiting.bytes, empty);
                    return;
                }
            }
            self.wakeup.notified().await;
        }
    }
}

/// Sets a connection's socket options, and buffers its reads, since TLS reads in small pieces.
pub(super) fn prepare(stream: TcpStream) -> io::Result<BufReader<TcpStream>> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_user_timeout(Some(UNCONFIRMED_MAX))?;
    Ok(BufReader::with_capacity(READ_BYTES, stream))
}

/// Writes queued frames and passes incoming ones to `on_frame`, until the connection ends or `on_frame` fails.
pub(super) async fn run(
    reader: impl AsyncRead + Unpin,
    writer: impl AsyncWrite + Unpin,
    outbox: &FrameOutbox,
    on_frame: impl FnMut(RpcFrame) -> io::Result<()>,
) -> io::Result<()> {
    tokio::select! {
        ended = receive(reader, on_frame) => ended,
        ended = send(writer, outbox) => ended,
    }
}

async fn send(mut writer: impl AsyncWrite + Unpin, outbox: &FrameOutbox) -> io::Result<()> {
    let mut bytes = BytesMut::new();
    loop {
        outbox.take(&mut bytes).await;
        writer.write_all(&bytes).await?;
        writer.flush().await?;
        bytes.clear();
        if bytes.capacity() > KEPT_BYTES_MAX {
            bytes = BytesMut::new();
        }
    }
}

async fn receive(
    mut reader: impl AsyncRead + Unpin,
    mut on_frame: impl FnMut(RpcFrame) -> io::Result<()>,
) -> io::Result<()> {
    let mut arrived = BytesMut::with_capacity(READ_BYTES);
    loop {
        while let Some(frame) = frame::take(&mut arrived).map_err(io::Error::other)? {
            on_frame(frame)?;
        }
        arrived.reserve(READ_BYTES / 4);
        if reader.read_buf(&mut arrived).await? == 0 {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_that_wait_go_together() {
        let outbox = FrameOutbox::default();
        outbox.put(1, RpcFrameKind::Ask, &[b"one"]).unwrap();
        outbox.put(2, RpcFrameKind::Ask, &[b"two"]).unwrap();
        let mut taken = BytesMut::new();
        outbox.take(&mut taken).await;
        let first = frame::take(&mut taken).unwrap().unwrap();
        let second = frame::take(&mut taken).unwrap().unwrap();
        assert_eq!((first.call, second.call), (1, 2));
    }

    #[tokio::test]
    async fn what_nobody_reads_is_bounded() {
        let outbox = FrameOutbox::default();
        let large = vec![0; MESSAGE_BYTES_MAX];
        for _ in 0..2 {
            outbox.put(1, RpcFrameKind::Answer, &[&large]).unwrap();
        }
        assert_eq!(
            outbox.put(2, RpcFrameKind::Answer, &[b"x"]),
            Err(FrameSendError::Full)
        );
        outbox.end();
        assert_eq!(
            outbox.put(2, RpcFrameKind::Answer, &[b"x"]),
            Err(FrameSendError::Ended)
        );
    }
}
