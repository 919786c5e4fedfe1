//! Opens a store: finds the end of the log, replays it, and merges it with the page store.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, RwLock};

use quorate_cipher::EncryptionMarkerFile;

use super::codec::{BATCH_HEADER_BYTES, finish_batch};
use super::cow_layers::CowLayerStack;
use super::durable_end::read_durable_end;
use super::error::SegmentStoreError;
use super::log::{LogAppendResumePoint, LogWriterThread};
use super::log_entry::SegmentAtStartup;
use super::log_file_parser::{LogBatchOrHole, frames, walk};
use super::log_files::LogFiles;
use super::options::SegmentStoreOptions;
use super::page_store::{PageStore, SegmentMetadata};
use super::replay::{LogReplayResult, SegmentReplayOffsets, SegmentReplayState, header_of, replay};
use super::segment_index::OpenSegmentState;
use super::segment_store::{SegmentStore, SegmentStoreInner, SegmentsById};

impl SegmentStore {
    /// Opens or creates the store in `folder`, and returns it with the segments found there. Blocks on disk I/O: the log is read
    /// once.
    ///
    /// # Errors
    /// When the folder cannot be read or written, is open elsewhere, or has a format that this build does not read. Corruption is
    /// not an error, see [`SegmentAtStartup::damage`].
    pub fn open(
        folder: &Path,
        options: SegmentStoreOptions,
    ) -> Result<(SegmentStore, Vec<SegmentAtStartup>), SegmentStoreError> {
        let mark = EncryptionMarkerFile::open(folder, &options.cipher)?;
        // Open the page store first: its lock also keeps other processes away from the log.
        let pages = PageStore::open(folder, &options)?;
        let files = LogFiles::open(&folder.join("log"))?;
        let (mut tail, replayed, damaged) = read_log(&files, read_durable_end(folder))?;
        let opened_at = tail.end;
        if !mark.is_complete() {
            // Start another log file. The newest file begins with a copy of the last batch, which may be unencrypted, so that file
            // must be removable.
            (tail.file, tail.start) = (files.create(tail.end, tail.next_number, &[])?, tail.end);
        }
        let joined = join(&pages, replayed, damaged)?;
        let running = LogWriterThread::start(folder, files, tail, options)?;
        let store = SegmentStore {
            inner: Arc::new(SegmentStoreInner {
                mark,
                opened_at,
                running,
                pages,
                registry: RwLock::new(joined.registry),
                dropped: Mutex::default(),
                layering: Mutex::default(),
                truncating: Mutex::default(),
            }),
        };
        if damaged || !joined.pages_lost.is_empty() {
            store.heal()?;
        }
        // Drop the unusable pages only after the damage is durably recorded in the log.
        for segment in store.all_segments() {
            if joined.pages_lost.contains(&segment.number) {
                let mut batch = store.inner.pages.batch();
                store.inner.pages.remove_meta(&mut batch, segment.number);
                store.empty_layers(&segment, batch)?;
            }
        }
        for segment in store.segments().iter().filter(|id| !store.has_pages(id)) {
            // Clear leftover pages, in case a crash interrupted their removal or the segment's rebuild.
            store.clear_pages(segment)?;
        }
        store.sweep_layers()?;
        Ok((store, joined.found))
    }
}

/// Replays the segment store's log at startup. Returns the log's end, the replayed state, and whether any of the log is damaged.
pub(super) fn read_log(
    files: &LogFiles,
    durable_end: u64,
) -> Result<(LogAppendResumePoint, LogReplayResult, bool), SegmentStoreError> {
    let mut tail = seal_tail(files, durable_end)?;
    let mut replayed = replay(files, tail.end, &SegmentReplayOffsets::new())?;
    let damaged = replayed.damaged;
    if !replayed.restarts.is_empty() {
        replayed = replay(files, tail.end, &replayed.restarts)?;
    }
    tail.next_number = tail.next_number.max(replayed.next_number);
    Ok((tail, replayed, damaged))
}

