//! A gossip round, in which one region polls all others. It drives membership changes and advances the horizon for purging
//! tombstones.

use futures_util::future::join_all;

use quorate_dynamo_store::{MemberId, Time};

use crate::group::{Group, MemberState, Members};
use crate::leader::Trouble;
use crate::standing::Standing;

/// The result of polling another region.
#[derive(Debug, Clone)]
pub enum Heard {
    /// The polled region does not have that replica, and will not create it.
    Absent,
    /// The polled region's member list after merging ours, and its replication progress if all its partitions answered.
    Present(Members, Option<Standing>),
}

/// The I/O that one region's replica of a global table needs for gossip with the other regions. Two may run at once.
pub trait Envoy: Sync {
    /// Durably merges a list of replicas into the local one, keeping each replica's later lifecycle state. Returns the result.
    fn merge(&self, members: &Members) -> impl Future<Output = Result<Group, Trouble>> + Send;

    /// Sends the member list to a peer region, which merges it. A region that finds itself listed as being created creates its
    /// replica.
    fn visit(
        &self,
        peer: MemberId,
        group: &Group,
    ) -> impl Future<Output = Result<Heard, Trouble>> + Send;

    /// Applies the newest replication plan to all local partitions, and returns their progress
    /// ([`table_standing`](crate::table_standing)).
    fn settle(
        &self,
        clock: Time,
        horizon: Time,
    ) -> impl Future<Output = Result<Standing, Trouble>> + Send;

    /// Leaves the global table: makes the local table regional again, or deletes it. Does nothing if the membership differs from
    /// `group`.
    fn depart(&self, group: &Group) -> impl Future<Output = Result<(), Trouble>> + Send;
}

/// State carried between gossip rounds. It may be discarded at any time.
#[derive(Default)]
pub struct Rounds {
    /// The timestamp up to which these members had delivered their writes. It becomes the horizon for purging tombstones once all
    /// of them confirm that no replica is joining: a backfill could still carry an item that was deleted since.
    delivered: Option<(Members, Time)>,
    clock: Time,
}

impl Rounds {
    /// Runs one gossip round.
    ///
    /// # Errors
    /// When this region, or one of the others, did not answer. The other regions' responses are kept.
    pub async fn next(&mut self, envoy: &impl Envoy) -> Result<(), Trouble> {
        let group = envoy.merge(&Members::new()).await?;
        let visits = group
            .peers()
            .into_iter()
            .map(|peer| visit(envoy, peer, &group));
        let standings: Vec<_> = join_all(visits)
            .await
            .into_iter()
            .collect::<Result<_, _>>()?;
        let is_needless = standings.is_empty()
            && (group.here().state != MemberState::Active || group.others().next().is_none());
        if is_needless || !group.here().takes_part() {
            return envoy.depart(&group).await;
        }
        let Some(others) = standings.into_iter().collect::<Option<Vec<Standing>>>() else {
            return Ok(());
        };
        let horizon = self
            .delivered
            .take()
            .filter(|(members, _)| *members == group.members)
            .map(|(_, time)| time);
        // Advance all partitions to the highest known clock. Idle partitions would hold back the horizon for purging tombstones,
        // and a new replica's writes must be above the horizon.
        let clock = others
            .iter()
            .map(|other| other.clock)
            .fold(self.clock, Time::max);
        let own = envoy.settle(clock, horizon.unwrap_or_default()).await?;
        self.clock = own.clock;
        self.delivered = Some((
            group.members.clone(),
            others
                .iter()
                .map(|other| other.delivered)
                .fold(own.delivered, Time::min),
        ));
        if let Some(state) = decide_step(&group, &own, &others) {
            advance(envoy, &group, group.own, state).await?;
        }
        Ok(())
    }
}

/// Polls a peer, and returns its replication progress if it has the same member list.
async fn visit(
    envoy: &impl Envoy,
    peer: MemberId,
    group: &Group,
) -> Result<Option<Standing>, Trouble> {
    match envoy.visit(peer, group).await? {
        Heard::Present(members, standing) if members == group.members => return Ok(standing),
        Heard::Present(members, _) => envoy.merge(&members).await?,
        Heard::Absent if group.members[&peer].state == MemberState::Creating => {
            advance(envoy, group, peer, MemberState::Failed).await?
        }
        Heard::Absent => advance(envoy, group, peer, MemberState::Gone).await?,
    };
    Ok(None)
}

async fn advance(
    envoy: &impl Envoy,
    group: &Group,
    member: MemberId,
    state: MemberState,
) -> Result<Group, Trouble> {
    let mut next = group.clone();
    next.advance(member, state);
    envoy.merge(&next.members).await
}

fn decide_step(group: &Group, own: &Standing, others: &[Standing]) -> Option<MemberState> {
    match group.here().state {
        MemberState::Creating => others
            .iter()
            .all(|other| !other.filling.contains(&group.own))
            .then_some(MemberState::Active),
        // Do not leave while a replica is being created: left alone, it could not know that its backfill is complete.
        MemberState::Leaving => {
            (own.is_drained && !group.has(MemberState::Creating)).then_some(MemberState::Gone)
        }
        MemberState::Active | MemberState::Failed | MemberState::Gone => None,
    }
}
