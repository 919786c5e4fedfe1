//! One connection, to a client or to a server, with its buffers.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::session_error::{Result, SessionError};

/// Maximum size of a message. Messages are buffered whole, so that the proxy can send an error after any of them.
pub(crate) const MESSAGE_BYTES_MAX: usize = 256 << 20;
pub(crate) const LOGIN_BYTES_MAX: usize = 64 << 10;
/// Backpressure limit: with this much unsent output, the proxy stops reading from the other side.
pub(crate) const BACKLOG_BYTES: usize = 64 << 10;
const READ_BYTES_MIN: usize = 2 << 10;
const CONNECT_WITHIN: Duration = Duration::from_secs(3);
const CLOSE_WITHIN: Duration = Duration::from_secs(2);

/// Mebibytes of large messages that all connections of a process may buffer together.
static LARGE_MESSAGES: Semaphore = Semaphore::const_new(1_024);

trait AsyncStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> AsyncStream for T {}

#[derive(Default)]
pub(crate) struct IoBuffers {
    pub(crate) input: BytesMut,
    pub(crate) output: BytesMut,
}

pub(crate) struct BufferedConnection {
    stream: Box<dyn AsyncStream>,
    pub(crate) buffers: IoBuffers,
    pub(crate) is_encrypted: bool,
    /// The next sequence number in MySQL's protocol.
    pub(crate) sequence: u8,
    needs_flush: bool,
    /// The size of the next read. It grows with the traffic, up to `BACKLOG_BYTES`.
    read_bytes: usize,
    has_grown: bool,
    budget: Vec<SemaphorePermit<'static>>,
}

impl BufferedConnection {
    pub(crate) fn new(
        stream: impl AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static,
    ) -> BufferedConnection {
        BufferedConnection {
            stream: Box::new(stream),
            buffers: IoBuffers::default(),
            is_encrypted: false,
            sequence: 0,
            needs_flush: false,
            read_bytes: READ_BYTES_MIN,
            has_grown: false,
            budget: Vec::new(),
        }
    }

