//! Writes and strongly consistent reads of a global table with multi-region strong consistency (strong mode).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, timeout};

use quorate_dynamo_store::{
    Ballot, GlobalTableKeyRange, HashedItemKey, ItemWriteRejection, ItemWriteResponse, Partition,
    VersionPaxosMetadata, WriteOp,
};

use crate::messages::{PeerRegionReply, ReplicationRequest};
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, until};
use crate::paxos_proposer::{PaxosProposer, ask_all, first_reply};

/// Timeout for all Paxos rounds of one write. It is shorter than the gateway's timeout.
const ROUNDS_TIMEOUT: Duration = Duration::from_secs(4);
/// A strong read waits two round trips plus this time for another region's unfinished Paxos round. It then completes that round
/// itself.
const WRITER_GRACE: Duration = Duration::from_millis(20);

/// The outcome of a write to a strongly consistent global table.
#[derive(Debug)]
pub enum StrongWriteOutcome {
    /// The write is committed in two regions.
    Done(Box<ItemWriteResponse>),
    /// The write was evaluated against the item's newest version and rejected, for example because its condition failed.
    Refused(ItemWriteRejection),
    /// Another region wrote the item at the same time. This write is not made, and never will be.
    Conflict,
}

/// The Paxos proposals that this region made for one client write, each with the client's response if it is chosen. Another region
/// may complete any of these proposals, but at most one is chosen.
#[derive(Default)]
struct ClientWritePaxosProposals {
    answers: BTreeMap<Ballot, ItemWriteResponse>,
    /// The Paxos ballots of the item version that the last proposal modified.
    base: VersionPaxosMetadata,
}

impl ClientWritePaxosProposals {
    /// If one of these Paxos proposals is among the writes that an item version includes (`lineage`), returns that proposal's
    /// response.
    fn within(
        &self,
        lineage: &VersionPaxosMetadata,
    ) -> Result<Option<StrongWriteOutcome>, ReplicationError> {
        let first = self.answers.keys().next();
        let Some(own) = first.and_then(|first| {
            lineage
                .writers
                .get(&first.member)
                .filter(|own| *own >= first)
        }) else {
            return Ok(None);
        };
        let answer = self.answers.get(own).ok_or_else(|| {
            ReplicationError::unavailable("another leader has written the item since")
        })?;
        Ok(Some(StrongWriteOutcome::Done(Box::new(answer.clone()))))
    }

    /// Whether Paxos chose a competing write with a higher ballot than all of these proposals. All later versions of the item
    /// derive from that write, so none of these can win.
    fn are_beaten_by(&self, chosen: &VersionPaxosMetadata) -> bool {
        self.answers
            .keys()
            .next_back()
            .is_some_and(|last| chosen.ballot > *last)
            && chosen.writers != self.base.writers
    }
}

/// Performs one write to a strongly consistent global table, at most once.
///
/// # Errors
/// When no second region answers in time, or the partition has another leader.
pub async fn write(
    leader: &impl PartitionLeaderHandle,
    key: &HashedItemKey,
    op: &WriteOp,
) -> Result<StrongWriteOutcome, ReplicationError> {
    let mut offers = ClientWritePaxosProposals::default();
    match in_time(write_in_rounds(leader, key, op, &mut offers)).await {
        Err(trouble) if !offers.answers.is_empty() => {
            Err(ReplicationError::Unknown(trouble.to_string()))
        }
        other => other,
    }
}

async fn in_time<T>(
    rounds: impl Future<Output = Result<T, ReplicationError>>,
) -> Result<T, ReplicationError> {
    timeout(ROUNDS_TIMEOUT, rounds)
        .await
        .map_err(|_| ReplicationError::unavailable("the regions did not agree in time"))?
}

