//! Names of time zones, as in `Europe/Berlin`: MariaDB has tables for them, and nothing in them at first.
//!
//! The content of the time zone tables comes from this host's time zone database, with the names that it lacks (`zone_names`).
//! Followers get it by replication.

use std::collections::HashMap;

use jiff::Timestamp;
use jiff::tz::{self, Dst, Offset};
use quorate_engines::EngineError;
use quorate_engines::time_zone_fallbacks::{TimeZoneFallbackSource, missing_zones};

use crate::admin::literal;
use crate::running_server::RunningMysql;

/// The latest time zone transition to load: the server's timestamps are 32-bit seconds.
const SECONDS_MAX: i64 = i32::MAX as i64;
/// Maximum time zone rows in one `INSERT`: a few hundred kilobytes, which fit into a packet.
const ROWS_MAX: usize = 10_000;
/// Prefixes of zone names to skip. They duplicate the other zones, without and with leap seconds.
const COPIES: [&str; 2] = ["posix/", "right/"];

/// The rows of the time zone tables, from 1970 on: the server converts nothing older.
#[derive(Debug, Default)]
struct TimeZoneTables {
    known: HashMap<TimeZoneTransitions, usize>,
    zones: Vec<String>,
    names: Vec<String>,
    kinds: Vec<String>,
    transitions: Vec<String>,
}

/// Loads a primary's time zone tables, if they are empty.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub(crate) async fn load_time_zones(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "load the time zones";
    // `time_zone_name` is filled last, so an interrupted load leaves it empty and is repeated.
    let there = server.ask(DOING, "SELECT 1 FROM mysql.time_zone_name LIMIT 1");
    if !there.await?.is_empty() {
        return server.take_time_zone().await;
    }
    let tables = TimeZoneTables::of_this_host()?;
    for (columns, rows) in [
        (
            "time_zone_transition_type (Time_zone_id, Transition_type_id, `Offset`, Is_DST, Abbreviation)",
            &tables.kinds,
        ),
        (
            "time_zone_transition (Time_zone_id, Transition_time, Transition_type_id)",
            &tables.transitions,
        ),
        ("time_zone (Time_zone_id, Use_leap_seconds)", &tables.zones),
        ("time_zone_name (Name, Time_zone_id)", &tables.names),
    ] {
        let table = columns.split(' ').next().unwrap_or_default();
        let emptied = format!("TRUNCATE TABLE mysql.{table}");
        server.run(DOING, &emptied).await?;
        for part in rows.chunks(ROWS_MAX) {
            let sql = format!("INSERT INTO mysql.{columns} VALUES {}", part.join(","));
            server.run(DOING, &sql).await?;
        }
    }
    server.take_time_zone().await
}

impl TimeZoneTables {
    fn of_this_host() -> Result<TimeZoneTables, EngineError> {
        let mut tables = TimeZoneTables::default();
        let mut names: Vec<String> = tz::db().available().map(|name| name.to_string()).collect();
        names.retain(|name| !COPIES.iter().any(|copy| name.starts_with(copy)));
        names.sort();
        let missing = missing_zones(|name| names.iter().any(|own| own.eq_ignore_ascii_case(name)));
        let missing = missing.into_iter().map(|(name, source)| match source {
            TimeZoneFallbackSource::Alias(other) => (name, tz::db().get(other)),
            TimeZoneFallbackSource::Bundled(rules) => (name, tz::TimeZone::tzif(name, rules)),
        });
        let own = names.iter().map(|name| (name.as_str(), tz::db().get(name)));
        for (name, zone) in own.chain(missing) {
            match zone {
                Ok(zone) => tables.add(name, &zone)?,
                Err(error) => tracing::debug!(name, %error, "a time zone cannot be read"),
            }
        }
        Ok(tables)
    }

    /// Adds a named time zone. Aliases of one zone share its rows.
    fn add(&mut self, name: &str, zone: &tz::TimeZone) -> Result<(), EngineError> {
        let changes = TimeZoneTransitions::of(zone);
        let id = match self.known.get(&changes) {
            Some(id) => *id,
            None => {
                let id = self.known.len() + 1;
                changes.write(id, self)?;
                self.known.insert(changes, id);
                id
            }
        };
        self.names.push(format!("({},{id})", literal(name)?));
        Ok(())
    }
}

/// A time zone's offsets and transitions, as the server's tables store them.
#[derive(Debug, PartialEq, Eq, Hash)]
struct TimeZoneTransitions {
    /// The offset types: seconds from UTC, whether it is daylight saving time, and the abbreviation. The first type applies before
    /// any transition.
    kinds: Vec<(i32, bool, String)>,
    /// The transitions: the second at which each starts, and the index of its offset type.
    at: Vec<(i64, usize)>,
}

impl TimeZoneTransitions {
    fn of(zone: &tz::TimeZone) -> TimeZoneTransitions {
        let first = zone.to_offset_info(Timestamp::UNIX_EPOCH);
        let kind = |offset: Offset, dst: Dst, name: &str| {
            (offset.seconds(), dst.is_dst(), name.to_owned())
        };
        let mut changes = TimeZoneTransitions {
            kinds: vec![kind(first.offset(), first.dst(), first.abbreviation())],
            at: Vec::new(),
        };
        for change in zone.following(Timestamp::UNIX_EPOCH) {
            let at = change.timestamp().as_second();
            if at > SECONDS_MAX {
                break;
            }
            let kind = kind(change.offset(), change.dst(), change.abbreviation());
            let known = changes.kinds.iter().position(|known| *known == kind);
            let number = known.unwrap_or(changes.kinds.len());
            if known.is_none() {
                changes.kinds.push(kind);
            }
            changes.at.push((at, number));
        }
        changes
    }

    fn write(&self, id: usize, tables: &mut TimeZoneTables) -> Result<(), EngineError> {
        for (number, (seconds, is_dst, name)) in self.kinds.iter().enumerate() {
            let is_dst = u8::from(*is_dst);
            let name = literal(name)?;
            let row = format!("({id},{number},{seconds},{is_dst},{name})");
            tables.kinds.push(row);
        }
        let rows = self
            .at
            .iter()
            .map(|(at, kind)| format!("({id},{at},{kind})"));
        tables.transitions.extend(rows);
        tables.zones.push(format!("({id},'N')"));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_has_its_offsets_and_when_they_change() {
        let tables = TimeZoneTables::of_this_host().unwrap();
        let name = tables
            .names
            .iter()
            .find(|row| row.starts_with("('Europe/Berlin',"));
        let (_, id) = name.unwrap().trim_end_matches(')').split_once(',').unwrap();
        // Summer time began on 29 March 2026 at 1:00 UTC.
        let change = format!("({id},1774746000,");
        let change = tables
            .transitions
            .iter()
            .find_map(|row| row.strip_prefix(&change));
        let kind = format!(
            "({id},{},7200,1,'CEST')",
            change.unwrap().trim_end_matches(')')
        );
        assert!(tables.kinds.contains(&kind), "{kind}");
        assert!(!tables.names.iter().any(|row| row.contains("posix/")));
    }
}
