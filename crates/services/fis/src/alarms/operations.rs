//! The operations on alarms.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use quorate_base::{AccountId, UnixMillis};
use quorate_control::{Stored, Txn};

use crate::alarms::evaluation::Rule;
use crate::alarms::record::{Alarm, AlarmState};
use crate::refusal::{Refusal, require};
use crate::region::FisRegion;
use crate::tags::{Tags, check_tags};

/// Every process of a region holds a copy of the catalog.
const ALARMS_MAX: usize = 500;
const SETTINGS_BYTES_MAX: usize = 8 << 10;
/// AWS's bounds.
const NAME_CHARS_MAX: usize = 255;
const REASON_CHARS_MAX: usize = 1_023;
const PAGE_ITEMS_MAX: usize = 100;

const UNCHECKED: &str = "Unchecked: Initial alarm creation";
const NOT_EVALUATED: &str =
    "Unchecked: Quorate does not evaluate this alarm. Only SetAlarmState changes its state.";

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

/// One call, read.
pub(super) struct Asked<'a> {
    pub(super) region: &'a FisRegion,
    pub(super) account: &'a AccountId,
    pub(super) body: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

impl Asked<'_> {
    /// An alarm that exists keeps its state and its tags, as at AWS.
    pub(super) async fn put(&self) -> Result<Value, Refusal> {
        let name: String = self.required("AlarmName")?;
        require((1..=NAME_CHARS_MAX).contains(&name.chars().count()), || {
            format!("An AlarmName has 1 to {NAME_CHARS_MAX} characters.")
        })?;
        let (settings, now) = (self.settings()?, UnixMillis::now());
        let is_evaluated = Rule::of(&settings).is_some();
        let reason = if is_evaluated {
            UNCHECKED
        } else {
            NOT_EVALUATED
        };
        let all = self.region.catalog.list::<Alarm>().await?;
        let txn = if let Some(stored) = all.iter().find(|stored| stored.id == name) {
            let mut alarm = stored.record.clone();
            (alarm.settings, alarm.configured_at) = (settings, now);
            if alarm.state == AlarmState::InsufficientData {
                reason.clone_into(&mut alarm.reason);
            }
            Txn::new().replace(stored, &alarm)
        } else if all.len() < ALARMS_MAX {
            let alarm = Alarm {
                settings,
                tags: self.tags(Tags::new())?,
                configured_at: now,
                state: AlarmState::InsufficientData,
                reason: reason.to_owned(),
                state_at: now,
            };
            Txn::new().insert(&name, &alarm)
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
        let state: Option<AlarmState> = self.optional("StateValue")?;
        let size = self.optional("MaxRecords")?.unwrap_or(PAGE_ITEMS_MAX);
        require((1..=PAGE_ITEMS_MAX).contains(&size), || {
            format!("MaxRecords must be from 1 to {PAGE_ITEMS_MAX}.")
        })?;
        let mut all = self.region.catalog.list::<Alarm>().await?;
        all.retain(|Stored { id, record, .. }| {
            (names.is_empty() || names.contains(id))
                && (types.is_empty() || types.iter().any(|kind| kind == "MetricAlarm"))
                && id.starts_with(&prefix)
                && *id > after
                && state.is_none_or(|state| state == record.state)
        });
        let page: Vec<Value> = all.iter().take(size).map(|a| self.shape(a)).collect();
        let mut answer = json!({ "MetricAlarms": page, "CompositeAlarms": [] });
        if all.len() > size {
            answer["NextToken"] = json!(all[size - 1].id);
        }
        Ok(answer)
    }

    fn shape(&self, Stored { id, record, .. }: &Stored<Alarm>) -> Value {
        let date = |at: UnixMillis| json!(at.0 as f64 / 1_000.0);
        let mut shape = record.settings.clone();
        shape["AlarmArn"] = json!(self.arn(id));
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
        let mut alarm = stored.record.clone();
        alarm.set_state(state, &reason);
        self.commit(Txn::new().replace(&stored, &alarm)).await
    }

    /// Names that do not exist are passed over, as at AWS.
    pub(super) async fn delete(&self) -> Result<Value, Refusal> {
        let names: Vec<String> = self.required("AlarmNames")?;
        let all = self.region.catalog.list::<Alarm>().await?;
        let named = all.iter().filter(|stored| names.contains(&stored.id));
        let txn = named.fold(Txn::new(), Txn::remove);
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
    fn tags(&self, mut tags: Tags) -> Result<Tags, Refusal> {
        let added: Vec<Tag> = self.optional("Tags")?.unwrap_or_default();
        tags.extend(added.into_iter().map(|tag| (tag.key, tag.value)));
        check_tags(&tags)?;
        Ok(tags)
    }

    async fn tagged(&self) -> Result<Stored<Alarm>, Refusal> {
        let arn: String = self.required("ResourceARN")?;
        let name = arn.strip_prefix(&self.arn("")).unwrap_or(&arn);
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

    fn arn(&self, name: &str) -> String {
        let resource = format!("alarm:{name}");
        self.region.arn("cloudwatch", self.account, &resource)
    }

    fn optional<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Refusal> {
        serde_json::from_value(self.body[name].clone())
            .map_err(|error| Refusal::Invalid(format!("{name} cannot be read: {error}.")))
    }

    fn required<T: DeserializeOwned>(&self, name: &str) -> Result<T, Refusal> {
        let missing = || Refusal::Invalid(format!("The request needs {name}."));
        self.optional(name)?.ok_or_else(missing)
    }
}
