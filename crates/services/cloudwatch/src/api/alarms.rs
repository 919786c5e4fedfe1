//! The operations on alarms.

use serde::Deserialize;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{Stored, Txn};

use crate::alarms::{Alarm, AlarmHistory, AlarmState, Rule, Tags, change_state};
use crate::api::request::Request;
use crate::query::MetricShape;
use crate::refusal::{Refusal, require};

/// Every process of a region holds a copy of the catalog.
const ALARMS_MAX: usize = 500;
const SETTINGS_BYTES_MAX: usize = 8 << 10;
/// AWS's bounds.
const NAME_CHARS_MAX: usize = 255;
const REASON_CHARS_MAX: usize = 1_023;
const PAGE_ITEMS_MAX: usize = 100;

const UNCHECKED: &str = "Unchecked: Initial alarm creation";
const ACTIONS: [&str; 3] = ["AlarmActions", "InsufficientDataActions", "OKActions"];

/// The fields of `PutMetricAlarm` that are kept.
const SETTINGS: [&str; 21] = [
    "ActionsEnabled",
    "AlarmActions",
    "AlarmDescription",
    "AlarmName",
    "ComparisonOperator",
    "DatapointsToAlarm",
    "Dimensions",
    "EvaluateLowSampleCountPercentile",
    "EvaluationPeriods",
    "ExtendedStatistic",
    "InsufficientDataActions",
    "MetricName",
    "Metrics",
    "Namespace",
    "OKActions",
    "Period",
    "Statistic",
    "Threshold",
    "ThresholdMetricId",
    "TreatMissingData",
    "Unit",
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

impl Request<'_> {
    /// An alarm that exists keeps its state and its tags, as at AWS.
    pub(super) async fn put(&self) -> Result<Value, Refusal> {
        let name: String = self.required("AlarmName")?;
        require((1..=NAME_CHARS_MAX).contains(&name.chars().count()), || {
            format!("An AlarmName has 1 to {NAME_CHARS_MAX} characters.")
        })?;
        let (settings, now) = (self.settings()?, UnixMillis::now());
        let reason = match Rule::of(&settings) {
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
                tags: self.tags(Tags::new())?,
                configured_at: now,
                state: AlarmState::InsufficientData,
                reason,
                is_measured: false,
                state_at: now,
            };
            noted("Create")?.insert(&name, &alarm)
        } else {
            let why = format!("A region has at most {ALARMS_MAX} alarms. Delete one first.");
            return Err(Refusal::Quota(why));
        };
        self.commit(txn).await
    }

    fn settings(&self) -> Result<Value, Refusal> {
        self.required::<String>("ComparisonOperator")?;
        self.required::<std::num::NonZeroU32>("EvaluationPeriods")?;
        let mut settings = json!({
            "ActionsEnabled": true, "Dimensions": [],
            "AlarmActions": [], "InsufficientDataActions": [], "OKActions": [],
        });
        for name in SETTINGS.into_iter().filter(|n| !self.body[*n].is_null()) {
            settings[name] = self.body[name].clone();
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

    pub(super) async fn describe(&self) -> Result<Value, Refusal> {
        let names: Vec<String> = self.optional("AlarmNames")?.unwrap_or_default();
        let types: Vec<String> = self.optional("AlarmTypes")?.unwrap_or_default();
        let prefix: String = self.optional("AlarmNamePrefix")?.unwrap_or_default();
        let after: String = self.optional("NextToken")?.unwrap_or_default();
        let action: Option<String> = self.optional("ActionPrefix")?;
        let has_action = |alarm: &Alarm, prefix: &str| {
            let actions = ACTIONS
                .iter()
                .filter_map(|list| alarm.settings[list].as_array())
                .flatten();
            actions
                .filter_map(Value::as_str)
                .any(|action| action.starts_with(prefix))
        };
        let state: Option<AlarmState> = self.optional("StateValue")?;
        let size = self.page_size()?;
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|Stored { id, record, .. }| {
            (names.is_empty() || names.contains(id))
                && (types.is_empty() || types.iter().any(|kind| kind == "MetricAlarm"))
                && id.starts_with(&prefix)
                && *id > after
                && action
                    .as_ref()
                    .is_none_or(|prefix| has_action(record, prefix))
                && state.is_none_or(|state| state == record.state)
        });
        let page: Vec<Value> = all.iter().take(size).map(|a| self.shape(a)).collect();
        let mut answer = json!({ "MetricAlarms": page, "CompositeAlarms": [] });
        if all.len() > size {
            answer["NextToken"] = json!(all[size - 1].id);
        }
        Ok(answer)
    }

    fn page_size(&self) -> Result<usize, Refusal> {
        let size = self.optional("MaxRecords")?.unwrap_or(PAGE_ITEMS_MAX);
        require((1..=PAGE_ITEMS_MAX).contains(&size), || {
            format!("MaxRecords must be from 1 to {PAGE_ITEMS_MAX}.")
        })?;
        Ok(size)
    }

    pub(super) async fn describe_for_metric(&self) -> Result<Value, Refusal> {
        let metric = self.whole::<MetricShape>()?.metric();
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|Stored { record, .. }| {
            let fits =
                |name: &&str| self.body[name].is_null() || self.body[name] == record.settings[name];
            MetricShape::deserialize(&record.settings).is_ok_and(|own| own.metric() == metric)
                && ["Statistic", "ExtendedStatistic", "Period", "Unit"]
                    .iter()
                    .all(fits)
        });
        Ok(json!({ "MetricAlarms": Vec::from_iter(all.iter().map(|alarm| self.shape(alarm))) }))
    }

    pub(super) async fn describe_history(&self) -> Result<Value, Refusal> {
        let (size, offset) = (self.page_size()?, self.offset()?);
        let span = self.optional("StartDate")?.unwrap_or(0.0)
            ..=self.optional("EndDate")?.unwrap_or(f64::MAX);
        let fits = |name: &str, own: &str| self.body[name].is_null() || self.body[name] == own;
        let all = self.region.catalog.list::<AlarmHistory>().await?;
        let mut items = Vec::from_iter(
            all.iter()
                .flat_map(|stored| stored.record.0.iter().rev().map(|item| (&stored.id, item))),
        );
        items.retain(|(name, item)| {
            fits("AlarmName", name)
                && fits("HistoryItemType", &item.kind)
                && span.contains(&(item.at.0 as f64 / 1_000.0))
        });
        items.sort_by_key(|(_, item)| item.at);
        if self.body["ScanBy"] != "TimestampAscending" {
            items.reverse();
        }
        let page = items.iter().skip(offset).take(size).map(|(name, item)| {
            json!({
                "AlarmName": name, "AlarmType": "MetricAlarm", "Timestamp": item.at.0 as f64 / 1_000.0,
                "HistoryItemType": item.kind, "HistorySummary": item.summary, "HistoryData": item.data,
            })
        });
        let mut answer = json!({ "AlarmHistoryItems": Vec::from_iter(page) });
        if items.len() > offset + size {
            answer["NextToken"] = json!((offset + size).to_string());
        }
        Ok(answer)
    }

    pub(super) async fn switch_actions(&self, are_enabled: bool) -> Result<Value, Refusal> {
        let mut txn = Txn::new();
        for stored in self.named().await? {
            let mut alarm = stored.record.clone();
            alarm.settings["ActionsEnabled"] = json!(are_enabled);
            txn = txn.replace(&stored, &alarm);
        }
        self.commit(txn).await
    }

    fn shape(&self, Stored { id, record, .. }: &Stored<Alarm>) -> Value {
        let date = |at: UnixMillis| json!(at.0 as f64 / 1_000.0);
        let mut shape = record.settings.clone();
        shape["AlarmArn"] = json!(self.region.alarm_arn(id));
        shape["AlarmConfigurationUpdatedTimestamp"] = date(record.configured_at);
        shape["StateValue"] = json!(record.state);
        shape["StateReason"] = json!(record.reason);
        shape["StateUpdatedTimestamp"] = date(record.state_at);
        shape
    }

    pub(super) async fn set_state(&self) -> Result<Value, Refusal> {
        let (state, reason): (_, String) =
            (self.required("StateValue")?, self.required("StateReason")?);
        require(reason.chars().count() <= REASON_CHARS_MAX, || {
            format!("A StateReason has at most {REASON_CHARS_MAX} characters.")
        })?;
        let stored = self.find(&self.required::<String>("AlarmName")?).await?;
        change_state(self.region, &stored, state, &reason, false).await?;
        Ok(json!({}))
    }

    /// Names that do not exist are passed over, as at AWS.
    async fn named(&self) -> Result<Vec<Stored<Alarm>>, Refusal> {
        let names: Vec<String> = self.required("AlarmNames")?;
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|stored| names.contains(&stored.id));
        Ok(all)
    }

    pub(super) async fn delete(&self) -> Result<Value, Refusal> {
        let named = self.named().await?;
        let txn = named.iter().fold(Txn::new(), |txn, stored| {
            txn.remove(stored).discard::<AlarmHistory>(&stored.id)
        });
        self.commit(txn).await
    }

    pub(super) async fn list_tags(&self) -> Result<Value, Refusal> {
        let tags = self.tagged().await?.record.tags;
        let tags = tags.iter().map(|(k, v)| json!({ "Key": k, "Value": v }));
        Ok(json!({ "Tags": tags.collect::<Value>() }))
    }

    /// Adds `Tags` and removes `TagKeys`.
    pub(super) async fn change_tags(&self) -> Result<Value, Refusal> {
        let stored = self.tagged().await?;
        let keys: Vec<String> = self.optional("TagKeys")?.unwrap_or_default();
        let mut alarm = stored.record.clone();
        alarm.tags = self.tags(alarm.tags)?;
        alarm.tags.retain(|key, _| !keys.contains(key));
        self.commit(Txn::new().replace(&stored, &alarm)).await
    }

    /// These tags with those of the request.
    pub(super) fn tags(&self, mut tags: Tags) -> Result<Tags, Refusal> {
        let added: Vec<Tag> = self.optional("Tags")?.unwrap_or_default();
        tags.extend(added.into_iter().map(|tag| (tag.key, tag.value)));
        quorate_wire::tags::check_tag_map(&tags).map_err(Refusal::Invalid)?;
        Ok(tags)
    }

    async fn tagged(&self) -> Result<Stored<Alarm>, Refusal> {
        let arn: String = self.required("ResourceARN")?;
        let name = arn.strip_prefix(&self.region.alarm_arn("")).unwrap_or(&arn);
        self.find(name).await
    }

    async fn find(&self, name: &str) -> Result<Stored<Alarm>, Refusal> {
        self.region.catalog.read(name).await?.ok_or_else(|| {
            let region = &self.region.name;
            Refusal::NotFound(format!("The alarm {name} does not exist in {region}."))
        })
    }

    async fn commit(&self, txn: Txn) -> Result<Value, Refusal> {
        self.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}
