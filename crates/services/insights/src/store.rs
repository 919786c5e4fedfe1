//! The Performance Insights history on one catalog voter's disk. Each file, `RESOURCE/HOUR-DIGEST.v1`, is a compressed and
//! encrypted `LoadTimeSeries`. Every method blocks.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::RwLock;

use quorate_cipher::Cipher;

use crate::session_counts::{LoadTimeSeries, QueryTimeRange};

pub(crate) const HOUR_S: u64 = 3_600;
/// A later format gets another file extension, so that this release leaves its files alone.
const ENDING: &str = ".v1";
const CONTEXT: &[u8] = b"insights 1";
/// The size limit of the Performance Insights history. Beyond it, the oldest hours of all instances are deleted early.
pub(crate) const BYTES_MAX: u64 = 1 << 30;
/// The most dimension keys in one reply.
const KEYS_MAX: usize = 20_000;
const COUNTS_MAX: usize = 400_000;

/// For each hour, the paths of its Performance Insights files, with their digests.
type FilesByHour = BTreeMap<u64, Vec<(PathBuf, u64)>>;

pub(crate) struct HistoryStore {
    folder: PathBuf,
    cipher: Cipher,
    /// The lock on the Performance Insights files. It is held for writing while files are removed.
    files: RwLock<()>,
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect(),
    }
}

impl HistoryStore {
    pub(crate) fn new(folder: PathBuf, cipher: Cipher) -> HistoryStore {
        HistoryStore {
            folder,
            cipher,
            files: RwLock::default(),
        }
    }

