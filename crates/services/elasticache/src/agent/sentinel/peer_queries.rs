//! The other nodes' Sentinels: queries about a primary, and introducing them to the local Sentinel.

use std::net::SocketAddr;

use futures_util::future::join_all;
use quorate_base::NodeId;

use quorate_control::StoredRecord;
use quorate_engines::redis::{AGENT_ACCOUNT, RedisClient, RedisTlsMode};
use quorate_engines::sentinel::{SentinelPrimaryStatus, sentinel_id};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::sentinel::process::PASSWORDS;
use crate::model::{Cache, NodeSentinelAddresses, RegionSentinelPasswords};

impl SharedAgentContext {
    /// Whether some Sentinel would replace the primary at this address if it fell silent: it must monitor that primary, and know
    /// a replica and another Sentinel. A Sentinel that does not answer counts as unable.
    pub(crate) async fn could_elect(
        &self,
        cache: &StoredRecord<Cache>,
        primary: Option<SocketAddr>,
    ) -> Result<bool, ReconcileError> {
        let clients = self.reach_sentinels(&cache.record, |_| true)?;
        let said = join_all(clients.iter().map(RedisClient::watched)).await;
        let mut masters = said.into_iter().flatten().flatten();
        Ok(masters.any(|master| {
            master.name == cache.id
                && Some(master.address) == primary
                && master.replicas > 0
                && master.other_sentinels > 0
        }))
    }

    /// Clients of a cache's Sentinels, on the nodes that `picks` accepts.
    pub(super) fn reach_sentinels(
        &self,
        cache: &Cache,
        picks: impl Fn(NodeId) -> bool,
    ) -> Result<Vec<RedisClient>, ReconcileError> {
        let view = self.catalog.view();
        let Some(passwords) = view.read::<RegionSentinelPasswords>(PASSWORDS)? else {
            return Ok(Vec::new());
        };
        let encrypted = cache.settings.transit_encryption;
        let root = match encrypted {
            true => Some(self.client_certificates()?.ca),
            false => None,
        };
        let password = &passwords.record.inner;
        view.list::<NodeSentinelAddresses>()?
            .iter()
            .filter(|sentinel| sentinel.id.parse().is_ok_and(&picks))
            .filter_map(|sentinel| sentinel.record.place(encrypted))
            .map(|at| {
                Ok(RedisClient::remote(
                    at,
                    root.as_deref(),
                    AGENT_ACCOUNT,
                    password,
                )?)
            })
            .collect()
    }

    /// The ids and addresses of the other nodes' Sentinels.
    pub(super) fn other_sentinels(
        &self,
        tls: RedisTlsMode,
    ) -> Result<Vec<(String, SocketAddr)>, ReconcileError> {
        let sentinels = self.catalog.view().list::<NodeSentinelAddresses>()?;
        let beside = sentinels
            .iter()
            .filter(|sentinel| sentinel.id != self.config.node.as_str());
        Ok(beside
            .filter_map(|sentinel| {
                let at = sentinel.record.place(tls == RedisTlsMode::Only)?;
                Some((sentinel_id(&sentinel.id, tls), at))
            })
            .collect())
    }
}

/// Tells a Sentinel about the other Sentinels. The usual discovery through the primary's pub/sub is not used, because the cache's
/// clients would see those messages.
pub(super) async fn introduce(
    own: &RedisClient,
    master: &SentinelPrimaryStatus,
    others: &[(String, SocketAddr)],
) -> Result<(), ReconcileError> {
    for (id, at) in others {
        own.introduce(master, id, *at).await?;
    }
    Ok(())
}
