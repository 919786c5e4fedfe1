//! Reads what `mariadb-backup --stream=mbstream` writes: chunks of many files, interleaved.
//!
//! InnoDB's tablespaces are nearly all of the stream. The tool copies each once, in order and without a lock, so they are handed
//! on as they come. It copies the other files while it holds the server's locks, and may rewrite, rename or remove them. They go
//! into a folder.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{panic, thread};

const MAGIC: &[u8; 8] = b"XBSTCK01";
const PAYLOAD: u8 = b'P';
const END: u8 = b'E';
const SEEK: u8 = b'S';
const RENAME: u8 = b'R';
const REMOVE: u8 = b'D';
/// Maximum length of a path in the stream, far above the server's own limit.
const PATH_BYTES_MAX: u64 = 4096;
const BLOCK_BYTES: u64 = 1 << 20;
/// The most blocks of one tablespace that may be read from a backup stream and not yet stored. `FILES_AHEAD` limits the number of
/// such tablespaces.
const BLOCKS_AHEAD: usize = 16;
const FILES_AHEAD: usize = 4;

/// Splits mariadb-backup's stream: passes each InnoDB tablespace to `store`, and writes all other files below `rest`. Blocks.
pub(crate) fn split(
    stream: impl Read + Send,
    rest: &Path,
    mut store: impl FnMut(&Path, &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let (tablespaces, begun) = sync_channel(FILES_AHEAD);
    let splitter = MbstreamSplitter {
        stream: BufReader::new(stream),
        rest,
        tablespaces,
        open: HashMap::new(),
    };
    thread::scope(|scope| {
        let reading = scope.spawn(|| splitter.run());
        let stored = { begun }
            .into_iter()
            .try_for_each(|(path, mut blocks)| store(&path, &mut blocks));
        let read = reading
            .join()
            .unwrap_or_else(|why| panic::resume_unwind(why));
        stored.and(read)
    })
}

/// Reads one InnoDB tablespace's content, whose blocks arrive over a channel from the thread that splits the backup stream.
struct StreamedTablespaceReader {
    coming: Receiver<Vec<u8>>,
    present: Cursor<Vec<u8>>,
}

impl Read for StreamedTablespaceReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.present.fill_buf()?.is_empty()
            && let Ok(block) = self.coming.recv()
        {
            self.present = Cursor::new(block);
        }
        self.present.read(into)
    }
}

/// The destination of one file's chunks in a backup stream.
enum MbstreamFileOutput {
    /// The file is a tablespace whose blocks go over this channel to the thread that stores them. The number counts the bytes sent
    /// so far.
    HandedOn(SyncSender<Vec<u8>>, u64),
    Folder(File),
}

struct MbstreamSplitter<'a, R> {
    stream: BufReader<R>,
    rest: &'a Path,
    tablespaces: SyncSender<(PathBuf, StreamedTablespaceReader)>,
    open: HashMap<PathBuf, MbstreamFileOutput>,
}

