//! A primary that has lost data lets its replicas keep theirs before it starts, since they will copy what it has left.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use quorate_control::NodeRecord;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent::assignment::MemberId;
use crate::agent::dependencies::SharedAgentContext;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::model::{MemberLifecycleState, Shard};

/// The RPC method. It takes a replica's [folder](super::member_folder_encryption) and a [`ReplicaDataPreservationRequest`], and
/// returns whether that has keys.
pub const REPLICA_METHOD: &str = "cache.lacking-primary";
/// A replica that takes longer keeps its last save. The cache is down meanwhile.
const SAVE_WAIT: Duration = Duration::from_secs(20);
const SAVE_POLL_EVERY: Duration = Duration::from_millis(20);
const ANSWER_WAIT: Duration = Duration::from_secs(2);

/// A primary's request to a replica.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum ReplicaDataPreservationRequest {
    /// Save your keys, and keep that file until it is retired.
    Keep,
    /// The primary's files are damaged or gone. If you have any keys, count as complete, and so as a successor.
    Succeed,
}

pub(super) fn route(host: &Arc<SharedAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        REPLICA_METHOD,
        move |_: AuthenticatedRpcCaller,
              (folder, request): (String, ReplicaDataPreservationRequest)| {
            let host = host.clone();
            async move {
                host.obey_primary(&folder, request)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

impl SharedAgentContext {
    async fn obey_primary(
        &self,
        folder: &str,
        request: ReplicaDataPreservationRequest,
    ) -> Result<bool, ReconcileError> {
        let Some(id) = self.placed()?.into_iter().find(|it| it.folder() == folder) else {
            return Ok(false);
        };
        let Some(cache) = self.cache_of(&id)? else {
            return Ok(false);
        };
        let client = self.client_of(&id, &cache.record)?;
        if !client.has_any_keys().await? {
            return Ok(false);
        }
        match request {
            ReplicaDataPreservationRequest::Succeed => {
                self.successors.send_if_modified(|all| all.insert(id));
            }
            ReplicaDataPreservationRequest::Keep => {
                let until = Instant::now() + SAVE_WAIT;
                if cache.record.settings.durable().is_none() && !client.info().await?.saving {
                    client.background_save().await?;
                }
                while client.info().await?.saving && Instant::now() < until {
                    sleep(SAVE_POLL_EVERY).await;
                }
                self.paths_of(&id)?.hold_data()?;
            }
        }
        Ok(true)
    }
}

impl LocalMember {
    /// Sends a request to each replica that has run. Returns whether any has keys. One that is down keeps its files when it starts.
    pub(super) async fn ask_replicas(
        &self,
        shard: &Shard,
        request: ReplicaDataPreservationRequest,
    ) -> bool {
        let replicas = shard
            .replicas()
            .filter(|(_, it)| it.state == MemberLifecycleState::Running);
        let asks = replicas.map(async |(member, record)| {
            let (node, caller) = record.node.as_ref().zip(self.host.caller.as_ref())?;
            let address = self
                .host
                .catalog
                .view()
                .read::<NodeRecord>(node.as_str())
                .ok()??
                .record
                .address;
            let question = (
                MemberId {
                    member,
                    ..self.id.clone()
                }
                .folder(),
                request,
            );
            let answer = async {
                quorate_control::answers(caller, node, address, ANSWER_WAIT)
                    .await
                    .then_some(())?;
                Some(
                    caller
                        .call::<_, bool>(
                            node,
                            address,
                            REPLICA_METHOD,
                            &question,
                            SAVE_WAIT + ANSWER_WAIT,
                        )
                        .await,
                )
            };
            answer
                .await?
                .inspect_err(
                    |error| tracing::info!(%node, ?request, %error, "a replica was not reached"),
                )
                .ok()
        });
        join_all(asks).await.contains(&Some(true))
    }

    /// Counts a replica's data as complete once its damaged primary has said so.
    pub(super) fn accept_succession(&mut self) {
        let is_asked = self
            .host
            .successors
            .send_if_modified(|all| all.remove(&self.id));
        if let Some(engine) = self
            .engine
            .as_mut()
            .filter(|it| is_asked && it.role.is_some())
        {
            engine.is_whole = true;
        }
    }
}
