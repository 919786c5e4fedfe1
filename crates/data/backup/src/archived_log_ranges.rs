//! Tracks which ranges of a log are archived.
//!
//! Invariants
//! - A run (one archiver's series of log files) lists only files that are already stored.
//! - Within a chain nothing of the log is missing: each run begins where the one before ended.
//! - A chain's `until` time only rises. Every write acknowledged before it lies at or below the chain's end position.
//!
//! `P` is a log position. Positions are ordered, and those of a later chain are higher.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

/// A chain: a contiguous range of a database's archived log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogChain<P> {
    /// When this contiguous range of archived log was begun.
    pub since: UnixMillis,
    /// This range of archived log holds every write acknowledged before this time.
    pub until: UnixMillis,
    /// The Aurora volume's number of protection groups at the end of this range of archived log; 1 for other databases.
    pub groups: u32,
    /// The archived log files, grouped by archive folder, oldest first. Never empty.
    pub runs: Vec<ArchivedLogRun<P>>,
    /// Why this contiguous range of archived log ended; none while it is still being appended to.
    pub ended: Option<String>,
}

/// A run: the consecutive log files that one archiver wrote into one archive folder, numbered from 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedLogRun<P> {
    /// The files' folder in the archive.
    pub folder: String,
    /// The log position at which this folder's files start, exclusive.
    pub after: P,
    /// The log position at which this folder's files end.
    pub end: P,
    /// The number of archived log files in this folder.
    pub files: u64,
}

/// A file of the log that was stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedLogFile<P> {
    /// The file's folder in the archive.
    pub folder: String,
    /// The archived log file's sequence number in its archive folder.
    pub number: u64,
    /// The log position at which the file starts, exclusive.
    pub after: P,
    /// The log position at which the file ends.
    pub end: P,
    /// Every write acknowledged before this time is at or below `end`.
    pub until: UnixMillis,
    /// The Aurora volume's number of protection groups at the file's end, as [`LogChain::groups`].
    pub groups: u32,
}

impl<P> ArchivedLogRun<P> {
    /// The archive object name of the log file with this number.
    #[must_use]
    pub fn file(&self, number: u64) -> String {
        format!("{}/{number:08}.log", self.folder)
    }

    /// The archive object names of all log files in this folder.
    pub fn names(&self) -> impl Iterator<Item = String> {
        (0..self.files).map(|number| self.file(number))
    }
}

impl<P: Copy + Default> LogChain<P> {
    /// The log position just before the first record of this range of archived log.
    #[must_use]
    pub fn after(&self) -> P {
        self.runs.first().map_or_else(P::default, |run| run.after)
    }

    /// The log position at which this contiguous range of archived log ends.
    #[must_use]
    pub fn end(&self) -> P {
        self.runs.last().map_or_else(P::default, |run| run.end)
    }
}

impl<P: Copy> ArchivedLogFile<P> {
    fn begins(&self) -> ArchivedLogRun<P> {
        ArchivedLogRun {
            folder: self.folder.clone(),
            after: self.after,
            end: self.end,
            files: 1,
        }
    }
}

/// The archived log chain that is still being appended to, if any.
#[must_use]
pub fn open_chain<P>(chains: &[LogChain<P>]) -> Option<&LogChain<P>> {
    chains.last().filter(|chain| chain.ended.is_none())
}

fn open_chain_mut<P>(chains: &mut [LogChain<P>]) -> Option<&mut LogChain<P>> {
    chains.last_mut().filter(|chain| chain.ended.is_none())
}

/// Starts a new contiguous range (chain) of archived log with this file. False if a chain is still open.
#[must_use]
pub fn begin_chain<P: Copy>(
    chains: &mut Vec<LogChain<P>>,
    file: &ArchivedLogFile<P>,
    now: UnixMillis,
) -> bool {
    if open_chain(chains).is_some() {
        return false;
    }
    chains.push(LogChain {
        since: now,
        until: file.until,
        groups: file.groups,
        runs: vec![file.begins()],
        ended: None,
    });
    true
}