    fn folder_of(&self, resource: &str) -> io::Result<PathBuf> {
        let is_plain = !resource.is_empty()
            && resource
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || c == '-');
        is_plain
            .then(|| self.folder.join(resource))
            .ok_or_else(|| io::Error::other("that is no resource id"))
    }

    fn hours(&self, resource: &str) -> io::Result<FilesByHour> {
        let folder = self.folder_of(resource)?;
        let mut hours = FilesByHour::new();
        for name in names(&folder)? {
            if let Some((hour, digest)) = name
                .strip_suffix(ENDING)
                .and_then(|stem| stem.split_once('-'))
                && let (Ok(hour), Ok(digest)) = (hour.parse(), digest.parse())
            {
                hours
                    .entry(hour)
                    .or_default()
                    .push((folder.join(&name), digest));
            }
        }
        Ok(hours)
    }

    /// Stores one hour's session samples, without fsync. Two other zones have them too, and databases' commits must not wait behind
    /// them.
    pub(crate) fn write(
        &self,
        resource: &str,
        load: &LoadTimeSeries,
    ) -> io::Result<Option<PathBuf>> {
        let Some(at_s) = load.slots.keys().next() else {
            return Ok(None);
        };
        let folder = self.folder_of(resource)?;
        fs::create_dir_all(&folder)?;
        let packed = zstd::bulk::compress(&postcard::to_vec(load).map_err(io::Error::other)?, 1)?;
        let mut file = tempfile::NamedTempFile::new_in(&folder)?;
        file.write_all(&self.cipher.encrypt(CONTEXT, &packed))?;
        let path = folder.join(format!("{}-{}{ENDING}", at_s / HOUR_S, load.digest()));
        file.persist(&path)?;
        Ok(Some(path))
    }

    fn load(&self, files: &[(PathBuf, u64)]) -> io::Result<LoadTimeSeries> {
        let mut all = LoadTimeSeries::default();
        for (path, _) in files {
            match self.cipher.decrypt(CONTEXT, &fs::read(path)?) {
                Ok(packed) => all.merge(
                    postcard::from_bytes(&zstd::decode_all(&packed[..])?)
                        .map_err(io::Error::other)?,
                ),
                Err(error) => {
                    tracing::warn!(file = %path.display(), %error, "damaged samples are fetched from another zone");
                    fs::remove_file(path)?;
                }
            }
        }
        Ok(all)
    }

    /// Reads a resource's load over a time span; none if the result would be too large.
    pub(crate) fn read(
        &self,
        resource: &str,
        span: &QueryTimeRange,
    ) -> io::Result<Option<LoadTimeSeries>> {
        let _reading = self.files.read().expect("no holder panics");
        let mut periods = LoadTimeSeries::default();
        for (_, files) in self
            .hours(resource)?
            .range(span.seconds.start / HOUR_S..=span.seconds.end / HOUR_S)
        {
            periods.add_periods(&self.load(files)?, span);
            if periods.keys.len() > KEYS_MAX
                || periods
                    .slots
                    .values()
                    .map(|slot| slot.counts.len())
                    .sum::<usize>()
                    > COUNTS_MAX
            {
                return Ok(None);
            }
        }
        Ok(Some(periods))
    }

    pub(crate) fn text(&self, resource: &str, id: u64) -> io::Result<Option<String>> {
        let _reading = self.files.read().expect("no holder panics");
        self.hours(resource)?
            .values()
            .rev()
            .find_map(|files| {
                self.load(files)
                    .map(|mut load| load.texts.remove(&id))
                    .transpose()
            })
            .transpose()
    }

    pub(crate) fn hour(&self, resource: &str, hour: u64) -> io::Result<LoadTimeSeries> {
        let _reading = self.files.read().expect("no holder panics");
        self.load(&self.hours(resource)?.remove(&hour).unwrap_or_default())
    }

    pub(crate) fn digests(&self, resource: &str) -> io::Result<BTreeMap<u64, u64>> {
        Ok(self
            .hours(resource)?
            .into_iter()
            .map(|(hour, files)| {
                (
                    hour,
                    files.iter().map(|file| file.1).fold(0, u64::wrapping_add),
                )
            })
            .collect())
    }

    /// Compacts each retained hour of samples into one file, and deletes expired hours and the resources not in `first_hours`.
    /// Returns the first hour within the size limit.
    pub(crate) fn tidy(
        &self,
        first_hours: &BTreeMap<String, u64>,
        bytes_max: u64,
    ) -> io::Result<u64> {
        let mut kept = Vec::new();
        for resource in names(&self.folder)? {
            let _removing = self.files.write().expect("no holder panics");
            let Some(first) = first_hours.get(&resource) else {
                fs::remove_dir_all(self.folder.join(&resource))?;
                continue;
            };
            for (hour, files) in self.hours(&resource)? {
                let whole = match &files[..] {
                    _ if hour < *first => None,
                    [(only, _)] => Some(only.clone()),
                    _ => self.compact(&resource, &files)?,
                };
                files
                    .iter()
                    .filter(|(path, _)| Some(path) != whole.as_ref() && path.exists())
                    .try_for_each(|(path, _)| fs::remove_file(path))?;
                kept.extend(whole.map(|path| (hour, path)));
            }
        }
        kept.sort();
        let _removing = self.files.write().expect("no holder panics");
        let mut bytes = 0;
        let mut first = 0;
        for (hour, path) in kept.into_iter().rev() {
            bytes += path.metadata()?.len();
            // Do not refetch the oldest hours from other zones once the history nears its size limit. Otherwise the zones would
            // keep deleting and restoring those hours.
            if bytes > bytes_max / 10 * 9 {
                first = first.max(hour + 1);
            }
            if bytes > bytes_max {
                fs::remove_file(path)?;
            }
        }
        Ok(first)
    }

    fn compact(&self, resource: &str, files: &[(PathBuf, u64)]) -> io::Result<Option<PathBuf>> {
        let whole = self.write(resource, &self.load(files)?)?;
        whole
            .iter()
            .try_for_each(|path| fs::File::open(path)?.sync_data())?;
        Ok(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session_counts::SessionDimensions;

    fn second(at_s: u64) -> LoadTimeSeries {
        let mut load = LoadTimeSeries::default();
        load.add_sample(
            at_s,
            [(
                SessionDimensions {
                    statement: 7,
                    ..SessionDimensions::default()
                },
                String::from("x"),
            )],
        );
        load
    }

    #[test]
    fn format_1_is_read() {
        let load: LoadTimeSeries = postcard::from_bytes(&[
            1, 5, 1, 0, 1, 9, 2, 1, 9, 1, b'w', 7, 1, b'u', 1, b'h', 1, b'd', 1, b'a', 1, b's', 1,
            1, b'k', 1, 7, 1, b'x',
        ])
        .unwrap();
        assert_eq!(load.slots[&5].counts[&9], 2);
        assert_eq!(
            load.keys[&9],
            SessionDimensions {
                wait: "w".into(),
                statement: 7,
                user: "u".into(),
                host: "h".into(),
                database: "d".into(),
                application: "a".into(),
                session_type: "s".into(),
                item_key: vec!["k".into()]
            }
        );
        assert_eq!(load.texts[&7], "x");
    }

    #[test]
    fn repeated_damaged_old_and_excess_samples_do_not_count() {
        let folder = tempfile::tempdir().unwrap();
        let store = HistoryStore::new(folder.path().to_owned(), Cipher::ephemeral());
        let samples = || {
            store
                .read("db-A", &QueryTimeRange::whole(0..9 * HOUR_S))
                .unwrap()
                .unwrap()
                .samples()
        };
        for at_s in [1, HOUR_S, HOUR_S, HOUR_S + 1] {
            store.write("db-A", &second(at_s)).unwrap();
        }
        let newest = store.write("db-A", &second(2 * HOUR_S)).unwrap().unwrap();
        let digests = store.digests("db-A").unwrap();
        fs::write(
            store.write("db-A", &second(HOUR_S + 2)).unwrap().unwrap(),
            "torn",
        )
        .unwrap();
        let from = |hour| BTreeMap::from([(String::from("db-A"), hour)]);
        store.tidy(&from(0), BYTES_MAX).unwrap();
        assert_eq!((samples(), store.digests("db-A").unwrap()), (4, digests));
        store.tidy(&from(1), BYTES_MAX).unwrap();
        assert_eq!(samples(), 3);
        store
            .tidy(&from(1), newest.metadata().unwrap().len())
            .unwrap();
        assert_eq!(samples(), 1);
        store.tidy(&BTreeMap::new(), BYTES_MAX).unwrap();
        assert_eq!(samples(), 0);
    }
}
