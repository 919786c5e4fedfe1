//! Maps a WAL range to its segment files, across timelines. Pure.

use quorate_engines::{ArchivedWalPosition, TimelineId, WalPosition};

/// A WAL timeline and its ancestors, oldest first, each with the position where it begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TimelineHistory(Vec<(TimelineId, WalPosition)>);

/// A byte range of a WAL segment file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WalSegmentByteRange {
    pub(crate) file: String,
    pub(crate) at: u64,
    pub(crate) bytes: u64,
}

/// The name of a timeline's history file.
pub(crate) fn history_file(timeline: TimelineId) -> String {
    format!("{:08X}.history", timeline.0)
}

/// Whether a text can be all of a timeline's history file, which has no checksum.
pub(crate) fn is_whole_history(history: &str, timeline: TimelineId) -> bool {
    let is_text = history.ends_with('\n') && !history.contains('\0');
    let ascends = |ancestry: TimelineHistory| {
        ancestry.0.len() > 1 && ancestry.0.is_sorted_by(|one, next| one.0 < next.0)
    };
    timeline.0 <= 1 || (is_text && TimelineHistory::parse(history, timeline).is_some_and(ascends))
}

/// The position at which the WAL file with this name begins; none for other files.
#[must_use]
pub fn segment_start(name: &str, segment_bytes: u64) -> Option<WalPosition> {
    let half = |at: usize| u64::from_str_radix(name.get(at..at + 8)?, 16).ok();
    let start = (half(8)? << 32).checked_add(half(16)?.checked_mul(segment_bytes)?);
    start.filter(|_| name.len() == 24).map(WalPosition)
}

impl TimelineHistory {
    /// Reads the history file of `newest`: a line for each timeline before it, with the position where that was left. The
    /// first timeline has none.
    pub(crate) fn parse(history: &str, newest: TimelineId) -> Option<TimelineHistory> {
        let lines = history.lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut known = Vec::new();
        let mut begins = WalPosition(0);
        for line in lines {
            let mut words = line.split_whitespace();
            let timeline = TimelineId(words.next()?.parse().ok()?);
            known.push((timeline, begins));
            begins = words.next()?.parse().ok()?;
        }
        known.push((newest, begins));
        Some(TimelineHistory(known))
    }

    /// The newest timeline.
    pub(crate) fn timeline(&self) -> TimelineId {
        self.0
            .last()
            .map_or(TimelineId(1), |(timeline, _)| *timeline)
    }

    /// The position at which this history leaves `timeline`, or the last one before it; none if it never does.
    pub(crate) fn fork_from(&self, timeline: TimelineId) -> Option<WalPosition> {
        let later = self.0.iter().find(|(later, _)| *later > timeline);
        later.map(|(_, begins)| *begins)
    }

    /// The place of a record that ends at `position`. A follower may know a timeline that it has not reached.
    pub(crate) fn place_of_end(&self, position: WalPosition) -> ArchivedWalPosition {
        let reached = self.0.iter().rfind(|(_, begins)| *begins < position);
        let timeline = reached.map_or(TimelineId(1), |(timeline, _)| *timeline);
        ArchivedWalPosition { timeline, position }
    }

    /// The timeline history without its newest timeline, and the position at which that one forked off its parent.
    pub(crate) fn parent(mut self) -> Option<(TimelineHistory, ArchivedWalPosition)> {
        let (_, position) = self.0.pop()?;
        let (timeline, _) = *self.0.last()?;
        Some((self, ArchivedWalPosition { timeline, position }))
    }

    /// The timeline whose file holds a WAL segment. A segment with a timeline switch was copied into the newer timeline's file.
    fn of_segment(&self, segment: u64, segment_bytes: u64) -> TimelineId {
        let holds = |(_, begins): &&(TimelineId, WalPosition)| begins.0 / segment_bytes <= segment;
        self.0
            .iter()
            .rev()
            .find(holds)
            .map_or(TimelineId(1), |(timeline, _)| *timeline)
    }

    /// The name of the WAL file that holds a segment.
    pub(crate) fn segment_file(&self, segment: u64, segment_bytes: u64) -> String {
        let timeline = self.of_segment(segment, segment_bytes).0;
        let per_id = (1 << 32) / segment_bytes;
        format!(
            "{timeline:08X}{:08X}{:08X}",
            segment / per_id,
            segment % per_id
        )
    }

