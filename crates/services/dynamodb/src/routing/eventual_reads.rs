//! Replica selection for eventually consistent reads.

use std::time::Duration;

use tokio::time::Instant;

use quorate_dynamo_store::ItemWriteResponse;

use crate::messages::{PartitionRequest, PartitionResponse, PartitionRpcOperation};
use crate::model::{IndexNumber, PartitionNumber};
use crate::routing::partition_client::{
    PartitionClient, PartitionRequestTarget, TableHashPosition,
};
use crate::routing::recent_writes::{ItemLastWriteTimes, RecentWriteScope};
use crate::routing::routes::PartitionRoute;

/// The longest that an eventually consistent read waits for a GSI to catch up with recent writes.
const INDEX_WAIT: Duration = Duration::from_millis(60);
/// The timeout for a GSI to catch up under [`EventualReadPolicy::Fresh`].
const FRESH_INDEX_WAIT: Duration = Duration::from_secs(2);

/// The replica selection policy for eventually consistent reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EventualReadPolicy {
    /// Any replica serves an eventually consistent read, however stale it is.
    #[default]
    Any,
    /// Any replica serves an eventually consistent read, but the leader serves data that was just written through this process.
    Near,
    /// The partition's leader serves eventually consistent reads, as long as it answers.
    Leader,
    /// Read from the leader, and from a GSI only after it has caught up with its table. Test suites for DynamoDB Local rely on
    /// that.
    Fresh,
}

/// The replica selection policy, with its state.
pub(super) enum EventualReadRouter {
    Any,
    Near(ItemLastWriteTimes),
    Leader,
    Fresh,
}

impl From<EventualReadPolicy> for EventualReadRouter {
    fn from(reads: EventualReadPolicy) -> EventualReadRouter {
        match reads {
            EventualReadPolicy::Any => EventualReadRouter::Any,
            EventualReadPolicy::Near => EventualReadRouter::Near(ItemLastWriteTimes::new()),
            EventualReadPolicy::Leader => EventualReadRouter::Leader,
            EventualReadPolicy::Fresh => EventualReadRouter::Fresh,
        }
    }
}

impl PartitionClient {
    /// Sets which replicas eventually consistent reads try first. The others are tried when those do not answer.
    #[must_use]
    pub fn reading_from(mut self, reads: EventualReadPolicy) -> PartitionClient {
        self.eventual = reads.into();
        self
    }

    /// The index in `replicas` of the replica that an eventually consistent read tries first.
    pub(super) fn first_reader(
        &self,
        route: &PartitionRoute,
        to: &PartitionRequestTarget,
        op: &PartitionRpcOperation,
    ) -> usize {
        let leads = match &self.eventual {
            EventualReadRouter::Any => false,
            EventualReadRouter::Leader | EventualReadRouter::Fresh => true,
            EventualReadRouter::Near(recent) => recent.holds(mark_of(route.number, to, op)),
        };
        if leads {
            route.believed_leader()
        } else {
            route.next_reader()
        }
    }

    /// Records which data a write's reply reports as changed, so that following eventually consistent reads go to the leader.
    pub(super) fn note_answer(
        &self,
        partition: PartitionNumber,
        to: &PartitionRequestTarget,
        answer: &PartitionResponse,
    ) {
        if let (PartitionResponse::Wrote(answer), PartitionRequestTarget::Position(to)) =
            (answer, to)
        {
            self.note(partition, to.position, answer);
        }
    }

    /// Records a transaction's write as recent, so that eventually consistent reads of it go to the leader for a while.
    pub(crate) fn note_written(&self, to: &TableHashPosition, answer: &ItemWriteResponse) {
        if let Ok(Some(table)) = self.table(&to.table)
            && let Some(route) = table.at(to.index, to.position)
        {
            self.note(route.number, to.position, answer);
        }
    }

    fn note(&self, partition: PartitionNumber, position: u64, answer: &ItemWriteResponse) {
        let EventualReadRouter::Near(recent) = &self.eventual else {
            return;
        };
        recent.note(RecentWriteScope::Position(partition, position));
        recent.note(RecentWriteScope::Partition(partition));
        if answer.index_units.iter().any(|index| !index.local) {
            recent.note(RecentWriteScope::Indexes(partition));
        }
    }

    /// Waits briefly until a GSI has its table's recent writes, so that a query finds them. Returns whether it waited: the
    /// index's leader then has the writes, but its followers may not.
    pub(super) async fn let_index_follow(&self, to: &PartitionRequestTarget) -> bool {
        let (recent, within) = match &self.eventual {
            EventualReadRouter::Near(recent) => (Some(recent), INDEX_WAIT),
            EventualReadRouter::Fresh => (None, FRESH_INDEX_WAIT),
            EventualReadRouter::Any | EventualReadRouter::Leader => return false,
        };
        let PartitionRequestTarget::Position(to) = to else {
            return false;
        };
        if to.index == IndexNumber::TABLE {
            return false;
        }
        let Ok(Some(table)) = self.table(&to.table) else {
            return false;
        };
        let deadline = Instant::now() + within;
        let mut waited = false;
        for route in table.all(IndexNumber::TABLE) {
            let left = deadline.saturating_duration_since(Instant::now());
            let Some(leader) = route.replicas.get(route.believed_leader()) else {
                continue;
            };
            if left.is_zero()
                || recent
                    .is_some_and(|recent| !recent.holds(RecentWriteScope::Indexes(route.number)))
            {
                continue;
            }
            waited = true;
            let question = PartitionRequest {
                partition: route.number,
                op: recent.map_or(PartitionRpcOperation::FeedWithin(left), |_| {
                    PartitionRpcOperation::Feed
                }),
            };
            // If the wait fails, read the GSI anyway: it is only eventually consistent.
            let _ = self.ask(leader, &question, left).await;
        }
        waited
    }
}

fn mark_of(
    partition: PartitionNumber,
    to: &PartitionRequestTarget,
    op: &PartitionRpcOperation,
) -> RecentWriteScope {
    match (to, op) {
        (
            PartitionRequestTarget::Position(to),
            PartitionRpcOperation::Get { .. } | PartitionRpcOperation::Query { .. },
        ) => RecentWriteScope::Position(partition, to.position),
        _ => RecentWriteScope::Partition(partition),
    }
}
