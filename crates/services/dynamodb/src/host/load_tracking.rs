//! Tracks a replica's request load, and its distribution over hash positions.
//!
//! Owns the counts, their decay, and where a partition would be cut so that each side has half of its load. A request costs two
//! additions; a sample of requests also stores its hash position in a ring buffer. Strong reads and writes count where the
//! partition is led, eventual reads where they are answered.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::model::HashRange;

/// The length of one measurement window for a partition's request load.
const WINDOW: Duration = Duration::from_secs(1);
/// The number of consecutive overloaded windows after which a partition counts as hot.
const LASTING_WINDOWS: u32 = 4;
/// The number of sampled hash positions.
const SAMPLES: usize = 512;
/// One request's hash position is sampled per this many half capacity units of load.
const SAMPLE_EVERY: u64 = 8;
/// The fewest samples needed to choose a split point.
const SAMPLES_MIN: usize = 48;
/// A hot partition is split only if the less loaded half gets at least this percentage of the load. Less would not relieve the
/// other half.
const SIDE_PERCENT_MIN: usize = 25;

/// The request rates above which a partition is split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSplitThresholds {
    /// The read capacity units per second above which a partition is split.
    pub reads: u64,
    /// Write units a second.
    pub writes: u64,
}

impl PartitionSplitThresholds {
    /// Whether a partition is overloaded. As at AWS, the used fractions of the read limit and of the write limit are added.
    fn are_exceeded(self, reads: u64, writes: u64) -> bool {
        let reads = u128::from(reads);
        let writes = u128::from(writes);
        let limits = (
            u128::from(self.reads.max(1)),
            u128::from(self.writes.max(1)),
        );
        reads * limits.1 + writes * limits.0 > limits.0 * limits.1
    }
}

/// Read and write capacity units per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReplicaLoadRates {
    pub(crate) reads: u64,
    pub(crate) writes: u64,
}

pub(crate) struct PartitionHeatTracker {
    /// Reads, in half capacity units: an eventually consistent read of up to 4 KB counts as one.
    half_reads: AtomicU64,
    writes: AtomicU64,
    /// The total read and write load in half capacity units, which decides when a request's hash position is sampled.
    weight: AtomicU64,
    samples: Box<[AtomicU64; SAMPLES]>,
    sampled: AtomicU64,
    windows: Mutex<LoadWindows>,
}

/// The load statistics of the past windows.
struct LoadWindows {
    began: Instant,
    half_reads: u64,
    writes: u64,
    rates: ReplicaLoadRates,
    hot: u32,
}

impl PartitionHeatTracker {
    pub(crate) fn new(now: Instant) -> PartitionHeatTracker {
        PartitionHeatTracker {
            half_reads: AtomicU64::new(0),
            writes: AtomicU64::new(0),
            weight: AtomicU64::new(0),
            samples: Box::new([const { AtomicU64::new(0) }; SAMPLES]),
            sampled: AtomicU64::new(0),
            windows: Mutex::new(LoadWindows {
                began: now,
                half_reads: 0,
                writes: 0,
                rates: ReplicaLoadRates::default(),
                hot: 0,
            }),
        }
    }

    /// Counts a read of this size. `position` is called only if the request is sampled.
    pub(crate) fn note_read(
        &self,
        bytes: u64,
        strong: bool,
        position: impl FnOnce() -> Option<u64>,
    ) {
        let units = bytes.div_ceil(4_096).max(1);
        let halves = if strong { 2 * units } else { units };
        self.half_reads.fetch_add(halves, Ordering::Relaxed);
        self.sample(halves, position);
    }

    /// Counts a write of this size in the replica's load. `position` is called only if the request is sampled.
    pub(crate) fn note_write(&self, bytes: u64, position: impl FnOnce() -> Option<u64>) {
        let units = bytes.div_ceil(1_024).max(1);
        self.writes.fetch_add(units, Ordering::Relaxed);
        // Weigh a write unit as three read units (six half units), since a partition serves three times as many reads as writes.
        self.sample(6 * units, position);
    }