    /// The WAL files' byte ranges from `after` towards `end`, up to a size limit, and the position that they reach. Ranges on
    /// another timeline start at the beginning of their segment. None if `after` is not in this timeline history.
    pub(crate) fn parts(
        &self,
        segment_bytes: u64,
        after: ArchivedWalPosition,
        end: WalPosition,
        bytes_max: u64,
    ) -> Option<(Vec<WalSegmentByteRange>, ArchivedWalPosition)> {
        let index = self
            .0
            .iter()
            .position(|(timeline, _)| *timeline == after.timeline)?;
        let left = self
            .0
            .get(index + 1)
            .map_or(u64::MAX, |(_, begins)| begins.0);
        let mut at = after.position.0.min(left);
        if self.of_segment(at / segment_bytes, segment_bytes) != after.timeline {
            at -= at % segment_bytes;
        }
        let mut parts = Vec::new();
        let mut bytes = 0;
        let mut timeline = after.timeline;
        while at < end.0 && bytes < bytes_max {
            let segment = at / segment_bytes;
            timeline = self.of_segment(segment, segment_bytes);
            let until = end.0.min((segment + 1) * segment_bytes);
            parts.push(WalSegmentByteRange {
                file: self.segment_file(segment, segment_bytes),
                at: at % segment_bytes,
                bytes: until - at,
            });
            bytes += until - at;
            at = until;
        }
        let position = WalPosition(at);
        Some((parts, ArchivedWalPosition { timeline, position }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: u64 = 16 << 20;

    fn place(timeline: u32, position: u64) -> ArchivedWalPosition {
        ArchivedWalPosition {
            timeline: TimelineId(timeline),
            position: WalPosition(position),
        }
    }

    fn part(file: &str, at: u64, bytes: u64) -> WalSegmentByteRange {
        WalSegmentByteRange {
            file: file.to_owned(),
            at,
            bytes,
        }
    }

    #[test]
    fn a_stretch_lies_in_the_parts_of_its_segments() {
        let only = TimelineHistory::parse("", TimelineId(1)).unwrap();
        let end = WalPosition(3 * SEGMENT + 5);
        let (parts, at) = only
            .parts(SEGMENT, place(1, 2 * SEGMENT - 7), end, u64::MAX)
            .unwrap();
        let wanted = [
            part("000000010000000000000001", SEGMENT - 7, 7),
            part("000000010000000000000002", 0, SEGMENT),
            part("000000010000000000000003", 0, 5),
        ];
        assert_eq!((parts.as_slice(), at), (wanted.as_slice(), place(1, end.0)));
        let (parts, at) = only
            .parts(SEGMENT, place(1, SEGMENT), end, SEGMENT)
            .unwrap();
        assert_eq!((parts.len(), at), (1, place(1, 2 * SEGMENT)));
        assert_eq!(
            only.parts(SEGMENT, at, at.position, 1).unwrap(),
            (Vec::new(), at)
        );
    }

    #[test]
    fn a_history_that_is_cut_or_garbled_is_not_whole() {
        let whole = "1\t0/3000148\tno recovery target specified\n\n2\t0/50000A0\tpromoted\n";
        assert!(is_whole_history(whole, TimelineId(3)));
        assert!(is_whole_history("", TimelineId(1)));
        let zeroed = whole.replace("promoted", "\0\0");
        for bad in [
            "",
            "\n",
            &whole[..7],
            &zeroed,
            &whole.replace("0/5", "?/5"),
            &whole.replace("\n2", "\n7"),
        ] {
            assert!(!is_whole_history(bad, TimelineId(3)), "{bad:?}");
        }
    }

    #[test]
    fn a_promotion_goes_on_in_files_of_its_own() {
        let left = 2 * SEGMENT + 100;
        let history = format!("1\t{}\tno recovery target specified\n", WalPosition(left));
        let now = TimelineHistory::parse(&history, TimelineId(2)).unwrap();
        let end = WalPosition(left + 50);
        let whole = part("000000020000000000000002", 0, 150);
        // The archived WAL may end at the timeline switch, after it, or before it.
        for after in [left, left + 30, 2 * SEGMENT] {
            let found = now.parts(SEGMENT, place(1, after), end, u64::MAX).unwrap();
            assert_eq!(found, (vec![whole.clone()], place(2, end.0)), "{after}");
        }
        let (parts, _) = now
            .parts(SEGMENT, place(1, 2 * SEGMENT - 1), end, u64::MAX)
            .unwrap();
        assert_eq!(
            parts,
            [part("000000010000000000000001", SEGMENT - 1, 1), whole]
        );
        let (parts, _) = now.parts(SEGMENT, place(2, left), end, u64::MAX).unwrap();
        assert_eq!(parts, [part("000000020000000000000002", 100, 50)]);
        assert_eq!(now.parts(SEGMENT, place(3, 0), end, u64::MAX), None);
    }

    #[test]
    fn the_file_of_a_position_above_four_gibibytes_is_found() {
        let only = TimelineHistory::parse("", TimelineId(1)).unwrap();
        let at = (5_u64 << 32) + 3 * SEGMENT;
        let (parts, _) = only
            .parts(SEGMENT, place(1, at), WalPosition(at + 1), 1)
            .unwrap();
        assert_eq!(parts, [part("000000010000000500000003", 0, 1)]);
    }
}
