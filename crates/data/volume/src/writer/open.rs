//! Takes a volume over for a new writer: runs the recovery protocol (`VolumeRecovery`) against its segments.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use quorate_base::NodeId;
use quorate_region::transport::{RpcClient, RpcError};

use crate::hedged_reads::HedgedPageReader;
use crate::protocol::{
    GroupIndex, Lsn, SealedSegmentReport, SegmentId, SegmentRecoveryRequest, SegmentRejection,
    VolumeEpoch, VolumeId, VolumeRecovery,
};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::segment_rpc::{
    ADOPT, AdoptTruncationsRequest, AppendAck, IS_UNVERIFIED, SEAL, SealRequest, SealResponse,
    SegmentRpcError,
};
use crate::writer::volume::WritableVolume;

/// Longest wait for one segment's answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Retry backoff for a segment that did not respond.
const ASK_AGAIN: Duration = Duration::from_millis(100);
/// Interval for polling a segment that lacks records.
const POLL_AGAIN: Duration = Duration::from_millis(10);
/// How long recovery waits for the remaining segments, when the write quorum that replied may include rolled-back disks.
const STRAGGLER_WAIT: Duration = Duration::from_secs(3);

/// The options with which a writer opens a volume.
#[derive(Debug, Clone)]
pub struct VolumeOpenOptions {
    /// The node that opens the volume. Reads prefer segments near it.
    pub own: NodeId,
    /// The writer's fencing epoch, which the cluster catalog gives to no other writer.
    pub epoch: VolumeEpoch,
    /// Bytes of pages that are kept in memory.
    pub cache_bytes: usize,
}

/// Why a volume cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeOpenError {
    /// Another writer has fenced this one: a segment has already accepted this higher epoch.
    #[error("another writer has the volume at epoch {0}")]
    Fenced(VolumeEpoch),
    /// A group's membership differs from the given layout. Open the volume again with the new layout, at another epoch.
    #[error("the volume's segments have changed while it was opened")]
    Changed,
}

enum RecoveryResponse {
    Sealed(SealedSegmentReport),
    Unverified(Option<SealedSegmentReport>),
    Adopted(Lsn),
    Refused(SegmentRejection),
    None(String),
}

type SegmentRecoveryReply = (GroupIndex, u32, bool, RecoveryResponse);

impl WritableVolume {
    /// Takes the volume over. It waits for as long as a write quorum of some group does not answer; `report` receives progress
    /// reports.
    ///
    /// # Errors
    /// When another writer was given a higher epoch, or segments were replaced meanwhile.
    pub async fn open(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        options: &VolumeOpenOptions,
        mut report: impl FnMut(String),
    ) -> Result<WritableVolume, VolumeOpenError> {
        let memberships = layout.memberships();
        let mut opening = VolumeRecovery::begin(options.epoch, layout.sizes(), memberships);
        let mut under_way: BTreeSet<(GroupIndex, u32, bool)> = BTreeSet::new();
        let mut calls: JoinSet<SegmentRecoveryReply> = JoinSet::new();
        let mut has_quorum_since = None;
        let writer = loop {
            if opening.awaits_stragglers()
                && has_quorum_since.get_or_insert_with(Instant::now).elapsed() >= STRAGGLER_WAIT
            {
                opening.give_up_stragglers();
            }
            if let Some(writer) = opening.finished() {
                break writer;
            }
            report(opening.progress());
            for (group, copy, wanted) in opening.wanted() {
                let adopts = matches!(wanted, SegmentRecoveryRequest::Adopt(_));
                let Some(place) = layout.place(group, copy) else {
                    continue;
                };
                if under_way.insert((group, copy, adopts)) {
                    let segment = segment(&layout.volume, group, copy);
                    calls.spawn(ask(caller.clone(), segment, place.clone(), wanted));
                }
            }
            let answer = tokio::select! {
                Some(answer) = calls.join_next() => answer,
                () = tokio::time::sleep(ASK_AGAIN) => continue,
            };
            // Process all available replies together, since each iteration of the recovery loop examines every segment.
            for answer in std::iter::successors(Some(answer), |_| calls.try_join_next()) {
                let (group, copy, adopts, answer) =
                    answer.expect("a call neither panics nor is ended");
                under_way.remove(&(group, copy, adopts));
                match answer {
                    RecoveryResponse::Sealed(sealed) => opening.sealed(group, copy, sealed),
                    RecoveryResponse::Unverified(sealed) => opening.unverified(group, copy, sealed),
                    RecoveryResponse::Adopted(scl) => opening.adopted(group, copy, scl),
                    RecoveryResponse::Refused(SegmentRejection::Epoch(epoch)) => {
                        return Err(VolumeOpenError::Fenced(epoch));
                    }
                    RecoveryResponse::Refused(SegmentRejection::Membership(_)) => {
                        return Err(VolumeOpenError::Changed);
                    }
                    RecoveryResponse::Refused(e) => {
                        tracing::debug!(%group, copy, error = %e, "not opened yet")
                    }
                    RecoveryResponse::None(e) => {
                        tracing::debug!(%group, copy, error = e, "not opened yet")
                    }
                }
            }
        };
        let pages = options.cache_bytes / layout.page_bytes as usize;
        let reading = HedgedPageReader::new(caller.clone(), layout, options.own.clone());
        Ok(WritableVolume::start(writer, caller, reading, pages))
    }
}

