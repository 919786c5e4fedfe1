//! Wall-clock timestamps, as catalog records store them.

use std::fmt;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// Two hosts' wall clocks count as agreeing if they are at most this far apart.
const CLOCKS_APART_MS_MAX: u64 = 2_000;

static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);
/// The region's agreed wall-clock time at the monotonic instant `STARTED`; 0 if this process has not been given one.
static AGREED_START_MS: AtomicU64 = AtomicU64::new(0);

fn running_ms() -> u64 {
    u64::try_from(STARTED.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Milliseconds since the Unix epoch. For display and ordering of events only: no decision about
/// who may serve hangs on a wall clock.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct UnixMillis(pub u64);

impl UnixMillis {
    /// The host's wall clock, unless it disagrees with the time of a majority of the region's Raft voters, which is then used. So
    /// no caller sees a jump of one host's clock.
    #[must_use]
    pub fn now() -> UnixMillis {
        let host = UnixMillis::of_host();
        let overruling = UnixMillis::agreed().filter(|agreed| !agreed.agrees_with(host));
        overruling.unwrap_or(host)
    }

    /// The wall-clock time that the region's Raft voters last agreed on, advanced by the monotonic clock.
    #[must_use]
    pub fn agreed() -> Option<UnixMillis> {
        let start_ms = AGREED_START_MS.load(Ordering::Relaxed);
        (start_ms > 0).then(|| UnixMillis(start_ms + running_ms()))
    }

    /// Sets, for this whole process, the wall-clock time that the region's voters agree on.
    pub fn agree_on(now: UnixMillis) {
        AGREED_START_MS.store(now.0.saturating_sub(running_ms()), Ordering::Relaxed);
    }

    /// Whether two clocks that show these times agree.
    #[must_use]
    pub fn agrees_with(self, other: UnixMillis) -> bool {
        self.0.abs_diff(other.0) <= CLOCKS_APART_MS_MAX
    }

    /// The host's wall clock, right or wrong.
    #[must_use]
    pub fn of_host() -> UnixMillis {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        UnixMillis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    /// Formats the timestamp as AWS's Query responses do, as in `2026-11-23T01:02:03.456Z`.
    #[must_use]
    pub fn to_iso8601(self) -> String {
        let millis = i64::try_from(self.0).unwrap_or(i64::MAX);
        jiff::Timestamp::from_millisecond(millis).map_or_else(
            |_| String::from("1970-01-01T00:00:00.000Z"),
            |t| format!("{t:.3}"),
        )
    }

    /// Reads an ISO 8601 instant, as clients send them; `None` when it is not one.
    #[must_use]
    pub fn from_iso8601(text: &str) -> Option<UnixMillis> {
        let instant: jiff::Timestamp = text.parse().ok()?;
        u64::try_from(instant.as_millisecond()).ok().map(UnixMillis)
    }

    /// Whole seconds since the epoch.
    #[must_use]
    pub fn seconds(self) -> u64 {
        self.0 / 1_000
    }

    /// Milliseconds from `earlier` to `self`; zero when `earlier` is later.
    #[must_use]
    pub fn millis_since(self, earlier: UnixMillis) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for UnixMillis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_iso8601())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iso8601_has_milliseconds_and_a_zulu_suffix() {
        assert_eq!(UnixMillis(0).to_iso8601(), "1970-01-01T00:00:00.000Z");
        assert_eq!(
            UnixMillis(1_700_000_000_123).to_iso8601(),
            "2023-11-14T22:13:20.123Z"
        );
    }

    #[test]
    fn iso8601_reads_what_it_writes() {
        let instant = UnixMillis(1_700_000_000_123);
        assert_eq!(
            UnixMillis::from_iso8601(&instant.to_iso8601()),
            Some(instant)
        );
        assert_eq!(UnixMillis::from_iso8601("yesterday"), None);
    }
}
