//! A byte stream into another region, carried by RPCs, one at a time in each direction.
//!
//! Invariant: no RPC is repeated. Any failure ends the tunnel, so bytes are never lost or duplicated within one.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::Notify;
use tokio::time::timeout;

use quorate_base::RegionName;
use quorate_control::CrossRegionCaller;
use quorate_region::transport::RpcRouter;

use crate::region_client::{CrossRegionCallError, NeighbourRegion, offer};

const OPEN: &str = "tunnel.open";
const SEND: &str = "tunnel.send";
const RECEIVE: &str = "tunnel.receive";
/// The most bytes that one RPC of a cross-region tunnel carries. At a round trip of 40 ms that is 50 MB/s.
const WINDOW_BYTES: usize = 2 << 20;
/// How long a tunnel's receive RPC waits for bytes. It is well below the RPC timeout.
const RECEIVE_WAIT: Duration = Duration::from_secs(1);
/// The idle timeout of a tunnel. Until it expires, the source engine considers its replica connected.
const SILENCE_MAX: Duration = Duration::from_secs(8);
const TUNNELS_MAX: usize = 4_096;

/// The server-side end of a cross-region tunnel.
struct CrossRegionTunnelServerEnd {
    reader: tokio::sync::Mutex<ReadHalf<DuplexStream>>,
    writer: tokio::sync::Mutex<WriteHalf<DuplexStream>>,
    called: Notify,
}

#[derive(Clone, Default)]
struct TunnelRegistry(Arc<Mutex<HashMap<TunnelId, Arc<CrossRegionTunnelServerEnd>>>>);

type TunnelId = (RegionName, u64);

impl TunnelRegistry {
    fn lock(
        &self,
    ) -> std::sync::MutexGuard<'_, HashMap<TunnelId, Arc<CrossRegionTunnelServerEnd>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn called(&self, id: &TunnelId) -> Option<Arc<CrossRegionTunnelServerEnd>> {
        self.lock()
            .get(id)
            .cloned()
            .inspect(|end| end.called.notify_one())
    }

    /// Registers a tunnel's end and the task that serves it, and keeps them until the tunnel falls idle.
    fn keep(
        &self,
        id: TunnelId,
        stream: DuplexStream,
        serving: impl Future<Output = io::Result<()>> + Send + 'static,
    ) {
        let (reader, writer) = tokio::io::split(stream);
        let end = Arc::new(CrossRegionTunnelServerEnd {
            reader: reader.into(),
            writer: writer.into(),
            called: Notify::new(),
        });
        self.lock().insert(id.clone(), end.clone());
        let serving = tokio::spawn(async {
            if let Err(error) = serving.await {
                tracing::debug!(%error, "a connection from another region has ended");
            }
        });
        let ends = self.clone();
        tokio::spawn(async move {
            while timeout(SILENCE_MAX, end.called.notified()).await.is_ok() {}
            ends.lock().remove(&id);
            serving.abort();
        });
    }
}

/// Waits for the next bytes that a tunnel's local end has written, and returns them. None at the stream's end.
async fn next_bytes(reader: &mut ReadHalf<DuplexStream>) -> Option<Bytes> {
    let mut buffer = BytesMut::with_capacity(WINDOW_BYTES);
    let read = reader.read_buf(&mut buffer).await;
    matches!(read, Ok(1..)).then(|| buffer.freeze())
}

/// Lets other regions open tunnels. `accept` refuses a target, or returns the work that serves its stream.
pub fn offer_tunnels<T, Fut>(
    links: &Arc<CrossRegionCaller>,
    router: &mut RpcRouter,
    accept: impl Fn(&RegionName, T, DuplexStream) -> Result<Fut, String> + Send + Sync + 'static,
) where
    T: DeserializeOwned,
    Fut: Future<Output = io::Result<()>> + Send + 'static,
{
    let opened = TunnelRegistry::default();
    let sent = opened.clone();
    let received = opened.clone();
    offer(links, router, OPEN, move |from, target| {
        if opened.lock().len() >= TUNNELS_MAX {
            return std::future::ready(Err(format!(
                "this node carries {TUNNELS_MAX} connections already"
            )));
        }
        let ((near, far), number) = (tokio::io::duplex(WINDOW_BYTES), rand::random());
        let kept =
            accept(&from, target, far).map(|serving| opened.keep((from, number), near, serving));
        std::future::ready(kept.map(|()| number))
    });
    links.offer(
        router,
        SEND,
        move |from, (number, bytes): (u64, Option<Bytes>)| {
            let end = sent.called(&(from, number));
            async move {
                let end = end?;
                let mut writer = end.writer.lock().await;
                match bytes {
                    Some(bytes) => writer.write_all(&bytes).await.ok(),
                    None => writer.shutdown().await.ok(),
                }
            }
        },
    );
    links.offer(router, RECEIVE, move |from, number: u64| {
        let end = received.called(&(from, number));
        async move {
            let end = end?;
            let mut reader = end.reader.lock().await;
            let read = timeout(RECEIVE_WAIT, next_bytes(&mut reader)).await;
            read.unwrap_or(Some(Bytes::new()))
        }
    });
}

impl NeighbourRegion {
    /// Opens a tunnel to a target in the region. It ends when the stream is dropped.
    ///
    /// # Errors
    /// When the region does not answer, or refuses the target.
    pub async fn connect(
        &self,
        target: &impl Serialize,
    ) -> Result<DuplexStream, CrossRegionCallError> {
        let number: u64 = self.ask(OPEN, target).await?;
        let (near, far) = tokio::io::duplex(WINDOW_BYTES);
        let neighbour = self.clone();
        tokio::spawn(async move {
            let (reader, writer) = tokio::io::split(far);
            let carried = tokio::select! {
                sent = neighbour.send(number, reader) => sent,
                received = neighbour.receive(number, writer) => received,
            };
            if let Err(error) = carried {
                tracing::debug!(%error, "a connection to another region has ended");
            }
        });
        Ok(near)
    }

    async fn send(
        &self,
        number: u64,
        mut reader: ReadHalf<DuplexStream>,
    ) -> Result<(), CrossRegionCallError> {
        loop {
            let bytes = next_bytes(&mut reader).await;
            let taken: Option<()> = self
                .links
                .call(&self.region, SEND, &(number, &bytes))
                .await?;
            if bytes.is_none() || taken.is_none() {
                return Ok(());
            }
        }
    }

    async fn receive(
        &self,
        number: u64,
        mut writer: WriteHalf<DuplexStream>,
    ) -> Result<(), CrossRegionCallError> {
        while let Some(bytes) = self
            .links
            .call::<_, Option<Bytes>>(&self.region, RECEIVE, &number)
            .await?
        {
            let mut written = std::pin::pin!(writer.write_all(&bytes));
            // Keep the tunnel alive while the reader waits for its disk, or the other end would consider this region lost.
            while timeout(RECEIVE_WAIT, &mut written)
                .await
                .ok()
                .transpose()?
                .is_none()
            {
                self.links
                    .call::<_, Option<()>>(&self.region, SEND, &(number, Some(Bytes::new())))
                    .await?;
            }
        }
        Ok(())
    }
}
