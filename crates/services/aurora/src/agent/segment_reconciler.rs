//! Reconciles this node's segments and mounts with the catalog, and reports their state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::{NodeId, Revision};
use quorate_control::{CatalogError, StoredRecord, Txn, View, key_of, next_tick};
use quorate_rds::clusters::model::{
    Cluster, ProtectionGroup, SegmentHealth, SegmentRepairProgress, SegmentReport, VolumeRecord,
    VolumeReport, VolumeWriterReport,
};
use quorate_rds::clusters::record_changes;
use quorate_volume::protocol::{
    AnnouncedDurablePoint, GroupIndex, Lsn, MembershipEpoch, SegmentId, VolumeId,
};
use quorate_volume::{SegmentCloneSource, SegmentInitMode, SegmentStatus, VolumeSegmentLayout};

use crate::agent::dependencies::{AuroraAgentContext, MountHandle};
use crate::agent::segment_locations::layout_of;
use crate::mount_protocol::MountControlMessage;

/// How often the node reconciles its volume segments and mounts with the catalog.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The polling interval for paused clusters' volumes, while their records do not change.
const ASLEEP_POLL_EVERY: Duration = Duration::from_secs(15);

/// The catalog's Aurora volumes and their records' revisions, as of the agent's last poll.
#[derive(Default)]
struct CachedVolumeRecords {
    at: Revision,
    volumes: BTreeMap<VolumeId, Revision>,
    /// The volumes whose clusters are not paused.
    awake: BTreeSet<VolumeId>,
}

impl CachedVolumeRecords {
    /// The volumes whose clusters are not paused, or whose records have changed since the last call.
    fn active_volumes(&mut self, view: &View) -> Result<BTreeSet<VolumeId>, CatalogError> {
        let mut now = CachedVolumeRecords {
            at: view.revision(),
            ..CachedVolumeRecords::default()
        };
        if now.at == self.at {
            return Ok(self.awake.clone());
        }
        view.visit(|_, _, cluster: &Cluster| {
            if cluster.asleep_since().is_none() {
                now.awake.insert(VolumeId(cluster.resource_id.clone()));
            }
        })?;
        view.visit(|id, revision, _: &VolumeRecord| {
            now.volumes.insert(VolumeId(id.to_owned()), revision);
        })?;
        let before = std::mem::replace(self, now);
        let all = before.volumes.keys().chain(self.volumes.keys());
        let changed = all.filter(|volume| before.volumes.get(volume) != self.volumes.get(volume));
        Ok(changed
            .chain(&before.awake)
            .chain(&self.awake)
            .cloned()
            .collect())
    }
}

/// Reconciles segments and mounts forever.
pub(super) async fn run(host: Arc<AuroraAgentContext>) {
    let mut wakeup = host
        .base
        .catalog
        .view()
        .watch(&[key_of::<VolumeRecord>(""), key_of::<Cluster>("")]);
    let mut seen = CachedVolumeRecords::default();
    let mut all_due = Instant::now();
    loop {
        wakeup.mark_unchanged();
        let assignment = async {
            let mut due = seen.active_volumes(host.base.catalog.view())?;
            if all_due <= Instant::now() {
                all_due = Instant::now() + ASLEEP_POLL_EVERY;
                due.extend(seen.volumes.keys().cloned().chain(host.segments.volumes()));
            }
            for volume in &due {
                reconcile_volume(&host, volume).await?;
                report(&host, volume);
            }
            Ok::<_, CatalogError>(())
        };
        if let Err(e) = assignment.await {
            tracing::warn!(error = %e, "segments cannot be arranged");
            all_due = Instant::now();
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = next_tick(POLL_EVERY) => {}
        }
    }
}

/// Reconciles one volume on this node. Creates and removes its segments as the catalog places them, and sends its layout to its
/// mounts. Reports to the catalog when the writer needs more protection groups.
async fn reconcile_volume(
    host: &AuroraAgentContext,
    volume: &VolumeId,
) -> Result<(), CatalogError> {
    let view = host.base.catalog.view();
    let Some(stored) = view.read::<VolumeRecord>(&volume.0)? else {
        return forget_when_gone(host, volume).await;
    };
    if let Some(layout) = layout_of(view, volume)? {
        make_segments(host, &layout, &stored).await?;
        send_layout(host, &layout)?;
    }
    let Some(record) = wanted_groups(host, volume)
        .and_then(|wanted| record_changes::request_protection_groups(&stored.record, wanted))
    else {
        return Ok(());
    };
    match host
        .base
        .catalog
        .commit(Txn::new().replace(&stored, &record))
        .await
    {
        // The next poll retries.
        Err(CatalogError::Conflict { .. }) => Ok(()),
        other => other.map(drop),
    }
}

