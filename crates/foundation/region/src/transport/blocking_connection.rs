//! Lanes: blocking connections for calls whose latency counts.
//!
//! An ordinary call passes through the runtimes of both processes. On a dedicated connection (lane) the calling thread writes and
//! reads the socket itself, and the other side has a thread for this connection alone. Frames, methods and certificates are the
//! same.

use std::io::{self, Cursor, Read, Write};
use std::net::Shutdown;
use std::ops::DerefMut;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rustls::{ConnectionCommon, SideData, StreamOwned};
use serde::Serialize;
use serde::de::DeserializeOwned;
use socket2::Socket;
use tokio::io::BufReader;
use tokio::net::{TcpStream, UnixStream};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::MESSAGE_BYTES_MAX;
use super::frame::{self, RpcFrame, RpcFrameKind};
use super::server::{AuthenticatedRpcCaller, RpcRouter};

/// Write timeout of a low-latency connection. Its messages fit into the socket's buffer, so a blocked write means that the peer
/// has stopped reading.
const WRITE_TIMEOUT: Duration = Duration::from_millis(20);
/// Idle timeout that ends the server thread of a client that vanished without closing its connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The smallest read timeout that is set, since a socket treats zero as no timeout.
const READ_TIMEOUT_MIN: Duration = Duration::from_micros(1);
const READ_BYTES: usize = 32 << 10;

/// The client side of a lane: a dedicated, blocking RPC connection for low latency. It carries one call at a time.
pub struct BlockingRpcClient {
    connection: BlockingFrameStream,
    call: u64,
    is_allowed: Box<dyn Fn() -> bool + Send>,
}

impl BlockingRpcClient {
    pub(super) fn new(
        connection: BlockingFrameStream,
        is_allowed: impl Fn() -> bool + Send + 'static,
    ) -> BlockingRpcClient {
        BlockingRpcClient {
            connection,
            call: 0,
            is_allowed: Box::new(is_allowed),
        }
    }

    /// Sends a request. A late answer to an earlier one will be skipped.
    ///
    /// # Errors
    /// When the connection is broken. The request may have arrived.
    pub fn ask(&mut self, method: &'static str, question: &impl Serialize) -> io::Result<()> {
        if !(self.is_allowed)() {
            return Err(io::Error::other(
                "the caller is muted, or the directory has changed",
            ));
        }
        let question = postcard::to_vec(question).expect("questions are plain data");
        let (length, method) = frame::method_head(method);
        self.call += 1;
        self.connection
            .send(self.call, RpcFrameKind::Ask, &[&length, method, &question])
    }

    /// The answer to the last request, or `None` if it has not come by `deadline`.
    ///
    /// # Errors
    /// When the connection is broken, or the server rejects the request.
    pub fn answer<A: DeserializeOwned>(&mut self, deadline: Instant) -> io::Result<Option<A>> {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            self.connection
                .socket
                .set_read_timeout(Some(left.max(READ_TIMEOUT_MIN)))?;
            let frame = match self.connection.receive() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                received => received?,
            };
            if frame.call != self.call {
                continue;
            }
            if frame.kind != RpcFrameKind::Answer {
                return Err(io::Error::other(String::from_utf8_lossy(&frame.body)));
            }
            return postcard::from_bytes(&frame.body)
                .map(Some)
                .map_err(io::Error::other);
        }
    }
}

/// Answers the calls of a dedicated low-latency connection (lane) on a new thread. Dropping the future ends the thread.
pub(super) async fn serve(
    mut connection: BlockingFrameStream,
    router: Weak<RpcRouter>,
    requester: AuthenticatedRpcCaller,
) -> io::Result<()> {
    connection.socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    let _closing = SocketShutdownGuard(connection.socket.clone());
    let (runtime, (sender, ended)) = (Handle::current(), oneshot::channel());
    std::thread::Builder::new()
        .name(String::from("lane"))
        .spawn(move || {
            let _entered = runtime.enter();
            // Sending fails only if the server has shut down.
            let _ = sender.send(answer_all(&mut connection, &router, &requester, &runtime));
        })?;
    ended.await.map_err(io::Error::other)?
}

