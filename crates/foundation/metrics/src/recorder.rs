//! Buffers a process's recent metric samples in memory, until they are stored.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::UnixMillis;

use crate::{
    MetricBatch, MetricDataPoints, MetricIdentity, MetricSubject, PeriodAndWriterKey, SampleSummary,
};

/// Maximum buffered data points. Beyond it, as when the metrics store is unreachable, further samples are dropped.
const SLOTS_MAX: usize = 100_000;
/// The writer id for metric values that several processes may report identically. Sharing one id makes them count once.
const ANY_WRITER: u32 = 0;
/// How long a data point stays in memory after it was opened, even once stored, so that further samples can join it.
const OPEN_FOR_S: u64 = 60;

/// Buffers a process's metric samples until they are written to the metrics store. Cheap to clone.
#[derive(Clone)]
pub struct MetricRecorder {
    minute_s: u64,
    state: Arc<Mutex<MetricRecorderState>>,
}

struct MetricRecorderState {
    /// The id under which this process stores its data points. It changes whenever a point is evicted from memory, so that late
    /// samples do not overwrite the stored point.
    writer: u32,
    slots: BTreeMap<(MetricIdentity, u64), OpenDataPoint>,
}

struct OpenDataPoint {
    unit: &'static str,
    writer: u32,
    opened_s: u64,
    summary: SampleSummary,
    is_stored: bool,
}

fn new_writer() -> u32 {
    rand::random_range(ANY_WRITER + 1..=u32::MAX)
}

impl Default for MetricRecorder {
    fn default() -> MetricRecorder {
        MetricRecorder::new(60)
    }
}

impl MetricRecorder {
    /// Creates a metrics recorder. `minute_s` is the length of a period in seconds: 60, or less in tests.
    #[must_use]
    pub fn new(minute_s: u64) -> MetricRecorder {
        MetricRecorder {
            minute_s,
            state: Arc::new(Mutex::new(MetricRecorderState {
                writer: new_writer(),
                slots: BTreeMap::new(),
            })),
        }
    }

    /// The length of a metrics period in seconds: 60, or less in tests.
    #[must_use]
    pub fn minute_s(&self) -> u64 {
        self.minute_s
    }

    /// The start of the present period, and the time until it ends.
    #[must_use]
    pub fn period(&self) -> (u64, Duration) {
        let now_ms = UnixMillis::now().0;
        let period_ms = self.minute_s * 1_000;
        // The extra millisecond keeps a timer from firing just before the next period.
        (
            now_ms / period_ms * self.minute_s,
            Duration::from_millis(period_ms - now_ms % period_ms + 1),
        )
    }

    /// Records one sample of each metric in `figures` that has a value, under each of these sets of dimensions. A figure is a name,
    /// a unit and a value.
    pub fn sample(
        &self,
        subjects: &[MetricSubject],
        at_s: u64,
        figures: &[(&str, &'static str, Option<f64>)],
    ) {
        for (name, unit, value) in figures {
            let Some(value) = value.filter(|value| value.is_finite()) else {
                continue;
            };
            for subject in subjects {
                self.add(
                    subject.metric(name),
                    unit,
                    at_s,
                    &SampleSummary::of(value, 1.0),
                );
            }
        }
    }

    /// Adds samples to the period that starts at `at_s`. False if the recorder is full.
    pub fn add(
        &self,
        metric: MetricIdentity,
        unit: &'static str,
        at_s: u64,
        samples: &SampleSummary,
    ) -> bool {
        self.change((metric, at_s), unit, |open| open.summary.add(samples))
    }

    /// Sets a value that several processes may report for the same period. Their reports count as one sample.
    pub fn set(
        &self,
        metric: MetricIdentity,
        unit: &'static str,
        at_s: u64,
        samples: SampleSummary,
    ) {
        self.change((metric, at_s), unit, |open| {
            (open.writer, open.summary) = (ANY_WRITER, samples)
        });
    }

    fn change(
        &self,
        key: (MetricIdentity, u64),
        unit: &'static str,
        change: impl FnOnce(&mut OpenDataPoint),
    ) -> bool {
        let mut state = self.state();
        if state.slots.len() >= SLOTS_MAX {
            state.forget(|open| open.is_stored);
        }
        if state.slots.len() >= SLOTS_MAX {
            return false;
        }
        let writer = state.writer;
        let opened_s = UnixMillis::now().seconds();
        let open = state.slots.entry(key).or_insert(OpenDataPoint {
            unit,
            writer,
            opened_s,
            summary: SampleSummary::default(),
            is_stored: false,
        });
        open.is_stored = false;
        change(open);
        true
    }

    /// The data points that have samples which are not yet in the metrics store.
    #[must_use]
    pub fn unstored(&self) -> MetricBatch {
        let mut batch = MetricBatch::default();
        for ((metric, at_s), open) in self
            .state()
            .slots
            .iter()
            .filter(|(_, open)| !open.is_stored)
        {
            batch.put(
                metric.clone(),
                MetricDataPoints::of(
                    open.unit,
                    PeriodAndWriterKey {
                        at_s: *at_s,
                        writer: open.writer,
                    },
                    open.summary.clone(),
                ),
            );
        }
        batch
    }

    /// Records that a batch of data points from [`MetricRecorder::unstored`] was written to the metrics store.
    pub fn note_stored(&self, batch: &MetricBatch, now_s: u64) {
        let mut state = self.state();
        for (metric, series) in &batch.0 {
            for (slot, summary) in &series.points {
                if let Some(open) = state.slots.get_mut(&(metric.clone(), slot.at_s)) {
                    open.is_stored |= open.summary == *summary;
                }
            }
        }
        state.forget(|open| open.is_stored && open.opened_s + OPEN_FOR_S <= now_s);
    }

    fn state(&self) -> MutexGuard<'_, MetricRecorderState> {
        self.state.lock().expect("no holder of the lock panics")
    }
}

impl MetricRecorderState {
    fn forget(&mut self, goes: impl Fn(&OpenDataPoint) -> bool) {
        self.slots.retain(|_, open| !goes(open));
        self.writer = new_writer();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sample_counts_once_whether_batches_repeat_or_come_late() {
        let metric = MetricSubject::new("n").metric("m");
        let one = SampleSummary::of(1.0, 1.0);
        let recorder = MetricRecorder::default();
        let mut sent = Vec::new();
        for now_s in [0, u64::MAX, 0] {
            recorder.add(metric.clone(), "Count", 60, &one);
            let batch = recorder.unstored();
            recorder.add(metric.clone(), "Count", 60, &one);
            recorder.note_stored(&batch, now_s);
            let rest = recorder.unstored();
            recorder.note_stored(&rest, now_s);
            sent.extend([rest.clone(), batch, rest]);
        }
        assert_eq!(recorder.unstored(), MetricBatch::default());
        let mut all = MetricBatch::default();
        sent.into_iter().for_each(|batch| all.merge(batch));
        assert_eq!(
            all.0[&metric]
                .points
                .values()
                .map(|point| point.sum)
                .sum::<f64>(),
            6.0
        );
    }
}