/// Appends a file to the range of archived log (chain) that is still open. Returns false and changes nothing if the file is not
/// contiguous with it.
#[must_use]
pub fn add_file<P: Copy + Ord>(chains: &mut [LogChain<P>], file: &ArchivedLogFile<P>) -> bool {
    let Some(chain) = open_chain_mut(chains) else {
        return false;
    };
    let Some(last) = chain.runs.last_mut() else {
        return false;
    };
    if last.end != file.after || file.end < file.after {
        return false;
    }
    match last.folder == file.folder {
        true if last.files == file.number => {
            last.files += 1;
            last.end = file.end;
        }
        false if file.number == 0 => chain.runs.push(file.begins()),
        _ => return false,
    }
    chain.until = chain.until.max(file.until);
    chain.groups = chain.groups.max(file.groups);
    true
}

/// Records that an idle database's archived log is complete up to this time, without adding a file. False if no log chain is open.
#[must_use]
pub fn record_idle_until<P>(chains: &mut [LogChain<P>], until: UnixMillis) -> bool {
    let Some(chain) = open_chain_mut(chains) else {
        return false;
    };
    chain.until = chain.until.max(until);
    true
}

/// Ends the range of archived log (chain) that is still open, because the subsequent log is lost. False if none is open.
#[must_use]
pub fn end_chain<P>(chains: &mut [LogChain<P>], why: &str) -> bool {
    let Some(chain) = open_chain_mut(chains) else {
        return false;
    };
    chain.ended = Some(why.to_owned());
    true
}

/// Drops from each archived log chain its oldest folders of log files, through the last one that has a missing file. True if this
/// removed the chain that was still being appended to.
#[must_use]
pub fn cut_missing<P>(chains: &mut Vec<LogChain<P>>, missing: &BTreeSet<String>) -> bool {
    let was_open = open_chain(chains).is_some();
    chains.retain_mut(|chain| {
        let is_broken = |run: &ArchivedLogRun<P>| run.names().any(|name| missing.contains(&name));
        if let Some(last) = chain.runs.iter().rposition(is_broken) {
            chain.runs.drain(..=last);
        }
        !chain.runs.is_empty()
    });
    was_open && open_chain(chains).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_000);

    fn file(folder: &str, number: u64, after: u64, end: u64, until: u64) -> ArchivedLogFile<u64> {
        ArchivedLogFile {
            folder: folder.to_owned(),
            number,
            after,
            end,
            until: UnixMillis(until),
            groups: 1,
        }
    }

    #[test]
    fn files_follow_each_other_in_runs_and_chains() {
        let mut chains = Vec::new();
        assert!(begin_chain(&mut chains, &file("x", 0, 5, 5, 100), NOW));
        assert!(add_file(&mut chains, &file("x", 1, 5, 9, 200)));
        assert!(add_file(&mut chains, &file("y", 0, 9, 12, 300)));
        assert!(record_idle_until(&mut chains, UnixMillis(400)));
        let chain = open_chain(&chains).unwrap();
        assert_eq!((chain.after(), chain.end()), (5, 12));
        assert_eq!((chain.until, chain.runs.len()), (UnixMillis(400), 2));
        assert_eq!((chain.runs[0].files, chain.runs[0].end), (2, 9));
        assert_eq!(chain.runs[1].file(0), "y/00000000.log");
        assert!(end_chain(&mut chains, "no space"));
        assert!(!add_file(&mut chains, &file("y", 1, 12, 13, 1)));
        assert!(begin_chain(&mut chains, &file("z", 0, 50, 50, 900), NOW));
        assert_eq!(chains.len(), 2);
    }

    #[test]
    fn a_file_that_does_not_follow_counts_for_nothing() {
        let mut chains = Vec::new();
        assert!(!add_file(&mut chains, &file("x", 0, 5, 5, 100)));
        assert!(begin_chain(&mut chains, &file("x", 0, 5, 5, 100), NOW));
        let before = chains.clone();
        for wrong in [
            file("x", 2, 5, 9, 1),
            file("x", 0, 5, 9, 1),
            file("x", 1, 6, 9, 1),
            file("y", 1, 5, 9, 1),
        ] {
            assert!(!add_file(&mut chains, &wrong), "{wrong:?}");
        }
        assert!(!begin_chain(&mut chains, &file("z", 0, 9, 9, 1), NOW));
        assert_eq!(chains, before);
    }
}
