//! The loop that evaluates alarms: each minute, or each period if that is shorter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{Contested, Stored};

use crate::alarms::notices::change_state;
use crate::alarms::record::{Alarm, AlarmState};
use crate::alarms::rule::Rule;
use crate::refusal::Refusal;
use crate::region::WatchRegion;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A state that a user has set lasts at least so long, so that experiments and scaling policies see it.
const SET_FOR_MS: u64 = 10_000;

/// Evaluates until the future is dropped.
pub(crate) async fn evaluate(region: Arc<WatchRegion>) {
    let (view, mut seen) = (region.catalog.view(), None);
    let (mut alarms, mut due_s) = (Vec::new(), BTreeMap::new());
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        if seen.replace(view.revision()) != seen {
            match view.list::<Alarm>() {
                Ok(listed) => alarms = listed,
                Err(error) => {
                    tracing::warn!(%error, "alarms cannot be read, and keep their states")
                }
            }
        }
        let before = std::mem::take(&mut due_s);
        for stored in &alarms {
            let (key, now_s) = (
                (stored.id.clone(), stored.record.configured_at),
                UnixMillis::now().seconds() - region.history.delay_s(),
            );
            let next_s = match before.get(&key) {
                Some(&next_s) if next_s > now_s => next_s,
                _ => evaluate_one(&region, stored, now_s).await.unwrap_or_else(|error| {
                    if !error.is_conflict() {
                        tracing::warn!(alarm = stored.id, %error, "an alarm cannot be evaluated, and keeps its state");
                    }
                    now_s + region.history.recorder.minute_s().min(10)
                }),
            };
            due_s.insert(key, next_s);
        }
    }
}

/// Returns when the alarm is due again.
async fn evaluate_one(
    region: &WatchRegion,
    stored: &Stored<Alarm>,
    now_s: u64,
) -> Result<u64, Refusal> {
    let alarm = &stored.record;
    // Its StateReason says why it is not evaluated.
    let Ok((rule, plan)) = Rule::of(&alarm.settings) else {
        return Ok(u64::MAX);
    };
    let step_s = plan.period_s.min(region.history.recorder.minute_s());
    let end_s = now_s - now_s % step_s;
    let lines = plan
        .run(
            &region.history,
            end_s - rule.periods() * plan.period_s..end_s,
        )
        .await?;
    let point = |back: u64| {
        lines
            .first()?
            .1
            .points
            .get(&(end_s - back * plan.period_s))
            .copied()
    };
    let periods: Vec<Option<f64>> = (1..=rule.periods()).map(point).collect();
    // Tests stop experiments with alarms that have no data, so only data overrules a user.
    let is_set = !alarm.is_measured && alarm.state != AlarmState::InsufficientData;
    let stays = is_set
        && (periods.iter().all(Option::is_none)
            || UnixMillis::now().millis_since(alarm.state_at) < SET_FOR_MS);
    if let Some((state, reason)) = rule
        .decide(&periods)
        .filter(|(state, _)| (*state != alarm.state || is_set) && !stays)
    {
        change_state(region, stored, state, &reason, true).await?;
    }
    Ok(end_s + step_s)
}
