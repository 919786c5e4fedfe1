//! A node's health check. It finds faults that lease renewals do not reveal, and then withdraws the node from the region.
//!
//! A withdrawn node makes no calls. So its session expires and its Raft groups elect other leaders, as for an unreachable host.
//!
//! Invariant: a node withdraws only while the other voters show that the fault is this host's alone. A disk that all nodes share,
//! or the loss of the other hosts, is no reason.

mod fault_diagnosis;
mod flapping;
mod packet_loss;

use std::fs::OpenOptions;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, MissedTickBehavior};

use quorate_base::{BoxedFuture, UnixMillis};
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcError, RpcRouter};

use self::fault_diagnosis::{
    DetectedHostFault, FaultDebouncer, LeaseStateAtHealthCheck, SelfCheckPeerReplies, decide_fault,
    is_cut_off, link_fault, standing_of,
};
use self::flapping::FlapDamper;
use self::packet_loss::{RETRANSMITTED_AFTER, loses_packets};
use crate::engine_polling::{next_tick, until_tick};
use crate::node_lease::NodeLeaseHandle;
use crate::replica::CatalogReplica;
use crate::timing_config::LeaseConfig;

const ECHO: &str = "node.echo";
const DIAL_BACK: &str = "node.dial-back";
/// The payload of the health check's large echo request. It fills a jumbo frame.
static LARGE: [u8; 9_216] = [0; 9_216];

/// The health check of one node.
pub struct NodeHealthChecker {
    file: PathBuf,
    address: SocketAddr,
    is_exhausted: AtomicBool,
    loses_packets: AtomicBool,
    standing: Mutex<LeaseStateAtHealthCheck>,
    round: Duration,
    /// When the health check's test write to `file` began, while it has not completed.
    writing_since: Mutex<Option<Instant>>,
}

impl NodeHealthChecker {
    /// A check of the node at `address`, and of the disk that holds `folder`. It answers other nodes' checks through `router`.
    pub fn new(
        folder: &Path,
        address: SocketAddr,
        config: LeaseConfig,
        router: &mut RpcRouter,
    ) -> Arc<NodeHealthChecker> {
        let check = Arc::new(NodeHealthChecker {
            file: folder.join("health-check"),
            round: config.lease() / 2,
            address,
            is_exhausted: AtomicBool::new(false),
            loses_packets: AtomicBool::new(false),
            standing: Mutex::default(),
            writing_since: Mutex::default(),
        });
        let requested = check.clone();
        router.on(ECHO, move |_: AuthenticatedRpcCaller, payload: Bytes| {
            std::future::ready(Ok((requested.local_fault().is_some(), payload)))
        });
        let requested = check.clone();
        router.on(
            DIAL_BACK,
            move |_: AuthenticatedRpcCaller, address: SocketAddr| {
                let connecting =
                    tokio::time::timeout(requested.round / 2, TcpStream::connect(address));
                let standing = *requested.standing();
                async move { Ok((matches!(connecting.await, Ok(Ok(_))), standing)) }
            },
        );
        check
    }

