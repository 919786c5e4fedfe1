//! One voter's copy of the metric history: a folder with a file for each hour. Every method blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::{fs, io};

use quorate_metrics::{MetricBatch, MetricDataPoints, MetricIdentity};

use crate::history::hour_file::{HourFile, NEWEST, bucket_of};

pub(super) const HOUR_S: u64 = 3_600;
pub(crate) const KEPT_S: u64 = 15 * 24 * HOUR_S;
/// The size limit of the metric history. Beyond it, the oldest hours are deleted early.
const BYTES_MAX: u64 = 1 << 30;
/// The limits of the metric history: the size of one hour's file, and the number of time series. Beyond either, custom metrics are
/// refused.
const HOUR_BYTES_MAX: u64 = 4 << 20;
const SERIES_MAX: usize = 50_000;
/// Maximum data points in one response.
const POINTS_MAX: usize = 500_000;
/// A later format gets another file extension, so that this release leaves its files alone.
const ENDING: &str = ".v1";

pub(super) struct MetricStore {
    folder: PathBuf,
    /// The newest data points of each time series, loaded at first use. Any change of a metrics file must hold this lock.
    newest: Mutex<Option<MetricBatch>>,
}

fn note_newest(newest: &mut MetricBatch, batch: &MetricBatch) {
    for (metric, series) in &batch.0 {
        let own = newest.0.entry(metric.clone()).or_default();
        own.merge(series.newest());
        *own = own.newest();
    }
}

impl MetricStore {
    /// Creates the store without any I/O, so that a node starts without waiting for its metrics.
    pub(super) fn new(folder: PathBuf) -> MetricStore {
        MetricStore {
            folder,
            newest: Mutex::default(),
        }
    }

    fn path(&self, hour: u64) -> PathBuf {
        self.folder.join(format!("{hour}{ENDING}"))
    }

    fn hours(&self) -> io::Result<BTreeSet<u64>> {
        fs::create_dir_all(&self.folder)?;
        let mut hours = BTreeSet::new();
        for entry in fs::read_dir(&self.folder)? {
            hours.extend(
                entry?
                    .file_name()
                    .to_str()
                    .and_then(|name| name.strip_suffix(ENDING)?.parse::<u64>().ok()),
            );
        }
        Ok(hours)
    }

