//! RPCs to a database's writer, on whichever node that runs, for switchovers of blue/green deployments and global clusters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_control::NodeRecord;
use quorate_engines::{PendingChecksum, Position, SequenceValue, SqlServer, TableSpec};
use quorate_rds::blue_green::Side;
use quorate_region::transport::{Requester, Router};
use serde::{Deserialize, Serialize};

use super::tasks::POLL_EVERY;
use crate::{AgentHost, StepError};

const METHOD: &str = "rds.cutover";

/// The timeout for a blue/green deployment's green side to catch up, while writes to a table are blocked.
pub(super) const REACH_WITHIN: Duration = Duration::from_millis(500);
/// How long an unused read snapshot of a table, opened for a checksum, is kept.
const SNAPSHOT_TTL: Duration = Duration::from_secs(10);

/// An RPC request to a database's writer, on behalf of a blue/green deployment or a global cluster. The reply is a text, or none if
/// the result is not ready yet.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Position,
    ExcludeClients,
    /// Waits until this log position is applied, for up to `REACH_WITHIN`.
    Reach(Position),
    /// Opens a read snapshot of a table. The reply is a ticket that identifies the snapshot in a `Checksum` request.
    Snapshot(TableSpec),
    Checksum(String),
    Refresh(TableSpec),
    Complete(Vec<SequenceValue>),
    /// A user and the hash of its password.
    Password(String, String),
}

type Snapshots = Arc<Mutex<BTreeMap<String, PendingChecksum>>>;

impl AgentHost {
    pub(super) fn running_server(&self, member: &str) -> Result<Arc<dyn SqlServer>, StepError> {
        self.server_of(member)
            .ok_or_else(|| StepError::Host(String::from("The writer is not running.")))
    }

    pub(super) async fn ask_writer(
        &self,
        side: &Side,
        request: Request,
    ) -> Result<Option<String>, StepError> {
        let away = || StepError::Host(format!("{} has no running writer.", side.name()));
        let writer = side.writer().ok_or_else(away)?;
        let address = self
            .catalog
            .view()
            .read::<NodeRecord>(writer.node.as_str())?
            .ok_or_else(away)?
            .record
            .address;
        let within = Duration::from_secs(
            if matches!(request, Request::Checksum(_) | Request::Refresh(_)) {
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
        answer.map_err(|error| StepError::Host(format!("{}: {error}", side.name())))
    }
}

pub(crate) fn route(host: &Arc<AgentHost>, router: &mut Router) {
    let own = host.clone();
    let snapshots = Snapshots::default();
    router.on(
        METHOD,
        move |_: Requester, (member, request): (String, Request)| {
            let host = own.clone();
            let snapshots = snapshots.clone();
            async move {
                answer(&host, snapshots, &member, request)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
    super::global::route(host, router);
}

async fn answer(
    host: &AgentHost,
    snapshots: Snapshots,
    member: &str,
    request: Request,
) -> Result<Option<String>, StepError> {
    let server = host.running_server(member)?;
    let began = Instant::now();
    let server = server.cutover();
    let done = Some(String::new());
    Ok(match request {
        Request::Position => Some(server.position().await?.0),
        Request::ExcludeClients => server.exclude_clients().await?.then(String::new),
        Request::Reach(barrier) => {
            while !server.has_applied(&barrier).await? {
                if began.elapsed() > REACH_WITHIN {
                    return Ok(None);
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
            done
        }
        Request::Snapshot(table) => {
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
        Request::Checksum(ticket) => {
            let Some(pending) = snapshots.lock().expect("no holder panics").remove(&ticket) else {
                return Ok(None);
            };
            Some(pending.await?)
        }
        Request::Refresh(view) => {
            server.refresh(&view).await?;
            done
        }
        Request::Password(user, verifier) => {
            server.take_password(&user, &verifier).await?;
            done
        }
        Request::Complete(sequences) => {
            server.complete(&sequences).await?;
            done
        }
    })
}
