//! Creates and removes this node's segments to match a volume's layout.

use std::collections::{BTreeMap, BTreeSet};

use crate::host::hosted_segment::HostedSegment;
use crate::host::segment_clone::SegmentCloneSource;
use crate::host::segment_host::{SegmentHost, SegmentHostOpenError};
use crate::protocol::{GroupIndex, SegmentId};
use crate::segment_layout::{ProtectionGroupSegments, VolumeSegmentLayout};
use crate::store::{AppendedLogEnd, StoreLogEntry};

/// How a segment that a layout places on this node is initialized.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SegmentInitMode {
    /// The cluster catalog lists the segment as already created, so it should be on this node's disk.
    Made,
    /// The segment starts empty.
    Empty,
    /// The segment starts as a clone of another volume's segment on this node.
    Fork(SegmentCloneSource),
}

impl SegmentHost {
    /// Whether applying this layout (`arrange`) would remove a segment from this node. If so, the caller must use the newest
    /// layout: an old one omits copies that were created since.
    #[must_use]
    pub fn removes_some(&self, layout: &VolumeSegmentLayout) -> bool {
        let segments = self.store.segments();
        segments.iter().any(|s| self.is_replaced(layout, s))
    }

    /// Whether a layout includes the segment's group, but no longer assigns the segment to this node.
    fn is_replaced(&self, layout: &VolumeSegmentLayout, segment: &SegmentId) -> bool {
        let group = layout.groups.get(&segment.group);
        let is_here = |group: &ProtectionGroupSegments| {
            let place = group.places.get(&segment.copy);
            place.is_some_and(|place| place.node == self.own)
        };
        segment.volume == layout.volume && group.is_some_and(|group| !is_here(group))
    }

    /// Creates the segments that a layout places on this node, and removes those that it has replaced. A protection group is left
    /// unchanged if a newer layout of it was seen.
    ///
    /// `birth` says how each segment starts. A segment that was created but is missing here has lost its epoch promises, and is
    /// only reported. An empty one in its place would let a deposed writer go on. A new segment is created on disk and returned. It
    /// serves once the catalog records it and this is called again. A clone that cannot be made yet is skipped.
    ///
    /// # Errors
    /// When log or pages cannot be written.
    pub async fn arrange(
        &self,
        layout: &VolumeSegmentLayout,
        birth: impl Fn(GroupIndex, u32) -> SegmentInitMode,
    ) -> Result<Vec<SegmentId>, SegmentHostOpenError> {
        let mut made = Vec::new();
        let mut last = None;
        let mut replaced = self.store.segments();
        replaced.retain(|segment| self.is_replaced(layout, segment));
        for (index, group) in &layout.groups {
            if !self.take_layout(layout, *index, group) {
                continue;
            }
            let here = group.places.iter().filter(|(_, p)| p.node == self.own);
            let here: BTreeSet<u32> = here.map(|(copy, _)| *copy).collect();
            self.remove_replaced(layout, *index, &replaced)?;
            for copy in here {
                let segment = SegmentId {
                    volume: layout.volume.clone(),
                    group: *index,
                    copy,
                };
                let position = match birth(*index, copy) {
                    SegmentInitMode::Made => {
                        self.serve(&segment)?;
                        None
                    }
                    SegmentInitMode::Empty => Some(self.make(&segment, layout)?),
                    SegmentInitMode::Fork(fork) => self.make_fork(&segment, &fork, layout).await?,
                };
                if let Some(position) = position {
                    last = last.max(Some(position));
                    made.push(segment);
                }
            }
        }
        if let Some(position) = last {
            self.store.synced(position).await?;
        }
        Ok(made)
    }

    /// Records the placement of a protection group's copies. False when a newer layout of it was seen.
    fn take_layout(
        &self,
        layout: &VolumeSegmentLayout,
        index: GroupIndex,
        group: &ProtectionGroupSegments,
    ) -> bool {
        let mut layouts = self.layouts.write().expect("no holder panics");
        let known = layouts
            .entry(layout.volume.clone())
            .or_insert_with(|| VolumeSegmentLayout {
                groups: BTreeMap::new(),
                ..layout.clone()
            });
        let epoch = known.groups.get(&index).map(|known| known.membership.epoch);
        let is_older = epoch.is_some_and(|epoch| epoch > group.membership.epoch);
        if !is_older {
            known.groups.insert(index, group.clone());
        }
        !is_older
    }

    /// Starts serving a segment that was created on disk.
    fn serve(&self, segment: &SegmentId) -> Result<(), SegmentHostOpenError> {
        let mut cells = self.cells.write().expect("no holder panics");
        if cells.contains_key(segment) {
            return Ok(());
        }
        if self.store.has(segment) {
            let cell = HostedSegment::found(&self.store.found(segment)?);
            cells.insert(segment.clone(), cell);
        } else {
            let mut lost = self.lost.lock().expect("no holder panics");
            if lost.insert(segment.clone()) {
                tracing::error!(%segment, "a segment that was created on this node is missing");
            }
        }
        Ok(())
    }

    /// Creates an empty segment unless it exists. Returns the position up to which the node's log must be synced for the creation
    /// to be durable.
    pub(super) fn make(
        &self,
        segment: &SegmentId,
        layout: &VolumeSegmentLayout,
    ) -> Result<AppendedLogEnd, SegmentHostOpenError> {
        if self.store.has(segment) {
            return Ok(AppendedLogEnd::default());
        }
        let create = StoreLogEntry::Create {
            segment: segment.clone(),
            page_bytes: layout.page_bytes,
        };
        Ok(self.store.append(vec![create])?)
    }

    fn remove_replaced(
        &self,
        layout: &VolumeSegmentLayout,
        group: GroupIndex,
        replaced: &[SegmentId],
    ) -> Result<(), SegmentHostOpenError> {
        let is_gone =
            |segment: &SegmentId| segment.group == group && self.is_replaced(layout, segment);
        let mut cells = self.cells.write().expect("no holder panics");
        self.lost
            .lock()
            .expect("no holder panics")
            .retain(|segment| !is_gone(segment));
        for segment in replaced
            .iter()
            .filter(|segment| segment.group == group)
            .cloned()
        {
            tracing::info!(%segment, "a segment was replaced and is removed");
            cells.remove(&segment);
            self.store.append(vec![StoreLogEntry::Drop { segment }])?;
        }
        Ok(())
    }
}
