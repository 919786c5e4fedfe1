//! The client side of one RPC connection, which tracks the calls that await a response.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use super::MESSAGE_BYTES_MAX;
use super::frame::{RpcFrame, RpcFrameKind, method_head};
use super::frame_io::{self, FrameOutbox, FrameSendError};

/// Why an RPC request got no response. Only with `Lost` may the server have received the request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum RpcRequestError {
    #[error("the connection had ended")]
    Ended,
    #[error("too much waits to be sent")]
    Full,
    #[error("the question is larger than {MESSAGE_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the connection broke, or the other side gave up")]
    Lost,
    #[error("{0}")]
    Refused(String),
}

/// The server's response, or the call's error.
type RpcResponse = Result<Bytes, RpcRequestError>;

/// A connection to a node.
#[derive(Default)]
pub(super) struct RpcClientConnection {
    outbox: FrameOutbox,
    waiting: Mutex<HashMap<u64, oneshot::Sender<RpcResponse>>>,
    next_call: AtomicU64,
}

/// An owning handle to an RPC connection, which closes it when dropped.
pub(super) struct RpcConnectionHandle {
    pub(super) link: Arc<RpcClientConnection>,
    driver: AbortHandle,
}

impl Drop for RpcConnectionHandle {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl RpcClientConnection {
    /// Begins to send and receive on a connection.
    pub(super) fn over(
        reader: impl AsyncRead + Unpin + Send + 'static,
        writer: impl AsyncWrite + Unpin + Send + 'static,
    ) -> RpcConnectionHandle {
        let link = Arc::new(RpcClientConnection::default());
        let driven = ConnectionEndGuard(link.clone());
        let driver = tokio::spawn(async move {
            let link = &driven.0;
            let ended = frame_io::run(reader, writer, &link.outbox, |frame| link.receive(frame));
            if let Err(e) = ended.await {
                tracing::debug!(error = %e, "a connection between nodes ended");
            }
        });
        RpcConnectionHandle {
            link,
            driver: driver.abort_handle(),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.outbox.has_ended()
    }

    /// Sends a request and waits for the response. Dropping the future cancels the call at the server.
    pub(super) async fn ask(&self, method: &'static str, question: &[u8]) -> RpcResponse {
        if question.len() > MESSAGE_BYTES_MAX {
            return Err(RpcRequestError::TooLarge);
        }
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (say, said) = oneshot::channel();
        self.waiting().insert(call, say);
        // Register the call before sending it, so that a fast response finds its waiter.
        let asking = ClientCallGuard { link: self, call };
        let (length, method) = method_head(method);
        let put = self
            .outbox
            .put(call, RpcFrameKind::Ask, &[&length, method, question]);
        if let Err(e) = put {
            asking.forget();
            return Err(match e {
                FrameSendError::Ended => RpcRequestError::Ended,
                FrameSendError::Full => RpcRequestError::Full,
            });
        }
        said.await.unwrap_or(Err(RpcRequestError::Lost))
    }

    fn waiting(&self) -> std::sync::MutexGuard<'_, HashMap<u64, oneshot::Sender<RpcResponse>>> {
        self.waiting.lock().expect("no holder panics")
    }

    fn receive(&self, frame: RpcFrame) -> io::Result<()> {
        let said = match frame.kind {
            RpcFrameKind::Answer => Ok(frame.body),
            RpcFrameKind::Refusal => {
                let why = String::from_utf8_lossy(&frame.body).into_owned();
                Err(RpcRequestError::Refused(why))
            }
            RpcFrameKind::GivenUp => Err(RpcRequestError::Lost),
            RpcFrameKind::Ask => {
                return Err(io::Error::other("a question where only answers come"));
            }
        };
        // A caller that gave up has already removed its entry.
        if let Some(say) = self.waiting().remove(&frame.call) {
            let _ = say.send(said);
        }
        Ok(())
    }
}

/// A guard that fails all waiting calls when the connection ends.
struct ConnectionEndGuard(Arc<RpcClientConnection>);

impl Drop for ConnectionEndGuard {
    fn drop(&mut self) {
        // Close the send queue before failing the waiters, so that a call registered afterwards fails to send instead of hanging.
        self.0.outbox.end();
        self.0.waiting().clear();
    }
}

/// A guard for a pending RPC. Dropping it cancels the call.
struct ClientCallGuard<'a> {
    link: &'a RpcClientConnection,
    call: u64,
}

impl ClientCallGuard<'_> {
    /// Removes the RPC from the connection's pending calls, without sending the server a cancellation.
    fn forget(&self) {
        self.link.waiting().remove(&self.call);
    }
}

impl Drop for ClientCallGuard<'_> {
    fn drop(&mut self) {
        if self.link.waiting().remove(&self.call).is_some() {
            // A connection that has ended, or is full, needs no cancellation.
            let _ = self.link.outbox.put(self.call, RpcFrameKind::GivenUp, &[]);
        }
    }
}