    fn sample(&self, halves: u64, position: impl FnOnce() -> Option<u64>) {
        let before = self.weight.fetch_add(halves, Ordering::Relaxed);
        if before / SAMPLE_EVERY == (before + halves) / SAMPLE_EVERY {
            return;
        }
        let Some(position) = position() else { return };
        let at = self.sampled.fetch_add(1, Ordering::Relaxed);
        let slot = usize::try_from(at % SAMPLES as u64).unwrap_or(0);
        self.samples[slot].store(position, Ordering::Relaxed);
    }

    /// Closes the measurement window if it has elapsed, and updates the rates.
    pub(crate) fn poll(&self, now: Instant, limits: PartitionSplitThresholds) {
        let mut windows = self.windows.lock().expect("no holder panics");
        let elapsed = now.saturating_duration_since(windows.began);
        if elapsed < WINDOW {
            return;
        }
        let half_reads = self.half_reads.load(Ordering::Relaxed);
        let writes = self.writes.load(Ordering::Relaxed);
        let ms = u64::try_from(elapsed.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        let per_s = |count: u64| count.saturating_mul(1_000) / ms;
        let reads_now = per_s((half_reads - windows.half_reads).div_ceil(2));
        let writes_now = per_s(writes - windows.writes);
        windows.hot = if limits.are_exceeded(reads_now, writes_now) {
            windows.hot.saturating_add(1)
        } else {
            0
        };
        // Exponential decay: the previous rate counts half, so a load that ends is forgotten in a few seconds.
        windows.rates = ReplicaLoadRates {
            reads: (windows.rates.reads + reads_now) / 2,
            writes: (windows.rates.writes + writes_now) / 2,
        };
        (windows.began, windows.half_reads, windows.writes) = (now, half_reads, writes);
    }

    /// The replica's read and write capacity units per second, over the last few seconds.
    pub(crate) fn rates(&self) -> ReplicaLoadRates {
        self.windows.lock().expect("no holder panics").rates
    }

    /// Whether the load has been above the limits for some seconds.
    pub(crate) fn is_hot(&self) -> bool {
        let windows = self.windows.lock().expect("no holder panics");
        windows.hot >= LASTING_WINDOWS
    }

    /// Resets the load statistics, which no longer apply after a split.
    pub(crate) fn reset(&self) {
        self.windows.lock().expect("no holder panics").hot = 0;
        self.sampled.store(0, Ordering::Relaxed);
    }

    /// The sampled hash positions of recent requests.
    pub(crate) fn positions(&self) -> Vec<u64> {
        let known = usize::try_from(self.sampled.load(Ordering::Relaxed)).unwrap_or(SAMPLES);
        let slots = self.samples.iter().take(known.min(SAMPLES));
        slots.map(|slot| slot.load(Ordering::Relaxed)).collect()
    }
}

/// The point at which to split a hot partition, according to the sampled hash positions of its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HotSplitPoint {
    /// There are too few sampled requests to choose a split point.
    Unknown,
    /// Nearly all requests go to one position, and an item collection cannot be split.
    Useless,
    /// Splitting at this hash position gives each half about half of the load.
    At(u64),
}

