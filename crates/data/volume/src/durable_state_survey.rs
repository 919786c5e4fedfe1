//! Determines a volume's durable state from a read quorum (three segments) of each group, when no writer can open it.
//!
//! Each acknowledged record is on four copies of six, so any three have it. Their durable LSN (VDL) may be stale, since the
//! writer has ended. So they report their records as in a recovery, but without fencing.

use std::collections::BTreeMap;

use tokio::task::JoinSet;

use crate::durable_lsn_query::{CALL_TIMEOUT, MORE_ANSWERS, ReadViewLsnPoller};
use crate::protocol::{
    GroupIndex, Lsn, READ_QUORUM, SealedSegmentReport, SurveyedVolumeDurableState, find,
};
use crate::segment_rpc::{SURVEY, SealResponse, SegmentReportRequest};

/// Each protection group's reports of records and state, from the segments in its current set of copies.
type GroupReports = BTreeMap<GroupIndex, Vec<SealedSegmentReport>>;

impl ReadViewLsnPoller {
    /// Determines the log's state from a read quorum of each group. It includes all acknowledged writes, and possibly more. None
    /// without a quorum, or if the durable LSN advanced meanwhile.
    ///
    /// The segments are queried twice, because the highest VDL that they report must have been durable before the queries (see
    /// [`find`]).
    pub(crate) async fn survey(&self) -> Option<SurveyedVolumeDurableState> {
        let known = highest_vdl(&self.ask().await?);
        let answers = self.ask().await?;
        if highest_vdl(&answers) > known {
            return None;
        }
        let of_group =
            |(group, reported): (&GroupIndex, &Vec<SealedSegmentReport>)| (*group, reported.len());
        tracing::debug!(answers = ?answers.iter().map(of_group).collect::<Vec<_>>(), "a volume was surveyed");
        let reported = answers.iter();
        let reported = reported.map(|(group, reported)| (*group, reported.iter().collect()));
        Some(find(&reported.collect()))
    }

    /// Queries the segments once for their records and state. Waits for a read quorum of each protection group, and briefly for
    /// further responses.
    async fn ask(&self) -> Option<GroupReports> {
        let mut calls = JoinSet::new();
        for (index, group) in &self.layout.groups {
            for copy in group.membership.sets.first()? {
                let Some(place) = group.places.get(copy).cloned() else {
                    continue;
                };
                let caller = self.caller.clone();
                let group = *index;
                let question = SegmentReportRequest {
                    segment: self.segment(group, *copy),
                    membership: self.layout.groups[index].membership.epoch,
                };
                calls.spawn(async move {
                    let call =
                        caller.call(&place.node, place.address, SURVEY, &question, CALL_TIMEOUT);
                    let answer: SealResponse = call.await.ok()?;
                    Some((group, answer.ok()?))
                });
            }
        }
        let mut answers = GroupReports::new();
        loop {
            let is_enough = |group| answers.get(group).is_some_and(|a| a.len() >= READ_QUORUM);
            let next = calls.join_next();
            let answer = if self.layout.groups.keys().all(is_enough) {
                let in_time = tokio::time::timeout(MORE_ANSWERS, next).await;
                match in_time.ok().flatten() {
                    Some(answer) => answer,
                    None => return Some(answers),
                }
            } else {
                next.await?
            };
            if let Some((group, reported)) = answer.ok().flatten() {
                answers.entry(group).or_default().push(reported);
            }
        }
    }
}

fn highest_vdl(answers: &GroupReports) -> Lsn {
    let vdls = answers
        .values()
        .flatten()
        .map(|reported| reported.complete.vdl);
    vdls.max().unwrap_or_default()
}
