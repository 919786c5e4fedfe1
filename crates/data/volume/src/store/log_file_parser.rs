//! Parses a log file into batches and unreadable ranges.

use bytes::Bytes;

use super::codec::{
    BATCH_HEADER_BYTES, BATCH_MAGIC, FILE_HEADER_BYTES, LogFrame, open_batch, open_frame,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LogBatchOrHole {
    /// A batch with an intact header. Its `body` is incomplete if the file is truncated.
    Batch { position: u64, body: Bytes },
    /// An unreadable range, from this position to the next part.
    Hole { position: u64 },
}

/// Splits a log file into batches and unreadable holes. `end` is none for the newest file. There an unreadable tail counts as
/// never synced, since a batch is written only after the previous one is synced.
pub(super) fn walk(contents: &Bytes, start: u64, end: Option<u64>) -> Vec<LogBatchOrHole> {
    let mut parts = Vec::new();
    let mut at = FILE_HEADER_BYTES;
    loop {
        let position = position_of(start, at);
        if end.is_some_and(|end| position >= end) {
            return parts;
        }
        let rest = contents.get(at..).unwrap_or_default();
        let whole = open_batch(rest, position).map(|body| BATCH_HEADER_BYTES + body);
        if let Some(whole) = whole.filter(|whole| *whole <= rest.len()) {
            let body = contents.slice(at + BATCH_HEADER_BYTES..at + whole);
            parts.push(LogBatchOrHole::Batch { position, body });
            at += whole;
            continue;
        }
        if let Some(next) = next_batch(contents, start, at + 1) {
            parts.push(LogBatchOrHole::Hole { position });
            at = next;
            continue;
        }
        if whole.is_some() {
            let body = contents.slice(at + BATCH_HEADER_BYTES..);
            parts.push(LogBatchOrHole::Batch { position, body });
        }
        if end.is_some() {
            parts.push(LogBatchOrHole::Hole { position });
        }
        return parts;
    }
}

fn position_of(start: u64, at: usize) -> u64 {
    start + (at - FILE_HEADER_BYTES) as u64
}

/// Finds the offset of the next intact batch header in a log file.
fn next_batch(contents: &Bytes, start: u64, from: usize) -> Option<usize> {
    let rest = contents.get(from..)?;
    let magic = rest.windows(BATCH_MAGIC.len()).enumerate();
    let mut places = magic
        .filter(|(_, bytes)| *bytes == BATCH_MAGIC)
        .map(|(at, _)| from + at);
    places.find(|at| open_batch(&contents[*at..], position_of(start, *at)).is_some())
}

/// The frames of a batch's body with their positions. The last one is none when the rest cannot be read.
pub(super) fn frames(position: u64, body: Bytes) -> impl Iterator<Item = (u64, Option<LogFrame>)> {
    let mut at = 0;
    let mut lost = false;
    std::iter::from_fn(move || {
        if lost || at == body.len() {
            return None;
        }
        let here = position + (BATCH_HEADER_BYTES + at) as u64;
        let frame = open_frame(&body.slice(at..));
        match &frame {
            Some(frame) => at += frame.len,
            None => lost = true,
        }
        Some((here, frame))
    })
}
