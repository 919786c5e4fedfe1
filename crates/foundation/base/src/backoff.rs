//! Exponential backoff.

use std::time::Duration;

/// Pauses between retries that double from a minimum to a maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    retries: u64,
}

impl Backoff {
    /// A backoff whose first pause is `min`. A `max` below that counts as `min`.
    #[must_use]
    pub const fn new(min: Duration, max: Duration) -> Backoff {
        Backoff {
            min,
            max,
            retries: 0,
        }
    }

    /// [`Backoff::new`] with milliseconds.
    #[must_use]
    pub const fn from_millis(min: u64, max: u64) -> Backoff {
        Backoff::new(Duration::from_millis(min), Duration::from_millis(max))
    }

    /// The pause that follows this many earlier pauses, for callers that count their retries themselves.
    #[must_use]
    pub fn pause(&self, retries: u64) -> Duration {
        let doubled = self.min.saturating_mul(1 << retries.min(31));
        doubled.min(self.max).max(self.min)
    }

    /// Counts a retry, and returns the pause before it.
    pub fn next_pause(&mut self) -> Duration {
        self.retries += 1;
        self.pause(self.retries - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let mut backoff = Backoff::from_millis(20, 100);
        let pauses = [(); 5].map(|()| backoff.next_pause().as_millis());
        assert_eq!(pauses, [20, 40, 80, 100, 100]);
        assert_eq!(backoff.pause(u64::MAX).as_millis(), 100);
        assert_eq!(Backoff::from_millis(20, 5).pause(3).as_millis(), 20);
    }
}
