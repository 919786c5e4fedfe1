//! Keeps engines from using their node's reserved disk space (`decide::low_disk_thresholds`).

use std::path::Path;

use quorate_rds::decide::low_disk_thresholds::FileSystemSpace;
use quorate_rds::decide::member::{MemberStep, MemberStepInputs};
use quorate_rds::model::{EventCategory, ReportedMemberEngineState};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// A disk with fewer free inodes counts as full.
const INODES_MIN: u64 = 64;

/// The file system that holds `path`; none if it does not tell its size.
#[must_use]
pub fn disk_of(path: &Path) -> Option<FileSystemSpace> {
    let found = nix::sys::statvfs::statvfs(path)
        .inspect_err(
            |error| tracing::warn!(%error, path = %path.display(), "a disk cannot be measured"),
        )
        .ok()?;
    // Some file systems have no fixed number of inodes, and report none.
    let lacks_inodes = found.files() > 0 && found.files_available() < INODES_MIN;
    let free_blocks = if lacks_inodes {
        0
    } else {
        found.blocks_available()
    };
    (found.blocks() > 0).then(|| FileSystemSpace {
        total_bytes: found.blocks().saturating_mul(found.fragment_size()),
        free_bytes: free_blocks.saturating_mul(found.fragment_size()),
    })
}

impl LocalMember {
    /// Whether this standby or read replica should report its disk as full. A standby does so as soon as it has too little space to
    /// be promoted.
    pub(crate) fn follower_lacks_space(&self, facts: &MemberStepInputs) -> bool {
        if facts.is_replica {
            return self.data.is_disk_full;
        }
        disk_of(self.paths.root()).is_some_and(|disk| !disk.has_space_for_promotion())
    }

    /// Keeps a standby or read replica stopped while its disk is nearly full, which its primary sees as a crash. Returns true if
    /// the caller must skip `step`. One that has no primary to replicate from keeps running: it receives no data, and may have to
    /// take over.
    pub(crate) async fn pause_follower(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        step: &MemberStep,
    ) -> Result<bool, ReconcileError> {
        // A rewind that runs out of disk space leaves the data unusable, and a fresh copy needs space beside the old data.
        let rewinds = matches!(step, MemberStep::Realign(_));
        let receives = !facts.leads
            && facts.upstream.is_some()
            && matches!(
                step,
                MemberStep::Supervise | MemberStep::StartFollower(Some(_))
            );
        let is_stopped = self.engine.is_none();
        let lacks_space = |disk: FileSystemSpace| disk.stops_follower(is_stopped || rewinds);
        if !(receives || rewinds) || !disk_of(self.paths.root()).is_some_and(lacks_space) {
            return Ok(false);
        }
        self.kill_engine().await;
        self.storage_full = true;
        self.report_state(
            ReportedMemberEngineState::Down,
            facts,
            Some("its disk is nearly full"),
        );
        if !is_stopped {
            let message = format!(
                "The copy on node {} was stopped, because that node's disk is nearly full. It starts again when there is space.",
                self.host.config.node
            );
            assignment
                .emit_event(&self.host, &message, EventCategory::LowStorage)
                .await?;
        }
        Ok(true)
    }
}
