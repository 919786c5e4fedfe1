//! One region's attempts to have a version of an item chosen: CASPaxos (Rystsov, 2018), with the three regions as acceptors.
//!
//! The proposer's own region is in every quorum, so both phases fit into one round trip. It promises locally, and bases its
//! proposal on its locally accepted version. A peer that has accepted nothing later would have led to the same proposal, so it
//! promises and accepts at once. The proposer's region accepts last, and the version is chosen with that.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout};

use quorate_dynamo_store::{
    Ballot, GlobalTableRaftEntry, HashedItemKey, RegionWriteAdmission, ReplicatedItemVersion,
};

use crate::messages::{PeerRegionReply, ReplicationRequest};
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError};
use crate::strong_write_order::{await_turn, make_item};

/// Minimum backoff after a lost Paxos round.
const PAUSE_MIN: Duration = Duration::from_millis(5);

pub(crate) struct PaxosProposer<'a, L> {
    leader: &'a L,
    key: &'a HashedItemKey,
    /// The highest promised Paxos ballot and the latest item version that other regions have reported.
    promised: Ballot,
    latest: Option<ReplicatedItemVersion>,
    round_trip: Duration,
    lost: u32,
    /// Whether a peer region was seen to make a concurrent Paxos proposal.
    met_another: bool,
}

impl<'a, L: PartitionLeaderHandle> PaxosProposer<'a, L> {
    pub(crate) fn new(leader: &'a L, key: &'a HashedItemKey) -> Self {
        PaxosProposer {
            leader,
            key,
            promised: Ballot::default(),
            latest: None,
            round_trip: PAUSE_MIN,
            lost: 0,
            met_another: false,
        }
    }

    /// Whether another region is writing the item concurrently. One lost Paxos round may only mean that this region was behind.
    pub(crate) fn is_contested(&self) -> bool {
        self.met_another || self.lost > 1
    }

    /// Paxos prepare in this region. Returns a new ballot and the version to base the proposal on; none if another ballot
    /// intervened.
    pub(crate) async fn promise(
        &self,
    ) -> Result<Option<(Ballot, ReplicatedItemVersion)>, ReplicationError> {
        let partition = self.leader.partition();
        let plan = partition.sharing().plan;
        if !plan.is_strong || plan.stance != RegionWriteAdmission::Open {
            return Err(ReplicationError::unavailable(
                "the global table is being dismantled",
            ));
        }
        let round = partition
            .register(self.key)?
            .promised
            .max(self.promised)
            .round
            + 1;
        let ballot = Ballot {
            round,
            member: plan.own,
        };
        if !self
            .leader
            .commit(
                GlobalTableRaftEntry::Promise(self.key.clone(), ballot),
                None,
            )
            .await?
        {
            return Ok(None);
        }
        let own = partition.register(self.key)?;
        let later = self
            .latest
            .clone()
            .filter(|reported| reported.lineage.ballot > own.accepted.lineage.ballot);
        Ok((own.promised == ballot).then(|| (ballot, later.unwrap_or(own.accepted))))
    }

    /// Proposes an item version to the other regions under this Paxos ballot. `version` still carries the ballot of the version
    /// that it modifies.
    ///
    /// True if it is chosen. After false it may still be chosen later.
    pub(crate) async fn offer(
        &mut self,
        ballot: Ballot,
        mut version: ReplicatedItemVersion,
    ) -> Result<bool, ReplicationError> {
        await_turn(self.leader, &version).await?;
        let leader = self.leader;
        let began = Instant::now();
        let base = std::mem::replace(&mut version.lineage.ballot, ballot);
        let ask = ReplicationRequest::Accept(base, version.clone());
        let mut replies = ask_all(leader, &ask);
        let first = first_reply(&mut replies).await?;
        self.round_trip = began.elapsed().max(PAUSE_MIN);
        if matches!(first, PeerRegionReply::Accepted) && make_item(leader, version).await? {
            return Ok(true);
        }
        self.learn(first);
        if let Ok(Some(Ok(second))) = timeout(self.round_trip / 2, replies.next()).await {
            self.learn(second);
        }
        self.lost += 1;
        if self.is_contested() {
            // Back off, so that the competing region can finish its write and announce it.
            sleep(self.round_trip + leader.jitter(self.round_trip * self.lost)).await;
        }
        Ok(false)
    }

    fn learn(&mut self, reply: PeerRegionReply) {
        if let PeerRegionReply::Outvoted(promised, accepted) = reply {
            self.promised = self.promised.max(promised);
            self.met_another |= promised > accepted.lineage.ballot;
            self.latest = self
                .latest
                .take()
                .into_iter()
                .chain([accepted])
                .max_by_key(|version| version.lineage.ballot);
        }
    }
}

pub(crate) fn ask_all(
    leader: &impl PartitionLeaderHandle,
    ask: &ReplicationRequest,
) -> FuturesUnordered<impl Future<Output = Result<PeerRegionReply, ReplicationError>>> {
    leader
        .partition()
        .sharing()
        .plan
        .peers
        .into_iter()
        .map(|peer| leader.ask(peer, ask))
        .collect()
}

/// The first reply from any peer region.
pub(crate) async fn first_reply(
    replies: &mut FuturesUnordered<impl Future<Output = Result<PeerRegionReply, ReplicationError>>>,
) -> Result<PeerRegionReply, ReplicationError> {
    let mut whys = Vec::new();
    while let Some(reply) = replies.next().await {
        match reply {
            Ok(reply) => return Ok(reply),
            Err(trouble) => whys.push(trouble.to_string()),
        }
    }
    Err(ReplicationError::Unavailable(format!(
        "no other region answers: {}",
        whys.join("; ")
    )))
}
