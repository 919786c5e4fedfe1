//! Verifies a running member's pages in the background, and has a damaged copy replaced (`docs/design/damage.md`).
//!
//! Invariant: a copy is given up only after the copy that would replace it has been read whole, and is intact.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{HeavyWorkKind, next_tick};
use quorate_engines::{
    EngineError, MemberRole, ScrubOrRebuildRequest, blocking, durable_files, millis,
};
use quorate_integrity::{
    CheckpointLossCheckDepth, FirstBadPage, PageDamageKind, PageScrubPass, ScrubReport,
};
use quorate_rds::model::{EventCategory, PrimaryOrStandby, reported_name};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::operator_copy_commands::{COPY_METHOD, CopyMaintenanceOrder, InstanceCopyScrubStatus};
use crate::reconcile_loop::ReconcileError;

const VERIFY_METHOD: &str = "rds.verify-copy";
const LENGTHS_METHOD: &str = "rds.verify-lengths";
const VERIFY_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
const LENGTHS_TIMEOUT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const ROUTINE_BYTES_PER_S: u64 = 32 << 20;
/// The rate of a scrub that somebody waits for.
const URGENT_BYTES_PER_S: u64 = 256 << 20;
/// No routine scrub begins this soon after an engine's start.
const QUIET_AFTER_START: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_secs(1);
/// A scrub mends files in place before it reads them all.
const MENDS_WITHIN: Duration = Duration::from_secs(10);
/// The pause while a damaged copy cannot be replaced, or after a scrub has failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Damaged files are read again this much later for each second that it took.
const RETRY_FACTOR: u32 = 20;

/// The last scrub of a member's present data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastCopyScrub {
    /// When it began.
    pub began_at: UnixMillis,
    /// Its extent and its findings.
    pub report: ScrubReport,
}

/// Registers the RPCs with which another copy asks whether this node's copy is intact.
pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let (host, other) = (host.clone(), host.clone());
    router.on(
        LENGTHS_METHOD,
        move |_: AuthenticatedRpcCaller, id: String| {
            let host = other.clone();
            async move {
                let verified = async { super::main_loop::member(&host, &id)?.known_damage().await };
                verified.await.map_err(|error| error.to_string())
            }
        },
    );
    router.on(
        VERIFY_METHOD,
        move |_: AuthenticatedRpcCaller, id: String| {
            let host = host.clone();
            async move {
                is_intact(&host, &id)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

pub(crate) async fn is_intact(
    host: &Arc<NodeAgentContext>,
    id: &str,
) -> Result<bool, ReconcileError> {
    let member = super::main_loop::member(host, id)?;
    let is_damaged = member
        .last_scrub()
        .is_some_and(|it| !it.report.bad.is_empty());
    if is_damaged || host.server_of(id).is_none() {
        return Ok(false);
    }
    let is_intact = member.scrub(None, URGENT_BYTES_PER_S).await?.bad.is_empty();
    if !is_intact {
        // Its own scrub records and reports that.
        member
            .paths
            .ask_for(ScrubOrRebuildRequest::Scrub, &host.account)?;
    }
    Ok(is_intact)
}

/// Whether a backup tool's message suggests that it has failed on a file of the copy that it read.
pub(crate) fn points_to_damage(error: &impl std::fmt::Display) -> bool {
    let text = error.to_string().to_lowercase();
    [
        "checksum",
        "corrupt",
        "permission denied",
        "input/output error",
    ]
    .iter()
    .any(|sign| text.contains(sign))
}

/// A node's warning about a damaged copy, which ends with its engine.
struct DamageWarningGuard<'a>(&'a LocalMember);

impl DamageWarningGuard<'_> {
    fn set(&self, sentence: Option<String>) {
        let subject = format!("damage of {}", self.0.resource_id);
        self.0.host.lease.warn(&subject, sentence);
    }
}

impl Drop for DamageWarningGuard<'_> {
    fn drop(&mut self) {
        self.set(None);
    }
}

