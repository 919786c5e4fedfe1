//! Turns the positions that a primary reports into a secondary's lag. All times are the secondary's, so clocks need not agree.

use std::collections::VecDeque;

use quorate_base::UnixMillis;
use quorate_engines::{CutoverLogPosition, CutoverOperations, EngineError};

/// The most positions of the primary that are tracked until the secondary reaches them. Beyond this, the lag is overstated.
const PENDING_MAX: usize = 3_600;

#[derive(Default)]
pub(super) struct SecondaryLagTracker {
    /// The primary's log positions that the secondary has not reached, each with the time when it was requested.
    pending: VecDeque<(UnixMillis, CutoverLogPosition)>,
    /// The secondary has every commit from before this time.
    complete_until: Option<UnixMillis>,
    last_answer: Option<UnixMillis>,
    own: CutoverLogPosition,
    has_moved: bool,
}

impl SecondaryLagTracker {
    /// Starts a lag measurement with the primary's reported log position.
    pub(super) fn begin(&mut self, asked_at: UnixMillis, primary: Option<CutoverLogPosition>) {
        self.has_moved = false;
        if let Some(position) = primary {
            self.pending.truncate(PENDING_MAX - 1);
            self.pending.push_back((asked_at, position));
            self.last_answer = Some(asked_at);
        }
    }

    /// Records the secondary's log position. True if it has reached every position that the primary reported.
    pub(super) fn record_position(
        &mut self,
        server: &dyn CutoverOperations,
        own: &CutoverLogPosition,
    ) -> Result<bool, EngineError> {
        self.has_moved |= std::mem::replace(&mut self.own, own.clone()) != *own;
        while let Some((at, position)) = self.pending.front()
            && server.excess(position, own)?.is_none()
        {
            self.complete_until = Some(*at);
            self.pending.pop_front();
        }
        Ok(self.pending.is_empty())
    }

    /// Whether the secondary has applied more log since the previous poll, or has caught up with the primary.
    pub(super) fn has_progressed(&self) -> bool {
        self.has_moved || self.pending.is_empty()
    }

    /// An upper bound on the secondary's lag; none until it has reached one of the primary's positions.
    pub(super) fn lag_ms(&self, now: UnixMillis) -> Option<u64> {
        self.complete_until
            .or(self.pending.front().map(|(at, _)| *at))
            .map(|since| now.millis_since(since))
    }

    /// Describes the commits that this secondary may lack, for the event of a global cluster's failover.
    pub(super) fn loss(&self) -> String {
        let known = match self.complete_until.zip(self.last_answer) {
            Some((until, last)) => format!(
                "It has every commit up to {until}; later ones may be lost. The former primary last answered at {last}."
            ),
            None => String::from(
                "Its writer had not caught up since it started, so the time of the last commit that it has is unknown.",
            ),
        };
        known + " The former primary reports the amount lost when it returns."
    }
}
