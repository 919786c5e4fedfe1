//! The data points of CloudWatch metrics, and how replicas of them are merged.
//!
//! Invariant: the process that records a data point only adds samples to it, and always sends all of them. So the copy with more
//! samples is the newer one, and copies can be merged in any order, any number of times.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{MetricIdentity, SampleSummary};

/// Identifies a metric's data point by its period, and by the process that recorded its samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PeriodAndWriterKey {
    /// The start of the period, in Unix seconds.
    pub at_s: u64,
    /// The id of the metrics recorder that wrote the data point.
    pub writer: u32,
}

/// The points of one metric.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MetricDataPoints {
    /// The CloudWatch unit, as in `Percent`.
    pub unit: String,
    /// The data points, oldest first.
    pub points: BTreeMap<PeriodAndWriterKey, SampleSummary>,
}

/// The points of some metrics.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MetricBatch(pub BTreeMap<MetricIdentity, MetricDataPoints>);

impl MetricDataPoints {
    /// A series of one point.
    #[must_use]
    pub fn of(unit: &str, slot: PeriodAndWriterKey, summary: SampleSummary) -> MetricDataPoints {
        MetricDataPoints {
            unit: unit.to_owned(),
            points: [(slot, summary)].into(),
        }
    }

    /// The time of the newest point.
    #[must_use]
    pub fn newest_s(&self) -> u64 {
        self.points.keys().next_back().map_or(0, |slot| slot.at_s)
    }

    /// A copy of the series with only the data points of its newest period.
    #[must_use]
    pub fn newest(&self) -> MetricDataPoints {
        let points = self.points.range(
            PeriodAndWriterKey {
                at_s: self.newest_s(),
                writer: 0,
            }..,
        );
        MetricDataPoints {
            unit: self.unit.clone(),
            points: points
                .map(|(slot, summary)| (*slot, summary.clone()))
                .collect(),
        }
    }

    /// Merges another replica's copy of this series. The unit of the newest point wins.
    pub fn merge(&mut self, other: MetricDataPoints) {
        if (other.newest_s(), &other.unit) > (self.newest_s(), &self.unit) {
            self.unit = other.unit;
        }
        for (slot, theirs) in other.points {
            let own = self.points.entry(slot).or_default();
            if (theirs.count, theirs.sum) > (own.count, own.sum) {
                *own = theirs;
            }
        }
    }
}

impl MetricBatch {
    /// Merges a copy of one series.
    pub fn put(&mut self, metric: MetricIdentity, series: MetricDataPoints) {
        self.0.entry(metric).or_default().merge(series);
    }

    /// Merges another batch of metrics into this one, series by series.
    pub fn merge(&mut self, other: MetricBatch) {
        other
            .0
            .into_iter()
            .for_each(|(metric, series)| self.put(metric, series));
    }
}