    fn lock(&self) -> MutexGuard<'_, Option<MetricBatch>> {
        self.newest.lock().expect("no holder of the lock panics")
    }

    fn with_newest<T>(
        &self,
        work: impl FnOnce(&mut MetricBatch) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut held = self.lock();
        if held.is_none() {
            let mut newest = MetricBatch::default();
            for hour in self.hours()? {
                note_newest(
                    &mut newest,
                    &HourFile::open(self.path(hour))?
                        .read(|kind| kind == NEWEST)?
                        .0,
                );
            }
            *held = Some(newest);
        }
        work(held.get_or_insert_default())
    }

    /// Stores a batch of metric data points. Returns the custom metrics that were refused for lack of space.
    pub(super) fn write(&self, batch: MetricBatch) -> io::Result<BTreeSet<MetricIdentity>> {
        let mut hours: BTreeMap<u64, MetricBatch> = BTreeMap::new();
        for (metric, series) in batch.0 {
            for (slot, summary) in series.points {
                hours.entry(slot.at_s / HOUR_S).or_default().put(
                    metric.clone(),
                    MetricDataPoints::of(&series.unit, slot, summary),
                );
            }
        }
        self.with_newest(|newest| {
            let mut refused = BTreeSet::new();
            for (hour, mut batch) in hours {
                let file = HourFile::open_or_create(self.path(hour))?;
                batch.0.retain(|metric, _| {
                    let has_space = file.bytes() < HOUR_BYTES_MAX
                        && (newest.0.len() < SERIES_MAX || newest.0.contains_key(metric));
                    let is_taken = has_space || metric.of.namespace.starts_with("AWS/");
                    refused.extend((!is_taken).then(|| metric.clone()));
                    is_taken
                });
                note_newest(newest, &batch);
                file.append(batch)?;
            }
            Ok(refused)
        })
    }

    /// Reads the stored data points of these metrics in a time span. None if there are too many points.
    pub(super) fn read(
        &self,
        metrics: &BTreeSet<MetricIdentity>,
        span_s: &Range<u64>,
    ) -> io::Result<Option<MetricBatch>> {
        let buckets: BTreeSet<u8> = metrics.iter().map(bucket_of).collect();
        let mut all = MetricBatch::default();
        let mut points = 0;
        let wanted = span_s.start / HOUR_S..=span_s.end / HOUR_S;
        for hour in self
            .hours()?
            .into_iter()
            .filter(|hour| wanted.contains(hour))
        {
            let (batch, is_damaged) =
                HourFile::open(self.path(hour))?.read(|kind| buckets.contains(&kind))?;
            if is_damaged {
                // Rewrite the damaged hour. Its digest then differs from the other zones', which triggers a repair.
                self.merge_hour(hour, MetricBatch::default())?;
            }
            for (metric, mut series) in batch
                .0
                .into_iter()
                .filter(|(metric, _)| metrics.contains(metric))
            {
                series.points.retain(|slot, _| span_s.contains(&slot.at_s));
                points += series.points.len();
                all.put(metric, series);
            }
            if points > POINTS_MAX {
                return Ok(None);
            }
        }
        Ok(Some(all))
    }

    /// The newest data points of each time series whose namespace begins with `prefix`, and that has data from `since_s` on.
    pub(super) fn newest(&self, prefix: &str, since_s: u64) -> io::Result<MetricBatch> {
        self.with_newest(|newest| {
            let found = newest.0.iter().filter(|(metric, series)| {
                metric.of.namespace.starts_with(prefix) && series.newest_s() >= since_s
            });
            Ok(MetricBatch(
                found
                    .map(|(metric, series)| (metric.clone(), series.clone()))
                    .collect(),
            ))
        })
    }

    pub(super) fn digests(&self) -> io::Result<BTreeMap<u64, u32>> {
        self.hours()?
            .into_iter()
            .map(|hour| Ok((hour, HourFile::open(self.path(hour))?.digest())))
            .collect()
    }

    pub(super) fn hour(&self, hour: u64) -> io::Result<MetricBatch> {
        Ok(HourFile::open(self.path(hour))?.read(|_| true)?.0)
    }

    pub(super) fn merge_hour(&self, hour: u64, batch: MetricBatch) -> io::Result<()> {
        self.with_newest(|newest| {
            note_newest(newest, &batch);
            HourFile::open_or_create(self.path(hour))?.compact(batch)
        })
    }

    /// Compacts the metrics files of past hours, and removes those beyond the retention or the size limit. Returns the first hour
    /// that is worth keeping.
    pub(super) fn tidy(&self, now_s: u64) -> io::Result<u64> {
        self.with_newest(|newest| {
            let mut first = now_s.saturating_sub(KEPT_S) / HOUR_S;
            let mut bytes = 0;
            for hour in self.hours()?.into_iter().rev() {
                if hour < first {
                    fs::remove_file(self.path(hour))?;
                    continue;
                }
                let file = HourFile::open(self.path(hour))?;
                bytes += file.bytes();
                if bytes > BYTES_MAX {
                    first = hour;
                }
                if hour < now_s / HOUR_S && file.appended() > 0 {
                    file.compact(MetricBatch::default())?;
                }
            }
            newest
                .0
                .retain(|_, series| series.newest_s() / HOUR_S >= first);
            Ok(first)
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_metrics::{MetricSubject, PeriodAndWriterKey, SampleSummary};

    use super::*;

    fn metric(name: impl ToString) -> MetricIdentity {
        MetricSubject::new("Shop").metric(&name.to_string())
    }

    fn point(name: impl ToString, at_s: u64) -> MetricBatch {
        MetricBatch(
            [(
                metric(name),
                MetricDataPoints::of(
                    "Count",
                    PeriodAndWriterKey { at_s, writer: 1 },
                    SampleSummary::of(1.0, 1.0),
                ),
            )]
            .into(),
        )
    }

    fn times(store: &MetricStore) -> Vec<u64> {
        let found = store
            .read(&[metric("m")].into(), &(0..u64::MAX))
            .unwrap()
            .unwrap();
        found
            .0
            .values()
            .flat_map(|series| series.points.keys())
            .map(|slot| slot.at_s)
            .collect()
    }

    #[test]
    fn copies_get_equal_and_points_last_fifteen_days() {
        let folder = tempfile::tempdir().unwrap();
        let [a, b] = ["a", "b"].map(|name| MetricStore::new(folder.path().join(name)));
        for at_s in 0..200 {
            [&a, &b][at_s as usize % 2].write(point("m", at_s)).unwrap();
        }
        assert_ne!(a.digests().unwrap(), b.digests().unwrap());
        a.merge_hour(0, b.hour(0).unwrap()).unwrap();
        b.merge_hour(0, a.hour(0).unwrap()).unwrap();
        assert_eq!(a.digests().unwrap(), b.digests().unwrap());
        let reopened = MetricStore::new(a.folder);
        reopened.tidy(KEPT_S + 199).unwrap();
        assert_eq!(times(&reopened), Vec::from_iter(0..200));
        assert_eq!(reopened.newest("", 0).unwrap(), point("m", 199));
        reopened.tidy(KEPT_S + HOUR_S).unwrap();
        assert!(times(&reopened).is_empty() && reopened.newest("", 0).unwrap().0.is_empty());
    }

    #[test]
    fn a_torn_or_damaged_file_gives_no_wrong_point_and_takes_new_ones() {
        let folder = tempfile::tempdir().unwrap();
        let store = MetricStore::new(folder.path().into());
        store.write(point("m", 1)).unwrap();
        let first = fs::read(store.path(0)).unwrap().len();
        store.write(point("m", 2)).unwrap();
        let whole = fs::read(store.path(0)).unwrap();
        for at in first..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 0xff;
            for bytes in [&whole[..at], &flipped] {
                fs::write(store.path(0), bytes).unwrap();
                store.write(point("m", 3)).unwrap();
                assert!(matches!(times(&store)[..], [1, 3] | [1, 2, 3]), "byte {at}");
            }
        }
    }

    #[test]
    fn a_full_history_refuses_only_new_metrics() {
        let folder = tempfile::tempdir().unwrap();
        let store = MetricStore::new(folder.path().into());
        let mut many = MetricBatch::default();
        (0..SERIES_MAX).for_each(|name| many.merge(point(name, 1)));
        assert!(store.write(many).unwrap().is_empty());
        assert!(store.write(point(7, 2)).unwrap().is_empty());
        assert_eq!(store.write(point("m", 2)).unwrap(), [metric("m")].into());
    }

    /// The file has two buckets, the frame of newest points, and one appended frame.
    /// It also fixes the stored form of the types of `quorate-metrics`.
    #[test]
    fn a_released_hour_file_gives_its_points_and_takes_more() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(
            folder.path().join("2.v1"),
            include_bytes!("../../fixtures/hour-1"),
        )
        .unwrap();
        let store = MetricStore::new(folder.path().into());
        assert_eq!(store.newest("Shop", 0).unwrap(), point("m", 7_320));
        let latency = MetricSubject::new("AWS/RDS")
            .with("Role", "READER")
            .metric("ReadLatency");
        assert_eq!(store.newest("AWS/", 0).unwrap().0[&latency].unit, "Seconds");
        let found = store
            .read(&[latency.clone()].into(), &(7_200..7_260))
            .unwrap()
            .unwrap();
        let (slot, samples) = found.0[&latency].points.first_key_value().unwrap();
        assert_eq!((slot.at_s, slot.writer), (7_200, 9));
        // The fixture file holds a summary of the samples 1, 10 and 100.
        assert_eq!(
            [samples.count, samples.sum, samples.min, samples.max],
            [3.0, 111.0, 1.0, 100.0]
        );
        assert!((9.9..=10.1).contains(&samples.percentile(50.0).unwrap()));
        store.write(point("m", 7_380)).unwrap();
        assert_eq!(times(&store), [7_200, 7_260, 7_320, 7_380]);
    }
}
