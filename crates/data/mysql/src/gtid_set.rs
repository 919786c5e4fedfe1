//! MySQL's GTID sets.

use std::collections::BTreeMap;
use std::fmt;

/// A GTID set: ranges of transaction numbers, keyed by the hex digits of the originating server's UUID.
#[derive(Debug, Clone, Default)]
pub(crate) struct GtidSet(BTreeMap<String, Vec<(u64, u64)>>);

impl GtidSet {
    /// Reads `UUID:1-5:7,UUID:3`. Tagged GTIDs are skipped.
    pub(crate) fn parse(text: &str) -> GtidSet {
        let mut set = GtidSet::default();
        for of_server in text.split(',') {
            let mut parts = of_server.trim().split(':');
            let server = parts.next().unwrap_or_default().replace('-', "");
            let ranges = parts.map_while(|part| {
                let (first, last) = part.split_once('-').unwrap_or((part, part));
                Some((first.parse().ok()?, last.parse().ok()?))
            });
            ranges.for_each(|range| set.add(&server, range));
        }
        set
    }

    pub(crate) fn contains(&self, server: &str, number: u64) -> bool {
        let mut ranges = self.0.get(server).into_iter().flatten();
        ranges.any(|(first, last)| (*first..=*last).contains(&number))
    }

    pub(crate) fn insert(&mut self, server: &str, number: u64) {
        self.add(server, (number, number));
    }

    /// The highest transaction number that this GTID set has for a server's UUID; 0 if it has none.
    pub(crate) fn last_of(&self, server: &str) -> u64 {
        let last = self.0.get(server).and_then(|ranges| ranges.last());
        last.map_or(0, |(_, last)| *last)
    }

    /// The number of transactions in the set.
    pub(crate) fn count(&self) -> u64 {
        let ranges = self.0.values().flatten();
        ranges
            .map(|(first, last)| (last + 1).saturating_sub(*first))
            .sum()
    }

    /// The number of transactions in this GTID set that `other` lacks.
    pub(crate) fn count_beyond(&self, other: &GtidSet) -> u64 {
        let mut both = other.clone();
        for (server, ranges) in &self.0 {
            ranges.iter().for_each(|range| both.add(server, *range));
        }
        both.count() - other.count()
    }

    /// Whether this GTID set contains every transaction of `other`.
    pub(crate) fn covers(&self, other: &GtidSet) -> bool {
        other.0.iter().all(|(server, ranges)| {
            let own = self.0.get(server).map(Vec::as_slice).unwrap_or_default();
            let is_within = |(first, last): &(u64, u64)| {
                first > last || own.iter().any(|(from, to)| from <= first && last <= to)
            };
            ranges.iter().all(is_within)
        })
    }

    /// Adds an inclusive range of one server's transaction numbers to the GTID set.
    pub(crate) fn add(&mut self, server: &str, range: (u64, u64)) {
        let ranges = self.0.entry(server.to_owned()).or_default();
        ranges.push(range);
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let meet = next.0 <= kept.1.saturating_add(1);
            if meet {
                kept.1 = kept.1.max(next.1);
            }
            meet
        });
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (server, ranges)) in self.0.iter().enumerate() {
            let groups = [0..8, 8..12, 12..16, 16..20, 20..32]
                .map(|group| server.get(group).unwrap_or_default());
            write!(f, "{}{}", if at == 0 { "" } else { "," }, groups.join("-"))?;
            for (first, last) in ranges {
                write!(f, ":{first}")?;
                if last > first {
                    write!(f, "-{last}")?;
                }
            }
        }
        Ok(())
    }
}
