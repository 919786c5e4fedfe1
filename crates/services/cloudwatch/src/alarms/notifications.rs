//! A change of an alarm's state, and the delivery of its actions.
//!
//! Invariant: a pending notification is committed with the alarm's state change, and removed after its delivery. So it arrives at
//! least once, whichever gateway dies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_wire::framework::ApiHandlerError;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, ConflictAwareError, Record, StoredRecord, Txn, retry};

use crate::alarms::record::{Alarm, AlarmHistory, AlarmState};
use crate::region::CloudWatchRegion;

const POLL_EVERY: Duration = Duration::from_secs(1);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial retry backoff. It doubles with each attempt, so the last one comes after six minutes.
const FIRST_PAUSE_MS: u64 = 6_000;
const ATTEMPTS_MAX: u32 = 7;
const WAITING_MAX: usize = 2_000;

/// An alarm action that awaits delivery. Its id sorts by age.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct PendingAlarmAction {
    alarm: String,
    action: String,
    message: String,
    attempts: u32,
    due_at: UnixMillis,
}

impl Record for PendingAlarmAction {
    const TABLE: &'static str = "cloudwatch/notice";
    const VERSION: u32 = 1;
}

pub(crate) async fn change_state(
    region: &CloudWatchRegion,
    stored: &StoredRecord<Alarm>,
    state: AlarmState,
    reason: &str,
    is_measured: bool,
) -> Result<(), ApiHandlerError> {
    let old = &stored.record;
    let now = UnixMillis::now();
    let view = region.catalog.view();
    let new = Alarm {
        state,
        reason: reason.to_owned(),
        state_at: now,
        is_measured,
        ..old.clone()
    };
    let mut txn = Txn::new();
    if state != old.state {
        let summary = format!(
            "Alarm updated from {} to {}",
            old.state.word(),
            state.word()
        );
        let data = json!({"version": "1.0", "oldState": {"stateValue": old.state}, "newState": {"stateValue": state, "stateReason": reason}});
        txn = AlarmHistory::add(view, &stored.id, "StateUpdate", summary, &data)?;
        let has_space = view.list::<PendingAlarmAction>()?.len() < WAITING_MAX;
        for action in actions(&new) {
            if !has_space {
                tracing::warn!(
                    alarm = stored.id,
                    action,
                    "an alarm's action is dropped, because too many are waiting"
                );
                continue;
            }
            let message = message(region, stored, &new).to_string();
            let notice = PendingAlarmAction {
                alarm: stored.id.clone(),
                action: action.to_owned(),
                message,
                attempts: 0,
                due_at: now,
            };
            txn = txn.insert(
                &format!("{:016}{:08x}", now.0, rand::random::<u32>()),
                &notice,
            );
        }
    }
    region.catalog.commit(txn.replace(stored, &new)).await?;
    Ok(())
}

/// The actions for the alarm's current state. Scaling policies are left out: they watch their alarms themselves.
fn actions(alarm: &Alarm) -> impl Iterator<Item = &str> {
    let list = match alarm.state {
        AlarmState::Ok => "OKActions",
        AlarmState::Alarm => "AlarmActions",
        AlarmState::InsufficientData => "InsufficientDataActions",
    };
    let listed = alarm.settings[list]
        .as_array()
        .filter(|_| alarm.settings["ActionsEnabled"] == true);
    listed
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .filter(|action| !action.contains(":scalingPolicy:"))
}

/// The message that CloudWatch publishes to SNS.
fn message(region: &CloudWatchRegion, old: &StoredRecord<Alarm>, new: &Alarm) -> Value {
    let listed = |name: &str| new.settings[name].as_array().cloned().unwrap_or_default();
    let mut trigger = new.settings.clone();
    if let Some(fields) = trigger.as_object_mut() {
        fields.retain(|name, _| !name.starts_with("Alarm") && !name.contains("Action"));
    }
    for (name, unset) in [
        ("TreatMissingData", "missing"),
        ("EvaluateLowSampleCountPercentile", ""),
    ] {
        if trigger[name].is_null() {
            trigger[name] = json!(unset);
        }
    }
    if trigger["MetricName"].is_string() {
        trigger["Unit"] = new.settings["Unit"].clone();
        trigger["StatisticType"] = json!("ExtendedStatistic");
    }
    if let Some(statistic) = new.settings["Statistic"].as_str() {
        trigger["Statistic"] = json!(
            statistic
                .replace("SampleCount", "Sample_Count")
                .to_uppercase()
        );
        trigger["StatisticType"] = json!("Statistic");
    }
    lower_dimensions(&mut trigger);
    let mut period = trigger["Period"].take();
    for query in trigger
        .get_mut("Metrics")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        query["ReturnData"] = json!(query["ReturnData"] != false);
        if let Some(statistic) = query.get_mut("MetricStat").filter(|it| it.is_object()) {
            period = statistic["Period"].clone();
            lower_dimensions(&mut statistic["Metric"]);
        }
    }
    trigger["Period"] = period;
    json!({
        "AlarmName": old.id, "AlarmArn": region.alarm_arn(&old.id), "AlarmDescription": new.settings["AlarmDescription"],
        "AlarmConfigurationUpdatedTimestamp": new.configured_at.to_iso8601().replace('Z', "+0000"),
        "OKActions": listed("OKActions"), "AlarmActions": listed("AlarmActions"), "InsufficientDataActions": listed("InsufficientDataActions"),
        "AWSAccountId": region.account, "Region": region.name, "Trigger": trigger,
        "OldStateValue": old.record.state, "NewStateValue": new.state, "NewStateReason": new.reason,
        "StateChangeTime": new.state_at.to_iso8601().replace('Z', "+0000"),
    })
}

