//! The samples of one period: enough for every statistic, and for percentiles to within 1 %.

use serde::{Deserialize, Serialize};

/// Histogram bins for each power of two.
const BINS_PER_DOUBLING: f64 = 36.0;

/// Summary statistics of a set of samples.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SampleSummary {
    /// The number of samples.
    pub count: f64,
    /// The sum of the samples.
    pub sum: f64,
    /// The smallest sample.
    pub min: f64,
    /// The largest sample.
    pub max: f64,
    /// A histogram with logarithmic bins, in order. Empty while all samples are equal, or if only their totals are known.
    bins: Vec<(i16, f64)>,
}

impl SampleSummary {
    /// `count` samples of one value.
    #[must_use]
    pub fn of(value: f64, count: f64) -> SampleSummary {
        SampleSummary::of_totals(count, value * count, value, value)
    }

    /// Summarizes samples of which only the count, sum, minimum and maximum are known.
    #[must_use]
    pub fn of_totals(count: f64, sum: f64, min: f64, max: f64) -> SampleSummary {
        SampleSummary {
            count,
            sum,
            min,
            max,
            bins: Vec::new(),
        }
    }

    /// Adds other samples.
    pub fn add(&mut self, other: &SampleSummary) {
        if self.count == 0.0 {
            return self.clone_from(other);
        }
        let min = self.min.min(other.min);
        let max = self.max.max(other.max);
        if !self.has_distribution() || !other.has_distribution() {
            self.bins.clear();
        } else if min < max {
            self.bins.extend(self.only_bin());
            for (bin, count) in other.bins.iter().copied().chain(other.only_bin()) {
                match self.bins.binary_search_by_key(&bin, |held| held.0) {
                    Ok(at) => self.bins[at].1 += count,
                    Err(at) => self.bins.insert(at, (bin, count)),
                }
            }
        }
        (self.min, self.max) = (min, max);
        self.count += other.count;
        self.sum += other.sum;
    }

    /// The value below which this percentage of the samples lies. As at AWS, there is none for totals and for negative samples.
    #[must_use]
    pub fn percentile(&self, percent: f64) -> Option<f64> {
        let rank = self.count * percent / 100.0;
        let mut below = 0.0;
        let found = self.bins.iter().find(|(_, count)| {
            below += count;
            below >= rank
        });
        let value = match found {
            Some((i16::MIN, _)) => 0.0,
            Some((bin, _)) if percent < 100.0 => (f64::from(*bin) / BINS_PER_DOUBLING).exp2(),
            _ => self.max,
        };
        self.has_distribution()
            .then(|| value.max(self.min).min(self.max))
    }

    fn has_distribution(&self) -> bool {
        self.min >= 0.0 && (self.min == self.max || !self.bins.is_empty())
    }

    fn only_bin(&self) -> Option<(i16, f64)> {
        self.bins.is_empty().then(|| {
            (
                (self.min.log2() * BINS_PER_DOUBLING).round() as i16,
                self.count,
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_within_one_percent_however_the_samples_were_grouped() {
        let mut parts = vec![SampleSummary::default(); 7];
        for value in 0..=1_000 {
            parts[value % 7].add(&SampleSummary::of(value as f64, 2.0));
        }
        let mut all = SampleSummary::default();
        parts.iter().for_each(|part| all.add(part));
        assert_eq!(
            (all.count, all.sum, all.min, all.max),
            (2_002.0, 1_001_000.0, 0.0, 1_000.0)
        );
        for percent in [0.0, 10.0, 50.0, 99.0, 100.0] {
            assert!((all.percentile(percent).unwrap() - percent * 10.0).abs() <= percent / 10.0);
        }
        all.add(&SampleSummary::of_totals(2.0, 3.0, 1.0, 2.0));
        all.add(&SampleSummary::of(5.0, 1.0));
        assert_eq!(all.percentile(50.0), None);
    }
}
