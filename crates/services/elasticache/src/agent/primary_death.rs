//! Notices the death of a replica's primary within milliseconds.
//!
//! The replica's agent keeps an idle connection to the primary. The kernel closes it when the process ends, and refuses new ones.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use quorate_control::refuses;
use quorate_engines::redis::ReplicaLinkStatus;

use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::model::Cache;

const CONNECT_MAX: Duration = Duration::from_millis(200);
/// After its connection to the primary closes, a replica's agent polls at this interval for a while. The replica's server may
/// notice the loss a little later.
const ALERT_EVERY: Duration = Duration::from_millis(10);
const ALERT_FOR: Duration = Duration::from_millis(500);

/// Detects the death of a replica's primary through an idle TCP connection.
#[derive(Default)]
pub(crate) struct PrimaryDeathDetector {
    line: Option<(SocketAddr, TcpStream)>,
    ended: Option<Instant>,
    /// Whether the replica's link is down and its primary's port is closed.
    pub(crate) primary_dead: bool,
}

impl PrimaryDeathDetector {
    /// Updates the detector of the primary's death from the replica's replication status.
    pub(crate) async fn poll(&mut self, replica: Option<&ReplicaLinkStatus>) {
        let Some((primary, linked)) = replica.and_then(|r| Some((r.primary?, r.linked))) else {
            *self = PrimaryDeathDetector::default();
            return;
        };
        self.line.take_if(|(at, _)| *at != primary);
        let may_be_dead = !linked && (self.primary_dead || self.is_alert());
        self.primary_dead = may_be_dead && refuses(primary).await;
        if linked && self.line.is_none() && !self.is_alert() {
            // If connecting fails, the primary's death is not noticed at once. It is then detected by timeout, like a primary that
            // hangs.
            let line = timeout(CONNECT_MAX, TcpStream::connect(primary)).await;
            self.line = line.ok().and_then(Result::ok).map(|line| (primary, line));
        }
    }

    fn is_alert(&self) -> bool {
        self.ended.is_some_and(|at| at.elapsed() < ALERT_FOR)
    }

    /// Waits for a sign that the cache replica's primary may have died, such as its idle connection closing.
    pub(crate) async fn await_death_signal(&mut self) {
        if self.is_alert() && !self.primary_dead {
            return sleep(ALERT_EVERY).await;
        }
        let Some((_, line)) = &mut self.line else {
            return std::future::pending().await;
        };
        // An engine sends nothing on an idle connection, except an error just before it closes it.
        let ended = line.read(&mut [0]).await;
        tracing::debug!(?ended, "the idle connection to a primary has ended");
        (self.line, self.ended) = (None, Some(Instant::now()));
    }
}

impl LocalMember {
    /// Waits briefly until a dead primary's designated successor has been promoted. Until then the successor refuses replicas,
    /// which would retry only a second later.
    pub(crate) async fn await_successor(
        &self,
        cache: &Cache,
        at: SocketAddr,
    ) -> Result<(), ReconcileError> {
        let successor = self.host.peer_client(cache, at)?;
        let leads = async {
            while successor
                .info()
                .await
                .is_ok_and(|info| info.replica.is_some())
            {
                sleep(ALERT_EVERY).await;
            }
        };
        if timeout(ALERT_FOR, leads).await.is_err() {
            tracing::info!(member = %self.id.folder(), "the new primary does not lead yet");
        }
        Ok(())
    }
}