fn segment(volume: &VolumeId, group: GroupIndex, copy: u32) -> SegmentId {
    SegmentId {
        volume: volume.clone(),
        group,
        copy,
    }
}

/// Sends one request to a segment. A fruitless attempt returns after a backoff, because it will be retried.
async fn ask(
    caller: Arc<RpcClient>,
    segment: SegmentId,
    place: SegmentNodeAddress,
    wanted: SegmentRecoveryRequest,
) -> SegmentRecoveryReply {
    let group = segment.group;
    let copy = segment.copy;
    let SegmentNodeAddress { node, address } = &place;
    match wanted {
        SegmentRecoveryRequest::Seal(epochs) => {
            let question = SealRequest { segment, epochs };
            let answer = seal(&caller, &place, &question)
                .await
                .unwrap_or_else(|e| RecoveryResponse::None(e.to_string()));
            if !matches!(
                answer,
                RecoveryResponse::Sealed(_) | RecoveryResponse::Unverified(Some(_))
            ) {
                tokio::time::sleep(ASK_AGAIN).await;
            }
            (group, copy, false, answer)
        }
        SegmentRecoveryRequest::Adopt(adopt) => {
            let tail = adopt.tail;
            let question = AdoptTruncationsRequest { segment, adopt };
            let answer = caller
                .call(node, *address, ADOPT, &question, CALL_TIMEOUT)
                .await;
            let answer = match answer {
                Ok(AppendAck::Ok(scl)) => RecoveryResponse::Adopted(scl),
                Ok(AppendAck::Err(e)) => refusal(e),
                Err(e) => RecoveryResponse::None(e.to_string()),
            };
            match &answer {
                RecoveryResponse::Adopted(scl) if *scl >= tail => {}
                RecoveryResponse::Adopted(_) => tokio::time::sleep(POLL_AGAIN).await,
                _ => tokio::time::sleep(ASK_AGAIN).await,
            }
            (group, copy, true, answer)
        }
    }
}

async fn seal(
    caller: &RpcClient,
    place: &SegmentNodeAddress,
    question: &SealRequest,
) -> Result<RecoveryResponse, RpcError> {
    let SegmentNodeAddress { node, address } = place;
    let (sealed, is_unverified) = tokio::join!(
        caller.call(node, *address, SEAL, question, CALL_TIMEOUT),
        caller.call(
            node,
            *address,
            IS_UNVERIFIED,
            &question.segment,
            CALL_TIMEOUT
        ),
    );
    Ok(match sealed? {
        SealResponse::Ok(sealed) => match is_unverified {
            Ok(false) | Err(RpcError::Refused { .. }) => RecoveryResponse::Sealed(sealed),
            Ok(true) | Err(_) => RecoveryResponse::Unverified(Some(sealed)),
        },
        SealResponse::Err(SegmentRpcError::Refused(refusal)) => RecoveryResponse::Refused(refusal),
        SealResponse::Err(error) => {
            tracing::debug!(segment = %question.segment, %error, "a segment cannot be sealed");
            RecoveryResponse::Unverified(None)
        }
    })
}

fn refusal(e: SegmentRpcError) -> RecoveryResponse {
    match e {
        SegmentRpcError::Refused(refusal) => RecoveryResponse::Refused(refusal),
        other => RecoveryResponse::None(other.to_string()),
    }
}
