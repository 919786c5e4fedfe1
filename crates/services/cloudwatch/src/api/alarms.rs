//! The operations on alarms.

use quorate_wire::framework::{ApiHandlerError, TokenPageRequest, by_position, require};
use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::alarms::{Alarm, AlarmEvaluationRule, AlarmHistory, AlarmState, change_state};
use crate::api::request::CloudWatchRequest;
use crate::query::MetricIdentityParameter;

/// The most alarms in a region. Every process of a region holds a copy of the catalog.
const ALARMS_MAX: usize = 500;
const SETTINGS_BYTES_MAX: usize = 8 << 10;
/// AWS's limits on alarm names, state reasons and page sizes.
const NAME_CHARS_MAX: usize = 255;
const REASON_CHARS_MAX: usize = 1_023;
const PAGE_ITEMS_MAX: u64 = 100;

const UNCHECKED: &str = "Unchecked: Initial alarm creation";
const ACTIONS: [&str; 3] = ["AlarmActions", "InsufficientDataActions", "OKActions"];

impl CloudWatchRequest<'_> {
    /// Creates or updates an alarm. An alarm that exists keeps its state and its tags, as at AWS.
    pub(super) async fn put(&self) -> Result<Value, ApiHandlerError> {
        let name = self.input.alarm_name.required()?.clone();
        require((1..=NAME_CHARS_MAX).contains(&name.chars().count()), || {
            format!("An AlarmName has 1 to {NAME_CHARS_MAX} characters.")
        })?;
        let settings = self.settings()?;
        let now = UnixMillis::now();
        let reason = match AlarmEvaluationRule::of(&settings) {
            Ok(_) => UNCHECKED.to_owned(),
            Err(why) => format!(
                "Unchecked: Quorate does not evaluate this alarm: {why} Only SetAlarmState changes its state."
            ),
        };
        let noted = |kind: &str| {
            let summary = format!("Alarm \"{name}\" {}d", kind.to_lowercase());
            AlarmHistory::add(
                self.region.catalog.view(),
                &name,
                "ConfigurationUpdate",
                summary,
                &json!({"version": "1.0", "type": kind}),
            )
        };
        let all = self.region.catalog.list::<Alarm>().await?;
        let txn = if let Some(stored) = all.iter().find(|stored| stored.id == name) {
            let mut alarm = stored.record.clone();
            (alarm.settings, alarm.configured_at) = (settings, now);
            if alarm.state == AlarmState::InsufficientData || reason != UNCHECKED {
                alarm.reason = reason;
            }
            noted("Update")?.replace(stored, &alarm)
        } else if all.len() < ALARMS_MAX {
            let alarm = Alarm {
                settings,
                tags: self.tag_change()?.added,
                configured_at: now,
                state: AlarmState::InsufficientData,
                reason,
                is_measured: false,
                state_at: now,
            };
            noted("Create")?.insert(&name, &alarm)
        } else {
            let why = format!("A region has at most {ALARMS_MAX} alarms. Delete one first.");
            return Err(ApiHandlerError::Quota(why));
        };
        self.commit(txn).await
    }

    fn settings(&self) -> Result<Value, ApiHandlerError> {
        self.input.comparison_operator.required()?;
        self.input
            .evaluation_periods
            .parse_required::<std::num::NonZeroU32>()?;
        let mut settings = json!({
            "ActionsEnabled": true, "Dimensions": [],
            "AlarmActions": [], "InsufficientDataActions": [], "OKActions": [],
        });
        let input = self.input;
        let given = [
            input.action_configuration.entry(),
            input.actions_enabled.entry(),
            input.alarm_actions.entry(),
            input.alarm_description.entry(),
            input.alarm_name.entry(),
            input.comparison_operator.entry(),
            input.datapoints_to_alarm.entry(),
            input.dimensions.entry(),
            input.evaluate_low_sample_count_percentile.entry(),
            input.evaluation_periods.entry(),
            input.evaluation_window.entry(),
            input.extended_statistic.entry(),
            input.insufficient_data_actions.entry(),
            input.metric_name.entry(),
            input.metrics.entry(),
            input.namespace.entry(),
            input.ok_actions.entry(),
            input.period.entry(),
            input.statistic.entry(),
            input.threshold.entry(),
            input.threshold_metric_id.entry(),
            input.treat_missing_data.entry(),
            input.unit.entry(),
            input.warm_up_configuration.entry(),
        ];
        for (name, value) in given.into_iter().flatten() {
            settings[name] = value;
        }
        require(
            settings["MetricName"].is_string() || settings["Metrics"].is_array(),
            || String::from("An alarm needs a MetricName or Metrics."),
        )?;
        require(settings.to_string().len() <= SETTINGS_BYTES_MAX, || {
            format!("An alarm has at most {SETTINGS_BYTES_MAX} bytes.")
        })?;
        Ok(settings)
    }

    pub(super) async fn describe(&self) -> Result<Value, ApiHandlerError> {
        let names: Vec<String> = self.input.alarm_names.cloned().unwrap_or_default();

        let prefix: String = self.input.alarm_name_prefix.cloned().unwrap_or_default();

        let action: Option<String> = self.input.action_prefix.cloned();
        let has_action = |alarm: &Alarm, prefix: &str| {
            let actions = ACTIONS
                .iter()
                .filter_map(|list| alarm.settings[list].as_array())
                .flatten();
            actions
                .filter_map(Value::as_str)
                .any(|action| action.starts_with(prefix))
        };
        let state: Option<AlarmState> = self.input.state_value.parse()?;
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|StoredRecord { id, record, .. }| {
            (names.is_empty() || names.contains(id))
                && self.wants_metric_alarms()
                && id.starts_with(&prefix)
                && action
                    .as_ref()
                    .is_none_or(|prefix| has_action(record, prefix))
                && state.is_none_or(|state| state == record.state)
        });
        let (page, next) = self.pager()?.cut(
            all.iter()
                .map(|alarm| (alarm.id.clone(), self.shape(alarm))),
        );
        Ok(json!({ "MetricAlarms": page, "CompositeAlarms": [], "NextToken": next }))
    }

    /// Whether the request's filters can match metric alarms. No alarm here has a parent, a child or a contributor.
    fn wants_metric_alarms(&self) -> bool {
        let input = self.input;
        let types = input.alarm_types.items();
        let relatives = [
            &input.children_of_alarm_name,
            &input.parents_of_alarm_name,
            &input.alarm_contributor_id,
        ];
        (types.is_empty() || types.iter().any(|kind| kind == "MetricAlarm"))
            && relatives.iter().all(|name| name.non_empty().is_none())
    }

    fn pager(&self) -> Result<TokenPageRequest, ApiHandlerError> {
        TokenPageRequest::new(
            self.input
                .max_records
                .within(1..=PAGE_ITEMS_MAX)?
                .unwrap_or(PAGE_ITEMS_MAX),
            &self.input.next_token,
        )
    }

    pub(super) async fn describe_for_metric(&self) -> Result<Value, ApiHandlerError> {
        let metric = self.metric()?.metric();
        let input = self.input;
        let filters = [
            input.statistic.entry(),
            input.extended_statistic.entry(),
            input.period.entry(),
            input.unit.entry(),
        ];
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|StoredRecord { record, .. }| {
            MetricIdentityParameter::deserialize(&record.settings)
                .is_ok_and(|own| own.metric() == metric)
                && filters
                    .iter()
                    .flatten()
                    .all(|(name, value)| record.settings[name] == *value)
        });
        Ok(json!({ "MetricAlarms": Vec::from_iter(all.iter().map(|alarm| self.shape(alarm))) }))
    }

    pub(super) async fn describe_history(&self) -> Result<Value, ApiHandlerError> {
        let span = self.input.start_date.cloned().unwrap_or(0.0)
            ..=self.input.end_date.cloned().unwrap_or(f64::MAX);

        let all = self.region.catalog.list::<AlarmHistory>().await?;
        let mut items = Vec::from_iter(
            all.iter()
                .flat_map(|stored| stored.record.0.iter().rev().map(|item| (&stored.id, item))),
        );
        items.retain(|(name, item)| {
            self.wants_metric_alarms()
                && self.input.alarm_name.admits(name)
                && self.input.history_item_type.admits(&item.kind)
                && span.contains(&(item.at.0 as f64 / 1_000.0))
        });
        items.sort_by_key(|(_, item)| item.at);
        if self.input.scan_by.text() != Some("TimestampAscending") {
            items.reverse();
        }
        let (page, next) = self.pager()?.cut(by_position(items));
        let page = page.iter().map(|(name, item)| {
            json!({
                "AlarmName": name, "AlarmType": "MetricAlarm", "Timestamp": item.at.0 as f64 / 1_000.0,
                "HistoryItemType": item.kind, "HistorySummary": item.summary, "HistoryData": item.data,
            })
        });
        Ok(json!({ "AlarmHistoryItems": Vec::from_iter(page), "NextToken": next }))
    }

    pub(super) async fn switch_actions(&self, are_enabled: bool) -> Result<Value, ApiHandlerError> {
        let mut txn = Txn::new();
        for stored in self.named().await? {
            let mut alarm = stored.record.clone();
            alarm.settings["ActionsEnabled"] = json!(are_enabled);
            txn = txn.replace(&stored, &alarm);
        }
        self.commit(txn).await
    }

    fn shape(&self, StoredRecord { id, record, .. }: &StoredRecord<Alarm>) -> Value {
        let date = |at: UnixMillis| json!(at.0 as f64 / 1_000.0);
        let mut shape = record.settings.clone();
        shape["AlarmArn"] = json!(self.region.alarm_arn(id));
        shape["AlarmConfigurationUpdatedTimestamp"] = date(record.configured_at);
        shape["StateValue"] = json!(record.state);
        shape["StateReason"] = json!(record.reason);
        shape["StateUpdatedTimestamp"] = date(record.state_at);
        shape
    }

    pub(super) async fn set_state(&self) -> Result<Value, ApiHandlerError> {
        let state = self.input.state_value.parse_required()?;
        let reason = self.input.state_reason.required()?;
        require(reason.chars().count() <= REASON_CHARS_MAX, || {
            format!("A StateReason has at most {REASON_CHARS_MAX} characters.")
        })?;
        let stored = self.find(self.input.alarm_name.required()?).await?;
        change_state(self.region, &stored, state, reason, false).await?;
        Ok(json!({}))
    }

    /// The alarms that the request names. Names that do not exist are skipped, as at AWS.
    async fn named(&self) -> Result<Vec<StoredRecord<Alarm>>, ApiHandlerError> {
        let names = self.input.alarm_names.required()?;
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|stored| names.contains(&stored.id));
        Ok(all)
    }

    pub(super) async fn delete(&self) -> Result<Value, ApiHandlerError> {
        let named = self.named().await?;
        let txn = named.iter().fold(Txn::new(), |txn, stored| {
            txn.remove(stored).discard::<AlarmHistory>(&stored.id)
        });
        self.commit(txn).await
    }

    pub(super) async fn list_tags(&self) -> Result<Value, ApiHandlerError> {
        let tags = self.tagged().await?.record.tags;
        let tags = tags.iter().map(|(k, v)| json!({ "Key": k, "Value": v }));
        Ok(json!({ "Tags": tags.collect::<Value>() }))
    }

    /// Adds `Tags` and removes `TagKeys`.
    pub(super) async fn change_tags(&self) -> Result<Value, ApiHandlerError> {
        let stored = self.tagged().await?;

        let mut alarm = stored.record.clone();
        alarm.tags = self.tag_change()?.apply(&alarm.tags)?;
        self.commit(Txn::new().replace(&stored, &alarm)).await
    }

    async fn tagged(&self) -> Result<StoredRecord<Alarm>, ApiHandlerError> {
        let arn = self.input.resource_arn.required()?;
        let name = arn.strip_prefix(&self.region.alarm_arn("")).unwrap_or(arn);
        self.find(name).await
    }

    async fn find(&self, name: &str) -> Result<StoredRecord<Alarm>, ApiHandlerError> {
        self.region.catalog.read(name).await?.ok_or_else(|| {
            let region = &self.region.name;
            ApiHandlerError::NotFound(format!("The alarm {name} does not exist in {region}."))
        })
    }

    async fn commit(&self, txn: Txn) -> Result<Value, ApiHandlerError> {
        self.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}
