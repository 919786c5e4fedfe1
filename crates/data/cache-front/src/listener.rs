//! The front proxy's listener. It runs on a single dedicated thread, so relaying needs no cross-thread wakeups.
//!
//! Invariant: the port closes when the engine dies. Others take a closed port as proof of a death, and an open one as a sign of life.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, UnixStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::client_access_policy::FrontSettings;
use crate::connection;
use crate::durability_gate::{DurabilityGate, EngineReplicationRole};
use crate::ecpu_meter::EcpuMeter;

const BACKLOG: i32 = 4_096;
/// Backoff after the kernel or the engine rejects a connection, as at a connection limit.
const CROWDED_PAUSE: Duration = Duration::from_millis(100);

/// The wire protocol of the cache server behind the proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CacheProtocol {
    /// Redis or Valkey.
    Redis,
    /// The protocol of Redis and Valkey, for a durable cache: no reply may expose a write that is not yet durable.
    DurableRedis {
        /// The name of a Redis ACL user that may run `DEBUG`.
        account: String,
        /// The password of that Redis account.
        password: String,
    },
    /// Memcached's protocol.
    Memcached,
}

/// The state that all connections of a front proxy share.
pub(crate) struct ProxyState {
    pub(crate) engine: PathBuf,
    pub(crate) protocol: CacheProtocol,
    pub(crate) policy: watch::Sender<FrontSettings>,
    pub(crate) gate: Option<DurabilityGate>,
    pub(crate) meter: Arc<EcpuMeter>,
}

/// A running proxy in front of a cache engine. Dropping it closes the port and all connections.
pub struct FrontProxy {
    shared: Arc<ProxyState>,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl FrontProxy {
    /// Starts a proxy for the engine at the Unix socket `engine`. For a durable cache it holds back replies with data until
    /// `set_duty` is called.
    ///
    /// # Errors
    /// When the address cannot be bound, or no thread can be started.
    pub fn open(
        listen: SocketAddr,
        engine: &Path,
        protocol: CacheProtocol,
        policy: FrontSettings,
    ) -> io::Result<FrontProxy> {
        let socket = Socket::new(Domain::for_address(listen), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&listen.into())?;
        socket.listen(BACKLOG)?;
        let meter = Arc::new(EcpuMeter::default());
        meter.set_limit(policy.ecpus_per_second());
        let shared = Arc::new(ProxyState {
            meter,
            engine: engine.to_owned(),
            gate: matches!(protocol, CacheProtocol::DurableRedis { .. })
                .then(DurabilityGate::default),
            protocol,
            policy: watch::Sender::new(policy),
        });
        let stop = CancellationToken::new();
        let served = shared.clone();
        let stopped = stop.clone();
        let thread = std::thread::Builder::new()
            .name(String::from("cache-front"))
            .spawn(move || {
                if let Err(error) = run(socket, &served, &stopped) {
                    tracing::warn!(%listen, %error, "a front has closed");
                }
                stopped.cancel();
            })?;
        Ok(FrontProxy {
            shared,
            stop,
            thread: Some(thread),
        })
    }

    /// False once the proxy has shut itself down because its engine was unreachable.
    #[must_use]
    pub fn is_open(&self) -> bool {
        !self.stop.is_cancelled()
    }

    /// Replaces the proxy's settings for TLS, logins and auto discovery.
    pub fn set_policy(&self, policy: FrontSettings) {
        self.shared.meter.set_limit(policy.ecpus_per_second());
        self.shared.policy.send_replace(policy);
    }

    /// The ECPU meter of a serverless cache. It counts nothing for other caches.
    #[must_use]
    pub fn meter(&self) -> &Arc<EcpuMeter> {
        &self.shared.meter
    }

    /// Sets the engine's replication role, and so the servers whose acknowledgements a durable cache's replies wait for.
    pub fn set_duty(&self, duty: EngineReplicationRole) {
        if let Some(gate) = &self.shared.gate {
            gate.set_duty(duty);
        }
    }

    /// Waits until the required servers have confirmed all writes so far. False if the engine's role changed meanwhile.
    pub async fn confirm(&self) -> bool {
        match &self.shared.gate {
            Some(gate) => gate.wait_until_durable(gate.era()).await,
            None => true,
        }
    }
}

impl Drop for FrontProxy {
    fn drop(&mut self) {
        self.stop.cancel();
        // Wait until the listener thread has released the port: the next proxy may bind it at once.
        if self.thread.take().is_some_and(|t| t.join().is_err()) {
            tracing::error!("a front's thread panicked");
        }
    }
}

fn run(socket: Socket, shared: &Arc<ProxyState>, stop: &CancellationToken) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let listener = TcpListener::from_std(socket.into())?;
        // Run the loop that confirms durability as a task, so that it is scheduled after the connections. One round of replica
        // acknowledgements then releases all their replies.
        tokio::spawn(crate::durability_gate::run_confirmations(shared.clone()));
        tokio::select! {
            () = stop.cancelled() => Ok(()),
            error = engine_ended(&shared.engine) => Err(error),
            () = accept(&listener, shared) => Ok(()),
        }
    })
}

async fn accept(listener: &TcpListener, shared: &Arc<ProxyState>) {
    loop {
        match listener.accept().await {
            Ok((client, peer)) => {
                let shared = shared.clone();
                tokio::spawn(async move {
                    if let Err(error) = connection::carry(client, &shared).await {
                        tracing::debug!(%peer, %error, "a connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a front cannot accept a connection");
                sleep(CROWDED_PAUSE).await;
            }
        }
    }
}

/// Waits for the engine to die, by holding an idle connection and reconnecting when it closes. Returns the error of the failed
/// reconnect.
async fn engine_ended(engine: &Path) -> io::Error {
    use io::ErrorKind::{ConnectionRefused, NotFound};
    loop {
        let again_at = Instant::now() + CROWDED_PAUSE;
        match UnixStream::connect(engine).await {
            Ok(mut idle) => drop(idle.read(&mut [0]).await),
            Err(error) if matches!(error.kind(), ConnectionRefused | NotFound) => return error,
            Err(error) => tracing::debug!(%error, "the engine takes no connection now"),
        }
        sleep_until(again_at).await;
    }
}
