//! Verifies the log of a store that may be open.

use std::io;
use std::path::Path;

use bytes::Bytes;

use super::durable_end::read_durable_end;
use super::log_file_parser::{LogBatchOrHole, frames, walk};
use super::log_files::start_of;

/// Names the first damage in the synced part of the log in a store's folder. Blocks.
///
/// # Errors
/// If a file cannot be read.
pub fn scrub_log(store: &Path) -> io::Result<Option<String>> {
    // Read first, so that the listing has every file up to it.
    let durable_end = read_durable_end(store);
    let mut files = Vec::new();
    for entry in std::fs::read_dir(store.join("log"))? {
        let path = entry?.path();
        files.extend(start_of(&path).map(|start| (start, path)));
    }
    files.sort();
    for (i, (start, path)) in files.iter().enumerate() {
        let contents = match std::fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            contents => Bytes::from(contents?),
        };
        let end = files.get(i + 1).map_or(durable_end, |(next, _)| *next);
        let bad = walk(&contents, *start, Some(end))
            .into_iter()
            .find_map(|part| match part {
                LogBatchOrHole::Hole { position } => Some(position),
                LogBatchOrHole::Batch { position, body } => {
                    frames(position, body).find_map(|(at, frame)| {
                        frame.is_none_or(|it| it.payload.is_none()).then_some(at)
                    })
                }
            });
        if let Some(position) = bad {
            return Ok(Some(format!(
                "{} is damaged at position {position}",
                path.display()
            )));
        }
    }
    Ok(None)
}
