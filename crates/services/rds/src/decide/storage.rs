//! Decides when an instance's storage counts as full, and when storage autoscaling grows it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;

use crate::model::{
    DesiredInstanceState, Instance, InstanceStatus, StorageLimitState, StorageUsageReport,
};

/// The minimum step of storage autoscaling, in gibibytes.
const GROWTH_GIB_MIN: u32 = 10;
/// The minimum storage increase, as a percentage of the current size.
const GROWTH_PERCENT_MIN: u32 = 10;
/// The number of hours over which the last hour's growth is extrapolated.
const PREDICTED_HOURS: u64 = 7;
const HOUR: Duration = Duration::from_secs(3_600);
/// The interval between the samples of data size that are kept for the last hour.
const FIGURE_EVERY: Duration = Duration::from_secs(60);

/// The percentage of free storage at which an instance's low-storage state begins. The next constant is that at which it ends.
const LOW_PERCENT: u64 = 10;
const AMPLE_PERCENT: u64 = 12;

/// An instance's allocated storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageAllocation {
    /// The instance's `AllocatedStorage`, in GiB.
    pub gib: u32,
    /// The bytes that count as one GiB of `AllocatedStorage`. A smaller value lets a test fill an instance.
    pub gib_bytes: u64,
}

impl StorageAllocation {
    /// The allocated storage that an instance's settings give it.
    #[must_use]
    pub fn of(instance: &Instance, gib_bytes: u64) -> StorageAllocation {
        let gib = instance.settings.allocated_storage_gib;
        StorageAllocation { gib, gib_bytes }
    }

    fn bytes(self) -> u64 {
        u64::from(self.gib) * self.gib_bytes
    }

    /// The free bytes, given the data's size.
    #[must_use]
    pub fn free_bytes(self, data_bytes: u64) -> u64 {
        self.bytes().saturating_sub(data_bytes)
    }

    /// Whether the storage is so full that clients should be read-only. As on AWS, that begins at 200 MiB free, at 1 % from 20,000
    /// MiB allocated, and at 1 GiB from 100 GiB. It ends with twice as much free, so that the freed space is useful.
    #[must_use]
    pub fn is_used_up(self, data_bytes: u64, reads_only: bool) -> bool {
        let least = 200 * (self.gib_bytes / 1_024);
        let reserve = (self.bytes() / 100).clamp(least, self.gib_bytes);
        let needed = if reads_only { 2 * reserve } else { reserve };
        self.free_bytes(data_bytes) <= needed
    }

    fn is_low(self, data_bytes: u64, was_low: bool) -> bool {
        let percent = if was_low { AMPLE_PERCENT } else { LOW_PERCENT };
        self.free_bytes(data_bytes) * 100 <= self.bytes() * percent
    }

    /// The allocated size after growing by `gib`, or by the minimum increase if that is more.
    fn grown_by(self, gib: u32) -> u32 {
        self.gib.saturating_add(gib.max(growth_min(self.gib)))
    }

    /// The allocated size in GiB that leaves more than a tenth free with `data_bytes` of data.
    fn fitting(self, data_bytes: u64) -> u32 {
        let needed = data_bytes * 100 / (100 - AMPLE_PERCENT) / self.gib_bytes + 1;
        u32::try_from(needed).unwrap_or(u32::MAX)
    }
}

/// The least by which storage of this size grows, as AWS has it: a tenth.
#[must_use]
pub fn growth_min(gib: u32) -> u32 {
    gib.saturating_mul(GROWTH_PERCENT_MIN).div_ceil(100)
}

/// The timing rules of storage autoscaling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageAutoscalingTiming {
    /// How long storage must be low before it grows.
    pub after_ms: u64,
    /// The cooldown between a storage increase, automatic or requested, and the next automatic one.
    pub apart_ms: u64,
}

impl Default for StorageAutoscalingTiming {
    /// Storage grows after five minutes of low space, and at most every six hours.
    fn default() -> StorageAutoscalingTiming {
        StorageAutoscalingTiming {
            after_ms: 300_000,
            apart_ms: 21_600_000,
        }
    }
}

/// The next change to an instance's storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StorageStep {
    /// Start enforcing the allocated storage, at this size in GiB. The size is above the requested one if the instance already
    /// holds more.
    Limit(u32),
    /// Start counting logs against the allocated storage, at this size in GiB. The size is raised if the logs would otherwise stop
    /// the instance's writes.
    CountLogs(u32),
    /// Record that the instance's free storage has become low.
    Low,
    /// Free storage is no longer low.
    Ample,
    /// Autoscale the storage to this size.
    Grow(u32),
    /// Storage autoscaling is due but not possible, for this reason.
    Refuse(String),
}

