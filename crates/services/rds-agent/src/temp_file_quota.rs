//! Holds a running server's temporary files within its storage, for DB instances and Aurora's members alike.
//! It also reports CPU and memory limits that do not apply.
//!
//! This runs apart from the member's supervision loop, because a query fills a disk faster than a slow pass ends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn};
use quorate_engines::{EngineError, SqlServer, TemporaryFileUsage};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::decide::storage::StorageAllocation;
use quorate_rds::decide::temp_file_quota::TempFileSpace;
use quorate_rds::events::instance_event;
use quorate_rds::model::{Event, EventCategory};
use quorate_rds::offerings::InstanceClass;

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::disk_reserve_enforcement::disk_of;
use crate::storage_usage::time_to_fill;

const REST_MIN: Duration = Duration::from_millis(40);
/// The pause between measurements of temporary files, as a multiple of the time that one takes. `SLOW_REST` caps the pause.
const REST_FACTOR: u32 = 5;
const SLOW_REST: Duration = Duration::from_secs(1);
/// The minimum interval between quota events, so that a job that retries does not flood the event log.
const EVENTS_APART: Duration = Duration::from_secs(60);
/// An Aurora member has twice its class's memory for temporary files, and at least this.
const LOCAL_GIB_MIN: u32 = 20;

/// The storage quota for an Aurora instance's temporary files: twice its class's memory, and at least `LOCAL_GIB_MIN`.
pub(crate) fn local_storage(
    host: &NodeAgentContext,
    class: Option<&InstanceClass>,
) -> StorageAllocation {
    let memory_gib = class.map_or(0, |class| class.memory_bytes >> 30);
    StorageAllocation {
        gib: u32::try_from(2 * memory_gib)
            .unwrap_or(u32::MAX)
            .max(LOCAL_GIB_MIN),
        gib_bytes: host.config.storage_gib_bytes,
    }
}

/// Enforces one server's quota of temporary files, until dropped.
#[derive(Debug)]
pub struct TempFileQuotaEnforcer {
    _tasks: JoinSet<()>,
}

impl TempFileQuotaEnforcer {
    /// Starts enforcing the quota of temporary files for an Aurora member. The quota follows from its class, as it has no
    /// `AllocatedStorage`.
    #[must_use]
    pub fn of_class(
        host: &Arc<NodeAgentContext>,
        resource_id: &str,
        server: Arc<dyn SqlServer>,
        class: Option<&InstanceClass>,
    ) -> TempFileQuotaEnforcer {
        let (_, space) = watch::channel(TempFileSpace::beside(local_storage(host, class), 0));
        TempFileQuotaEnforcer::start(host, resource_id, server, space)
    }

    pub(crate) fn start(
        host: &Arc<NodeAgentContext>,
        resource_id: &str,
        server: Arc<dyn SqlServer>,
        space: watch::Receiver<TempFileSpace>,
    ) -> TempFileQuotaEnforcer {
        let watch = TempFileMonitor {
            host: host.clone(),
            resource_id: resource_id.to_owned(),
            server,
            space,
            before: None,
            reported_at: None,
            event_writes: JoinSet::new(),
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(watch.run());
        TempFileQuotaEnforcer { _tasks: tasks }
    }
}

struct TempFileMonitor {
    host: Arc<NodeAgentContext>,
    resource_id: String,
    server: Arc<dyn SqlServer>,
    space: watch::Receiver<TempFileSpace>,
    before: Option<TemporaryFileUsage>,
    reported_at: Option<Instant>,
    /// The tasks that write events, so that a slow catalog does not delay quota enforcement.
    event_writes: JoinSet<()>,
}

impl TempFileMonitor {
    async fn run(mut self) {
        if let Some(why) = self.server.process().unlimited() {
            let message = format!(
                "The CPU and memory limits of the instance class do not apply, because {why}."
            );
            self.emit_event(message, EventCategory::Notification);
        }
        let mut has_failed = false;
        while self.server.process().exit().is_none() {
            let polled = self.poll().await;
            if let (Err(error), false) = (&polled, has_failed) {
                tracing::warn!(resource = %self.resource_id, %error, "temporary files cannot be checked");
            }
            has_failed = polled.is_err();
            tokio::time::sleep(polled.unwrap_or(SLOW_REST)).await;
        }
    }