/// Starts a new log file with a copy of the intact part of the log's last batch. That batch may never have been synced: after a
/// failed fsync, the page cache still serves it.
fn seal_tail(
    files: &LogFiles,
    durable_end: u64,
) -> Result<LogAppendResumePoint, SegmentStoreError> {
    let Some(newest) = files.starts().last().copied() else {
        let file = files.create(0, 1, &[])?;
        return Ok(LogAppendResumePoint {
            file,
            start: 0,
            end: 0,
            next_number: 1,
        });
    };
    let contents = files.contents(newest)?;
    let header = header_of(&contents, newest)?;
    let mut next_number = header.map_or(1, |header| header.next_number);
    let mut start = newest;
    let mut batch = Vec::new();
    for part in walk(&contents, newest, None) {
        let LogBatchOrHole::Batch { position, body } = part else {
            continue;
        };
        let mut intact = 0;
        let mut whole = true;
        for (_, frame) in frames(position, body.clone()) {
            if let Some(frame) = &frame {
                next_number = next_number.max(frame.number.saturating_add(1));
            }
            match frame.filter(|frame| whole && frame.payload.is_some()) {
                Some(frame) => intact += frame.len,
                None => whole = false,
            }
        }
        start = position;
        batch.clear();
        if intact > 0 {
            batch.resize(BATCH_HEADER_BYTES, 0);
            batch.extend_from_slice(&body[..intact]);
            finish_batch(&mut batch, position);
        }
        if !whole {
            tracing::info!(
                position,
                intact,
                "a batch of the segment log is damaged or torn"
            );
        }
    }
    if header.is_none() {
        // Do not replace a file with a damaged header: it must stay until the damage is reported.
        start = (start + batch.len() as u64).max(newest + 1);
        batch.clear();
    }
    if start + (batch.len() as u64) < durable_end {
        // The log has lost its end. Going on behind that leaves a hole, which is damage like any other.
        start = durable_end;
        batch.clear();
    }
    let file = files.create(start, next_number, &batch)?;
    Ok(LogAppendResumePoint {
        file,
        start,
        end: start + batch.len() as u64,
        next_number,
    })
}

/// The segments' state, recovered at startup from the log and the page store.
#[derive(Default)]
struct SegmentsRecoveredAtStartup {
    registry: SegmentsById,
    found: Vec<SegmentAtStartup>,
    /// The numbers of the segments whose stored pages are unusable.
    pages_lost: Vec<u32>,
}

/// Rebuilds the segments' state from the log and the page store.
fn join(
    pages: &PageStore,
    mut replayed: LogReplayResult,
    damaged: bool,
) -> Result<SegmentsRecoveredAtStartup, SegmentStoreError> {
    let mut joined = SegmentsRecoveredAtStartup::default();
    let mut metas = BTreeMap::new();
    for (number, meta) in pages.metas()? {
        let lost = damaged && meta.is_some();
        if !replayed.segments.contains_key(&number) && !lost {
            // The segment was deleted, so remove its leftover pages.
            pages.remove_segment(number)?;
            continue;
        }
        metas.insert(number, meta);
        replayed.segments.entry(number).or_insert_with(|| {
            let mut building = SegmentReplayState::default();
            building.note(true, true);
            building
        });
    }
    for (number, building) in replayed.segments {
        let mut meta = metas.remove(&number);
        let layers = pages.layers_of(number)?;
        if layers.is_none() {
            meta = Some(None);
        }
        if meta == Some(None) {
            joined.pages_lost.push(number);
        }
        let layers = layers.unwrap_or_else(|| CowLayerStack::own(number));
        if let Some((segment, counter)) = assemble(number, building, meta, layers) {
            joined.registry.insert(segment.id.clone(), segment);
            joined.found.push(counter);
        } else {
            tracing::error!(number, "the log does not say which segment this is");
        }
    }
    joined
        .found
        .sort_by(|one, other| one.segment.cmp(&other.segment));
    Ok(joined)
}

/// Builds a segment and its startup report. The inner option of `meta` is none if its metadata is damaged.
fn assemble(
    number: u32,
    mut building: SegmentReplayState,
    meta: Option<Option<SegmentMetadata>>,
    layers: CowLayerStack,
) -> Option<(Arc<OpenSegmentState>, SegmentAtStartup)> {
    if meta == Some(None) {
        // The segment's metadata is damaged, so it is unknown which pages should exist.
        building.index.clear();
        building.note(true, false);
    }
    let meta = meta.flatten();
    let named = meta.as_ref().map(|meta| (meta.id.clone(), meta.page_bytes));
    if building.identity.is_none() {
        building.note(true, building.index.state.is_none());
    }
    let (id, page_bytes) = building.identity.clone().or(named)?;
    let damage = building.damage();
    let mut index = building.index;
    let mut stored_bytes = 0;
    if let Some(meta) = meta {
        index.set_coalesced(meta.coalesced_to);
        index.set_gone_by_chain();
        index.begin_at(meta.oldest);
        stored_bytes = meta.stored_bytes;
    }
    // Note the damage in memory. `heal` writes it to the log later.
    index.damage = damage.map(|damage| (damage, index.damage.map_or(0, |(_, at)| at)));
    let segment = OpenSegmentState::new(id, number, page_bytes, index, layers, stored_bytes);
    let counter = segment.as_found();
    Some((Arc::new(segment), counter))
}
