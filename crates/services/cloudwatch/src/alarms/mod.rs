//! Metric alarms. Every gateway evaluates them, and a conditional write makes each change of state count once.

mod evaluation;
mod notifications;
mod record;
mod rule;
mod timing;

pub(crate) use evaluation::evaluate;
pub use notifications::subject_of;
pub(crate) use notifications::{change_state, deliver};
pub(crate) use record::{Alarm, AlarmHistory};
pub use record::{AlarmState, alarm_name, alarm_state, has_fast_alarms};
pub(crate) use rule::AlarmRule;
