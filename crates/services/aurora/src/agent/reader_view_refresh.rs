//! Keeps a running reader on a recent snapshot (view) of the volume, so that its file of locally written pages (the overlay) stays
//! small.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_rds::clusters::model::{Cluster, VolumeRecord};
use quorate_rds_agent::ReconcileError;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::ServerProcessHandle;
use crate::agent::member_state::LocalMemberState;
use crate::mount_protocol::ReaderMountControlMessage;

/// The growth of a reader's locally written pages (its overlay) at which it switches to a newer snapshot (view) of the volume.
/// `aurora_overlay_bytes` may set a lower limit.
const GROWTH_BYTES_MAX: u64 = 256 << 20;
/// The longest interval between a reader's switches to a newer snapshot (view) of the volume. Segments must keep old page versions
/// for its current snapshot.
const MOVE_EVERY: Duration = Duration::from_secs(30);
/// A reader that could not switch to a newer snapshot (view) of the volume for this long counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(300);

/// The state of an Aurora reader's periodic switches to newer snapshots (views) of the volume.
pub(super) struct ViewRefreshState {
    under_way: JoinSet<Result<(), ReconcileError>>,
    tried: Instant,
    moved: Instant,
    /// The smallest size of the reader's locally written pages (its overlay) since it last tried to switch to a newer snapshot of
    /// the volume.
    least_bytes: u64,
}

impl ViewRefreshState {
    pub(super) fn new() -> ViewRefreshState {
        ViewRefreshState {
            under_way: JoinSet::new(),
            tried: Instant::now(),
            moved: Instant::now(),
            least_bytes: 0,
        }
    }

    pub(super) async fn stop(&mut self) {
        self.under_way.shutdown().await;
    }

    fn is_due(&mut self, bytes: u64, growth_bytes: u64) -> bool {
        if let Some(ended) = self.under_way.try_join_next() {
            match ended.expect("a move does not panic") {
                Ok(()) => self.moved = Instant::now(),
                Err(error) => tracing::info!(%error, "a reader stays on its view for now"),
            }
            (self.tried, self.least_bytes) = (Instant::now(), bytes);
        }
        self.least_bytes = self.least_bytes.min(bytes);
        self.under_way.is_empty()
            && (bytes - self.least_bytes >= growth_bytes || self.tried.elapsed() >= MOVE_EVERY)
    }
}

impl LocalMemberState {
    fn moving(&self) -> Option<&ViewRefreshState> {
        self.mount.as_ref()?.moving.as_ref()
    }

    pub(super) fn follows_volume(&self) -> bool {
        self.moving().is_some()
    }

    pub(super) fn has_moved_lately(&self) -> bool {
        self.moving()
            .is_some_and(|moving| moving.moved.elapsed() < STUCK_AFTER)
    }

    /// Starts switching the reader to a newer snapshot (view) of the volume in the background, if that is due.
    pub(super) fn refresh_view_if_due(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
        writer: SocketAddr,
    ) -> Result<(), ReconcileError> {
        let layout = self.layout(assignment)?;
        let host = self.host.clone();
        let bytes = self.overlay_bytes();
        let writer = self.upstream(writer);
        let (Some(mount), Some(reader)) = (&mut self.mount, server.sharing.clone()) else {
            return Ok(());
        };
        let Some(moving) = &mut mount.moving else {
            return Ok(());
        };
        if !moving.is_due(
            bytes,
            GROWTH_BYTES_MAX.min(host.config.overlay_bytes_max / 4),
        ) {
            return Ok(());
        }
        let steps = mount.process.steps();
        let cluster = assignment.cluster_id().to_owned();
        let epoch = assignment.epoch();
        moving.under_way.spawn(async move {
            steps
                .take(ReaderMountControlMessage::OpenView(layout.clone()))
                .await?;
            // Check that the writer is unchanged: a replaced writer would report a log position behind that of the reader's new
            // volume snapshot.
            let newest = host.base.catalog.read::<Cluster>(&cluster).await?;
            if newest.is_none_or(|newest| newest.record.epoch != epoch) {
                return Err(ReconcileError::Host(String::from(
                    "the cluster's writer has changed",
                )));
            }
            // Check that the volume has not grown: the reader's new snapshot would read a newly added protection group as zeros.
            let volume = host
                .base
                .catalog
                .read::<VolumeRecord>(&layout.volume.0)
                .await?;
            if volume.is_none_or(|volume| volume.record.groups.len() != layout.groups.len()) {
                return Err(ReconcileError::Host(String::from("the volume has grown")));
            }
            reader.catch_up(&writer).await?;
            steps.take(ReaderMountControlMessage::MoveView).await
        });
        Ok(())
    }
}
