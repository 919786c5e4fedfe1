//! Queries a volume's segments for the durable LSN, without involving a writer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use quorate_region::transport::RpcClient;

use crate::protocol::{GroupIndex, Lsn, READ_QUORUM, SegmentId};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::segment_rpc::{
    HOLD, LastRecordRequest, PinLsnRequest, PinRetentionScope, STATUS, SegmentStatus, TAIL,
};

/// Longest wait for one segment's answer.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for further segments' responses once each protection group has responded.
pub(crate) const MORE_ANSWERS: Duration = Duration::from_millis(50);

/// Queries a volume's segments for their progress, and makes them retain the page versions that one read snapshot (view) needs.
pub(crate) struct ReadViewLsnPoller {
    pub(crate) caller: Arc<RpcClient>,
    pub(crate) layout: VolumeSegmentLayout,
    /// The id of the read view that retains the page versions, unique within the volume.
    pub(crate) view: u64,
}

impl ReadViewLsnPoller {
    pub(crate) fn new(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        view: u64,
    ) -> ReadViewLsnPoller {
        ReadViewLsnPoller {
            caller,
            layout,
            view,
        }
    }

    /// Finds a durable LSN at which the volume can be read, and makes the segments retain the page versions as of that LSN. Also
    /// returns each protection group's last record at or below it.
    pub(crate) async fn find(&self) -> Option<(Lsn, BTreeMap<GroupIndex, Lsn>)> {
        let mut known: BTreeMap<GroupIndex, Lsn> = BTreeMap::new();
        let mut answering = BTreeSet::new();
        for (segment, status) in self.statuses().await {
            let vdl = known.entry(segment.group).or_default();
            *vdl = status.complete.vdl.max(*vdl);
            answering.extend(self.layout.place(segment.group, segment.copy).cloned());
        }
        if known.len() < self.layout.groups.len() {
            return None;
        }
        let at = known.values().copied().min()?;
        self.hold(Some(at), &answering).await;
        let mut tails = BTreeMap::new();
        for (index, group) in &self.layout.groups {
            let places = group.places.iter();
            let places = places.filter(|(_, place)| answering.contains(place));
            tails.insert(*index, self.tail(*index, places, at).await?);
        }
        Some((at, tails))
    }

    /// An upper bound on acknowledged LSNs: the highest LSN that a read quorum of any protection group reports. Each acknowledged
    /// record is on four of six copies, so any three include it. None if some group has no read quorum of responses.
    pub(crate) async fn acknowledged_upper_bound(&self) -> Option<Lsn> {
        self.bound(&self.statuses().await)
    }

    /// Computes from these segment statuses an LSN that no acknowledged write exceeds. See [`ReadViewLsnPoller::acknowledged_upper_bound`].
    pub(crate) fn bound(&self, statuses: &[(SegmentId, SegmentStatus)]) -> Option<Lsn> {
        let mut bound = Lsn(0);
        for (index, group) in &self.layout.groups {
            let present = group.membership.sets.first()?;
            let answers = statuses.iter().filter(|(segment, status)| {
                segment.group == *index
                    && present.contains(&segment.copy)
                    && status.trouble.is_none()
            });
            let reached: Vec<Lsn> = answers.map(|(_, status)| status.scl).collect();
            if reached.len() < READ_QUORUM {
                return None;
            }
            bound = bound.max(reached.into_iter().max()?);
        }
        Some(bound)
    }

    /// Collects the segments' statuses: at least one from each group that responds.
    pub(crate) async fn statuses(&self) -> Vec<(SegmentId, SegmentStatus)> {
        let mut calls = JoinSet::new();
        for (index, group) in &self.layout.groups {
            for (copy, place) in &group.places {
                let caller = self.caller.clone();
                let place = place.clone();
                let segment = self.segment(*index, *copy);
                calls.spawn(async move {
                    let call =
                        caller.call(&place.node, place.address, STATUS, &segment, CALL_TIMEOUT);
                    let status: Option<SegmentStatus> = call.await.ok().flatten();
                    Some((segment, status?))
                });
            }
        }
        let mut answers = Vec::new();
        let mut heard = BTreeSet::new();
        loop {
            let next = calls.join_next();
            let answer = if heard.len() < self.layout.groups.len() {
                next.await
            } else {
                let in_time = tokio::time::timeout(MORE_ANSWERS, next).await;
                in_time.unwrap_or_default()
            };
            let Some(answer) = answer else {
                return answers;
            };
            let answer: Option<(SegmentId, SegmentStatus)> = answer.ok().flatten();
            if let Some((segment, status)) = answer {
                heard.insert(segment.group);
                answers.push((segment, status));
            }
        }
    }

    async fn tail(
        &self,
        group: GroupIndex,
        places: impl Iterator<Item = (&u32, &SegmentNodeAddress)>,
        lsn: Lsn,
    ) -> Option<Lsn> {
        for (copy, place) in places {
            let question = LastRecordRequest {
                segment: self.segment(group, *copy),
                lsn,
            };
            let call = self
                .caller
                .call(&place.node, place.address, TAIL, &question, CALL_TIMEOUT);
            let tail: Result<Option<Lsn>, _> = call.await;
            if let Ok(Some(tail)) = tail {
                return Some(tail);
            }
        }
        None
    }

    /// Asks every node of the volume to retain the page versions as of the LSN `at`, or to release them if it is none. Waits only
    /// for the nodes in `answering`, so the others may not retain them.
    pub(crate) async fn hold(&self, at: Option<Lsn>, answering: &BTreeSet<SegmentNodeAddress>) {
        self.hold_and_keep(at, PinRetentionScope::Pages, answering)
            .await;
    }

    /// As `hold`, which pins an LSN on every node, but with a choice of retaining pages or also records.
    pub(crate) async fn hold_and_keep(
        &self,
        at: Option<Lsn>,
        keeps: PinRetentionScope,
        answering: &BTreeSet<SegmentNodeAddress>,
    ) {
        let places = self.layout.groups.values().flat_map(|g| g.places.values());
        let places: BTreeSet<SegmentNodeAddress> = places.cloned().collect();
        let mut waited_for = JoinSet::new();
        for place in places {
            let caller = self.caller.clone();
            let hold = PinLsnRequest {
                volume: self.layout.volume.clone(),
                view: self.view,
                at,
                keeps,
            };
            let is_waited_for = answering.contains(&place);
            let held = async move {
                let call = caller.call(&place.node, place.address, HOLD, &hold, CALL_TIMEOUT);
                let held: Result<(), _> = call.await;
                if let Err(e) = held {
                    tracing::debug!(error = %e, "a node does not hold a view's pages");
                }
            };
            if is_waited_for {
                waited_for.spawn(held);
            } else {
                tokio::spawn(held);
            }
        }
        waited_for.join_all().await;
    }

    pub(crate) fn segment(&self, group: GroupIndex, copy: u32) -> SegmentId {
        SegmentId {
            volume: self.layout.volume.clone(),
            group,
            copy,
        }
    }
}
