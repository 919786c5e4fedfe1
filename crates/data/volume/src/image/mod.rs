//! A volume's pages as they are at one LSN, copied: out of a view into files, out of files or a view into another volume.
//!
//! ```text
//!  view ──► SnapshotPageReader ──► SnapshotPageFileWriter ──► files
//!                    │                                       │
//!                    └──► VolumePageImporter ◄── PageImageFileReader
//!                                 └──► volume
//! ```
//!
//! Owns the format of the files. Must not know where they are kept, nor what the pages mean.

mod page_file;
mod page_id_ranges;
mod page_importer;
mod snapshot_page_reader;

pub use page_file::{PageImageFileReader, SnapshotPageFileError, SnapshotPageFileWriter};
pub use page_id_ranges::PageIdRanges;
pub use page_importer::VolumePageImporter;
pub use snapshot_page_reader::SnapshotPageReader;
