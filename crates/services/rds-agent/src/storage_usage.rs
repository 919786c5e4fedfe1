//! Measures a member's storage use, and decides whether clients may still write.
//!
//! Invariant: an engine whose storage is full is already read-only for clients when it starts or is promoted. No write slips in
//! between.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinHandle;

use quorate_engines::{EngineError, ScrubOrRebuildRequest};
use quorate_rds::decide::storage::{DataSizeHistory, StorageAllocation};
use quorate_rds::decide::temp_file_quota::TempFileSpace;
use quorate_rds::model::StorageUsageReport;

use crate::assignment::MemberAssignment;
use crate::disk_reserve_enforcement::disk_of;
use crate::member_state::LocalMember;

/// The pause between storage measurements, as a multiple N of the time that one takes. Measuring thus uses at most 1/N of a core.
const REST: u32 = 50;
/// The assumed maximum rate at which a database fills its storage. It determines how soon free storage is measured again.
const FILLED_BYTES_A_SECOND: u64 = 1 << 30;
const REST_MAX: Duration = Duration::from_secs(20);
/// The extra pause between measurements on a node with many members, while its disk shows little growth.
const CROWDED_REST: Duration = Duration::from_secs(100);
/// The parameter that makes PostgreSQL's transactions read-only unless they ask to write.
const READS_ONLY: &str = "default_transaction_read_only";

/// The shortest time in which `free_bytes` could be filled, capped at the longest pause between two storage measurements.
pub(crate) fn time_to_fill(free_bytes: u64) -> Duration {
    Duration::from_millis(free_bytes / (FILLED_BYTES_A_SECOND / 1_000)).min(REST_MAX)
}

/// One measurement of a member's storage use.
#[derive(Debug)]
struct StorageMeasurement {
    table_bytes: Result<u64, EngineError>,
    /// The size of the engine's log; none while no server runs.
    log_bytes: Option<Result<u64, EngineError>>,
    took: Duration,
}

/// Tracks the storage that a node's copy of a DB instance uses, and whether that storage is full.
#[derive(Debug, Default)]
pub(crate) struct StorageUsageMonitor {
    measuring: Option<JoinHandle<StorageMeasurement>>,
    rests_until: Option<Instant>,
    /// The disk's peak free space since the last measurement. The next field is how far free space has fallen from that peak.
    disk_free_bytes_max: u64,
    disk_filled_bytes: u64,
    table_bytes: Option<u64>,
    log_bytes: Option<u64>,
    /// The last measured size that counts against the instance's allocated storage.
    bytes: Option<u64>,
    free_bytes: Option<u64>,
    grown_bytes: u64,
    last_hour: DataSizeHistory,
    /// Whether the instance's allocated storage is full, so that clients should be read-only.
    is_used_up: bool,
    /// Whether only the reserve is left of the node's disk space. That makes clients read-only, as full allocated storage does.
    pub(crate) is_disk_full: bool,
    pub(crate) temporary_space: watch::Sender<TempFileSpace>,
    /// When binary logs were last compared with the free storage, and whether users were told of a removal.
    pub(crate) logs_checked_at: Option<Instant>,
    pub(crate) has_reported_purge: bool,
    /// When clients were last made read-only for lack of storage, by the PostgreSQL server's clock.
    pub(crate) read_only_at: Option<String>,
}

impl Drop for StorageUsageMonitor {
    fn drop(&mut self) {
        if let Some(measuring) = &self.measuring {
            measuring.abort();
        }
    }
}

impl StorageUsageMonitor {
    /// Whether so much storage is free that it cannot fill up between two polls of an idle member.
    pub(crate) fn has_ample_space(&self) -> bool {
        self.free_bytes > Some(6 * FILLED_BYTES_A_SECOND)
    }

    /// Whether clients should be read-only, because the allocated storage or the disk is full.
    pub(crate) fn reads_only(&self) -> bool {
        self.is_used_up || self.is_disk_full
    }

    /// Adds the PostgreSQL parameter that makes clients read-only, if the storage or the disk is full.
    pub(crate) fn restrict(&self, parameters: &mut BTreeMap<String, String>) {
        if self.reads_only() {
            parameters.insert(READS_ONLY.to_owned(), String::from("on"));
        }
    }

    fn take(&mut self, measured: StorageMeasurement) {
        let now = Instant::now();
        self.disk_free_bytes_max = 0;
        let rest = time_to_fill(self.free_bytes.unwrap_or_default());
        self.rests_until = Some(now + rest.max(measured.took * REST));
        match measured.log_bytes {
            Some(Ok(bytes)) => self.log_bytes = Some(bytes),
            Some(Err(error)) => tracing::warn!(%error, "a member's logs cannot be measured"),
            None => {}
        }
        match measured.table_bytes {
            Ok(bytes) => {
                self.grown_bytes = self.last_hour.take(now, bytes);
                self.table_bytes = Some(bytes);
            }
            Err(error) => tracing::warn!(%error, "a member's data cannot be measured"),
        }
    }

