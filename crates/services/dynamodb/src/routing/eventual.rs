//! Replica selection for eventually consistent reads.

use std::time::Duration;

use tokio::time::Instant;

use quorate_dynamo_store::WriteAnswer;

use crate::messages::{Answer, Op, Question};
use crate::model::{IndexNumber, PartitionNumber};
use crate::routing::calls::{Destination, PartitionCalls, Position};
use crate::routing::recent::{Mark, Recent};
use crate::routing::routes::PartitionRoute;

/// The longest that an eventually consistent read waits for a GSI to catch up with recent writes.
const INDEX_WAIT: Duration = Duration::from_millis(60);
/// The timeout for a GSI to catch up under [`EventualReads::Fresh`].
const FRESH_INDEX_WAIT: Duration = Duration::from_secs(2);

/// The replica selection policy for eventually consistent reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EventualReads {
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
pub(super) enum Eventual {
    Any,
    Near(Recent),
    Leader,
    Fresh,
}

impl From<EventualReads> for Eventual {
    fn from(reads: EventualReads) -> Eventual {
        match reads {
            EventualReads::Any => Eventual::Any,
            EventualReads::Near => Eventual::Near(Recent::new()),
            EventualReads::Leader => Eventual::Leader,
            EventualReads::Fresh => Eventual::Fresh,
        }
    }
}

impl PartitionCalls {
    /// Sets which replicas eventually consistent reads try first. The others are tried when those do not answer.
    #[must_use]
    pub fn reading_from(mut self, reads: EventualReads) -> PartitionCalls {
        self.eventual = reads.into();
        self
    }

    /// The index in `replicas` of the replica that an eventually consistent read tries first.
    pub(super) fn first_reader(&self, route: &PartitionRoute, to: &Destination, op: &Op) -> usize {
        let leads = match &self.eventual {
            Eventual::Any => false,
            Eventual::Leader | Eventual::Fresh => true,
            Eventual::Near(recent) => recent.holds(mark_of(route.number, to, op)),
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
        to: &Destination,
        answer: &Answer,
    ) {
        if let (Answer::Wrote(answer), Destination::Position(to)) = (answer, to) {
            self.note(partition, to.position, answer);
        }
    }

    /// Records a transaction's write as recent, so that eventually consistent reads of it go to the leader for a while.
    pub(crate) fn note_written(&self, to: &Position, answer: &WriteAnswer) {
        if let Ok(Some(table)) = self.table(&to.table)
            && let Some(route) = table.at(to.index, to.position)
        {
            self.note(route.number, to.position, answer);
        }
    }

    fn note(&self, partition: PartitionNumber, position: u64, answer: &WriteAnswer) {
        let Eventual::Near(recent) = &self.eventual else {
            return;
        };
        recent.note(Mark::Position(partition, position));
        recent.note(Mark::Partition(partition));
        if answer.index_units.iter().any(|index| !index.local) {
            recent.note(Mark::Indexes(partition));
        }
    }

    /// Waits briefly until a GSI has its table's recent writes, so that a query finds them. Returns whether it waited: the
    /// index's leader then has the writes, but its followers may not.
    pub(super) async fn let_index_follow(&self, to: &Destination) -> bool {
        let (recent, within) = match &self.eventual {
            Eventual::Near(recent) => (Some(recent), INDEX_WAIT),
            Eventual::Fresh => (None, FRESH_INDEX_WAIT),
            Eventual::Any | Eventual::Leader => return false,
        };
        let Destination::Position(to) = to else {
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
                || recent.is_some_and(|recent| !recent.holds(Mark::Indexes(route.number)))
            {
                continue;
            }
            waited = true;
            let question = Question {
                partition: route.number,
                op: recent.map_or(Op::FeedWithin(left), |_| Op::Feed),
            };
            // If the wait fails, read the GSI anyway: it is only eventually consistent.
            let _ = self.ask(leader, &question, left).await;
        }
        waited
    }
}

fn mark_of(partition: PartitionNumber, to: &Destination, op: &Op) -> Mark {
    match (to, op) {
        (Destination::Position(to), Op::Get { .. } | Op::Query { .. }) => {
            Mark::Position(partition, to.position)
        }
        _ => Mark::Partition(partition),
    }
}
