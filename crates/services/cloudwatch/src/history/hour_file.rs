//! The file that holds one hour of metrics, in format 1.
//!
//! ```text
//!   "QMETRIC1" | frame | frame | …      frame: length (4) | checksum (4) | kind (1) | a batch, by postcard and zstd
//! ```
//! New batches are appended. Compaction sorts all series into buckets, a frame each, so that a query unpacks only a few.
//! Two compacted files with the same points have the same digest.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use quorate_metrics::{MetricBatch, MetricIdentity};

const MAGIC: &[u8; 8] = b"QMETRIC1";
const HEADER_BYTES: usize = 9;
const BUCKETS: u32 = 32;
/// The frame type, in an hourly metrics file, of the frame that repeats each series' newest points.
pub(super) const NEWEST: u8 = 254;
const APPENDED: u8 = 255;
/// The most frames appended to an hourly metrics file before it is compacted. Every query unpacks all appended frames.
const APPENDED_MAX: usize = 64;

pub(super) struct HourFile {
    path: PathBuf,
    file: File,
    frames: Vec<HourFileFrame>,
}

struct HourFileFrame {
    /// The file offset at which the frame's payload starts.
    offset: u64,
    length: u32,
    checksum: u32,
    kind: u8,
}

pub(super) fn bucket_of(metric: &MetricIdentity) -> u8 {
    let name = postcard::to_vec(metric).expect("a name is plain data");
    (crc32fast::hash(&name) % BUCKETS) as u8
}

fn checksum(kind: u8, plain: &[u8]) -> u32 {
    crc32fast::hash(plain) ^ u32::from(kind)
}

fn encode(kind: u8, batch: &MetricBatch) -> io::Result<Vec<u8>> {
    let plain = postcard::to_vec(batch).map_err(io::Error::other)?;
    let packed = zstd::bulk::compress(&plain, 1)?;
    let length = u32::try_from(packed.len()).map_err(io::Error::other)?;
    Ok([
        &length.to_le_bytes()[..],
        &checksum(kind, &plain).to_le_bytes(),
        &[kind],
        &packed,
    ]
    .concat())
}

/// Replaces a file atomically.
fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = path.with_file_name("draft");
    let mut file = File::create(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&draft, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}

impl HourFile {
    pub(super) fn open_or_create(path: PathBuf) -> io::Result<HourFile> {
        if !path.try_exists()? {
            replace(&path, MAGIC)?;
        }
        HourFile::open(path)
    }

    /// Opens a file and reads its frame headers. A torn tail is ignored, and overwritten by the next batch.
    pub(super) fn open(path: PathBuf) -> io::Result<HourFile> {
        let file = File::options().read(true).write(true).open(&path)?;
        let size = file.metadata()?.len();
        let mut hour = HourFile {
            path,
            file,
            frames: Vec::new(),
        };
        while hour.bytes() + HEADER_BYTES as u64 <= size {
            let mut header = [0; HEADER_BYTES];
            hour.file.read_exact_at(&mut header, hour.bytes())?;
            let word = |at: usize| {
                u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
            };
            let frame = HourFileFrame {
                offset: hour.bytes() + HEADER_BYTES as u64,
                length: word(0),
                checksum: word(4),
                kind: header[8],
            };
            if frame.length == 0 || frame.offset + u64::from(frame.length) > size {
                break;
            }
            hour.frames.push(frame);
        }
        Ok(hour)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.frames.last().map_or(MAGIC.len() as u64, |frame| {
            frame.offset + u64::from(frame.length)
        })
    }

    pub(super) fn digest(&self) -> u32 {
        crc32fast::hash(
            &self
                .frames
                .iter()
                .flat_map(|frame| frame.checksum.to_le_bytes())
                .collect::<Vec<_>>(),
        )
    }

    pub(super) fn appended(&self) -> usize {
        self.frames
            .iter()
            .filter(|frame| frame.kind == APPENDED)
            .count()
    }

    /// Appends a batch, and returns once it is on disk.
    pub(super) fn append(self, batch: MetricBatch) -> io::Result<()> {
        if self.appended() >= APPENDED_MAX {
            return self.compact(batch);
        }
        self.file.set_len(self.bytes())?;
        self.file
            .write_all_at(&encode(APPENDED, &batch)?, self.bytes())?;
        self.file.sync_data()
    }

    /// Reads and merges this metrics file's appended frames, and its compacted frames that `is_wanted` selects. Also returns
    /// whether a damaged frame was skipped.
    pub(super) fn read(&self, is_wanted: impl Fn(u8) -> bool) -> io::Result<(MetricBatch, bool)> {
        let mut all = MetricBatch::default();
        let mut is_damaged = false;
        for frame in self
            .frames
            .iter()
            .filter(|frame| frame.kind == APPENDED || is_wanted(frame.kind))
        {
            let mut packed = vec![0; frame.length as usize];
            self.file.read_exact_at(&mut packed, frame.offset)?;
            let plain = zstd::decode_all(&packed[..])
                .ok()
                .filter(|plain| checksum(frame.kind, plain) == frame.checksum);
            match plain.and_then(|plain| postcard::from_bytes(&plain).ok()) {
                Some(batch) => all.merge(batch),
                None => is_damaged = true,
            }
        }
        if is_damaged {
            tracing::warn!(file = %self.path.display(), "some metrics are damaged: they will be fetched from another zone");
        }
        Ok((all, is_damaged))
    }

    /// Compacts the hour's file into buckets of series, merging in the points of `all`.
    pub(super) fn compact(self, mut all: MetricBatch) -> io::Result<()> {
        all.merge(self.read(|_| true)?.0);
        let mut frames: BTreeMap<u8, MetricBatch> = BTreeMap::new();
        for (metric, series) in all.0 {
            frames
                .entry(NEWEST)
                .or_default()
                .0
                .insert(metric.clone(), series.newest());
            frames
                .entry(bucket_of(&metric))
                .or_default()
                .0
                .insert(metric, series);
        }
        let mut bytes = MAGIC.to_vec();
        for (kind, batch) in frames {
            bytes.extend(encode(kind, &batch)?);
        }
        replace(&self.path, &bytes)
    }
}