fn lower_dimensions(metric: &mut Value) {
    for dimension in metric
        .get_mut("Dimensions")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        *dimension = json!({"name": dimension["Name"], "value": dimension["Value"]});
    }
}

/// The subject of an alarm's SNS message. SNS takes less than 100 characters of ASCII.
pub fn subject_of(message: &str) -> Option<String> {
    let message: Value = serde_json::from_str(message).ok()?;
    let name = message["AlarmName"]
        .as_str()?
        .replace(|c: char| !(' '..='~').contains(&c), "?");
    Some(format!(
        "{}: \"{name:.50}\" in {}",
        message["NewStateValue"].as_str()?,
        message["Region"].as_str()?
    ))
}

/// Delivers pending alarm notifications until the future is dropped.
pub(crate) async fn deliver(region: Arc<CloudWatchRegion>) {
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        if let Err(error) = deliver_due(&region).await
            && !error.is_conflict()
        {
            tracing::warn!(%error, "the actions of alarms wait for the catalog");
        }
    }
}

async fn deliver_due(region: &CloudWatchRegion) -> Result<(), CatalogError> {
    // Deliver only the oldest pending notification of each alarm and action ARN, so that an OK never overtakes its ALARM.
    let mut oldest = BTreeMap::new();
    for stored in region.catalog.view().list::<PendingAlarmAction>()? {
        oldest
            .entry((stored.record.alarm.clone(), stored.record.action.clone()))
            .or_insert(stored);
    }
    oldest.retain(|_, stored| stored.record.due_at <= UnixMillis::now());
    join_all(oldest.into_values().map(|stored| attempt(region, stored)))
        .await
        .into_iter()
        .collect()
}

async fn attempt(
    region: &CloudWatchRegion,
    stored: StoredRecord<PendingAlarmAction>,
) -> Result<(), CatalogError> {
    let catalog = &region.catalog;
    let mut notice = stored.record.clone();
    notice.due_at =
        UnixMillis(UnixMillis::now().0 + (FIRST_PAUSE_MS << notice.attempts.min(ATTEMPTS_MAX)));
    notice.attempts += 1;
    catalog.commit(Txn::new().replace(&stored, &notice)).await?;
    let sent = tokio::time::timeout(
        ATTEMPT_TIMEOUT,
        region.notifier.notify(&notice.action, &notice.message),
    )
    .await;
    let sent = sent.unwrap_or_else(|_| Err("It did not answer in time.".into()));
    let is_over = sent.is_ok() || notice.attempts >= ATTEMPTS_MAX;
    let (summary, data) = match sent {
        Ok(true) => ("Successfully executed", json!({"actionState": "Succeeded"})),
        Ok(false) => (
            "Failed to execute",
            json!({"actionState": "Failed", "error": "The setting alarm_webhooks has no URL for it."}),
        ),
        Err(why) => (
            "Failed to execute",
            json!({"actionState": "Failed", "error": why}),
        ),
    };
    retry(|| async {
        let txn = match catalog.read::<Alarm>(&notice.alarm).await? {
            Some(alarm) => AlarmHistory::add(
                catalog.view(),
                &alarm.id,
                "Action",
                format!("{summary} action {}", notice.action),
                &data,
            )?
            .require(&alarm),
            None => Txn::new(),
        };
        catalog
            .commit(if is_over {
                txn.discard::<PendingAlarmAction>(&stored.id)
            } else {
                txn
            })
            .await
            .map(drop)
    })
    .await
}

#[cfg(test)]
mod tests;
