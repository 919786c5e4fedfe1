//! A node's simulated disk: a log with its timelines, and the marker of the copy.
//!
//! Timelines are numbered as PostgreSQL numbers them without an archive: the parent's number and one. So two copies
//! that were promoted from the same parent carry the same number, and the tools see no difference between them.

/// One database copy's simulated WAL: the writes in order, and the timelines that they were written on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct SimulatedWal {
    pub(crate) log: Vec<u64>,
    /// The copy's timelines, oldest first. Each has its number, and the log position at which it begins.
    pub(crate) history: Vec<(u32, usize)>,
}

/// The marker file that records the state of a database copy. Models `MemberMarker`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CopyMarkerFile {
    pub(crate) incarnation: u32,
    pub(crate) epoch: u64,
    pub(crate) led: bool,
}

/// A node's folder for the database.
#[derive(Debug, Clone, Default)]
pub(crate) struct SimulatedDataFolder {
    pub(crate) data: Option<SimulatedWal>,
    pub(crate) half_rewound: bool,
    pub(crate) marker: Option<CopyMarkerFile>,
    /// A complete new copy of the simulated database, which is to replace the disk's current copy.
    pub(crate) fresh: Option<SimulatedWal>,
}

impl SimulatedDataFolder {
    /// Whether the disk holds a complete database copy with data.
    pub(crate) fn is_complete(&self) -> bool {
        let has_writes = |data: &SimulatedWal| !data.log.is_empty();
        !self.half_rewound && self.data.as_ref().is_some_and(has_writes)
    }

    /// Removes the database's data but keeps its marker file, as `MemberPaths::remove_data` does.
    pub(crate) fn remove_data(&mut self) {
        self.data = None;
        self.half_rewound = false;
    }
}

impl SimulatedWal {
    pub(crate) fn empty() -> SimulatedWal {
        SimulatedWal {
            log: Vec::new(),
            history: vec![(1, 0)],
        }
    }

    pub(crate) fn timeline(&self) -> u32 {
        self.history.last().map_or(0, |(number, _)| *number)
    }

    /// Starts a new timeline, as a promotion does.
    pub(crate) fn promote(&mut self) {
        self.history.push((self.timeline() + 1, self.log.len()));
    }

    /// The log position at which a timeline ends in this database copy; none if the copy never was on that timeline.
    fn end_of(&self, timeline: u32) -> Option<usize> {
        let at = self
            .history
            .iter()
            .position(|(number, _)| *number == timeline)?;
        Some(
            self.history
                .get(at + 1)
                .map_or(self.log.len(), |(_, start)| *start),
        )
    }

    /// Whether a replica with the data `follower` can stream from this copy. Its timeline must be an ancestor of this copy's or the
    /// same, and it must not be past the fork.
    pub(crate) fn can_feed(&self, follower: &SimulatedWal) -> bool {
        self.end_of(follower.timeline())
            .is_some_and(|end| follower.log.len() <= end)
    }

    /// Whether `pg_rewind` would rewind this copy against `source`. Like the tool, it compares timelines and not contents.
    pub(crate) fn needs_rewind(&self, source: &SimulatedWal) -> bool {
        self.timeline() != source.timeline() && !source.can_feed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(log: &[u64], history: &[(u32, usize)]) -> SimulatedWal {
        SimulatedWal {
            log: log.to_vec(),
            history: history.to_vec(),
        }
    }

    #[test]
    fn a_follower_beyond_the_fork_is_refused_and_needs_a_rewind() {
        let source = data(&[1, 2, 9], &[(1, 0), (2, 2)]);
        let behind = data(&[1], &[(1, 0)]);
        let beyond = data(&[1, 2, 3], &[(1, 0)]);
        assert!(source.can_feed(&behind) && !behind.needs_rewind(&source));
        assert!(!source.can_feed(&beyond) && beyond.needs_rewind(&source));
    }

    #[test]
    fn two_children_of_one_parent_look_alike() {
        let one = data(&[1, 2], &[(1, 0), (2, 1)]);
        let other = data(&[1, 3], &[(1, 0), (2, 1)]);
        assert!(!one.needs_rewind(&other));
    }
}