/// Creates the volume's segments that the catalog places on this node, and records in the catalog that they exist.
async fn make_segments(
    host: &AuroraAgentContext,
    layout: &VolumeSegmentLayout,
    stored: &StoredRecord<VolumeRecord>,
) -> Result<(), CatalogError> {
    // Create or remove segments only on the newest record, since a starting node's catalog view is stale. A stale record could make
    // an empty segment pass for a lost one, or current segments pass for replaced ones.
    let makes = has_missing_segments(&stored.record, &layout.volume, &host.base.config.node);
    let newest = match makes || host.segments.removes_some(layout) {
        true => newest(host, &layout.volume).await?,
        false => Some((stored.clone(), layout.clone())),
    };
    let Some((stored, layout)) = &newest else {
        return Ok(());
    };
    let clusters = host.base.catalog.view().table::<Cluster>()?;
    let restored = clusters
        .indexed(&stored.id)
        .any(|cluster| cluster.record.restore.is_none());
    let birth = |index, copy| segment_origin(&stored.record, index, copy, restored);
    let made = match host.segments.arrange(layout, birth).await {
        Ok(made) => made,
        Err(e) => {
            tracing::error!(volume = %layout.volume, error = %e, "segments cannot be created");
            return Ok(());
        }
    };
    if made.is_empty() {
        return Ok(());
    }
    let mut record = stored.record.clone();
    for segment in made {
        if let Some(group) = record.groups.get_mut(segment.group.0 as usize) {
            group.made.insert(segment.copy);
        }
    }
    let txn = Txn::new().replace(stored, &record);
    match host.base.catalog.commit(txn).await {
        // Another node reported its segments first. The next poll follows at once, and reports these.
        Err(CatalogError::Conflict { .. }) => Ok(()),
        other => other.map(|_| ()),
    }
}

/// Reads a volume's latest record from the catalog's quorum, and returns it with the volume's layout.
async fn newest(
    host: &AuroraAgentContext,
    volume: &VolumeId,
) -> Result<Option<(StoredRecord<VolumeRecord>, VolumeSegmentLayout)>, CatalogError> {
    let catalog = &host.base.catalog;
    let stored = catalog.read::<VolumeRecord>(&volume.0).await?;
    let layout = layout_of(catalog.view(), volume)?;
    Ok(stored.zip(layout))
}

/// Whether the volume's record places a segment on this node that has not been created yet.
fn has_missing_segments(volume: &VolumeRecord, id: &VolumeId, node: &NodeId) -> bool {
    let is_made = |segment: &SegmentId| {
        let group = volume.groups.get(segment.group.0 as usize);
        group.is_some_and(|group| group.made.contains(&segment.copy))
    };
    let mut placed = volume.segments_of(id, node).into_iter();
    placed.any(|segment| !is_made(&segment))
}

/// Decides whether a volume's segment starts empty or is forked from a clone's source. A segment that was to be forked may start
/// empty once the volume is `restored`. A write quorum of its protection group has been forked by then.
fn segment_origin(
    volume: &VolumeRecord,
    index: GroupIndex,
    copy: u32,
    restored: bool,
) -> SegmentInitMode {
    let at = index.0 as usize;
    let is_made = |group: &ProtectionGroup| group.made.contains(&copy);
    if volume.groups.get(at).is_some_and(is_made) {
        return SegmentInitMode::Made;
    }
    let forked = volume.origin.as_ref().and_then(|origin| {
        let group = origin.groups.get(at)?;
        let source = SegmentId {
            volume: VolumeId(origin.volume.clone()),
            group: index,
            copy: *group.copies.get(&copy)?,
        };
        let complete = AnnouncedDurablePoint {
            vdl: origin.vdl,
            tail: group.tail,
        };
        Some(SegmentCloneSource {
            source,
            complete,
            view: origin.view,
            or_empty: restored && volume.is_forked(at),
        })
    });
    forked.map_or(SegmentInitMode::Empty, SegmentInitMode::Fork)
}

/// Removes the segments of a volume that has no record, once a quorum read confirms that.
async fn forget_when_gone(
    host: &AuroraAgentContext,
    volume: &VolumeId,
) -> Result<(), CatalogError> {
    if !host.segments.volumes().contains(volume)
        || host
            .base
            .catalog
            .read::<VolumeRecord>(&volume.0)
            .await?
            .is_some()
    {
        return Ok(());
    }
    tracing::info!(%volume, "a volume is gone: its segments are removed");
    if let Err(e) = host.segments.forget(volume) {
        tracing::error!(%volume, error = %e, "segments cannot be removed");
    }
    Ok(())
}