impl<R: Read> MbstreamSplitter<'_, R> {
    fn run(mut self) -> io::Result<()> {
        while !self.stream.fill_buf()?.is_empty() {
            let (magic, [_flags, kind]) = (self.bytes()?, self.bytes()?);
            if magic != *MAGIC {
                return Err(unreadable("a chunk has another beginning"));
            }
            let path = self.path()?;
            match kind {
                PAYLOAD => self.copy_payload(&path)?,
                END => {
                    // An empty file has no chunk in the backup stream but this end-of-file one, so its destination may still need
                    // opening.
                    self.begin(&path)?;
                    self.open.remove(&path);
                }
                // Seek chunks can be ignored, since each payload chunk carries its own offset.
                SEEK => _ = self.bytes::<8>()?,
                RENAME | REMOVE if is_tablespace(&path) => {
                    return Err(unreadable("a tablespace was taken back"));
                }
                RENAME => {
                    let to = self.path()?;
                    let to = self.place(&to)?;
                    if_present(fs::rename(self.rest.join(path), to))?;
                }
                REMOVE => if_present(fs::remove_file(self.rest.join(path)))?,
                _ => return Err(unreadable("a chunk is of an unknown kind")),
            }
        }
        if self.open.is_empty() {
            Ok(())
        } else {
            Err(unreadable("it ends within a file"))
        }
    }

    fn copy_payload(&mut self, path: &Path) -> io::Result<()> {
        let mut left = u64::from_le_bytes(self.bytes()?);
        let mut at = u64::from_le_bytes(self.bytes()?);
        // The chunk's checksum is not verified: the data only crossed a local pipe, and the archive has its own checksums.
        let _checksum: [u8; 4] = self.bytes()?;
        self.begin(path)?;
        while left > 0 {
            let bytes = left.min(BLOCK_BYTES);
            let block = self.block(bytes)?;
            match self.open.get_mut(path) {
                Some(MbstreamFileOutput::Folder(file)) => file.write_all_at(&block, at)?,
                Some(MbstreamFileOutput::HandedOn(blocks, sent)) if *sent == at => {
                    blocks.send(block).map_err(|_| io::ErrorKind::BrokenPipe)?;
                    *sent += bytes;
                }
                _ => return Err(unreadable("a tablespace is out of order")),
            }
            (left, at) = (left - bytes, at.saturating_add(bytes));
        }
        Ok(())
    }

    /// Opens a destination for a file of the backup stream, unless it is open. A file that is sent again replaces the earlier one.
    fn begin(&mut self, path: &Path) -> io::Result<()> {
        if self.open.contains_key(path) {
            return Ok(());
        }
        // Stream only one tablespace at a time, and write others to disk. The storing thread is sequential, so a second open
        // stream would deadlock.
        let is_handed_on =
            |target: &MbstreamFileOutput| matches!(target, MbstreamFileOutput::HandedOn(..));
        let target = if is_tablespace(path) && !self.open.values().any(is_handed_on) {
            let (blocks, coming) = sync_channel(BLOCKS_AHEAD);
            let present = Cursor::default();
            let begun = (
                path.to_owned(),
                StreamedTablespaceReader { coming, present },
            );
            let sent = self.tablespaces.send(begun);
            sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
            MbstreamFileOutput::HandedOn(blocks, 0)
        } else {
            MbstreamFileOutput::Folder(File::create(self.place(path)?)?)
        };
        self.open.insert(path.to_owned(), target);
        Ok(())
    }

    /// Returns a file's destination path, and creates its database's folder.
    fn place(&self, path: &Path) -> io::Result<PathBuf> {
        let place = self.rest.join(path);
        fs::create_dir_all(place.parent().unwrap_or(self.rest))?;
        Ok(place)
    }

    fn path(&mut self) -> io::Result<PathBuf> {
        let bytes = u64::from(u32::from_le_bytes(self.bytes()?));
        if bytes > PATH_BYTES_MAX {
            return Err(unreadable("a path is too long"));
        }
        let text = String::from_utf8(self.block(bytes)?).map_err(io::Error::other)?;
        let parts = Path::new(&text).components();
        let path: PathBuf = parts.filter(|part| *part != Component::CurDir).collect();
        let is_plain = |part| matches!(part, Component::Normal(_));
        if path.file_name().is_none() || !path.components().all(is_plain) {
            return Err(unreadable(&format!("{text} is not in the data folder")));
        }
        Ok(path)
    }

    fn block(&mut self, bytes: u64) -> io::Result<Vec<u8>> {
        let mut block = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
        self.stream.read_exact(&mut block)?;
        Ok(block)
    }

    fn bytes<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.stream.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

fn is_tablespace(path: &Path) -> bool {
    let name = path.to_string_lossy();
    let is_shared = |prefix| {
        let number = name.strip_prefix(prefix);
        number.is_some_and(|number| number.parse::<u32>().is_ok())
    };
    name.ends_with(".ibd") || ["ibdata", "undo"].into_iter().any(is_shared)
}

