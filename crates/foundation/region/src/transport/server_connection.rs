//! The server side of one RPC connection, which tracks its in-flight calls.

use std::collections::HashMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use tokio::task::AbortHandle;

use super::MESSAGE_BYTES_MAX;
use super::frame::{self, RpcFrame, RpcFrameKind};
use super::frame_io::FrameOutbox;
use super::server::{AuthenticatedRpcCaller, RpcHandlerFuture, RpcRouter};

/// Maximum in-flight calls on one connection.
const CALLS_MAX: usize = 4_096;

/// The state that a connection's calls share.
#[derive(Default)]
struct ServerInFlightCalls {
    outbox: FrameOutbox,
    running: Mutex<HashMap<u64, AbortHandle>>,
}

impl ServerInFlightCalls {
    fn running(&self) -> MutexGuard<'_, HashMap<u64, AbortHandle>> {
        self.running.lock().expect("no holder panics")
    }

    fn say(&self, call: u64, kind: RpcFrameKind, what: &[u8]) {
        // Errors are ignored: they mean that the connection has closed, or that the caller has stopped reading.
        let _ = self.outbox.put(call, kind, &[what]);
    }

    fn answer(&self, call: u64, answer: Result<Vec<u8>, String>) {
        match answer {
            Ok(answer) if answer.len() > MESSAGE_BYTES_MAX => {
                let why = format!("the answer is larger than {MESSAGE_BYTES_MAX} bytes");
                self.say(call, RpcFrameKind::Refusal, why.as_bytes());
            }
            Ok(answer) => self.say(call, RpcFrameKind::Answer, &answer),
            Err(why) => self.say(call, RpcFrameKind::Refusal, why.as_bytes()),
        }
    }
}

/// Serves the RPCs of one connection. A handler runs inline until it must wait, and then gets its own task. Dropping this aborts
/// the tasks.
pub(super) struct RpcServerConnection {
    router: Arc<RpcRouter>,
    requester: AuthenticatedRpcCaller,
    calls: Arc<ServerInFlightCalls>,
}

impl RpcServerConnection {
    pub(super) fn new(
        router: Arc<RpcRouter>,
        requester: AuthenticatedRpcCaller,
    ) -> RpcServerConnection {
        RpcServerConnection {
            router,
            requester,
            calls: Arc::default(),
        }
    }

    pub(super) fn outbox(&self) -> &FrameOutbox {
        &self.calls.outbox
    }

    /// Handles one frame from the RPC client.
    pub(super) fn receive(&self, frame: RpcFrame) -> io::Result<()> {
        match frame.kind {
            RpcFrameKind::Ask => self.begin(frame),
            RpcFrameKind::GivenUp => {
                if let Some(running) = self.calls.running().remove(&frame.call) {
                    running.abort();
                }
                Ok(())
            }
            RpcFrameKind::Answer | RpcFrameKind::Refusal => {
                Err(io::Error::other("an answer where only questions come"))
            }
        }
    }

    fn begin(&self, frame: RpcFrame) -> io::Result<()> {
        let call = frame.call;
        let (method, question) = frame::split_request(frame.body).map_err(io::Error::other)?;
        if self.calls.running().len() >= CALLS_MAX {
            let why = "too many calls of one process are under way";
            self.calls.say(call, RpcFrameKind::Refusal, why.as_bytes());
            return Ok(());
        }
        let requester = self.requester.clone();
        let Some(mut handling) = self.router.handle(&method, requester, question) else {
            let why = format!("no method {}", String::from_utf8_lossy(&method));
            self.calls.say(call, RpcFrameKind::Refusal, why.as_bytes());
            return Ok(());
        };
        match begin(&mut handling) {
            Ok(Poll::Ready(answer)) => self.calls.answer(call, answer),
            Ok(Poll::Pending) => {
                // Hold the lock while spawning, so that the task cannot unregister itself before it is registered.
                let mut running = self.calls.running();
                let waiting = tokio::spawn(wait(self.calls.clone(), call, handling));
                running.insert(call, waiting.abort_handle());
            }
            Err(_) => self.calls.say(call, RpcFrameKind::GivenUp, &[]),
        }
        Ok(())
    }
}

/// Polls a handler once, without a real waker. The task that takes it over polls it again first.
fn begin(handling: &mut RpcHandlerFuture) -> std::thread::Result<Poll<Result<Vec<u8>, String>>> {
    let mut context = Context::from_waker(Waker::noop());
    catch_unwind(AssertUnwindSafe(|| handling.as_mut().poll(&mut context)))
}

impl Drop for RpcServerConnection {
    fn drop(&mut self) {
        self.calls.outbox.end();
        for (_, running) in self.calls.running().drain() {
            running.abort();
        }
    }
}

async fn wait(calls: Arc<ServerInFlightCalls>, call: u64, handling: RpcHandlerFuture) {
    let mut given_up = ServerCallGuard {
        calls: &calls,
        call,
        said: false,
    };
    let answer = handling.await;
    calls.answer(call, answer);
    given_up.said = true;
}

/// A guard that unregisters a call. If the handler panicked or was aborted, it tells the client that no response will come.
struct ServerCallGuard<'a> {
    calls: &'a ServerInFlightCalls,
    call: u64,
    said: bool,
}

impl Drop for ServerCallGuard<'_> {
    fn drop(&mut self) {
        self.calls.running().remove(&self.call);
        if !self.said {
            self.calls.say(self.call, RpcFrameKind::GivenUp, &[]);
        }
    }
}
