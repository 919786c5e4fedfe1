//! Distinguishes a primary that is gone from one that is busy.
//!
//! An engine has one thread for commands. A long script, a large `DEL` or a fork silences it as a crash does, but it then
//! acknowledges writes that a failover would lose. Its port and its node still answer, and those of a dead engine do not.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use quorate_control::{CatalogError, NodeRecord, StoredRecord, answers, refuses};
use quorate_engines::redis::RedisClusterNode;
use quorate_engines::sentinel::BUSY_MAX_MS;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::member_state::{LocalMember, millis};
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::non_sentinel_failover::AT_ONCE_MS;
use crate::model::{Cache, Shard};

const IS_WITHDRAWN: &str = "caches.is-withdrawn";

/// The timeout for probing the node of an unresponsive engine.
const NODE_WAIT: Duration = Duration::from_secs(2);

/// The shorter probe timeout for a host that failed a health check within `SUSPECT_FOR`. With the normal timeout, a flapping link
/// would be back before a failover could finish.
const SUSPECT_WAIT: Duration = Duration::from_millis(500);
const SUSPECT_FOR: Duration = Duration::from_secs(8);
/// The timeout for a reply from another cache replica or from the catalog, while deciding about an unresponsive primary.
pub(super) const ANSWER_WAIT: Duration = Duration::from_millis(500);

/// The evidence that an unresponsive cache server is dead rather than busy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerDeathEvidence {
    /// The server's port is closed. The controller promotes a replica at once, so Sentinel and cluster elections are delayed to let
    /// it do that.
    Dead,
    /// The server's host is unresponsive too, or has declared itself unhealthy.
    Silent,
}

impl SharedAgentContext {
    /// Registers the RPC that reports whether this host has declared itself unhealthy. Its unresponsive cache servers are then
    /// frozen, not merely busy.
    pub fn route(self: &std::sync::Arc<Self>, router: &mut RpcRouter) {
        super::scrub::route(self, router);
        super::replica_data_preservation::route(self, router);
        super::retired_copy_snapshot::route(self, router);
        let lease = self.lease.clone();
        router.on(IS_WITHDRAWN, move |_: AuthenticatedRpcCaller, (): ()| {
            std::future::ready(Ok(lease.is_withdrawn()))
        });
    }

    /// Whether a shard's unresponsive server at this address is dead, and by what evidence; none if it may only be busy.
    pub(crate) async fn is_gone(
        &self,
        shard: &Shard,
        at: SocketAddr,
    ) -> Result<Option<ServerDeathEvidence>, CatalogError> {
        // Probe the port and the node concurrently, since both time out on an unreachable host.
        let mut refusal = pin!(refuses(at));
        let mut node = pin!(self.node_answers(shard, at));
        let (is_dead, is_there) = tokio::select! {
            is_dead = &mut refusal => (is_dead, is_dead || node.await?),
            is_there = &mut node => (refusal.await, is_there?),
        };
        Ok(if is_dead {
            Some(ServerDeathEvidence::Dead)
        } else {
            (!is_there).then_some(ServerDeathEvidence::Silent)
        })
    }

    async fn node_answers(&self, shard: &Shard, at: SocketAddr) -> Result<bool, CatalogError> {
        let member = shard.members.values().find(|m| m.address == Some(at));
        let node = member.and_then(|member| member.node.as_ref());
        let (Some(caller), Some(node)) = (&self.caller, node) else {
            return Ok(false);
        };
        let Some(known) = self.catalog.view().read::<NodeRecord>(node.as_str())? else {
            return Ok(false);
        };
        let is_suspect = self
            .lease
            .polling()
            .alert_age(node)
            .is_some_and(|age| age < SUSPECT_FOR);
        let wait = if is_suspect { SUSPECT_WAIT } else { NODE_WAIT };
        if *node == self.config.node {
            return Ok(true);
        }
        let address = known.record.address;
        let probe = async {
            tokio::join!(
                answers(caller, node, address, wait),
                caller.call(node, address, IS_WITHDRAWN, &(), wait)
            )
        };
        // The node's lease has been running out since it fell silent, which was before this probe began.
        let lease_ended = async {
            tokio::time::sleep(SUSPECT_WAIT).await;
            self.catalog.session_ended(node).await;
        };
        let (is_there, is_withdrawn) = tokio::select! {
            answered = probe => answered,
            () = lease_ended => return Ok(false),
        };
        // A host of an earlier release does not know the RPC that asks whether it has declared itself unhealthy. It counts as
        // healthy.
        Ok(is_there && !matches!(is_withdrawn, Ok(true)))
    }
}