/// Ignores "not found" errors: mariadb-backup also renames and removes files that it has not copied.
fn if_present(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

fn unreadable(why: &str) -> io::Error {
    io::Error::other(format!("the stream of the copy cannot be read: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(path: &str) -> Vec<u8> {
        let bytes = u32::try_from(path.len()).unwrap();
        [&bytes.to_le_bytes(), path.as_bytes()].concat()
    }

    fn chunk(kind: u8, path: &str, body: &[u8]) -> Vec<u8> {
        [&MAGIC[..], &[0, kind], &named(path), body].concat()
    }

    fn payload(path: &str, at: u64, text: &str) -> Vec<u8> {
        let bytes = (text.len() as u64).to_le_bytes();
        let at = at.to_le_bytes();
        let body = [&bytes[..], &at, &[0; 4], text.as_bytes()].concat();
        chunk(PAYLOAD, path, &body)
    }

    fn whole(path: &str, text: &str) -> Vec<u8> {
        [payload(path, 0, text), chunk(END, path, &[])].concat()
    }

    /// Splits a test stream in mariadb-backup's format, and returns each tablespace that it passes on, as `path=content`.
    fn handed_on(chunks: &[Vec<u8>], rest: &Path) -> io::Result<Vec<String>> {
        let mut stored = Vec::new();
        split(&chunks.concat()[..], rest, |path, content| {
            stored.push(format!(
                "{}={}",
                path.display(),
                io::read_to_string(content)?
            ));
            Ok(())
        })?;
        Ok(stored)
    }

    #[test]
    fn tablespaces_are_handed_on_and_the_rest_is_laid_down() {
        let rest = tempfile::tempdir().unwrap();
        let chunks = [
            payload("./shop/a.ibd", 0, "one"),
            payload("ib_logfile0", 0, "redo"),
            whole("shop/beside.ibd", "beside"),
            payload("./shop/a.ibd", 3, "two"),
            chunk(END, "./shop/a.ibd", &[]),
            whole("ibdata1", "system"),
            chunk(SEEK, "ib_logfile0", &[0; 8]),
            whole("ib_logfile0", "R"),
            whole("shop/old.MAD", "the first copy"),
            whole("shop/old.MAD", "again"),
            chunk(RENAME, "shop/old.MAD", &named("other/new.MAD")),
            whole("shop/gone.MAD", "dropped"),
            chunk(REMOVE, "shop/gone.MAD", &[]),
            chunk(END, "shop/empty.MYD", &[]),
        ];
        let stored = handed_on(&chunks, rest.path()).unwrap();
        assert_eq!(stored, ["shop/a.ibd=onetwo", "ibdata1=system"]);
        for (name, content) in [
            ("ib_logfile0", Some("Redo")),
            ("shop/beside.ibd", Some("beside")),
            ("other/new.MAD", Some("again")),
            ("shop/empty.MYD", Some("")),
            ("shop/old.MAD", None),
            ("shop/gone.MAD", None),
        ] {
            let found = fs::read_to_string(rest.path().join(name)).ok();
            assert_eq!(found.as_deref(), content, "{name}");
        }
    }

    #[test]
    fn a_stream_that_gives_no_whole_copy_is_refused() {
        for (chunk, why) in [
            (payload("a.ibd", 0, "cut"), "ends within a file"),
            (payload("a.ibd", 7, "late"), "out of order"),
            (chunk(REMOVE, "a.ibd", &[]), "taken back"),
            (whole("../a.frm", "outside"), "not in the data folder"),
            (whole("/a.frm", "outside"), "not in the data folder"),
            (chunk(b'?', "a.frm", &[]), "unknown kind"),
            (b"some other format".to_vec(), "another beginning"),
        ] {
            let rest = tempfile::tempdir().unwrap();
            let error = handed_on(&[chunk], rest.path()).unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
        }
    }

    #[test]
    fn reading_ends_when_storing_fails() {
        let rest = tempfile::tempdir().unwrap();
        let stream = whole("a.ibd", "page").repeat(10 * FILES_AHEAD);
        let full = split(&stream[..], rest.path(), |_, _| {
            Err(io::ErrorKind::StorageFull.into())
        });
        assert_eq!(full.unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
