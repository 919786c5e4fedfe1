//! Decides a serverless member's capacity. It grows at once, and shrinks after a period of low load.

use std::collections::VecDeque;

use quorate_rds::clusters::model::{CapacityInHalfAcus, ServerlessScaling};

/// The share of its capacity that an engine should use.
const AIM: f64 = 0.7;
/// Above this CPU utilization, the limit hides the engine's real demand.
const SATURATED: f64 = 0.85;
/// Capacity stays at the peak demand of this many seconds.
const CALM_S: usize = 15;
/// The initial capacity. An engine starts with a whole processor, because a client waits for it.
const AT_START: CapacityInHalfAcus = CapacityInHalfAcus(4);

/// The capacity demanded in each of the last seconds.
pub struct CapacityDemandHistory(VecDeque<CapacityInHalfAcus>);

impl Default for CapacityDemandHistory {
    fn default() -> CapacityDemandHistory {
        CapacityDemandHistory([AT_START].into())
    }
}

impl CapacityDemandHistory {
    /// Records one second's CPU and memory use, under the capacity that was granted.
    pub fn note(&mut self, granted: CapacityInHalfAcus, cpus: f64, memory_bytes: f64) {
        let steps = (cpus / CapacityInHalfAcus::STEP.cpus())
            .max(memory_bytes / CapacityInHalfAcus::STEP.memory_bytes() as f64);
        let doubled = if cpus >= granted.cpus() * SATURATED {
            granted.0 * 2
        } else {
            0
        };
        self.0.push_front(CapacityInHalfAcus(
            ((steps / AIM).ceil() as u16).max(doubled),
        ));
        self.0.truncate(CALM_S);
    }

    /// The capacity that the serverless instance should have: its recent peak demand, within the scaling range. Its host may be too
    /// small for that.
    #[must_use]
    pub fn wanted(&self, scaling: ServerlessScaling) -> CapacityInHalfAcus {
        self.0
            .iter()
            .copied()
            .fold(
                scaling.min.max(CapacityInHalfAcus::STEP),
                CapacityInHalfAcus::max,
            )
            .min(scaling.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limited_engine_reaches_its_need_in_seconds_and_comes_back() {
        let scaling = ServerlessScaling {
            min: CapacityInHalfAcus(0),
            max: CapacityInHalfAcus(128),
            pause_after_s: 300,
        };
        let mut demand = CapacityDemandHistory::default();
        let mut after = |seconds: usize, cpus: f64, memory_bytes: f64| {
            for _ in 0..seconds {
                let granted = demand.wanted(scaling);
                demand.note(granted, cpus.min(granted.cpus()), memory_bytes);
            }
            demand.wanted(scaling).acus()
        };
        assert_eq!(after(CALM_S, 0.0, 0.0), 0.5);
        assert_eq!(after(5, 5.0, 0.0), 16.0);
        assert_eq!(after(60, 5.0, 0.0), 14.5);
        assert_eq!(after(5, 999.0, 0.0), 64.0);
        assert_eq!(after(CALM_S - 1, 0.0, 4e9), 64.0);
        assert_eq!(after(1, 0.0, 4e9), 3.0);
    }
}