impl LocalMember {
    /// Whether the error probably means that the cache server is busy rather than dead. Its last known status is then reported.
    pub(crate) fn is_busy(&self, error: &ReconcileError) -> bool {
        let answered = self.engine.as_ref().and_then(|engine| engine.answered);
        matches!(error, ReconcileError::Engine(error) if error.is_busy())
            && answered.is_some_and(|at| millis(at) < u64::from(BUSY_MAX_MS))
    }

    /// Lets a Redis Cluster replica start a failover election only while its primary is dead. By itself, the cluster would fail
    /// over after 1.5 s of silence, even from a busy primary.
    pub(crate) async fn allow_votes(
        &mut self,
        stored: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let cache = &stored.record;
        let reported = self.cluster.may_ask_for_votes;
        let may = match self.cluster.silent_primary {
            None => false,
            // Forbid elections. In a durable cache one could promote a replica that is not in sync. With a successor already
            // designated, it could promote a second one.
            Some(_) if cache.settings.durable().is_some() || shard.takeover.is_some() => false,
            Some(_) if reported == Some(true) => true,
            Some(at) => match self.host.is_gone(shard, at).await? {
                Some(ServerDeathEvidence::Dead) => {
                    self.lost_since.is_some_and(|at| millis(at) >= AT_ONCE_MS)
                }
                gone => gone.is_some(),
            },
        };
        let may = may
            && self.reaches_quorum(stored).await
            && self.is_furthest_replica(cache, shard).await?;
        if let Some(redis) = self.engine.as_ref().and_then(|engine| engine.redis())
            && reported != Some(may)
        {
            let value = if may { "no" } else { "yes" };
            redis
                .set_config("cluster-replica-no-failover", value)
                .await?;
            self.cluster.may_ask_for_votes = Some(may);
        }
        Ok(())
    }

    /// Whether a catalog quorum confirms this host's view of the cache. A host that is cut off together with most primaries would
    /// otherwise promote its own stale replica. That replica would win when the host returns.
    async fn reaches_quorum(&self, cache: &StoredRecord<Cache>) -> bool {
        matches!(
            tokio::time::timeout(ANSWER_WAIT, self.has_newest_topology(cache)).await,
            Ok(Ok(true))
        )
    }

    /// Whether this replica has its shard's highest replication offset. Engines rank themselves by gossiped offsets, which are
    /// stale after a partition. So the other replicas are asked.
    async fn is_furthest_replica(
        &self,
        cache: &Cache,
        shard: &Shard,
    ) -> Result<bool, ReconcileError> {
        let info = self.engine.as_ref().and_then(|engine| engine.info.as_ref());
        let (Some(own), Some(primary)) = (info, self.cluster.silent_primary) else {
            return Ok(false);
        };
        let survey = self.host.survey_replicas(cache, shard, primary).await?;
        Ok(survey.allows_election && survey.furthest_offset <= own.offset)
    }
}

/// The address of a cluster replica's primary, if that is unresponsive. The catalog record supplies an address that the engine
/// has forgotten.
pub(crate) fn silent_primary(nodes: &[RedisClusterNode], shard: &Shard) -> Option<SocketAddr> {
    let follows = nodes.iter().find(|node| node.myself)?.follows.as_ref()?;
    let primary = nodes.iter().find(|node| node.id == *follows)?;
    let address = primary.address.or_else(|| shard.primary_member()?.address);
    address.filter(|_| !primary.linked || primary.suspected || primary.failed)
}
