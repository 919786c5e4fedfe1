//! The clock for leader leases. It keeps running while the machine is suspended.

use std::cell::Cell;
use std::ops::{Add, Sub};
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

thread_local! {
    /// The origin of this thread's simulated clock, if it simulates hosts.
    static SIMULATED_FROM: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// An offset for simulated instants, so that none is zero.
const SIMULATED_BOOT: Duration = Duration::from_secs(3_600);

/// An instant of this machine's boot clock, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct BootTime(pub(crate) u64);

impl BootTime {
    /// The current instant. A leader that was suspended must find its lease run out, so the clock is not `CLOCK_MONOTONIC`.
    pub(crate) fn now() -> BootTime {
        if let Some(from) = SIMULATED_FROM.get() {
            return BootTime((SIMULATED_BOOT + from.elapsed()).as_nanos() as u64);
        }
        let time = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has a boot clock");
        BootTime(Duration::from(time).as_nanos() as u64)
    }

    /// How long after `earlier` this is; nothing when it is before it.
    pub(crate) fn since(self, earlier: BootTime) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// Makes this thread's boot clock follow its Tokio runtime's clock, counted from `from`. Blocking work then runs inline.
pub fn simulate_clock(from: Instant) {
    SIMULATED_FROM.set(Some(from));
}

/// Whether this thread simulates hosts.
pub(crate) fn is_simulated() -> bool {
    SIMULATED_FROM.get().is_some()
}

impl Add<Duration> for BootTime {
    type Output = BootTime;

    fn add(self, time: Duration) -> BootTime {
        BootTime(self.0 + time.as_nanos() as u64)
    }
}

impl Sub<Duration> for BootTime {
    type Output = BootTime;

    fn sub(self, time: Duration) -> BootTime {
        BootTime(self.0.saturating_sub(time.as_nanos() as u64))
    }
}
