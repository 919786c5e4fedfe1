//! The records of an alarm and of its history.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Record, Txn, View};

/// Items in one alarm's history: every process of a region holds a copy of the catalog.
const ITEMS_MAX: usize = 50;

pub(crate) type Tags = BTreeMap<String, String>;

/// An alarm. Id in the catalog: its name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Alarm {
    /// The fields of `PutMetricAlarm`, which `DescribeAlarms` shows under the same names.
    pub(crate) settings: Value,
    pub(crate) tags: Tags,
    pub(crate) configured_at: UnixMillis,
    pub(crate) state: AlarmState,
    pub(crate) reason: String,
    pub(crate) state_at: UnixMillis,
    /// Whether the alarm's state comes from an evaluation, rather than from a user.
    #[serde(default)]
    pub(crate) is_measured: bool,
}

impl Record for Alarm {
    const TABLE: &'static str = "cloudwatch/alarm";
    const VERSION: u32 = 1;
}

/// The last things that happened to an alarm, newest first. Id in the catalog: the alarm's name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct AlarmHistory(pub(crate) VecDeque<AlarmHistoryItem>);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AlarmHistoryItem {
    pub(crate) at: UnixMillis,
    /// `HistoryItemType`.
    pub(crate) kind: String,
    pub(crate) summary: String,
    pub(crate) data: String,
}

impl Record for AlarmHistory {
    const TABLE: &'static str = "cloudwatch/history";
    const VERSION: u32 = 1;
}

impl AlarmHistory {
    /// A transaction that adds one item to an alarm's history.
    pub(crate) fn add(
        view: &View,
        name: &str,
        kind: &str,
        summary: String,
        data: &Value,
    ) -> Result<Txn, CatalogError> {
        let stored = view.read::<AlarmHistory>(name)?;
        let mut history = stored
            .as_ref()
            .map(|stored| stored.record.clone())
            .unwrap_or_default();
        history.0.push_front(AlarmHistoryItem {
            at: UnixMillis::now(),
            kind: kind.to_owned(),
            summary,
            data: data.to_string(),
        });
        history.0.truncate(ITEMS_MAX);
        Ok(match stored {
            Some(stored) => Txn::new().replace(&stored, &history),
            None => Txn::new().insert(name, &history),
        })
    }
}

/// `StateValue`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum AlarmState {
    /// The alarm's metric is within its threshold.
    Ok,
    /// Beyond the threshold.
    Alarm,
    /// The alarm has too little data to tell whether its metric is within the threshold.
    InsufficientData,
}

impl AlarmState {
    /// The alarm state's name in CloudWatch's API.
    pub fn word(self) -> &'static str {
        match self {
            AlarmState::Ok => "OK",
            AlarmState::Alarm => "ALARM",
            AlarmState::InsufficientData => "INSUFFICIENT_DATA",
        }
    }
}

/// The name in an alarm's ARN.
pub fn alarm_name(arn: &str) -> Option<&str> {
    let (_, name) = arn.split_once(":alarm:")?;
    (arn.starts_with("arn:aws:cloudwatch:") && !name.is_empty()).then_some(name)
}

/// The state of one of the region's alarms, from this gateway's local catalog view.
///
/// # Errors
/// When its record cannot be read.
pub fn alarm_state(view: &View, name: &str) -> Result<Option<AlarmState>, CatalogError> {
    Ok(view.read::<Alarm>(name)?.map(|stored| stored.record.state))
}

/// Whether an alarm wants more than one sample a minute of a service's metric.
///
/// # Errors
/// When a record cannot be read.
pub fn has_fast_alarms(view: &View) -> Result<bool, CatalogError> {
    let is_fast = |Alarm { settings, .. }: &Alarm| {
        settings["Period"]
            .as_u64()
            .is_some_and(|period_s| period_s < 60)
            && settings["Namespace"]
                .as_str()
                .is_some_and(|name| name.starts_with("AWS/"))
    };
    Ok(view.find(is_fast)?.is_some())
}
