//! A piece is one archived file of a server's WAL or binlog. It holds byte ranges of append-only log files.
//!
//! ```text
//!   gzip of   "quorate-log-piece 1\n"   length of the header (u32, little end first)   header (JSON)   bytes of each slice
//! ```
//!
//! Extracting pieces in order recreates the server's log files. gzip's checksum covers all of a piece.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::packs::is_within;

const MAGIC: &[u8] = b"quorate-log-piece 1\n";
/// Maximum size of an archived log file's header. Real headers are far smaller.
const HEADER_BYTES_MAX: u32 = 16 << 20;

/// Maximum bytes of log in one archived file (piece), which a restore reads at once.
pub const PIECE_BYTES_MAX: u64 = 64 << 20;

/// Why an archived WAL or binlog file (piece) could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum LogPieceError {
    /// An I/O operation on a log file failed.
    #[error("cannot {doing}: {cause}")]
    Io {
        /// The operation that failed.
        doing: String,
        /// The underlying I/O error.
        cause: io::Error,
    },
    /// A log file was removed or replaced while it was being read.
    #[error("the server has removed {0} from its log")]
    Gone(String),
    /// The file is corrupt, or is not an archived log file of this format version.
    #[error("a piece of the log is damaged: {0}")]
    Damaged(String),
}

/// A byte range of one WAL or binlog file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPieceSourceRange {
    /// The WAL or binlog file's name: a relative path that cannot leave its folder.
    pub file: String,
    /// The offset in the log file at which the byte range begins.
    pub at: u64,
    /// The length of the byte range.
    pub bytes: u64,
}

/// The metadata of a piece of archived log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPieceHeader {
    /// Identifies the database whose log this is.
    pub of: String,
    /// The archived log file's sequence number in its folder.
    pub number: u64,
    /// This archived log file holds a transaction that committed at or after this time; none if unknown.
    pub marked_at: Option<UnixMillis>,
    /// Transactions that first appear in this archived log file were acknowledged after this time; none if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<UnixMillis>,
    /// If a new primary's log begins here: the engine's position at which the previous primary's log was abandoned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_at: Option<u64>,
    /// The byte ranges of WAL or binlog files that this archived file holds, in log order.
    pub slices: Vec<LogPieceSourceRange>,
}

/// Writes an archived log file (piece) to `to`, copying the header's byte ranges from the server's log files. Blocks.
///
/// # Errors
/// [`LogPieceError::Gone`] when a file was removed or replaced before all of it was read.
pub fn write_piece(
    to: &Path,
    header: &LogPieceHeader,
    from: &[PathBuf],
) -> Result<(), LogPieceError> {
    let failed = io_error(format!("write {}", to.display()));
    let text = serde_json::to_vec(header).map_err(|e| failed(e.into()))?;
    let length = u32::try_from(text.len()).map_err(|e| failed(io::Error::other(e)))?;
    let file = File::create(to).map_err(&failed)?;
    let mut out = GzEncoder::new(BufWriter::new(file), Compression::fast());
    let begun = out.write_all(MAGIC);
    let begun = begun.and_then(|()| out.write_all(&length.to_le_bytes()));
    begun.and_then(|()| out.write_all(&text)).map_err(&failed)?;
    for (slice, path) in header.slices.iter().zip(from) {
        copy_slice(slice, path, &mut out)?;
    }
    let out = out.finish().map_err(&failed)?;
    out.into_inner().map_err(|e| failed(e.into_error()))?;
    Ok(())
}

fn copy_slice(
    slice: &LogPieceSourceRange,
    path: &Path,
    out: &mut impl Write,
) -> Result<(), LogPieceError> {
    let failed = io_error(format!("copy {}", path.display()));
    let gone = || LogPieceError::Gone(slice.file.clone());
    let mut file = match File::open(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(gone()),
        file => file.map_err(&failed)?,
    };
    file.seek(SeekFrom::Start(slice.at)).map_err(&failed)?;
    let opened = file.metadata().map_err(&failed)?.ino();
    let copied = io::copy(&mut file.take(slice.bytes), out).map_err(&failed)?;
    // Check that the path still names the same inode: database servers recycle old log files under new names.
    let is_there = fs::metadata(path).is_ok_and(|now| now.ino() == opened);
    if copied == slice.bytes && is_there {
        Ok(())
    } else {
        Err(gone())
    }
}

/// A reader of one archived WAL or binlog file (piece).
pub struct LogPieceReader {
    /// The archived log file's metadata.
    pub header: LogPieceHeader,
    from: GzDecoder<BufReader<File>>,
}

impl LogPieceReader {
    /// Opens an archived log file and reads its header. Blocks.
    ///
    /// # Errors
    /// [`LogPieceError::Io`], [`LogPieceError::Damaged`].
    pub fn open(path: &Path) -> Result<LogPieceReader, LogPieceError> {
        let file = File::open(path).map_err(io_error(format!("open {}", path.display())))?;
        let mut from = GzDecoder::new(BufReader::new(file));
        let mut magic = vec![0; MAGIC.len()];
        let mut length = [0; 4];
        from.read_exact(&mut magic).map_err(damaged)?;
        if magic != MAGIC {
            return Err(LogPieceError::Damaged(String::from(
                "it has an unknown version",
            )));
        }
        from.read_exact(&mut length).map_err(damaged)?;
        let length = u32::from_le_bytes(length);
        if length > HEADER_BYTES_MAX {
            return Err(LogPieceError::Damaged(format!(
                "its header has {length} bytes"
            )));
        }
        let mut text = vec![0; length as usize];
        from.read_exact(&mut text).map_err(damaged)?;
        let header = serde_json::from_slice(&text).map_err(damaged)?;
        Ok(LogPieceReader { header, from })
    }

