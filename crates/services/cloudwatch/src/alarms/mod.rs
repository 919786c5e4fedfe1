//! Metric alarms. Every gateway evaluates them, and a conditional write makes each change of state count once.

mod evaluation;
mod evaluation_rule;
mod notifications;
mod record;
mod timing;

pub(crate) use evaluation::evaluate;
pub(crate) use evaluation_rule::AlarmEvaluationRule;
pub use notifications::subject_of;
pub(crate) use notifications::{change_state, deliver};
pub(crate) use record::{Alarm, AlarmHistory};
pub use record::{AlarmState, alarm_name, alarm_state, has_fast_alarms};
