//! RPCs to a database's writer, on whichever node that runs, for switchovers of blue/green deployments and global clusters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_control::NodeRecord;
use quorate_engines::{
    BlueSideTable, CutoverLogPosition, CutoverSequenceValue, SqlServer, SwitchoverChecksumFuture,
};
use quorate_rds::blue_green::BlueGreenDatabase;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};
use serde::{Deserialize, Serialize};

use super::writer_duty_runner::POLL_EVERY;
use crate::{NodeAgentContext, ReconcileError};

const METHOD: &str = "rds.cutover";

/// The timeout for a blue/green deployment's green side to catch up, while writes to a table are blocked.
pub(super) const REACH_WITHIN: Duration = Duration::from_millis(500);
/// How long an unused read snapshot of a table, opened for a checksum, is kept.
const SNAPSHOT_TTL: Duration = Duration::from_secs(10);

/// An RPC request to a database's writer, on behalf of a blue/green deployment or a global cluster. The reply is a text, or none if
/// the result is not ready yet.
#[derive(Serialize, Deserialize)]
pub(super) enum CutoverRequest {
    Position,
    ExcludeClients,
    /// Waits until this log position is applied, for up to `REACH_WITHIN`.
    Reach(CutoverLogPosition),
    /// Opens a read snapshot of a table. The reply is a ticket that identifies the snapshot in a `Checksum` request.
    Snapshot(BlueSideTable),
    Checksum(String),
    Refresh(BlueSideTable),
    Complete(Vec<CutoverSequenceValue>),
    /// A user and the hash of its password.
    Password(String, String),
}

type PendingCutoverChecksums = Arc<Mutex<BTreeMap<String, SwitchoverChecksumFuture>>>;

impl NodeAgentContext {
    pub(super) fn running_server(
        &self,
        member: &str,
    ) -> Result<Arc<dyn SqlServer>, ReconcileError> {
        self.server_of(member)
            .ok_or_else(|| ReconcileError::Host(String::from("The writer is not running.")))
    }

    pub(super) async fn ask_writer(
        &self,
        side: &BlueGreenDatabase,
        request: CutoverRequest,
    ) -> Result<Option<String>, ReconcileError> {
        let away = || ReconcileError::Host(format!("{} has no running writer.", side.name()));
        let writer = side.writer().ok_or_else(away)?;
        let address = self
            .catalog
            .view()
            .read::<NodeRecord>(writer.node.as_str())?
            .ok_or_else(away)?
            .record
            .address;
        let within = Duration::from_secs(
            if matches!(
                request,
                CutoverRequest::Checksum(_) | CutoverRequest::Refresh(_)
            ) {
                3_600
            } else {
                5
            },
        );
        let answer = self
            .caller
            .call(
                &writer.node,
                address,
                METHOD,
                &(writer.member, request),
                within,
            )
            .await;
        answer.map_err(|error| ReconcileError::Host(format!("{}: {error}", side.name())))
    }
}

pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let own = host.clone();
    let snapshots = PendingCutoverChecksums::default();
    router.on(
        METHOD,
        move |_: AuthenticatedRpcCaller, (member, request): (String, CutoverRequest)| {
            let host = own.clone();
            let snapshots = snapshots.clone();
            async move {
                answer(&host, snapshots, &member, request)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
    super::global_cluster::route(host, router);
}

async fn answer(
    host: &NodeAgentContext,
    snapshots: PendingCutoverChecksums,
    member: &str,
    request: CutoverRequest,
) -> Result<Option<String>, ReconcileError> {
    let server = host.running_server(member)?;
    let began = Instant::now();
    let server = server.cutover();
    let done = Some(String::new());
    Ok(match request {
        CutoverRequest::Position => Some(server.position().await?.0),
        CutoverRequest::ExcludeClients => server.exclude_clients().await?.then(String::new),
        CutoverRequest::Reach(barrier) => {
            while !server.has_applied(&barrier).await? {
                if began.elapsed() > REACH_WITHIN {
                    return Ok(None);
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
            done
        }
        CutoverRequest::Snapshot(table) => {
            let ticket = rand::random::<u64>().to_string();
            let pending = server.snapshot(&table).await?;
            snapshots
                .lock()
                .expect("no holder panics")
                .insert(ticket.clone(), pending);
            let expiring = ticket.clone();
            tokio::spawn(async move {
                tokio::time::sleep(SNAPSHOT_TTL).await;
                snapshots
                    .lock()
                    .expect("no holder panics")
                    .remove(&expiring);
            });
            Some(ticket)
        }
        CutoverRequest::Checksum(ticket) => {
            let Some(pending) = snapshots.lock().expect("no holder panics").remove(&ticket) else {
                return Ok(None);
            };
            Some(pending.await?)
        }
        CutoverRequest::Refresh(view) => {
            server.refresh(&view).await?;
            done
        }
        CutoverRequest::Password(user, verifier) => {
            server.take_password(&user, &verifier).await?;
            done
        }
        CutoverRequest::Complete(sequences) => {
            server.complete(&sequences).await?;
            done
        }
    })
}
