//! RPCs to a partition: the leader for writes and strong reads, any replica for the rest.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_control::CatalogError;
use quorate_region::transport::{RpcClient, RpcError};

use crate::decoded_responses::AcceptsEncodedItems;
use crate::messages::{
    PARTITION, PartitionRequest, PartitionResponse, PartitionRpcOperation, ReadConsistency,
    ReplicaRequestError,
};
use crate::model::{IndexNumber, PartitionNumber, TableNumber, TableRecord};
use crate::routing::eventual_reads::EventualReadRouter;
use crate::routing::routes::{PartitionRoute, ReplicaAddress, RoutingTable, TableRoute};
use crate::routing::unresponsive_nodes::UnresponsiveNodes;

/// How long a request keeps looking for its partition's Raft leader.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// Longest wait for the answer to a write: longer than a leader waits for its quorum.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the answer to a read, which another replica or a later leader can give as well.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for one replica's answer to an eventual read.
const EVENTUAL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a request waits for the presumed leader before it asks the other replicas whether one of them has become leader.
const LEADER_DOUBTED_AFTER: Duration = Duration::from_millis(400);
/// The interval and the timeout for asking other replicas whether a slow leader has been replaced.
const LEADER_DOUBTED_EVERY: Duration = Duration::from_millis(150);
/// The backoff after no replica was found to be the leader.
const ELECTION_PAUSE: Duration = Duration::from_millis(25);

/// Why a partition did not answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PartitionCallError {
    /// The table, index or partition that the request addresses does not exist.
    #[error("the partition is gone")]
    Gone,
    /// The partition has split, and no longer covers the requested hash range.
    #[error("the partition has split")]
    Moved,
    /// AWS's `ValidationException`, with its message.
    #[error("{0}")]
    Invalid(String),
    /// The request was certainly not executed: no leader with a quorum was found in time.
    #[error("no leader was found: {0}")]
    Unavailable(String),
    /// The outcome is unknown: the request may have been executed, or may still be.
    #[error("it is not known whether it was done: {0}")]
    Unknown(String),
    /// The catalog cannot be read.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl PartitionCallError {
    pub(crate) fn unexpected() -> PartitionCallError {
        PartitionCallError::Unknown(String::from(
            "a partition's answer does not match the request",
        ))
    }
}

/// Calls the partitions of one region.
pub struct PartitionClient {
    pub(crate) caller: Arc<RpcClient>,
    routes: Arc<RoutingTable>,
    silent: UnresponsiveNodes,
    pub(super) eventual: EventualReadRouter,
}

/// A hash position in a table or in one of its GSIs. Unlike a partition number, it stays a valid address when partitions split.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TableHashPosition {
    pub(crate) table: String,
    pub(crate) index: IndexNumber,
    pub(crate) position: u64,
}

/// The address of the DynamoDB partition that a request is sent to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PartitionRequestTarget {
    /// The partition that owns this hash position.
    Position(TableHashPosition),
    /// A partition by its number.
    Partition(PartitionNumber),
    /// The partition that owns this hash position in the table with this number, and never in a recreated table of the same name.
    Within(String, TableNumber, u64),
}

impl PartitionRequestTarget {
    pub(crate) fn within(name: &str, table: &TableRecord, position: u64) -> PartitionRequestTarget {
        PartitionRequestTarget::Within(name.to_owned(), table.number, position)
    }
}

impl From<TableHashPosition> for PartitionRequestTarget {
    fn from(position: TableHashPosition) -> PartitionRequestTarget {
        PartitionRequestTarget::Position(position)
    }
}

impl PartitionClient {
    /// Creates a client that uses this routing table.
    #[must_use]
    pub fn new(caller: Arc<RpcClient>, routes: Arc<RoutingTable>) -> PartitionClient {
        PartitionClient {
            caller,
            routes,
            silent: UnresponsiveNodes::default(),
            eventual: EventualReadRouter::Any,
        }
    }

    /// The table of that name.
    ///
    /// # Errors
    /// When the catalog's records cannot be read.
    pub fn table(&self, name: &str) -> Result<Option<Arc<TableRoute>>, CatalogError> {
        self.routes.table(name)
    }

    /// The routing entry of the table with this name and number. Fails if the table is gone, or was recreated under another number.
    pub(crate) fn numbered(
        &self,
        name: &str,
        number: TableNumber,
    ) -> Result<Arc<TableRoute>, PartitionCallError> {
        let route = self
            .routes
            .table(name)?
            .filter(|route| route.table.record.number == number);
        route.ok_or(PartitionCallError::Gone)
    }