/// Sends the placement of a volume's segments to its mount processes. A mount that does not accept it gets it at the next poll.
///
/// A writer gets the layout only if the catalog, read after the layout, still has its epoch. New segments have not fenced any epoch
/// yet, so a replaced writer could write there.
fn send_layout(
    host: &AuroraAgentContext,
    layout: &VolumeSegmentLayout,
) -> Result<(), CatalogError> {
    let mounts = host.mounts().clone();
    let clusters = host.base.catalog.view().table::<Cluster>()?;
    let cluster = clusters.indexed(&layout.volume.0).next();
    let epoch = cluster.map(|cluster| cluster.record.epoch);
    let is_meant = |mount: &MountHandle| {
        mount.volume == layout.volume && (mount.at.is_none() || mount.at == epoch)
    };
    for mount in mounts.into_values().filter(is_meant) {
        let is_mounted = {
            // A reader that is being promoted is already mounted, but has not opened the volume for writing yet.
            let state = mount.state.borrow();
            state.mounted.is_some() && (mount.at.is_none() || state.volume.is_some())
        };
        if is_mounted
            && mount.sent_layout.lock().expect("no holder panics").as_ref() != Some(layout)
        {
            let order = MountControlMessage::Layout(layout.clone());
            if mount.orders.try_send(order).is_ok() {
                *mount.sent_layout.lock().expect("no holder panics") = Some(layout.clone());
            }
        }
    }
    Ok(())
}

/// How many protection groups the writer of a volume needs, if it is mounted here.
fn wanted_groups(host: &AuroraAgentContext, volume: &VolumeId) -> Option<u32> {
    let mounts = host.mounts();
    let mut of_volume = mounts.values().filter(|mount| mount.volume == *volume);
    of_volume.find_map(|mount| Some(mount.state.borrow().volume.as_ref()?.wanted_groups))
}

fn report(host: &AuroraAgentContext, volume: &VolumeId) {
    let segments = host.segments.segments(volume);
    let of_segment = |id: &SegmentId| {
        if host.segments.is_beyond_repair(id) {
            return Some(lost_report(id));
        }
        let status = host.segments.status(id)?;
        Some(segment_report(id, &status, host.segments.has_pages(id)))
    };
    let report = VolumeReport {
        segments: segments
            .iter()
            .filter_map(of_segment)
            .chain(host.segments.lost(volume).iter().map(lost_report))
            .collect(),
        writer: writer_report(host, volume),
    };
    let bytes = serde_json::to_vec(&report).expect("reports are plain data");
    // Report only volumes that are in the catalog: a mount may outlast its volume's record, and its report would never be
    // cleared.
    let is_known = host
        .base
        .catalog
        .view()
        .entry(&key_of::<VolumeRecord>(&volume.0))
        .is_some();
    host.base.lease.observe(
        &VolumeReport::key(&volume.0),
        (is_known && report != VolumeReport::default()).then_some(bytes),
    );
}

fn segment_report(id: &SegmentId, status: &SegmentStatus, has_pages: bool) -> SegmentReport {
    let health = if status.trouble.is_some() {
        SegmentHealth::Repairing
    } else if status.scl < status.complete.tail || status.pages_copied.is_some() {
        SegmentHealth::Filling
    } else {
        SegmentHealth::Sound
    };
    SegmentReport {
        group: id.group,
        copy: id.copy,
        membership: status.membership,
        scl: status.scl,
        bytes: status.bytes,
        log_only: !has_pages,
        health,
        repair: status
            .pages_copied
            .map(|done| SegmentRepairProgress { done, total: 0 }),
    }
}

fn lost_report(id: &SegmentId) -> SegmentReport {
    SegmentReport {
        group: id.group,
        copy: id.copy,
        membership: MembershipEpoch::default(),
        scl: Lsn::default(),
        bytes: 0,
        log_only: false,
        health: SegmentHealth::Lost,
        repair: None,
    }
}

fn writer_report(host: &AuroraAgentContext, volume: &VolumeId) -> Option<VolumeWriterReport> {
    let mounts = host.mounts();
    let mut of_volume = mounts.values().filter(|mount| mount.volume == *volume);
    of_volume.find_map(|mount| {
        let state = mount.state.borrow();
        let status = state.volume.as_ref()?;
        Some(VolumeWriterReport {
            epoch: status.epoch,
            vcl: status.vcl,
            vdl: status.vdl,
            filled: status
                .groups
                .iter()
                .filter(|group| group.filled)
                .map(|group| (group.group, group.membership))
                .collect(),
            last: status.last,
            payload_bytes: status.payload_bytes,
            sent_bytes: status.sent_bytes,
            at_ms: u64::try_from(state.volume_at.as_millis()).unwrap_or(u64::MAX),
        })
    })
}
