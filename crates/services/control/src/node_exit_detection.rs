//! Nodes whose processes have ended: known at once, without waiting for their sessions to run out.
//!
//! Each voter keeps a long-poll RPC open to every other node. When a process ends, its kernel closes its connections and refuses
//! new ones. That is certain, and the node's engines end with it: their guard processes kill them. A node that is paused, hangs
//! or is cut off closes nothing, and its session has to expire.
//!
//! A network may refuse connections although the node is alive. So decisions after a detected death must be as safe as those
//! after a live node's session expires: conditional on the record that was read, and fenced by epochs.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use quorate_base::NodeId;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcRouter};

use crate::catalog::CatalogBackend;
use crate::node_record::NodeRecord;
use crate::record::key_of;
use crate::replica::CatalogReplica;

const STAYS: &str = "node.stays";
/// How long a node holds open the long poll by which voters detect its exit.
const STAYS_FOR: Duration = Duration::from_secs(30);
/// The connect timeout when probing whether a process listens.
const REFUSAL: Duration = Duration::from_millis(500);
/// The retry delay for a node that does not respond or has exited.
const AGAIN: Duration = Duration::from_millis(100);

/// For each node whose process is known to have exited, the time at which that was first seen.
#[derive(Debug, Default)]
pub(crate) struct NodeExitTimes(Mutex<HashMap<NodeId, Instant>>);

impl NodeExitTimes {
    pub(crate) fn of(&self, node: &NodeId) -> Option<Instant> {
        let ended = self.0.lock().expect("no holder of the lock panics");
        ended.get(node).copied()
    }

    /// Records that a node's process has exited; false if that was known. The first timestamp is kept: a node that renews after
    /// it is alive.
    fn note(&self, node: &NodeId) -> bool {
        let mut ended = self.0.lock().expect("no holder of the lock panics");
        match ended.entry(node.clone()) {
            Entry::Occupied(_) => false,
            Entry::Vacant(unknown) => {
                unknown.insert(Instant::now());
                true
            }
        }
    }

    fn forget(&self, node: &NodeId) {
        let mut ended = self.0.lock().expect("no holder of the lock panics");
        ended.remove(node);
    }
}

/// Registers the long-poll handler by which voters detect this process's exit.
pub fn serve_exit_watch(router: &mut RpcRouter) {
    router.on(
        STAYS,
        move |_: AuthenticatedRpcCaller, open_ms: u64| async move {
            tokio::time::sleep(Duration::from_millis(open_ms).min(STAYS_FOR)).await;
            Ok(())
        },
    );
}

/// A callback for the exit of a node's process.
pub type NodeProcessExitCallback = Arc<dyn Fn(&NodeId) + Send + Sync>;

/// Watches all other nodes for a voter, until the future is dropped.
pub async fn watch_exits(
    replica: Arc<CatalogReplica>,
    caller: Arc<RpcClient>,
    on_end: NodeProcessExitCallback,
) {
    let mut wakeup = replica.view().watch(&[key_of::<NodeRecord>("")]);
    let mut watched: BTreeMap<(NodeId, SocketAddr), ExitWatchTask> = BTreeMap::new();
    loop {
        wakeup.borrow_and_update();
        match replica.view().list::<NodeRecord>() {
            Ok(nodes) => {
                let nodes = nodes.into_iter();
                let nodes = nodes.filter_map(|n| Some((n.id.parse().ok()?, n.record.address)));
                let there: Vec<(NodeId, SocketAddr)> =
                    nodes.filter(|(node, _)| *node != *replica.own()).collect();
                watched.retain(|node, _| there.contains(node));
                for (node, address) in there {
                    let key = (node.clone(), address);
                    watched.entry(key).or_insert_with(|| {
                        let replica = replica.clone();
                        let caller = caller.clone();
                        let watch = watch(replica, caller, on_end.clone(), node, address);
                        ExitWatchTask(tokio::spawn(watch).abort_handle())
                    });
                }
            }
            Err(error) => {
                tracing::error!(%error, "the list of nodes cannot be read: the watched nodes stay the same")
            }
        }
        if wakeup.changed().await.is_err() {
            return;
        }
    }
}

/// The handle of a task that watches for one node's exit. Dropping it aborts the task.
struct ExitWatchTask(AbortHandle);

impl Drop for ExitWatchTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn watch(
    replica: Arc<CatalogReplica>,
    caller: Arc<RpcClient>,
    on_end: NodeProcessExitCallback,
    node: NodeId,
    address: SocketAddr,
) {
    loop {
        let sent_at = Instant::now();
        // Ask a dead node for an immediate reply, so that its return, and any further exit, is detected at once.
        let open_ms = match replica.deaths().of(&node) {
            Some(_) => 0,
            None => u64::try_from(STAYS_FOR.as_millis()).unwrap_or(u64::MAX),
        };
        let question = caller.call::<_, ()>(&node, address, STAYS, &open_ms, 2 * STAYS_FOR);
        if question.await.is_ok() {
            replica.deaths().forget(&node);
            continue;
        }
        if has_exited(address).await && replica.deaths().note(&node) {
            tracing::info!(%node, after_ms = sent_at.elapsed().as_millis(), "the node's process has ended");
            replica.node_ended(&node);
            on_end(&node);
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Whether the process at `address` has exited, after a connection to it broke.
///
/// The kernel may close an exiting process's listener after its connections. A probe in between is accepted and then reset. Left to
/// the next retry, this exit would be noticed after later ones, and a failover would count on a dead node.
async fn has_exited(address: SocketAddr) -> bool {
    let is_reset = match timeout(REFUSAL, TcpStream::connect(address)).await {
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return true,
        Ok(Err(error)) => error.kind() == ErrorKind::ConnectionReset,
        Ok(Ok(probe)) => timeout(AGAIN, probe.peek(&mut [0])).await.is_ok(),
        Err(_) => false,
    };
    is_reset && refuses(address).await
}

/// Whether a node answers an RPC and accepts a new TCP connection within this time. On a host that accepts none, a closed port
/// looks like a busy one.
pub async fn answers(
    caller: &RpcClient,
    node: &NodeId,
    address: SocketAddr,
    within: Duration,
) -> bool {
    let (answer, connection) = tokio::join!(
        caller.call::<_, ()>(node, address, STAYS, &0_u64, within),
        timeout(within, TcpStream::connect(address))
    );
    answer.is_ok() && matches!(connection, Ok(Ok(_)))
}

/// Whether a TCP connection to `address` is refused, which shows that no process listens there.
pub async fn refuses(address: SocketAddr) -> bool {
    let connected = timeout(REFUSAL, TcpStream::connect(address)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    async fn listen() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    #[tokio::test]
    async fn an_exit_is_detected_although_the_listener_still_accepts_the_probe() {
        let (listener, address) = listen().await;
        let exit = async move {
            let _probe = listener.accept().await.unwrap();
            drop(listener);
        };
        let (is_detected, ()) = tokio::join!(has_exited(address), exit);
        assert!(is_detected);
    }

    #[tokio::test]
    async fn a_process_that_ignores_or_closes_the_probe_has_not_exited() {
        let (listener, address) = listen().await;
        let close = async { drop(listener.accept().await.unwrap()) };
        let (is_detected, ()) = tokio::join!(has_exited(address), close);
        assert!(!is_detected, "it closed the probe");
        assert!(!has_exited(address).await, "it ignored the probe");
    }
}