    /// The node that currently claims to lead a table's first partition.
    ///
    /// # Errors
    /// `Gone` when there is no such table, `Catalog` when its records cannot be read.
    pub async fn leader_of(&self, table: &str) -> Result<Option<NodeId>, PartitionCallError> {
        let table = self.routes.table(table)?.ok_or(PartitionCallError::Gone)?;
        let route = table.all(IndexNumber::TABLE).first();
        let route = route.ok_or(PartitionCallError::Gone)?;
        Ok(self.leader_among(route, None).await)
    }

    /// Sends an idempotent read to a replica that its consistency level allows.
    pub(crate) async fn read(
        &self,
        to: &PartitionRequestTarget,
        freshness: ReadConsistency,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, PartitionCallError> {
        match freshness {
            ReadConsistency::Strong => self.lead(to, op, true).await,
            ReadConsistency::Eventual => self.any(to, op).await,
        }
    }

    /// Sends a write to the leader, to be executed at most once.
    pub(crate) async fn write(
        &self,
        to: &PartitionRequestTarget,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, PartitionCallError> {
        self.lead(to, op, false).await
    }

    /// Sends an idempotent request to the leader, with retries.
    pub(crate) async fn send_idempotent(
        &self,
        to: &PartitionRequestTarget,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, PartitionCallError> {
        self.lead(to, op, true).await
    }

    async fn lead(
        &self,
        to: &PartitionRequestTarget,
        op: PartitionRpcOperation,
        repeatable: bool,
    ) -> Result<PartitionResponse, PartitionCallError> {
        let deadline = Instant::now() + LEADER_WAIT;
        let patience = if repeatable {
            READ_TIMEOUT
        } else {
            WRITE_TIMEOUT
        };
        let mut op = op;
        let mut failed_attempts = 0;
        let mut elsewhere = 0;
        let mut why = String::from("no replica is registered");
        loop {
            let route = self.find(to)?;
            let at = route.believed_leader();
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(PartitionCallError::Unavailable(why));
            }
            if !route.replicas.is_empty() {
                let question = PartitionRequest {
                    partition: route.number,
                    op,
                };
                let answer = self.ask_leader(&route, at, &question, left.min(patience));
                let answer = answer.await;
                op = question.op;
                match answer {
                    Ok(Ok(answer)) => {
                        self.note_answer(route.number, to, &answer);
                        return Ok(answer);
                    }
                    Ok(Err(ReplicaRequestError::Elsewhere))
                        if matches!(op, PartitionRpcOperation::Scan { .. }) =>
                    {
                        route.presume_next_leader(at);
                        return Err(PartitionCallError::Moved);
                    }
                    // Every replica says that the keys are elsewhere. These GSI updates were grouped before the index partition
                    // split, so their sender must regroup them.
                    Ok(Err(ReplicaRequestError::Elsewhere))
                        if matches!(op, PartitionRpcOperation::Index { .. })
                            && elsewhere >= route.replicas.len() =>
                    {
                        return Err(PartitionCallError::Moved);
                    }
                    Ok(Err(refusal)) => {
                        elsewhere += usize::from(matches!(refusal, ReplicaRequestError::Elsewhere));
                        why = note_refusal(&route, at, refusal, repeatable)?;
                    }
                    Err(RpcError::NoAnswer { why, .. }) if !repeatable => {
                        route.presume_next_leader(at);
                        return Err(PartitionCallError::Unknown(why));
                    }
                    Err(e) => {
                        route.presume_next_leader(at);
                        why = e.to_string();
                    }
                }
            }
            failed_attempts += 1;
            if failed_attempts >= route.replicas.len() {
                failed_attempts = 0;
                tokio::time::sleep(ELECTION_PAUSE).await;
            }
        }
    }

    async fn any(
        &self,
        to: &PartitionRequestTarget,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, PartitionCallError> {
        let deadline = Instant::now() + LEADER_WAIT;
        let mut op = op;
        let mut why = String::from("no replica is registered");
        let followed = self.let_index_follow(to).await;
        loop {
            let route = self.find(to)?;
            let mut moved = false;
            let first = if followed {
                route.believed_leader()
            } else {
                self.first_reader(&route, to, &op)
            };
            for target in self.silent.responsive_first(&route.replicas, first) {
                let question = PartitionRequest {
                    partition: route.number,
                    op,
                };
                let answer = self.ask(target, &question, EVENTUAL_TIMEOUT).await;
                op = question.op;
                match answer {
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(ReplicaRequestError::Invalid(words))) => {
                        return Err(PartitionCallError::Invalid(words));
                    }
                    Ok(Err(refusal)) => {
                        moved |= matches!(refusal, ReplicaRequestError::Elsewhere);
                        why = format!("{refusal:?}");
                    }
                    Err(e) => why = e.to_string(),
                }
            }
            if moved && matches!(op, PartitionRpcOperation::Scan { .. }) {
                return Err(PartitionCallError::Moved);
            }
            if Instant::now() >= deadline {
                return Err(PartitionCallError::Unavailable(why));
            }
            tokio::time::sleep(ELECTION_PAUSE).await;
        }
    }

    pub(super) async fn ask(
        &self,
        target: &ReplicaAddress,
        question: &PartitionRequest,
        timeout: Duration,
    ) -> Result<Result<PartitionResponse, ReplicaRequestError>, RpcError> {
        let question = (question, AcceptsEncodedItems(true));
        let called = self
            .caller
            .call(&target.node, target.address, PARTITION, &question, timeout);
        let answer: Result<Result<_, _>, _> = called.await;
        self.silent.note(&target.node, answer.is_err());
        Ok(answer?.map(PartitionResponse::with_encoded_items))
    }

    /// Calls the presumed leader, and gives up if another replica claims to lead: a paused or partitioned leader never replies.
    /// The request may have been executed anyway.
    async fn ask_leader(
        &self,
        route: &PartitionRoute,
        at: usize,
        question: &PartitionRequest,
        timeout: Duration,
    ) -> Result<Result<PartitionResponse, ReplicaRequestError>, RpcError> {
        let target = &route.replicas[at];
        tokio::select! {
            biased;
            answer = self.ask(target, question, timeout) => answer,
            leader = self.another_leader(route, at) => {
                route.cache_leader(&leader);
                self.silent.note(&target.node, true);
                Err(RpcError::NoAnswer {
                    node: target.node.clone(),
                    why: format!("{leader} leads in its place"),
                })
            }
        }
    }

    /// Waits until a replica other than the one at `at` says that it leads.
    async fn another_leader(&self, route: &PartitionRoute, at: usize) -> NodeId {
        let mut pause = LEADER_DOUBTED_AFTER;
        loop {
            tokio::time::sleep(pause).await;
            pause = LEADER_DOUBTED_EVERY;
            if let Some(leader) = self.leader_among(route, Some(at)).await {
                return leader;
            }
        }
    }

    /// The replica that claims to be the leader. The replica at index `but` is not asked.
    async fn leader_among(&self, route: &PartitionRoute, but: Option<usize>) -> Option<NodeId> {
        let question = PartitionRequest {
            partition: route.number,
            op: PartitionRpcOperation::Measure,
        };
        for (n, target) in route.replicas.iter().enumerate() {
            if but == Some(n) {
                continue;
            }
            let answer = self.ask(target, &question, LEADER_DOUBTED_EVERY).await;
            if let Ok(Ok(PartitionResponse::Measured(measured))) = answer
                && measured.leads
            {
                return Some(target.node.clone());
            }
        }
        None
    }

    fn find(&self, to: &PartitionRequestTarget) -> Result<Arc<PartitionRoute>, PartitionCallError> {
        let route = match to {
            PartitionRequestTarget::Within(name, number, position) => self
                .numbered(name, *number)?
                .at(IndexNumber::TABLE, *position)
                .cloned(),
            PartitionRequestTarget::Partition(number) => self.routes.partition(*number)?,
            PartitionRequestTarget::Position(TableHashPosition {
                table,
                index,
                position,
            }) => {
                let table = self.routes.table(table)?.ok_or(PartitionCallError::Gone)?;
                table.at(*index, *position).cloned()
            }
        };
        route.ok_or(PartitionCallError::Gone)
    }
}

/// Updates the route from a refusal, and returns the reason for the retry.
fn note_refusal(
    route: &PartitionRoute,
    tried: usize,
    refusal: ReplicaRequestError,
    repeatable: bool,
) -> Result<String, PartitionCallError> {
    match refusal {
        ReplicaRequestError::NotLeader(Some(node)) if route.replicas[tried].node != node => {
            route.cache_leader(&node);
            Ok(format!("{node} is reported as the leader"))
        }
        ReplicaRequestError::NotLeader(_) => {
            route.presume_next_leader(tried);
            Ok(String::from("no replica leads"))
        }
        ReplicaRequestError::Invalid(words) => Err(PartitionCallError::Invalid(words)),
        ReplicaRequestError::Elsewhere => {
            route.presume_next_leader(tried);
            Ok(String::from("the partition is being moved"))
        }
        ReplicaRequestError::Unavailable(why) => {
            route.presume_next_leader(tried);
            Ok(why)
        }
        ReplicaRequestError::Unknown(why) if repeatable => Ok(why),
        ReplicaRequestError::Unknown(why) => Err(PartitionCallError::Unknown(why)),
    }
}
