//! Counts of active sessions over time. These types are also format 1 of the stored Performance Insights history.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The Performance Insights dimensions of one sampled database session, such as its wait event and its user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionDimensions {
    pub(crate) wait: String,
    /// The id of the text of the session's SQL statement.
    pub(crate) statement: u64,
    pub(crate) user: String,
    pub(crate) host: String,
    pub(crate) database: String,
    pub(crate) application: String,
    pub(crate) session_type: String,
    /// The item's key, for Contributor Insights. Its only other dimension is the gateway, stored in `host`.
    pub(crate) item_key: Vec<String>,
}

impl SessionDimensions {
    pub(crate) fn id(&self) -> u64 {
        xxh3_64(&postcard::to_vec(self).expect("it is plain data"))
    }
}

/// The session samples of one second, or of one period of a query.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PeriodSamples {
    pub(crate) samples: u64,
    /// The fewest and the most active sessions in any one sample of this period; none for a single second.
    pub(crate) extremes: Option<[u64; 2]>,
    /// Session counts by the id of their combination of dimensions, summed over the samples.
    pub(crate) counts: BTreeMap<u64, u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoadTimeSeries {
    /// The session counts of each time slot, keyed by the slot's first second.
    pub(crate) slots: BTreeMap<u64, PeriodSamples>,
    pub(crate) keys: BTreeMap<u64, SessionDimensions>,
    pub(crate) texts: BTreeMap<u64, String>,
}

/// The time range and period length of a query. Periods are counted from the range's start.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct QueryTimeRange {
    pub(crate) seconds: Range<u64>,
    pub(crate) period_s: u64,
}

impl PeriodSamples {
    fn widen(&mut self, [least, most]: [u64; 2]) {
        self.extremes = Some(self.extremes.map_or([least, most], |[low, high]| {
            [low.min(least), high.max(most)]
        }));
    }
}

impl QueryTimeRange {
    /// A span that covers the whole range as a single period.
    pub(crate) fn whole(seconds: Range<u64>) -> QueryTimeRange {
        QueryTimeRange {
            period_s: seconds.end - seconds.start,
            seconds,
        }
    }
}

/// The most characters of a statement in lists. As at AWS, only `GetDimensionKeyDetails` returns more.
const LISTED_CHARS_MAX: usize = 500;

impl LoadTimeSeries {
    pub(crate) fn add_sample(
        &mut self,
        at_s: u64,
        sessions: impl IntoIterator<Item = (SessionDimensions, String)>,
    ) {
        let mut slot = PeriodSamples {
            samples: 1,
            ..PeriodSamples::default()
        };
        for (key, text) in sessions {
            let id = key.id();
            *slot.counts.entry(id).or_default() += 1;
            self.texts.insert(key.statement, text);
            self.keys.insert(id, key);
        }
        self.slots.insert(at_s, slot);
    }

    /// Merges in another zone's copy of the same session samples. The higher count wins, so merging is commutative and idempotent.
    pub(crate) fn merge(&mut self, other: LoadTimeSeries) {
        for (at_s, slot) in other.slots {
            let own = self.slots.entry(at_s).or_default();
            own.samples = own.samples.max(slot.samples);
            slot.extremes.into_iter().for_each(|both| own.widen(both));
            for (id, count) in slot.counts {
                let kept = own.counts.entry(id).or_default();
                *kept = count.max(*kept);
            }
        }
        self.keys.extend(other.keys);
        self.texts.extend(other.texts);
    }

    /// Aggregates the per-second samples of `stored` into this load's periods.
    pub(crate) fn add_periods(&mut self, stored: &LoadTimeSeries, span: &QueryTimeRange) {
        for (at_s, slot) in stored.slots.range(span.seconds.clone()) {
            let period = self
                .slots
                .entry(at_s - (at_s - span.seconds.start) % span.period_s.max(1))
                .or_default();
            period.samples += slot.samples;
            period.widen([slot.counts.values().sum(); 2]);
            for (id, count) in &slot.counts {
                *period.counts.entry(*id).or_default() += count;
                let key = self
                    .keys
                    .entry(*id)
                    .or_insert_with(|| stored.keys[id].clone());
                if let Some(text) = stored.texts.get(&key.statement) {
                    self.texts
                        .entry(key.statement)
                        .or_insert_with(|| text.chars().take(LISTED_CHARS_MAX).collect());
                }
            }
        }
    }

    pub(crate) fn samples(&self) -> u64 {
        self.slots.values().map(|slot| slot.samples).sum()
    }

    /// A digest of the samples and counts. The digests of disjoint parts add up to that of the whole.
    pub(crate) fn digest(&self) -> u64 {
        self.slots
            .iter()
            .flat_map(|(at_s, slot)| {
                let ids = slot
                    .counts
                    .keys()
                    .copied()
                    .chain((slot.samples > 0).then_some(0));
                ids.map(|id| xxh3_64([*at_s, id].map(u64::to_le_bytes).as_flattened()))
            })
            .fold(0, u64::wrapping_add)
    }
}