impl LocalMember {
    /// Scrubs the data whenever that is due or asked for, until the future is dropped.
    pub(crate) async fn keep_scrubbing(&self) {
        let (started, warning) = (Instant::now(), DamageWarningGuard(self));
        let (mut last, mut retry_at) = (self.last_scrub(), Instant::now());
        loop {
            let round = async {
                self.scrub_if_due(&mut last, started).await?;
                match last.as_mut().filter(|last| !last.report.bad.is_empty()) {
                    None => {
                        warning.set(None);
                        self.keep_if_promoted()?;
                    }
                    Some(last) if Instant::now() >= retry_at => {
                        let began = Instant::now();
                        warning.set(self.replace_if_damaged(last).await?);
                        retry_at = Instant::now() + RETRY_AFTER + began.elapsed() * RETRY_FACTOR;
                    }
                    Some(_) => {}
                }
                Ok::<_, ReconcileError>(())
            };
            if let Err(error) = round.await {
                warning.set(Some(format!(
                    "A copy of {} cannot be scrubbed: {error}.",
                    self.resource_id
                )));
                sleep(RETRY_AFTER).await;
            }
            next_tick(self.host.lease.polling().idle_period().max(POLL_EVERY)).await;
        }
    }

    /// Drops the operator's order to rebuild an intact copy that has become the primary since.
    fn keep_if_promoted(&self) -> Result<(), ReconcileError> {
        if self.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild)
            && self
                .marker()?
                .is_some_and(|it| it.role == MemberRole::Primary)
        {
            self.paths.withdraw(ScrubOrRebuildRequest::Rebuild)?;
        }
        Ok(())
    }

    async fn scrub_if_due(
        &self,
        last: &mut Option<LastCopyScrub>,
        started: Instant,
    ) -> Result<(), ReconcileError> {
        let (every, began_at) = (self.host.config.scrub_every, UnixMillis::now());
        let is_due = !every.is_zero()
            && started.elapsed() >= every.min(QUIET_AFTER_START)
            && last
                .as_ref()
                .is_none_or(|last| began_at.millis_since(last.began_at) >= millis(every));
        let report = if self.paths.is_asked_for(ScrubOrRebuildRequest::Scrub) {
            self.scrub(None, URGENT_BYTES_PER_S).await?
        } else if is_due {
            let turn = self.host.turns.join(HeavyWorkKind::Trial);
            turn.granted().await;
            self.scrub(None, ROUTINE_BYTES_PER_S).await?
        } else {
            return Ok(());
        };
        let is_news = last
            .as_ref()
            .is_none_or(|last| last.report.bad != report.bad);
        if let Some(bad) = report.bad.first().filter(|_| is_news) {
            let message = format!(
                "The copy in {} is damaged: {bad}",
                self.host.config.node.zone()
            );
            self.assignment()?
                .emit_event(&self.host, &message, EventCategory::Failure)
                .await?;
        }
        self.record_scrub(last.insert(LastCopyScrub { began_at, report }))?;
        Ok(self.paths.withdraw(ScrubOrRebuildRequest::Scrub)?)
    }

    /// Asks for a rebuild if the files are still damaged, and the other copy is intact. Returns a warning while they are damaged.
    async fn replace_if_damaged(
        &self,
        last: &mut LastCopyScrub,
    ) -> Result<Option<String>, ReconcileError> {
        let files = Vec::from_iter(last.report.bad.iter().map(|bad| bad.file.clone()));
        last.report.bad = self.scrub(Some(files), URGENT_BYTES_PER_S).await?.bad;
        let Some(bad) = last.report.bad.first() else {
            self.paths.withdraw(ScrubOrRebuildRequest::Rebuild)?;
            return Ok(self.record_scrub(last).map(|()| None)?);
        };
        let assignment = self.assignment()?;
        let is_replaceable = match self.other_copy(&assignment) {
            Some(_) if self.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild) => true,
            Some((node, id)) => self.is_intact_on(&node, &id).await,
            // A source in another region cannot be asked. The data stays until its fresh copy is complete.
            None => assignment.instance().source.is_some(),
        };
        let remedy = if is_replaceable {
            self.paths
                .ask_for(ScrubOrRebuildRequest::Rebuild, &self.host.account)?;
            "It is rebuilt"
        } else {
            "No other copy is known to be intact: restore to a point in time"
        };
        let name = reported_name(assignment.id());
        Ok(Some(format!(
            "The copy of {name} is damaged: {bad}. {remedy}."
        )))
    }

    /// Has a node read its copy of an instance whole.
    pub(crate) async fn is_intact_on(&self, node: &NodeId, id: &String) -> bool {
        let answer = self
            .host
            .call(node, VERIFY_METHOD, id, VERIFY_TIMEOUT)
            .await;
        answer
            .inspect_err(|error| tracing::warn!(%error, "the other copy was not verified"))
            .unwrap_or(false)
    }

    /// The damage that shows without reading all pages. A scrub then follows.
    pub(crate) async fn known_damage(&self) -> Result<Option<FirstBadPage>, ReconcileError> {
        if let Some(bad) = self
            .last_scrub()
            .and_then(|it| it.report.bad.into_iter().next())
        {
            return Ok(Some(bad));
        }
        let lost = self
            .first_lost_file(&self.assignment()?, CheckpointLossCheckDepth::Lengths)
            .await;
        if lost.is_some() {
            self.paths
                .ask_for(ScrubOrRebuildRequest::Scrub, &self.host.account)?;
        }
        Ok(lost)
    }

    /// Whether another node's copy has no such damage.
    pub(crate) async fn seems_intact_on(&self, node: &NodeId) -> bool {
        let answer = self.host.call::<_, Option<FirstBadPage>>(
            node,
            LENGTHS_METHOD,
            &self.resource_id,
            LENGTHS_TIMEOUT,
        );
        matches!(answer.await, Ok(None))
    }

    /// Fails if the copy that this one would be made from has a bad page. Each attempt would read all of it, and fail there.
    pub(crate) async fn refuse_bad_source(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), EngineError> {
        let Some((node, id)) = self.other_copy(assignment) else {
            return Ok(());
        };
        match self
            .host
            .call::<_, Option<FirstBadPage>>(&node, LENGTHS_METHOD, &id, LENGTHS_TIMEOUT)
            .await
        {
            Ok(Some(bad)) if bad.fault == PageDamageKind::Checksum => {
                Err(EngineError::io(format!("copy the data from {node}"))(
                    std::io::Error::other(bad.to_string()),
                ))
            }
            _ => Ok(()),
        }
    }

    /// The node and the resource id of the copy that this one would be rebuilt from.
    pub(crate) fn other_copy(&self, assignment: &MemberAssignment) -> Option<(NodeId, String)> {
        let own = &assignment.instance().topology;
        let (node, id) = match (own.role_of(&self.host.config.node)?, &assignment.source) {
            (PrimaryOrStandby::Standby, _) => (
                own.primary.as_ref().filter(|_| own.is_serving())?,
                &self.resource_id,
            ),
            (PrimaryOrStandby::Primary, None) => {
                (own.standby().filter(|_| own.in_sync)?.0, &self.resource_id)
            }
            (PrimaryOrStandby::Primary, Some(source)) => {
                (source.topology.primary.as_ref()?, &source.resource_id)
            }
        };
        let is_here = node.zone().region() == self.host.config.owner.region;
        is_here.then(|| (node.clone(), id.clone()))
    }

    /// Verifies all files, or those of them that are named.
    async fn scrub(
        &self,
        only: Option<Vec<PathBuf>>,
        bytes_per_s: u64,
    ) -> Result<ScrubReport, ReconcileError> {
        let assignment = self.assignment()?;
        let engine = assignment.engine();
        let Some(format) = engine.page_format(self, &assignment).await? else {
            return Ok(ScrubReport::default());
        };
        let (data, named, wanted) = (self.paths.data(), only.clone(), Arc::new(()));
        let (is_wanted, account) = (Arc::downgrade(&wanted), self.host.account.clone());
        let report = blocking(move || {
            let scrubber = PageScrubPass {
                format,
                data: &data,
                bytes_per_s,
                is_cancelled: &|| is_wanted.strong_count() == 0,
            };
            if named.is_none() {
                if let files @ 1.. = account.restore_access(&data)? {
                    tracing::warn!(data = %data.display(), files, "files got their mode or owner back");
                }
                if let cleared @ 1.. = format.clear_bad_hints(&data)? {
                    tracing::warn!(data = %data.display(), cleared, "damaged pages of hints were cleared");
                }
            }
            let mut files = format.files(&data)?;
            files.retain(|file| named.as_ref().is_none_or(|only| only.contains(file)));
            scrubber.scrub_files(&files)
        });
        let mut report = report.await.map_err(EngineError::io("verify the pages"))?;
        // An engine may end itself on a bad page, so it is asked only about files that have none.
        if report.bad.is_empty() {
            match engine
                .lost_pages(self, &assignment, only.as_deref(), bytes_per_s)
                .await
            {
                Ok(lost) => report.bad = lost,
                // Files that are suspected stay so until they are cleared.
                Err(error) if only.is_some() => return Err(error),
                Err(error) => report.omission = Some(error.to_string()),
            }
        }
        Ok(report)
    }

    /// Has all copies of the instance scrubbed, because a backup has met a bad page in one of them.
    pub(crate) fn scrub_all_copies(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), EngineError> {
        for node in assignment.instance().topology.followers() {
            self.ask_for_scrub(node.clone(), self.resource_id.clone());
        }
        self.paths
            .ask_for(ScrubOrRebuildRequest::Scrub, &self.host.account)
    }

    /// Waits a while for a scrub that was asked for. It may mend what a backup has failed on, and a backup has few attempts.
    pub(crate) async fn let_scrub_mend(&self) {
        let until = Instant::now() + MENDS_WITHIN;
        while self.paths.is_asked_for(ScrubOrRebuildRequest::Scrub) && Instant::now() < until {
            sleep(POLL_EVERY / 10).await;
        }
    }

    /// Has the source of a fresh copy scrubbed, if its files may be why that has failed.
    pub(crate) fn suspect_source(&self, assignment: &MemberAssignment, error: &ReconcileError) {
        if let Some((node, id)) = self
            .other_copy(assignment)
            .filter(|_| points_to_damage(error))
        {
            self.ask_for_scrub(node, id);
        }
    }

    /// Has a node scrub its copy of an instance, and does not wait for that.
    fn ask_for_scrub(&self, node: NodeId, id: String) {
        let (host, question) = (self.host.clone(), (id, CopyMaintenanceOrder::Scrub));
        tokio::spawn(async move {
            let answer = host.call::<_, InstanceCopyScrubStatus>(
                &node,
                COPY_METHOD,
                &question,
                CALL_TIMEOUT,
            );
            if let Err(error) = answer.await {
                tracing::warn!(%error, "a copy that may be damaged waits for its routine scrub");
            }
        });
    }

    /// Takes a standby that is to be rebuilt out of sync, which has it copied afresh.
    pub(crate) async fn begin_rebuild(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let node = &self.host.config.node;
        assignment
            .change(&self.host, None, |instance| {
                if instance.topology.role_of(node) == Some(PrimaryOrStandby::Standby) {
                    instance
                        .topology
                        .fall_behind(node, quorate_rds::model::CopyDataLossEvidence::Log);
                }
            })
            .await
    }

    /// The record of the last scrub. One that cannot be read only makes the next one due.
    pub(crate) fn last_scrub(&self) -> Option<LastCopyScrub> {
        serde_json::from_slice(&std::fs::read(self.paths.last_scrub()).ok()?).ok()
    }

    fn record_scrub(&self, record: &LastCopyScrub) -> Result<(), EngineError> {
        let text = serde_json::to_vec(record).map_err(io::Error::from);
        text.and_then(|text| {
            durable_files::write_atomically(
                &self.paths.last_scrub(),
                &text,
                0o600,
                &self.host.account,
            )
        })
        .map_err(EngineError::io("record the scrub"))
    }

    pub(crate) fn assignment(&self) -> Result<MemberAssignment, ReconcileError> {
        MemberAssignment::at(&self.host.catalog, &self.resource_id)?
            .ok_or_else(|| ReconcileError::Host(String::from("the DB instance no longer exists")))
    }
}
