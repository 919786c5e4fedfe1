//! The timeline of a drill.

use quorate_base::UnixMillis;

use crate::region::{InstanceEvent, ObservedInstanceState};
use crate::workload::RunningWorkload;

/// Collects the lines of a drill's timeline, each with its time in milliseconds since the clients started.
pub(crate) struct DrillTimeline<'a> {
    on_progress: &'a (dyn Fn(u64, &str) + Send + Sync),
    lines: Vec<(u64, String)>,
    last: Option<ObservedInstanceState>,
}

impl<'a> DrillTimeline<'a> {
    pub(crate) fn new(on_progress: &'a (dyn Fn(u64, &str) + Send + Sync)) -> DrillTimeline<'a> {
        DrillTimeline {
            on_progress,
            lines: Vec::new(),
            last: None,
        }
    }

    pub(crate) fn note(&mut self, workload: &RunningWorkload, text: &str) {
        self.note_at(workload.now_us(), text);
    }

    pub(crate) fn note_at(&mut self, at_us: u64, text: &str) {
        (self.on_progress)(at_us / 1_000, text);
        self.lines.push((at_us / 1_000, text.to_owned()));
    }

    /// Adds the instance's state changes since the last call to the timeline.
    pub(crate) fn note_state(&mut self, workload: &RunningWorkload, state: &ObservedInstanceState) {
        if self.last.as_ref() == Some(state) {
            return;
        }
        let zone = |zone: &Option<_>| {
            zone.as_ref()
                .map_or_else(|| String::from("none"), ToString::to_string)
        };
        let text = format!(
            "{}: primary {} at epoch {}{}, standby {}{}",
            state.status,
            zone(&state.primary_zone),
            state.epoch,
            if state.serving { "" } else { " (not serving)" },
            zone(&state.standby_zone),
            if state.in_sync { " in sync" } else { "" },
        );
        self.last = Some(state.clone());
        self.note(workload, &text);
    }

    /// Adds the region's events to the drill's timeline. `since` is the wall clock time at which the clients started.
    pub(crate) fn add_events(&mut self, since: UnixMillis, events: Vec<InstanceEvent>) {
        let line = |event: InstanceEvent| {
            (
                event.at.millis_since(since),
                format!("event: {}", event.message),
            )
        };
        self.lines.extend(events.into_iter().map(line));
    }

    /// Returns the lines of the drill's timeline, each with its time in milliseconds, sorted by that time.
    pub(crate) fn lines(mut self) -> Vec<(u64, String)> {
        self.lines.sort_by_key(|(at, _)| *at);
        self.lines
    }
}