    /// Checks this host against `peers`, the other voters, until the future is dropped.
    pub fn run(
        self: Arc<Self>,
        peers: Vec<VoterNodeAddress>,
        caller: Arc<RpcClient>,
        lease: NodeLeaseHandle,
        replica: Option<Arc<CatalogReplica>>,
    ) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            let on_change = |fault: Option<DetectedHostFault>| {
                caller.set_muted(fault.is_some());
                // Repeated network isolation alone does not stop this node's engines. The other hosts may be down, and this node's
                // caches may be the last copies.
                lease.set_withdrawn(
                    fault.is_some_and(|fault| fault != DetectedHostFault::IsolatedAgain),
                );
                // Make this node's agents poll quickly, as if every peer had failed. A node that has withdrawn from the region
                // reaches no peer.
                peers
                    .iter()
                    .for_each(|peer| lease.polling().alert(&peer.node));
                if let Some(replica) = &replica {
                    replica.allow_elections(fault.is_none());
                }
                // Write the log message last, because the log file may be on the disk that hangs.
                match fault {
                    Some(fault) => tracing::error!("this node withdraws from its region: {fault}"),
                    None => tracing::info!("this node passes its health check again"),
                }
            };
            tokio::join!(
                self.probe_disk(),
                self.compare(&peers, &caller, &lease, on_change)
            );
        })
    }

    async fn compare(
        &self,
        peers: &[VoterNodeAddress],
        caller: &RpcClient,
        lease: &NodeLeaseHandle,
        on_change: impl Fn(Option<DetectedHostFault>),
    ) {
        // Use a separate connection for each probe size, because a lost packet blocks its whole connection.
        let small = &caller.never_muted();
        let large = &caller.never_muted();
        let mut verdict = FaultDebouncer::default();
        let mut flaps = FlapDamper::default();
        let mut lasting = None;
        let mut reported = None;
        let mut last = vec![SelfCheckPeerReplies::default(); peers.len()];
        let first = tokio::time::Instant::now() + until_tick(UnixMillis::now(), self.round);
        let mut rounds = tokio::time::interval_at(first, self.round);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            self.is_exhausted.store(is_exhausted(), Ordering::Relaxed);
            let probes = join_all(
                peers
                    .iter()
                    .zip(&last)
                    .map(|(peer, last)| self.probe(peer, last, small, large)),
            );
            let (probes, ()) = tokio::join!(probes, self.probe_loss(peers, &last));
            for ((peer, probe), last) in peers.iter().zip(&probes).zip(&last) {
                if last.is_well() && !probe.is_well() {
                    lease.polling().alert(&peer.node);
                }
            }
            let flapping = link_fault(&mut flaps, &probes);
            let standing = standing_of(lease.is_held(), &flaps, &probes);
            *self.standing() = standing;
            let fault = decide_fault(self.local_fault(), &probes)
                .or(is_cut_off(standing, &probes).then_some(DetectedHostFault::CutOff));
            if verdict.flips(fault.is_some()) {
                lasting = fault;
            }
            if reported != lasting.or(flapping) {
                reported = lasting.or(flapping);
                on_change(reported);
            }
            last = probes;
        }
    }

    async fn probe(
        &self,
        peer: &VoterNodeAddress,
        last: &SelfCheckPeerReplies,
        small: &RpcClient,
        large: &RpcClient,
    ) -> SelfCheckPeerReplies {
        let began = Instant::now();
        let dial_back = small.call(
            &peer.node,
            peer.address,
            DIAL_BACK,
            &self.address,
            self.round,
        );
        let (has_local_fault, echoed, dialed) = tokio::join!(
            self.echo(small, peer, &[]),
            self.echo(large, peer, &LARGE),
            dial_back
        );
        let (has_connected, standing) = match dialed {
            // A refused RPC comes from a live node of an earlier release, which may need this node for its quorum.
            Err(RpcError::Refused { .. }) => (None, Some(LeaseStateAtHealthCheck::Lapsed)),
            dialed => dialed.ok().unzip(),
        };
        SelfCheckPeerReplies {
            has_local_fault,
            was_healthy: has_local_fault.map_or(last.was_healthy, |has_fault| !has_fault),
            is_slow: began.elapsed() >= RETRANSMITTED_AFTER,
            large_call_passed: echoed.is_some(),
            cannot_connect: has_connected == Some(false),
            standing,
        }
    }

    async fn probe_loss(&self, peers: &[VoterNodeAddress], last: &[SelfCheckPeerReplies]) {
        if self.loses_packets.load(Ordering::Relaxed) || last.iter().all(|probe| probe.is_slow) {
            let addresses = peers.iter().map(|peer| peer.address).collect();
            self.loses_packets
                .store(loses_packets(addresses).await, Ordering::Relaxed);
        }
    }

    /// Sends an echo request, and returns whether the peer reports a fault of its own host. None without an answer; a node of an
    /// earlier release never gives one.
    async fn echo(
        &self,
        caller: &RpcClient,
        peer: &VoterNodeAddress,
        payload: &'static [u8],
    ) -> Option<bool> {
        let payload = Bytes::from_static(payload);
        let answer =
            caller.call::<_, (bool, Bytes)>(&peer.node, peer.address, ECHO, &payload, self.round);
        answer
            .await
            .ok()
            .map(|(has_local_fault, _)| has_local_fault)
    }

    async fn probe_disk(&self) {
        let mut has_failed = false;
        loop {
            self.set_writing(Some(Instant::now()));
            let file = self.file.clone();
            let written = tokio::task::spawn_blocking(move || write_synced(&file)).await;
            self.set_writing(None);
            // A write error is only logged: this check detects hung disks, and the node's logs and engines handle I/O errors
            // themselves.
            let written = written.unwrap_or_else(|error| Err(error.into()));
            if let (Err(error), false) = (&written, has_failed) {
                tracing::warn!(%error, "the health check cannot write to the node's folder");
            }
            has_failed = written.is_err();
            next_tick(self.round).await;
        }
    }

    fn standing(&self) -> MutexGuard<'_, LeaseStateAtHealthCheck> {
        self.standing.lock().expect("no holder panics")
    }

    fn set_writing(&self, since: Option<Instant>) {
        *self.writing_since.lock().expect("no holder panics") = since;
    }

    fn local_fault(&self) -> Option<DetectedHostFault> {
        if self.is_exhausted.load(Ordering::Relaxed) {
            return Some(DetectedHostFault::Exhausted);
        }
        if self.loses_packets.load(Ordering::Relaxed) {
            return Some(DetectedHostFault::LosesPackets);
        }
        let since = self.writing_since.lock().expect("no holder panics");
        since
            .is_some_and(|since| since.elapsed() > self.round)
            .then_some(DetectedHostFault::HungDisk)
    }
}

/// Whether the host is out of processes, threads or file descriptors, which engines need for each new client.
fn is_exhausted() -> bool {
    std::thread::Builder::new().spawn(|| ()).is_err() || io::pipe().is_err()
}

fn write_synced(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all_at(b"ok\n", 0)?;
    file.sync_data()
}