    /// Measures the temporary files, and terminates sessions if they exceed the quota. Returns the time until the next poll.
    async fn poll(&mut self) -> Result<Duration, EngineError> {
        let began = Instant::now();
        let files = self.server.temporary_files().await?;
        let took = began.elapsed();
        let own = *self.space.borrow();
        let space = disk_of(&self.host.config.folder).map_or(own, |disk| own.on(disk, files));
        let before = self.before.replace(files).unwrap_or(files);
        let bytes_max = space.session_bytes_max(files);
        if !space.is_exceeded(before, files) {
            let left = bytes_max.saturating_sub(files.session_bytes);
            // Poll less often only if the temporary files are unchanged: a busy server answers slowly, but needs monitoring most.
            let thrift = if files == before {
                took * REST_FACTOR
            } else {
                Duration::ZERO
            };
            return Ok(time_to_fill(left).max(thrift.clamp(REST_MIN, SLOW_REST)));
        }
        let ended = self.server.end_spilling_sessions(bytes_max).await?;
        if ended > 0
            && self
                .reported_at
                .is_none_or(|at| at.elapsed() > EVENTS_APART)
        {
            self.reported_at = Some(Instant::now());
            let place = if own.is_exceeded(before, files) {
                "the DB instance's storage"
            } else {
                "the host's disk"
            };
            let mib = (files.session_bytes + files.shared_bytes) >> 20;
            let message = format!(
                "Sessions were ended, because temporary files took {mib} MiB and {place} has no space for more."
            );
            self.emit_event(message, EventCategory::LowStorage);
        }
        // Measure again, so that the ended sessions' last growth is not blamed on other sessions.
        self.before = Some(self.server.temporary_files().await?);
        Ok(REST_MIN)
    }

    fn emit_event(&mut self, message: String, category: EventCategory) {
        while self.event_writes.try_join_next().is_some() {}
        let host = self.host.clone();
        let resource_id = self.resource_id.clone();
        self.event_writes.spawn(async move {
            if let Err(error) = write_event(&host, &resource_id, &message, category).await {
                tracing::warn!(resource = %resource_id, %error, %message, "an event was not recorded");
            }
        });
    }
}

/// Writes an event of the server's DB instance. A notification that the instance already has is not repeated.
async fn write_event(
    host: &NodeAgentContext,
    resource_id: &str,
    message: &str,
    category: EventCategory,
) -> Result<(), CatalogError> {
    let Some(name) = instance_name(host, resource_id)? else {
        return Ok(());
    };
    let (id, event) = instance_event(
        UnixMillis::now(),
        &host.config.owner,
        &name,
        message,
        category,
    );
    if category == EventCategory::Notification {
        let is_same =
            |draft: &Event| draft.source_arn == event.source_arn && draft.message == event.message;
        if host
            .catalog
            .view()
            .list::<Event>()?
            .iter()
            .any(|draft| is_same(&draft.record))
        {
            return Ok(());
        }
    }
    host.catalog
        .commit(Txn::new().put(&id, &event))
        .await
        .map(drop)
}

/// The present name of a DB instance or a cluster's member; none if it was deleted.
fn instance_name(
    host: &NodeAgentContext,
    resource_id: &str,
) -> Result<Option<String>, CatalogError> {
    if let Some(assignment) = MemberAssignment::at(&host.catalog, resource_id)? {
        return Ok(Some(assignment.id().to_owned()));
    }
    let clusters = host.catalog.view().list::<Cluster>()?;
    let mut members = clusters
        .into_iter()
        .flat_map(|cluster| cluster.record.members);
    Ok(members.find_map(|(name, member)| (member.resource_id == resource_id).then_some(name)))
}