/// Decides the next storage change, from the usage that the primary's agent reports.
#[must_use]
pub fn decide_storage(
    instance: &Instance,
    data: StorageUsageReport,
    gib_bytes: u64,
    rules: StorageAutoscalingTiming,
    now: UnixMillis,
) -> Option<StorageStep> {
    let is_up = matches!(
        instance.status,
        InstanceStatus::Available | InstanceStatus::StorageFull
    ) && instance.desired == DesiredInstanceState::Running
        && instance.topology.is_serving();
    let data_bytes = data.bytes.filter(|_| is_up)?;
    let storage = &instance.storage;
    let allocation = StorageAllocation::of(instance, gib_bytes);
    if !storage.is_limit {
        let size = if allocation.is_used_up(data_bytes, true) {
            allocation.fitting(data_bytes).max(allocation.grown_by(0))
        } else {
            allocation.gib
        };
        return Some(StorageStep::Limit(size));
    }
    if let Some(log_bytes) = data.log_bytes.filter(|_| !storage.counts_logs) {
        let all_bytes = data_bytes + log_bytes;
        let size = if allocation.is_used_up(all_bytes, false)
            && !allocation.is_used_up(data_bytes, false)
        {
            allocation.fitting(all_bytes).max(allocation.grown_by(0))
        } else {
            allocation.gib
        };
        return Some(StorageStep::CountLogs(size));
    }
    match (
        storage.low_since,
        allocation.is_low(data_bytes, storage.low_since.is_some()),
    ) {
        (None, true) => Some(StorageStep::Low),
        (Some(_), false) => Some(StorageStep::Ample),
        (Some(since), true) if now.millis_since(since) >= rules.after_ms => {
            let most = instance.settings.max_allocated_storage_gib?;
            let step = decide_growth(allocation, most, data, storage, rules, now);
            let is_news = !matches!(&step, StorageStep::Refuse(why) if storage.growth_refused.as_ref() == Some(why));
            is_news.then_some(step)
        }
        _ => None,
    }
}

/// Decides the new size when low storage autoscales. As at AWS, it does not grow if the minimum step would reach the maximum
/// threshold. It grows to the threshold if the following step would reach it.
fn decide_growth(
    allocation: StorageAllocation,
    most: u32,
    data: StorageUsageReport,
    storage: &StorageLimitState,
    rules: StorageAutoscalingTiming,
    now: UnixMillis,
) -> StorageStep {
    if storage
        .grown_at
        .is_some_and(|at| now.millis_since(at) < rules.apart_ms)
    {
        let why = "Storage autoscaling is unable to scale the storage for the reason: the storage was modified a short time ago.";
        return StorageStep::Refuse(why.to_owned());
    }
    let least = allocation.grown_by(GROWTH_GIB_MIN);
    if least >= most {
        let why = "Storage autoscaling has triggered a pending scale storage task that will reach or exceed the maximum storage \
                   threshold. Increase the maximum storage threshold.";
        return StorageStep::Refuse(why.to_owned());
    }
    let by_then = data.bytes.unwrap_or_default() + data.grown_bytes * PREDICTED_HOURS;
    let needed = by_then.div_ceil(allocation.gib_bytes);
    let grown = StorageAllocation {
        gib: least.max(u32::try_from(needed).unwrap_or(u32::MAX)),
        ..allocation
    };
    let is_last = grown.grown_by(GROWTH_GIB_MIN) >= most;
    StorageStep::Grow(if is_last { most } else { grown.gib })
}

/// Samples of the data's size over the last hour.
#[derive(Debug, Default)]
pub struct DataSizeHistory {
    figures: VecDeque<(Instant, u64)>,
}

impl DataSizeHistory {
    /// Records a sample of the data's size, and returns the growth over the known part of the last hour.
    pub fn take(&mut self, now: Instant, bytes: u64) -> u64 {
        while self
            .figures
            .front()
            .is_some_and(|(at, _)| now.duration_since(*at) > HOUR)
        {
            self.figures.pop_front();
        }
        let last = self.figures.back();
        if last.is_none_or(|(at, _)| now.duration_since(*at) >= FIGURE_EVERY) {
            self.figures.push_back((now, bytes));
        }
        let first = self.figures.front().map_or(bytes, |(_, first)| *first);
        bytes.saturating_sub(first)
    }
}

#[cfg(test)]
#[path = "storage_tests.rs"]
mod tests;
