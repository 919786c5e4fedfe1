//! The end of the WAL in a data folder, read without a server.

use std::fs;
use std::path::Path;

use quorate_engines::{EngineError, TimelineId, WalPlace};

use crate::archiving::{LOG_FOLDER, read_history};
use crate::controldata::ControlData;
use crate::timelines::Ancestry;
use crate::wal::Wal;

/// The end of the WAL on the folder's newest timeline; none if it does not continue the last checkpoint. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn wal_end(data: &Path, control: &ControlData) -> Result<Option<WalPlace>, EngineError> {
    let folder = data.join(LOG_FOLDER);
    let failed = || EngineError::io(format!("read {}", folder.display()));
    // Take the newest timeline from the history files: the control file records a promotion only at the next checkpoint.
    let mut timeline = control.timeline;
    for entry in fs::read_dir(&folder).map_err(failed())? {
        let name = entry.map_err(failed())?.file_name();
        let digits = name.to_str().and_then(|name| name.strip_suffix(".history"));
        if let Some(number) = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) {
            timeline = timeline.max(TimelineId(number));
        }
    }
    let Some(ancestry) = Ancestry::parse(&read_history(&folder, timeline)?, timeline) else {
        return Ok(None);
    };
    let end = Wal::new(&folder, ancestry, control.segment_bytes).end(control.checkpoint);
    Ok(end
        .map_err(failed())?
        .map(|position| WalPlace { timeline, position }))
}