/// Chooses the hash position at which to split a hot partition, so that each half gets about half of the sampled requests.
pub(crate) fn decide_cut(positions: Vec<u64>, range: HashRange) -> HotSplitPoint {
    let mut positions = positions;
    positions.retain(|position| range.contains(*position));
    positions.sort_unstable();
    if positions.len() < SAMPLES_MIN {
        return HotSplitPoint::Unknown;
    }
    let edges = (1..positions.len()).filter(|at| positions[at - 1] < positions[*at]);
    let cooler = |at: &usize| (*at).min(positions.len() - at);
    match edges.max_by_key(cooler) {
        Some(at) if cooler(&at) * 100 >= positions.len() * SIDE_PERCENT_MIN => {
            HotSplitPoint::At(positions[at])
        }
        _ => HotSplitPoint::Useless,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: PartitionSplitThresholds = PartitionSplitThresholds {
        reads: 300,
        writes: 100,
    };

    #[test]
    fn shares_of_both_limits_add_up() {
        let cases = [
            (300, 0, false),
            (301, 0, true),
            (0, 101, true),
            (150, 50, false),
            (151, 50, true),
            (u64::MAX, u64::MAX, true),
        ];
        for (reads, writes, passed) in cases {
            assert_eq!(
                LIMITS.are_exceeded(reads, writes),
                passed,
                "{reads} {writes}"
            );
        }
    }

    #[test]
    fn a_load_is_hot_when_it_lasts_and_is_forgotten_when_it_ends() {
        let start = Instant::now();
        let heat = PartitionHeatTracker::new(start);
        let mut at = 0;
        let mut second = |writes: u64| {
            for n in 0..writes {
                heat.note_write(1, || Some(n));
            }
            at += 1;
            heat.poll(start + Duration::from_secs(at), LIMITS);
            heat.is_hot()
        };
        assert!(!second(200) && !second(200) && !second(200) && second(200));
        assert!(second(200));
        assert!(!second(50), "one quiet second");
        assert!(!second(200) && !second(200) && !second(200) && second(200));
        heat.reset();
        assert!(!heat.is_hot() && heat.positions().is_empty());
        for _ in 0..8 {
            second(0);
        }
        assert_eq!(heat.rates(), ReplicaLoadRates::default());
    }

    #[test]
    fn reads_count_in_units() {
        let start = Instant::now();
        let heat = PartitionHeatTracker::new(start);
        heat.note_read(0, false, || None);
        heat.note_read(4_097, false, || None);
        heat.note_read(100, true, || None);
        heat.note_read(9_000, true, || None);
        heat.poll(start + WINDOW, LIMITS);
        // The reads add up to 0.5 + 1 + 1 + 3 units. The smoothed rate after one second is half of that.
        assert_eq!(heat.rates().reads, 3);
    }

    #[test]
    fn a_cut_halves_the_load_and_not_the_range() {
        let even: Vec<u64> = (0..100).map(|n| n * 10).collect();
        let cold_tail = (0..90).map(|n| 1_000 + n).chain((0..10).map(|n| n << 60));
        // Two hash positions have about a third of the load each, and lower positions have the rest.
        let two = (0..40).chain([500; 30]).chain([900; 30]);
        let one = (0..20).chain([500; 80]);
        let cases = [
            ("even", even.clone(), HashRange::ALL, HotSplitPoint::At(500)),
            (
                "a crowd",
                cold_tail.collect(),
                HashRange::ALL,
                HotSplitPoint::At(1_049),
            ),
            (
                "two heavy ones",
                two.collect(),
                HashRange::ALL,
                HotSplitPoint::At(500),
            ),
            (
                "one heavy one",
                one.collect(),
                HashRange::ALL,
                HotSplitPoint::Useless,
            ),
            (
                "one position",
                vec![7; 100],
                HashRange::ALL,
                HotSplitPoint::Useless,
            ),
            ("few", vec![1, 2, 3], HashRange::ALL, HotSplitPoint::Unknown),
            (
                "those of before a split",
                even,
                HashRange { first: 0, last: 99 },
                HotSplitPoint::Unknown,
            ),
        ];
        for (case, positions, range, cut) in cases {
            assert_eq!(decide_cut(positions, range), cut, "{case}");
        }
    }

    #[test]
    fn the_ring_holds_the_newest() {
        let heat = PartitionHeatTracker::new(Instant::now());
        for n in 0..10 * SAMPLES as u64 {
            heat.note_write(10_000, || Some(n));
        }
        let positions = heat.positions();
        assert_eq!(positions.len(), SAMPLES);
        assert!(positions.iter().all(|p| *p >= 9 * SAMPLES as u64));
    }
}