fn answer_all(
    connection: &mut BlockingFrameStream,
    router: &Weak<RpcRouter>,
    requester: &AuthenticatedRpcCaller,
    runtime: &Handle,
) -> io::Result<()> {
    loop {
        let frame = connection.receive()?;
        if frame.kind != RpcFrameKind::Ask {
            return Err(io::Error::other("an answer where only questions come"));
        }
        let (method, question) = frame::split_request(frame.body).map_err(io::Error::other)?;
        let handling = router
            .upgrade()
            .and_then(|router| router.handle(&method, requester.clone(), question));
        match handling.map(|handling| runtime.block_on(handling)) {
            Some(Ok(answer)) => connection.send(frame.call, RpcFrameKind::Answer, &[&answer])?,
            Some(Err(why)) => {
                connection.send(frame.call, RpcFrameKind::Refusal, &[why.as_bytes()])?
            }
            None => {
                connection.send(frame.call, RpcFrameKind::Refusal, &[b"no method ", &method])?
            }
        }
    }
}

struct SocketShutdownGuard(Arc<Socket>);

impl Drop for SocketShutdownGuard {
    fn drop(&mut self) {
        // The shutdown fails harmlessly if the peer has already closed.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// Frames on a blocking socket.
pub(super) struct BlockingFrameStream {
    socket: Arc<Socket>,
    stream: Box<dyn SendableReadWrite>,
    arrived: BytesMut,
    buffer: Vec<u8>,
}

trait SendableReadWrite: Read + Write + Send {}

impl<S: Read + Write + Send> SendableReadWrite for S {}

impl BlockingFrameStream {
    pub(super) fn over_unix(stream: UnixStream) -> io::Result<BlockingFrameStream> {
        let wire = PrebufferedSocket::new(stream.into_std()?.into(), Vec::new())?;
        Ok(BlockingFrameStream::new(wire.socket.clone(), wire))
    }

    pub(super) fn over_tls<Tls, Side>(
        (stream, tls): (BufReader<TcpStream>, Tls),
    ) -> io::Result<BlockingFrameStream>
    where
        Tls: DerefMut<Target = ConnectionCommon<Side>> + Send + 'static,
        Side: SideData,
    {
        let read_ahead = stream.buffer().to_vec();
        let wire = PrebufferedSocket::new(stream.into_inner().into_std()?.into(), read_ahead)?;
        Ok(BlockingFrameStream::new(
            wire.socket.clone(),
            StreamOwned::new(tls, wire),
        ))
    }

    fn new(socket: Arc<Socket>, stream: impl SendableReadWrite + 'static) -> BlockingFrameStream {
        BlockingFrameStream {
            socket,
            stream: Box::new(stream),
            arrived: BytesMut::new(),
            buffer: vec![0; READ_BYTES],
        }
    }

    fn send(&mut self, call: u64, kind: RpcFrameKind, parts: &[&[u8]]) -> io::Result<()> {
        if parts.iter().any(|part| part.len() > MESSAGE_BYTES_MAX) {
            return Err(io::Error::other("the message is too large"));
        }
        let mut bytes = BytesMut::new();
        frame::put(&mut bytes, call, kind, parts);
        self.stream.write_all(&bytes)?;
        self.stream.flush()
    }

    fn receive(&mut self) -> io::Result<RpcFrame> {
        loop {
            if let Some(frame) = frame::take(&mut self.arrived).map_err(io::Error::other)? {
                return Ok(frame);
            }
            match self.stream.read(&mut self.buffer) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(read) => self.arrived.extend_from_slice(&self.buffer[..read]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// A socket whose reads first return the bytes that the handshake had buffered.
struct PrebufferedSocket {
    read_ahead: Cursor<Vec<u8>>,
    socket: Arc<Socket>,
}

impl PrebufferedSocket {
    fn new(socket: Socket, read_ahead: Vec<u8>) -> io::Result<PrebufferedSocket> {
        socket.set_nonblocking(false)?;
        socket.set_write_timeout(Some(WRITE_TIMEOUT))?;
        Ok(PrebufferedSocket {
            read_ahead: Cursor::new(read_ahead),
            socket: Arc::new(socket),
        })
    }
}

impl Read for PrebufferedSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&mut self.read_ahead).chain(&*self.socket).read(buffer)
    }
}

impl Write for PrebufferedSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.send(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
