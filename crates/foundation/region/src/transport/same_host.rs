//! The local transport between processes of one host.
//!
//! A caller authenticates over TLS, and receives the name of a Unix socket and a one-time token for it. From then on its calls go
//! through that socket: nobody on the way could read or change them, and they cost half of the processors' time. The socket has a
//! name in the kernel's network namespace and no file. So a process on another host, also one that came here through a forwarded
//! port, does not find it, and stays with TLS; so does one whose other side is of an earlier version.
//!
//! A caller within the answering process, such as the gateway of `quorate host`, sends the same token through a pipe in memory.
//! Its calls need no system call.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::client_connection::{RpcClientConnection, RpcConnectionHandle};
use super::server::AuthenticatedRpcCaller;

/// The RPC method that gives a caller on the same host a Unix socket's name, and a one-time token for connecting to it.
pub(super) const METHOD: &str = "region/near";
/// The RPC method that gives a caller on the same host a Unix socket and a one-time token, for a dedicated low-latency connection
/// (lane).
pub(super) const LANE_METHOD: &str = "region/near-lane";
/// The buffer size, in each direction, of the in-memory pipe for RPCs within one process.
const PIPE_BYTES: usize = 256 << 10;
/// Timeout for exchanging the one-time tokens that authenticate a local connection.
const WORD_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum outstanding one-time tokens.
const WORDS_MAX: usize = 1_024;

type SameHostHandshakeToken = [u8; 32];

/// This process's same-host RPC listeners by socket name, each with the queue from which it accepts in-memory connections.
static OWN_DOORS: Mutex<BTreeMap<SameHostHandshakeToken, mpsc::UnboundedSender<DuplexStream>>> =
    Mutex::new(BTreeMap::new());

/// The details for a same-host connection: the Unix socket's name, the caller's one-time token, and the value that authenticates
/// the server.
#[derive(Serialize, Deserialize)]
pub(super) struct SameHostConnectionInfo {
    name: SameHostHandshakeToken,
    opens: SameHostHandshakeToken,
    answer: SameHostHandshakeToken,
}

impl SameHostConnectionInfo {
    pub(super) async fn connect(&self) -> io::Result<UnixStream> {
        self.enter(UnixStream::connect(path(&self.name)).await?)
            .await
    }

    /// An in-memory pipe to the listener, if that is in this process.
    fn pipe(&self) -> Option<DuplexStream> {
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        let listeners = OWN_DOORS.lock().expect("no holder panics");
        listeners.get(&self.name)?.send(theirs).ok().map(|()| ours)
    }

    async fn enter<S: AsyncRead + AsyncWrite + Unpin>(&self, mut stream: S) -> io::Result<S> {
        stream.write_all(&self.opens).await?;
        let mut answer = SameHostHandshakeToken::default();
        stream.read_exact(&mut answer).await?;
        if answer == self.answer {
            Ok(stream)
        } else {
            Err(io::Error::other("somebody else listens there"))
        }
    }
}

/// An abstract Unix socket name, in tokio's notation.
fn path(name: &SameHostHandshakeToken) -> String {
    format!("\0quorate-{}", hex::encode(name))
}

/// A same-host RPC client that got a one-time token, and has not connected yet.
struct PendingSameHostHandshake {
    requester: AuthenticatedRpcCaller,
    answer: SameHostHandshakeToken,
    since: Instant,
}

/// The Unix socket listener for callers on this host.
#[derive(Clone)]
pub(super) struct SameHostListener {
    name: SameHostHandshakeToken,
    listener: Arc<UnixListener>,
    awaited: Arc<Mutex<HashMap<SameHostHandshakeToken, PendingSameHostHandshake>>>,
}

impl SameHostListener {
    pub(super) fn open() -> io::Result<SameHostListener> {
        let name = rand::random();
        Ok(SameHostListener {
            name,
            listener: Arc::new(UnixListener::bind(path(&name))?),
            awaited: Arc::default(),
        })
    }

    /// Issues a one-time token to a caller.
    pub(super) fn expect(
        &self,
        requester: AuthenticatedRpcCaller,
    ) -> Result<SameHostConnectionInfo, String> {
        let ticket = SameHostConnectionInfo {
            name: self.name,
            opens: rand::random(),
            answer: rand::random(),
        };
        let mut awaited = self.awaited.lock().expect("no holder panics");
        awaited.retain(|_, caller| caller.since.elapsed() < WORD_TIMEOUT);
        if awaited.len() >= WORDS_MAX {
            return Err(String::from("too many callers come at a time"));
        }
        let caller = PendingSameHostHandshake {
            requester,
            answer: ticket.answer,
            since: Instant::now(),
        };
        awaited.insert(ticket.opens, caller);
        Ok(ticket)
    }

    pub(super) async fn accept(&self) -> io::Result<UnixStream> {
        Ok(self.listener.accept().await?.0)
    }

    /// Registers this listener for callers in the same process, and returns the queue of their in-memory connections.
    pub(super) fn pipes(&self) -> mpsc::UnboundedReceiver<DuplexStream> {
        let (sender, pipes) = mpsc::unbounded_channel();
        let mut listeners = OWN_DOORS.lock().expect("no holder panics");
        listeners.retain(|_, listener| !listener.is_closed());
        listeners.insert(self.name, sender);
        pipes
    }

    /// Verifies a caller's token, and replies; none if the token is unknown.
    pub(super) async fn admit(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Option<AuthenticatedRpcCaller> {
        let mut word = SameHostHandshakeToken::default();
        timeout(WORD_TIMEOUT, stream.read_exact(&mut word))
            .await
            .ok()?
            .ok()?;
        let caller = self
            .awaited
            .lock()
            .expect("no holder panics")
            .remove(&word)?;
        stream.write_all(&caller.answer).await.ok()?;
        Some(caller.requester)
    }
}

/// Tries to open a same-host connection, by Unix socket or in-memory pipe, to the RPC server that `link` reaches.
pub(super) async fn find(link: &RpcClientConnection) -> Option<RpcConnectionHandle> {
    let found = timeout(WORD_TIMEOUT, async {
        let answer = link.ask(METHOD, &[]).await.map_err(io::Error::other)?;
        let ticket: SameHostConnectionInfo =
            postcard::from_bytes(&answer).map_err(io::Error::other)?;
        if let Some(pipe) = ticket.pipe() {
            let (reader, writer) = tokio::io::split(ticket.enter(pipe).await?);
            return io::Result::Ok(RpcClientConnection::over(reader, writer));
        }
        let (reader, writer) = ticket.connect().await?.into_split();
        Ok(RpcClientConnection::over(reader, writer))
    });
    match found.await {
        Ok(Ok(connected)) => Some(connected),
        Ok(Err(e)) => {
            tracing::debug!(error = %e, "no same-host connection to a node");
            None
        }
        Err(_) => None,
    }
}