    pub(crate) async fn connect(address: SocketAddr) -> io::Result<BufferedConnection> {
        let stream = timeout(CONNECT_WITHIN, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        // TCP keepalive detects a lost link to a database server that the cluster still considers up.
        let keepalive = socket2::TcpKeepalive::new()
            .with_time(Duration::from_secs(10))
            .with_interval(Duration::from_secs(3))
            .with_retries(3);
        socket2::SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
        Ok(BufferedConnection::new(stream))
    }

    /// Takes the stream for a TLS handshake. Buffered input is fed to the handshake, so that injected plaintext can never pass as
    /// encrypted.
    async fn take_stream(&mut self) -> io::Result<Box<dyn AsyncStream>> {
        self.flush().await?;
        self.is_encrypted = true;
        let stream = std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()));
        let early = std::mem::take(&mut self.buffers.input);
        if early.is_empty() {
            return Ok(stream);
        }
        let (reader, writer) = tokio::io::split(stream);
        Ok(Box::new(tokio::io::join(
            AsyncReadExt::chain(io::Cursor::new(early), reader),
            writer,
        )))
    }

    pub(crate) async fn accept_tls(&mut self, acceptor: TlsAcceptor) -> io::Result<()> {
        self.stream = Box::new(acceptor.accept(self.take_stream().await?).await?);
        Ok(())
    }

    pub(crate) async fn start_tls(
        &mut self,
        connector: TlsConnector,
        server: SocketAddr,
    ) -> io::Result<()> {
        self.stream = Box::new(
            connector
                .connect(server.ip().into(), self.take_stream().await?)
                .await?,
        );
        Ok(())
    }

    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let output = &mut self.buffers.output;
        self.has_grown |= output.len() > READ_BYTES_MIN;
        while !output.is_empty() {
            self.needs_flush = true;
            match ready!(Pin::new(&mut self.stream).poll_write(context, output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => output.advance(written),
            }
        }
        if self.needs_flush {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    /// Reads at least one byte. The end of the stream is an error.
    pub(crate) fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let input = &mut self.buffers.input;
        self.budget.truncate(input.len() >> 20);
        while self.budget.len() < input.len() >> 20 {
            let permit = LARGE_MESSAGES.try_acquire();
            self.budget.push(permit.map_err(|_| {
                io::Error::other("Too many large messages are passing through the RDS Proxy.")
            })?);
        }
        input.reserve(self.read_bytes);
        let read = ready!(pin!(self.stream.read_buf(input)).poll(context))?;
        self.read_bytes = (read * 2).clamp(READ_BYTES_MIN, BACKLOG_BYTES);
        self.has_grown |= input.len() > READ_BYTES_MIN;
        Poll::Ready(if read == 0 {
            Err(io::ErrorKind::UnexpectedEof.into())
        } else {
            Ok(())
        })
    }

    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        poll_fn(|context| self.poll_flush(context)).await
    }

    /// Flushes the output with a timeout, because a client may have stopped reading.
    pub(crate) async fn flush_within(&mut self, limit: Duration) -> Result<()> {
        Ok(timeout(limit, self.flush())
            .await
            .map_err(|_| SessionError::IdleTimeout)??)
    }

    /// Reads more input, and sends the output meanwhile. Cancel safe.
    pub(crate) async fn fill(&mut self) -> io::Result<()> {
        poll_fn(|context| {
            if self.poll_flush(context)?.is_pending() && self.buffers.output.len() > BACKLOG_BYTES {
                return Poll::Pending;
            }
            self.poll_fill(context)
        })
        .await
    }

    pub(crate) async fn read_exact(&mut self, count: usize) -> io::Result<Bytes> {
        while self.buffers.input.len() < count {
            self.fill().await?;
        }
        Ok(self.buffers.input.split_to(count).freeze())
    }

    /// Waits up to `limit` for input from an idle client.
    pub(crate) async fn idle(&mut self, limit: Duration) -> Result<()> {
        let wait = async {
            self.flush().await?;
            self.shrink();
            self.fill().await
        };
        Ok(timeout(limit, wait)
            .await
            .map_err(|_| SessionError::IdleTimeout)??)
    }

    /// Frees the buffers of large messages.
    pub(crate) fn shrink(&mut self) {
        if self.has_grown && self.buffers.input.is_empty() && self.buffers.output.is_empty() {
            (self.buffers, self.has_grown, self.read_bytes) =
                (IoBuffers::default(), false, READ_BYTES_MIN);
            self.budget.clear();
        }
    }

    /// Returns when the other side hangs up.
    pub(crate) async fn closed(&mut self) -> SessionError {
        while self.buffers.input.len() < BACKLOG_BYTES {
            if let Err(error) = self.fill().await {
                return error.into();
            }
        }
        std::future::pending().await
    }

    /// Whether an idle server connection has no pending input and is still open. It needs no system call.
    pub(crate) fn is_silent(&mut self) -> bool {
        self.buffers.input.is_empty()
            && self
                .poll_fill(&mut Context::from_waker(Waker::noop()))
                .is_pending()
    }

    /// Sends a final message if that does not block, so that the server logs no aborted connection.
    pub(crate) fn say_goodbye(&mut self, message: &[u8]) {
        if self.buffers.output.is_empty() {
            self.buffers.output.extend_from_slice(message);
            let _best_effort = self.poll_flush(&mut Context::from_waker(Waker::noop()));
        }
    }

    /// Discards input until the client hangs up: a close with unread input would reset the connection, and lose the last error.
    pub(crate) async fn close(&mut self) -> io::Result<()> {
        let closing = async {
            self.flush().await?;
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink())
                .await
                .map(drop)
        };
        timeout(CLOSE_WITHIN, closing).await?
    }
}
