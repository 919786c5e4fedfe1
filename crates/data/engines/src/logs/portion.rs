//! Reads an engine's log in size-limited pages, split at line breaks where possible.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Maximum bytes of a log returned by one read: a mebibyte, as in RDS.
const PORTION_BYTES_MAX: u64 = 1 << 20;
/// Maximum bytes of one UTF-8 character.
const CHAR_BYTES_MAX: usize = 4;

/// One page of text read from a server log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogPortion {
    /// The text, with invalid UTF-8 replaced.
    pub text: String,
    /// Where the text ends in the log.
    pub end: u64,
    /// Whether the log has more text after this page.
    pub more: bool,
}

/// Reads the first lines between `at` and `to`.
pub(super) fn from(
    log: &File,
    at: u64,
    to: u64,
    lines_max: Option<usize>,
) -> io::Result<LogPortion> {
    let bytes = read(log, at, to)?;
    let is_all = at + length(&bytes) >= to;
    let mut ends = memchr::memchr_iter(b'\n', &bytes).map(|at| at + 1);
    let nth = lines_max.and_then(|lines| ends.nth(lines.saturating_sub(1)));
    let end = match nth {
        Some(end) => end,
        None if is_all => bytes.len(),
        None => memchr::memrchr(b'\n', &bytes).map_or_else(|| complete_chars(&bytes), |at| at + 1),
    };
    Ok(LogPortion {
        text: String::from_utf8_lossy(&bytes[..end]).into_owned(),
        end: at + length(&bytes[..end]),
        more: at + length(&bytes[..end]) < to && end > 0,
    })
}

/// The last lines between `from` and `to`.
pub(super) fn last(log: &File, from: u64, to: u64, lines_max: usize) -> io::Result<LogPortion> {
    let begin = from.max(to.saturating_sub(PORTION_BYTES_MAX));
    let bytes = read(log, begin, to)?;
    let body = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
    let mut starts = memchr::memrchr_iter(b'\n', body).map(|at| at + 1);
    let start = match starts.nth(lines_max.saturating_sub(1)) {
        Some(start) => start,
        None if begin == from => 0,
        // The read began mid-line: drop that partial line, unless it is all that was read.
        None => memchr::memchr(b'\n', body).map_or(0, |at| at + 1),
    };
    Ok(LogPortion {
        text: String::from_utf8_lossy(&bytes[start..]).into_owned(),
        end: begin + length(&bytes),
        more: false,
    })
}

/// The offset of the next line after `at`, or `at` itself if no line break is near.
pub(super) fn next_line(log: &File, at: u64, to: u64) -> io::Result<u64> {
    let bytes = read(log, at, to)?;
    let end = memchr::memchr(b'\n', &bytes);
    Ok(end.map_or(at, |end| at + length(&bytes[..=end])))
}

/// Reads up to offset `to`, but at most a mebibyte.
fn read(log: &File, at: u64, to: u64) -> io::Result<Vec<u8>> {
    let count = to.saturating_sub(at).min(PORTION_BYTES_MAX);
    let mut bytes = vec![0; usize::try_from(count).map_err(io::Error::other)?];
    let mut filled = 0;
    while filled < bytes.len() {
        let from = at + length(&bytes[..filled]);
        match log.read_at(&mut bytes[filled..], from)? {
            0 => break,
            count => filled += count,
        }
    }
    bytes.truncate(filled);
    Ok(bytes)
}

/// Where to cut a line that exceeds the read limit: before its last character, which may not be whole.
fn complete_chars(bytes: &[u8]) -> usize {
    let is_start = |at: &usize| bytes[*at] & 0b1100_0000 != 0b1000_0000;
    let near = bytes.len().saturating_sub(CHAR_BYTES_MAX)..bytes.len();
    near.rev().find(is_start).unwrap_or(bytes.len())
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn log(text: &str) -> (File, u64) {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        (file, text.len() as u64)
    }

    /// Reads a log from its beginning, page by page.
    fn all(text: &str, lines_max: Option<usize>) -> Vec<String> {
        let (file, to) = log(text);
        let mut at = 0;
        let mut portions = Vec::new();
        loop {
            let portion = from(&file, at, to, lines_max).unwrap();
            portions.push(portion.text);
            if !portion.more {
                assert_eq!(portion.end, to);
                return portions;
            }
            assert!(portion.end > at);
            at = portion.end;
        }
    }

    #[test]
    fn portions_of_a_large_log_are_whole_lines_and_make_up_all_of_it() {
        let text: String = (0..60_000)
            .map(|n| format!("{n:>40} Zeile für Zeile\n"))
            .collect();
        let portions = all(&text, None);
        assert!(portions.len() > 2 && portions.iter().all(|p| p.ends_with('\n')));
        assert_eq!(portions.concat(), text);
        let portions = all(&text[..5_700], Some(30));
        assert_eq!(portions[0].lines().count(), 30);
        assert_eq!(portions.concat(), text[..5_700]);
    }

    #[test]
    fn a_line_that_is_longer_than_a_portion_loses_nothing() {
        let text = "é".repeat(1_500_000) + "\nend";
        for shift in ["", "x"] {
            let text = format!("{shift}{text}");
            assert_eq!(all(&text, None).concat(), text);
        }
    }

    #[test]
    fn the_last_lines_are_the_latest() {
        let (file, to) = log("a\nb\nc\n");
        let read = |lines| last(&file, 0, to, lines).unwrap();
        assert_eq!(read(2).text, "b\nc\n");
        assert_eq!(read(9).text, "a\nb\nc\n");
        assert_eq!((read(1).end, read(1).more), (to, false));
        let (file, to) = log("a\nhalf");
        assert_eq!(last(&file, 0, to, 1).unwrap().text, "half");
        let long = "x".repeat(700_000) + "\n";
        let (file, to) = log(&long.repeat(2));
        assert_eq!(last(&file, 0, to, 5).unwrap().text, long);
    }
}