    fn compare(&mut self, assignment: &MemberAssignment, gib_bytes: u64) {
        let instance = assignment.instance();
        let allocation = StorageAllocation::of(instance, gib_bytes);
        let log_bytes = self.log_bytes.filter(|_| instance.storage.counts_logs);
        self.bytes = self
            .table_bytes
            .map(|bytes| bytes + log_bytes.unwrap_or_default());
        let used_bytes = self.bytes.filter(|_| instance.storage.is_limit);
        self.temporary_space.send_replace(TempFileSpace::beside(
            allocation,
            used_bytes.unwrap_or_default(),
        ));
        self.free_bytes = self.bytes.map(|bytes| allocation.free_bytes(bytes));
        let was = self.is_used_up;
        self.is_used_up = instance.storage.is_limit
            && self
                .bytes
                .is_some_and(|bytes| allocation.is_used_up(bytes, was));
        if self.is_used_up != was {
            let bytes = self.bytes;
            let gib = allocation.gib;
            tracing::info!(instance = %assignment.id(), bytes, gib, used_up = !was, "storage");
        }
    }
}

impl LocalMember {
    /// Compares the data's last measured size with the allocated storage, and starts a new measurement when one is due.
    pub(crate) async fn watch_data(&mut self, assignment: &MemberAssignment) {
        let is_measured = self
            .data
            .measuring
            .as_ref()
            .is_some_and(JoinHandle::is_finished);
        if is_measured {
            self.take_measured().await;
        }
        let may_rest_longer = self.host.lease.polling().is_crowded()
            && self.data.has_ample_space()
            && self.data.free_bytes > Some(4 * self.data.disk_filled_bytes);
        let extra = if may_rest_longer {
            CROWDED_REST
        } else {
            Duration::ZERO
        };
        let rests = self
            .data
            .rests_until
            .is_some_and(|until| Instant::now() < until + extra);
        if self.data.measuring.is_none() && !rests {
            self.data.measuring = Some(self.measure(assignment));
        }
        self.compare_data(assignment);
    }

    /// As `watch_data`, but waits for the first measurement, which decides whether the engine starts read-only.
    pub(crate) async fn await_first_measurement(&mut self, assignment: &MemberAssignment) {
        if self.data.bytes.is_none() {
            if self.data.measuring.is_none() {
                self.data.measuring = Some(self.measure(assignment));
            }
            self.take_measured().await;
        }
        self.compare_data(assignment);
    }

    fn compare_data(&mut self, assignment: &MemberAssignment) {
        self.data
            .compare(assignment, self.host.config.storage_gib_bytes);
        let was = self.data.is_disk_full;
        let disk = disk_of(self.paths.root());
        self.data.is_disk_full = disk.is_some_and(|disk| disk.stops_writes(was));
        let free_bytes = disk.map_or(0, |disk| disk.free_bytes);
        self.data.disk_free_bytes_max = self.data.disk_free_bytes_max.max(free_bytes);
        self.data.disk_filled_bytes = self.data.disk_free_bytes_max - free_bytes;
    }

    async fn take_measured(&mut self) {
        if let Some(measuring) = self.data.measuring.take() {
            let measured = measuring.await.expect("measuring does not panic");
            self.data.take(measured);
        }
    }

    fn measure(&self, assignment: &MemberAssignment) -> JoinHandle<StorageMeasurement> {
        let engine = assignment.engine();
        let paths = self.paths.clone();
        let account = self.host.account.clone();
        let running = self
            .engine
            .as_ref()
            .map(|engine| (engine.server.clone(), engine.leads));
        tokio::spawn(async move {
            let held = match running {
                Some((server, true)) => Some(server.log_bytes_held_by_users().await),
                Some((_, false)) => Some(Ok(0)),
                None => None,
            };
            let measuring = tokio::task::spawn_blocking(move || {
                let began = Instant::now();
                StorageMeasurement {
                    table_bytes: engine.data_bytes(&paths, &account),
                    log_bytes: held.map(|held| Ok(held? + paths.log_file_bytes()?)),
                    took: began.elapsed(),
                }
            });
            measuring.await.expect("measuring does not panic")
        })
    }

    /// The storage usage for this member's status report.
    pub(crate) fn data_report(&self) -> StorageUsageReport {
        let primary = self.engine.as_ref().filter(|engine| engine.leads);
        StorageUsageReport {
            bytes: self.data.bytes,
            log_bytes: self.data.log_bytes,
            free_bytes: self.data.free_bytes,
            grown_bytes: self.data.grown_bytes,
            reads_only: primary.map_or(self.data.reads_only(), |engine| engine.reads_only),
            is_damaged: self.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild),
            has_bad_pages: self
                .last_scrub()
                .is_some_and(|it| !it.report.bad.is_empty()),
        }
    }
}
