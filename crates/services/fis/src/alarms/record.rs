//! An alarm's record.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::region::FisRegion;
use crate::tags::Tags;
use crate::world::Trouble;

/// An alarm. Id in the catalog: its name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Alarm {
    /// The fields of `PutMetricAlarm`, which `DescribeAlarms` shows under the same names.
    pub(super) settings: Value,
    pub(super) tags: Tags,
    pub(super) configured_at: UnixMillis,
    pub(super) state: AlarmState,
    pub(super) reason: String,
    pub(super) state_at: UnixMillis,
}

impl Record for Alarm {
    const TABLE: &'static str = "cloudwatch/alarm";
    const VERSION: u32 = 1;
}

impl Alarm {
    pub(super) fn set_state(&mut self, state: AlarmState, reason: &str) {
        self.state = state;
        reason.clone_into(&mut self.reason);
        self.state_at = UnixMillis::now();
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum AlarmState {
    Ok,
    Alarm,
    InsufficientData,
}

impl AlarmState {
    pub(crate) fn word(self) -> &'static str {
        match self {
            AlarmState::Ok => "OK",
            AlarmState::Alarm => "ALARM",
            AlarmState::InsufficientData => "INSUFFICIENT_DATA",
        }
    }
}

/// The name in an alarm's ARN.
pub(crate) fn alarm_name(arn: &str) -> Option<&str> {
    let (_, name) = arn.split_once(":alarm:")?;
    (arn.starts_with("arn:aws:cloudwatch:") && !name.is_empty()).then_some(name)
}

/// The state of one of the region's alarms, as this gateway last heard it.
pub(crate) fn alarm_state(region: &FisRegion, arn: &str) -> Result<AlarmState, Trouble> {
    let is_here = arn.split(':').nth(3) == Some(region.name.as_str());
    let name = alarm_name(arn).filter(|_| is_here).unwrap_or_default();
    let stored = region.catalog.view().read::<Alarm>(name)?;
    stored.map(|stored| stored.record.state).ok_or_else(|| {
        Trouble(format!(
            "The alarm {arn} does not exist in {}. Create it with `aws cloudwatch put-metric-alarm`.",
            region.name
        ))
    })
}
