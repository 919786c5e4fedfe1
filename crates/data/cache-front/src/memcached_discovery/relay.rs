//! Relays one client of a configuration endpoint.

use std::collections::VecDeque;
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};

use super::DiscoveryNodes;
use super::reply_parser::MemcachedReplyParser;
use super::requests::{MemcachedRequestParser, PendingDiscoveryRelayRequest};
use crate::ecpu_meter::EcpuMeter;

/// Bytes that one read takes at most.
const READ_BYTES: usize = 16 << 10;
/// Maximum pending requests. Above it, reading from the client pauses, and a client that never reads is disconnected.
const PENDING_MAX: usize = 1_024;

/// Relays bytes between a Memcached client and a cache node until both directions have ended. `counts` counts the bytes sent to the
/// node and to the client.
///
/// # Errors
/// The first error of either side.
pub async fn relay(
    client: impl AsyncRead + AsyncWrite,
    node: impl AsyncRead + AsyncWrite,
    nodes: impl Fn() -> Option<DiscoveryNodes>,
    counts: (&AtomicU64, &AtomicU64),
) -> io::Result<()> {
    relay_metered(client, node, nodes, counts, None).await
}

/// As [`relay`]. With a meter, the rules of a serverless cache apply.
pub(crate) async fn relay_metered(
    client: impl AsyncRead + AsyncWrite,
    node: impl AsyncRead + AsyncWrite,
    nodes: impl Fn() -> Option<DiscoveryNodes>,
    counts: (&AtomicU64, &AtomicU64),
    meter: Option<&EcpuMeter>,
) -> io::Result<()> {
    let pending = Mutex::default();
    let (from_client, to_client) = split(client);
    let (from_node, to_node) = split(node);
    tokio::try_join!(
        ask(from_client, to_node, &pending, counts.0, meter),
        reply(from_node, to_client, &pending, nodes, counts.1, meter),
    )?;
    Ok(())
}

async fn ask(
    mut client: impl AsyncRead + Unpin,
    mut node: impl AsyncWrite + Unpin,
    pending: &Mutex<VecDeque<PendingDiscoveryRelayRequest>>,
    count: &AtomicU64,
    meter: Option<&EcpuMeter>,
) -> io::Result<()> {
    let mut requests = MemcachedRequestParser::new(meter.is_some());
    let mut read = vec![0; READ_BYTES];
    let mut out = Vec::new();
    let mut new = Vec::new();
    loop {
        let length = client.read(&mut read).await?;
        if length == 0 {
            return node.shutdown().await;
        }
        requests.take(&read[..length], &mut out, &mut new);
        {
            // Queue the request before sending it: the reply may come at once.
            let mut pending = pending.lock().expect("no holder of the lock panics");
            pending.extend(new.drain(..));
            if pending.len() > PENDING_MAX {
                return Err(io::Error::other("too many unanswered requests"));
            }
        }
        if let Some(meter) = meter {
            let unreadable = || io::Error::other("the request is binary, or its line is too long");
            meter
                .admit(requests.take_cost().ok_or_else(unreadable)?)
                .await;
        }
        node.write_all(&out).await?;
        count.fetch_add(out.len() as u64, Ordering::Relaxed);
        out.clear();
    }
}

async fn reply(
    mut node: impl AsyncRead + Unpin,
    mut client: impl AsyncWrite + Unpin,
    pending: &Mutex<VecDeque<PendingDiscoveryRelayRequest>>,
    nodes: impl Fn() -> Option<DiscoveryNodes>,
    count: &AtomicU64,
    meter: Option<&EcpuMeter>,
) -> io::Result<()> {
    let mut replies = MemcachedReplyParser::default();
    let mut read = vec![0; READ_BYTES];
    let mut out = Vec::new();
    loop {
        let length = node.read(&mut read).await?;
        if length == 0 {
            return client.shutdown().await;
        }
        let cluster = nodes();
        {
            let mut pending = pending.lock().expect("no holder of the lock panics");
            replies.take(&read[..length], &mut out, &mut pending, cluster.as_ref());
        }
        if let Some(meter) = meter {
            meter.charge(std::mem::take(&mut replies.unpaid_bytes));
        }
        client.write_all(&out).await?;
        client.flush().await?;
        count.fetch_add(out.len() as u64, Ordering::Relaxed);
        out.clear();
    }
}
