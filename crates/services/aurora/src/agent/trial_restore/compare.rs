//! One trial restore: takes checksums of the volume, waits for the log, rebuilds the pages, and compares.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use quorate_rds::clusters::model::{
    ClusterContinuousBackup, ClusterTrialRestore, VolumeLogFileSeries,
};
use quorate_volume::PageDevice;
use quorate_volume::image::SnapshotPageReader;
use quorate_volume::protocol::{Lsn, PageId, VolumeId};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::trial_restore::range_checksums::{
    PageRangeChecksums, checksum, decide_first_page,
};
use crate::agent::trial_restore::scratch_pages::ScratchPageFile;
use crate::agent::volume_copy::{ArchivePageRestorer, RestoreLogRange, VolumeCopyError, blocking};
use crate::decide::trial_restore::{
    TrialLogAvailability, TrialRestoreOutcome, TrialRestorePageCoverage, decide_log,
};

/// How long a trial restore waits for the volume's log to reach the archive, in addition to `aurora_backup_every_ms`.
const ARCHIVED_WITHIN: Duration = Duration::from_secs(600);
/// How often a trial restore polls the log archiver's progress.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// A trial restore that the catalog assigns to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TrialRestoreAssignment {
    pub(super) volume: VolumeId,
    pub(super) trial: ClusterTrialRestore,
    /// The first page after the range that the previous trial restore compared.
    pub(super) next_page: PageId,
}

/// Checksums of a range of the volume's pages at one LSN.
struct VolumeChecksumSample {
    lsn: Lsn,
    share: PageRangeChecksums,
    page_bytes: usize,
    pages_max: usize,
    /// About how many pages the whole volume has, without pages of zeros.
    volume_pages: u64,
}

/// Runs a trial restore of a cluster's backup.
pub(super) async fn try_backup(
    host: Arc<AuroraAgentContext>,
    assignment: TrialRestoreAssignment,
) -> TrialRestoreOutcome {
    match compare(&host, &assignment).await {
        Ok(outcome) => outcome,
        Err(e) if e.is_damage() => TrialRestoreOutcome::Failed(e.to_string()),
        Err(e) => TrialRestoreOutcome::Abandoned(e.to_string()),
    }
}

async fn compare(
    host: &Arc<AuroraAgentContext>,
    assignment: &TrialRestoreAssignment,
) -> Result<TrialRestoreOutcome, VolumeCopyError> {
    let volume = &assignment.volume;
    let image = &assignment.trial.image;
    let mut source = sample(host, assignment).await?;
    let lsn = source.lsn;
    let base = image.lsn.filter(|base| *base <= lsn);
    let base = base.ok_or(VolumeCopyError::Late(
        "the segments are behind the snapshot",
    ))?;
    let runs = wait_for_log(host, volume, base, lsn).await?;

    let folder = &host.config.transfers;
    let range = source.share.range.clone();
    let scratch = ScratchPageFile::new(folder, range, source.page_bytes, source.pages_max)?;
    let log = RestoreLogRange::up_to(volume.clone(), lsn, &runs);
    let rebuild = ArchivePageRestorer::open(host, image).await?;
    let scratch = rebuild.fill(scratch, Some(log), |_, _| ready(Ok(())));
    let scratch = scratch.await?;
    let rebuilt = blocking(move || scratch.into_checksums()).await?;

    source.share.end_at(rebuilt.range.end);
    let differences = source.share.differences(&rebuilt);
    if let Some(first) = differences.first() {
        return Ok(TrialRestoreOutcome::Failed(format!(
            "{} restored pages differ from the cluster's at LSN {lsn}, the first is page {first}",
            differences.len()
        )));
    }
    let pages = source.share.sums.len() as u64;
    let percent = (pages * 100 / source.volume_pages.max(1)).min(99);
    Ok(TrialRestoreOutcome::Passed(TrialRestorePageCoverage {
        lsn,
        pages,
        percent: (!source.share.is_complete()).then_some(percent),
        next_page: source.share.next_page(),
    }))
}

/// Takes the checksums of this trial restore's range of pages. The read view ends with the call, so segments keep old pages no
/// longer than needed.
async fn sample(
    host: &Arc<AuroraAgentContext>,
    assignment: &TrialRestoreAssignment,
) -> Result<VolumeChecksumSample, VolumeCopyError> {
    let (view, _following) = host.open_view(&assignment.volume, None).await?;
    let lsn = view.at();
    let page_bytes = view.page_bytes();
    let pages_max = usize::try_from(host.config.trial_bytes_max / page_bytes as u64);
    let pages_max = pages_max.unwrap_or(usize::MAX).max(1);
    let mut source = blocking(move || Ok(SnapshotPageReader::new(view)?)).await?;
    let next = assignment.next_page;
    let first = decide_first_page(next, source.pages(), source.pages_from(next), pages_max);
    source.skip_to(first);
    let mut share = PageRangeChecksums::starting_at(first);
    let mut zeros = 0;
    loop {
        let read_before = source.pages_read();
        let sums;
        (source, sums) = blocking(move || next_sums(source)).await?;
        let Some(sums) = sums else {
            break;
        };
        zeros += source.pages_read() - read_before - sums.len() as u64;
        share.sums.extend(sums);
        if share.limit(pages_max) {
            break;
        }
    }
    Ok(VolumeChecksumSample {
        lsn,
        share,
        page_bytes,
        pages_max,
        volume_pages: source.pages() - zeros,
    })
}

type TrialRestorePageChecksums = Vec<(PageId, u64)>;

/// The checksums of the next few pages; none at the end. Blocks.
fn next_sums(
    mut source: SnapshotPageReader,
) -> Result<(SnapshotPageReader, Option<TrialRestorePageChecksums>), VolumeCopyError> {
    let sums = source.next_pages()?.map(|pages| {
        let sums = pages.iter().map(|(page, bytes)| (*page, checksum(bytes)));
        sums.collect()
    });
    Ok((source, sums))
}

/// Waits until the log from `base` up to `to` is archived, and returns its sequences of log files.
async fn wait_for_log(
    host: &AuroraAgentContext,
    volume: &VolumeId,
    base: Lsn,
    to: Lsn,
) -> Result<Vec<VolumeLogFileSeries>, VolumeCopyError> {
    let deadline = Instant::now() + host.config.backup_every + ARCHIVED_WITHIN;
    while Instant::now() < deadline {
        let backup = host
            .base
            .catalog
            .view()
            .read::<ClusterContinuousBackup>(&volume.0)?;
        let backup = backup.ok_or(VolumeCopyError::Overruled)?;
        match decide_log(&backup.record, base, to) {
            TrialLogAvailability::Archived(runs) => return Ok(runs),
            TrialLogAvailability::NotYet => tokio::time::sleep(POLL_EVERY).await,
            TrialLogAvailability::Never => {
                return Err(VolumeCopyError::Late("the chain of log has ended"));
            }
        }
    }
    Err(VolumeCopyError::Late("the log was not archived in time"))
}