    /// Extracts each archived byte range into its log file in `folder`, at its offset. Blocks.
    ///
    /// # Errors
    /// [`LogPieceError::Io`], [`LogPieceError::Damaged`]: what was written then is of no use.
    pub fn extract_into(mut self, folder: &Path) -> Result<LogPieceHeader, LogPieceError> {
        for slice in &self.header.slices {
            let name = Path::new(&slice.file);
            if !is_within(&slice.file) {
                return Err(LogPieceError::Damaged(format!(
                    "`{}` is not a valid file name",
                    slice.file
                )));
            }
            let path = folder.join(name);
            let failed = io_error(format!("write {}", path.display()));
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent).map_err(&failed)?;
            }
            let file = OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .open(&path);
            let mut file = file.map_err(&failed)?;
            file.seek(SeekFrom::Start(slice.at)).map_err(&failed)?;
            let copied = io::copy(&mut (&mut self.from).take(slice.bytes), &mut file);
            if copied.map_err(&failed)? != slice.bytes {
                return Err(LogPieceError::Damaged(format!(
                    "it ends within {}",
                    slice.file
                )));
            }
        }
        // Read to the end, so that gzip verifies its trailing checksum.
        match io::copy(&mut self.from, &mut io::sink()).map_err(damaged)? {
            0 => Ok(self.header),
            more => Err(LogPieceError::Damaged(format!(
                "it has {more} bytes too many"
            ))),
        }
    }
}

fn io_error(doing: String) -> impl Fn(io::Error) -> LogPieceError {
    move |cause| LogPieceError::Io {
        doing: doing.clone(),
        cause,
    }
}

fn damaged(why: impl ToString) -> LogPieceError {
    LogPieceError::Damaged(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(slices: &[(&str, u64, u64)]) -> LogPieceHeader {
        let slice = |(file, at, bytes): &(&str, u64, u64)| LogPieceSourceRange {
            file: (*file).to_owned(),
            at: *at,
            bytes: *bytes,
        };
        LogPieceHeader {
            of: String::from("db-X"),
            number: 0,
            marked_at: Some(UnixMillis(7)),
            follows: None,
            left_at: None,
            slices: slices.iter().map(slice).collect(),
        }
    }

    #[test]
    fn a_log_is_put_together_from_its_pieces() {
        let place = tempfile::tempdir().unwrap();
        let log = place.path().join("log");
        let piece = place.path().join("piece");
        let restored = place.path().join("restored");
        fs::write(&log, b"0123456789").unwrap();
        for (at, bytes) in [(0, 4), (4, 6)] {
            let header = header(&[("wal/1", at, bytes)]);
            write_piece(&piece, &header, std::slice::from_ref(&log)).unwrap();
            let read = LogPieceReader::open(&piece).unwrap();
            assert_eq!(read.header, header);
            read.extract_into(&restored).unwrap();
        }
        assert_eq!(fs::read(restored.join("wal/1")).unwrap(), b"0123456789");
    }

    #[test]
    fn log_that_is_gone_and_pieces_that_are_damaged_are_refused() {
        let place = tempfile::tempdir().unwrap();
        let log = place.path().join("log");
        let piece = place.path().join("piece");
        let to = place.path().join("to");
        let write =
            |header: &LogPieceHeader| write_piece(&piece, header, std::slice::from_ref(&log));
        assert!(matches!(
            write(&header(&[("1", 0, 4)])),
            Err(LogPieceError::Gone(_))
        ));
        fs::write(&log, b"0123").unwrap();
        assert!(matches!(
            write(&header(&[("1", 0, 5)])),
            Err(LogPieceError::Gone(_))
        ));

        for name in ["../1", "/1", ""] {
            write(&header(&[(name, 0, 4)])).unwrap();
            let laid = LogPieceReader::open(&piece).unwrap().extract_into(&to);
            assert!(matches!(laid, Err(LogPieceError::Damaged(_))), "{name}");
        }
        write(&header(&[("1", 0, 4)])).unwrap();
        let whole = fs::read(&piece).unwrap();
        for cut in [0, 10, whole.len() / 2, whole.len() - 1] {
            fs::write(&piece, &whole[..cut]).unwrap();
            let read = LogPieceReader::open(&piece).and_then(|piece| piece.extract_into(&to));
            assert!(
                matches!(
                    read,
                    Err(LogPieceError::Damaged(_) | LogPieceError::Io { .. })
                ),
                "{cut}"
            );
        }
        let mut changed = whole;
        let sum = changed.len() - 6;
        changed[sum] ^= 1;
        fs::write(&piece, changed).unwrap();
        let read = LogPieceReader::open(&piece).and_then(|piece| piece.extract_into(&to));
        assert!(matches!(read, Err(LogPieceError::Damaged(_))));
    }
}