async fn write_in_rounds(
    leader: &impl PartitionLeaderHandle,
    key: &HashedItemKey,
    op: &WriteOp,
    offers: &mut ClientWritePaxosProposals,
) -> Result<StrongWriteOutcome, ReplicationError> {
    let partition = leader.partition();
    let turn = partition.latch_proposals(key).await?;
    let mut proposer = PaxosProposer::new(leader, key);
    loop {
        let Some((ballot, mut version)) = proposer.promise().await? else {
            continue;
        };
        let is_item = partition.register(key)?.chosen.ballot == version.lineage.ballot;
        // A write that is rejected, as by a failed condition, proposes the current item version unchanged. The rejection is valid
        // only if Paxos confirms that version as the newest.
        let written = match offers.within(&version.lineage)? {
            Some(done) => Some(done),
            None => match partition.evaluate_from(&version, leader.now_ms(), op, &turn) {
                // Paxos has accepted the item version that this write would modify, but has not committed it. Commit that version
                // first, or it would appear in no region's DynamoDB stream.
                Ok(_) if !is_item => None,
                Ok((image, answer)) => {
                    offers.answers.insert(ballot, answer.clone());
                    offers.base = version.lineage.clone();
                    version.image = image;
                    version.lineage.writers.insert(ballot.member, ballot);
                    if leader.numbers_writes() {
                        version.lineage.count_write();
                    }
                    Some(StrongWriteOutcome::Done(Box::new(answer)))
                }
                Err(
                    failed @ (ItemWriteRejection::WrongPartition | ItemWriteRejection::Store(_)),
                ) => {
                    return Err(failed.into());
                }
                Err(refusal) => Some(StrongWriteOutcome::Refused(refusal)),
            },
        };
        if proposer.offer(ballot, version).await?
            && let Some(written) = written
        {
            return Ok(written);
        }
        let chosen = partition.register(key)?.chosen;
        if let Some(done) = offers.within(&chosen)? {
            return Ok(done);
        }
        if proposer.is_contested() && offers.are_beaten_by(&chosen) {
            return Ok(StrongWriteOutcome::Conflict);
        }
    }
}

/// Read barrier: applies every write to these keys that any region acknowledged before the call. Two regions accepted each such
/// write, so this region plus any one peer knows them all.
///
/// # Errors
/// As [`write`].
pub async fn catch_up(
    leader: &impl PartitionLeaderHandle,
    span: GlobalTableKeyRange,
) -> Result<(), ReplicationError> {
    leader.confirm().await?;
    let mut rest = Some(span.clone());
    let mut grace = WRITER_GRACE;
    while let Some(span) = rest {
        let ask = ReplicationRequest::Recent(span);
        let began = Instant::now();
        let PeerRegionReply::Recent(page) = first_reply(&mut ask_all(leader, &ask)).await? else {
            return Err(ReplicationError::unexpected());
        };
        grace = WRITER_GRACE + began.elapsed() * 2;
        reach_all(leader, page.found, grace).await?;
        rest = page.rest;
    }
    rest = Some(span);
    while let Some(span) = rest {
        let page = leader.partition().recent(&span)?;
        reach_all(leader, page.found, grace).await?;
        rest = page.rest;
    }
    Ok(())
}

async fn reach_all(
    leader: &impl PartitionLeaderHandle,
    ballots: Vec<(HashedItemKey, Ballot)>,
    grace: Duration,
) -> Result<(), ReplicationError> {
    let each = ballots.into_iter().map(|(key, ballot)| async move {
        match timeout(
            grace,
            until(leader, |partition| has_reached(partition, &key, ballot)),
        )
        .await
        {
            Ok(reached) => reached,
            Err(_) => Box::pin(finish(leader, &key, ballot)).await,
        }
    });
    try_join_all(each).await.map(drop)
}

fn has_reached(
    partition: &Partition,
    key: &HashedItemKey,
    ballot: Ballot,
) -> Result<bool, ReplicationError> {
    Ok(partition.register(key)?.chosen.ballot >= ballot)
}

/// Completes an item's Paxos round whose proposing region may be gone, by proposing the item's latest version unchanged.
pub(crate) async fn finish(
    leader: &impl PartitionLeaderHandle,
    key: &HashedItemKey,
    ballot: Ballot,
) -> Result<(), ReplicationError> {
    in_time(async {
        let _turn = leader.partition().latch_proposals(key).await?;
        let mut proposer = PaxosProposer::new(leader, key);
        while !has_reached(leader.partition(), key, ballot)? {
            if let Some((own, version)) = proposer.promise().await?
                && proposer.offer(own, version).await?
            {
                break;
            }
        }
        Ok(())
    })
    .await
}
