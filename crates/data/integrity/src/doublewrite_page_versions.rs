//! MySQL's doublewrite files, as a witness of the pages that it wrote last.
//!
//! The record of tables' versions is up to seconds old. These files have what was flushed since.

use std::fs;
use std::io;
use std::path::Path;

use crate::innodb_pages::{PAGE_BYTES, passes_crc32};
use crate::innodb_stale_files::InnodbPageHeader;
use crate::redo::mysql_checkpoint;

/// The pages that their tables must have, in this version or a later one: recovery would not bring them back. Blocks.
pub(crate) fn checkpointed_pages(data: &Path) -> io::Result<Vec<InnodbPageHeader>> {
    // First, as a running server moves it on.
    let Some(checkpoint) = mysql_checkpoint(data)? else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for entry in fs::read_dir(data)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if name.starts_with("#ib_16384_") && name.ends_with(".dblwr") {
            let bytes = fs::read(data.join(&*name))?;
            let pages = bytes.as_chunks::<PAGE_BYTES>().0.iter();
            let intact = pages.filter(|page| passes_crc32(*page));
            found.extend(intact.map(|page| InnodbPageHeader::of(page)));
        }
    }
    found.retain(|page| page.position <= checkpoint);
    Ok(found)
}
