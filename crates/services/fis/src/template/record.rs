//! A template as clients send it and as the catalog keeps it: both in AWS's field names.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_wire::framework::TagMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use quorate_base::UnixMillis;
use quorate_control::Record;

/// The longest duration of an FIS action, as at AWS. AWS's minimum of one minute is not enforced, so that tests can be quicker.
const DURATION_MAX: Duration = Duration::from_secs(12 * 3_600);

/// An FIS experiment template. Its catalog id is the template's id, as in `EXT1a2b3c4d5e6f7a8b`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ExperimentTemplate {
    pub(crate) plan: ExperimentDefinition,
    pub(crate) tags: TagMap,
    pub(crate) created_at: UnixMillis,
    pub(crate) updated_at: UnixMillis,
    /// The digest of the creating request, which tells a retry from a different request with the same client token.
    pub(crate) request_digest: String,
}

impl Record for ExperimentTemplate {
    const TABLE: &'static str = "fis/template";
    const VERSION: u32 = 1;
}

/// An experiment's definition. Each experiment keeps a copy.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExperimentDefinition {
    pub(crate) description: String,
    pub(crate) role_arn: String,
    pub(crate) stop_conditions: Vec<StopCondition>,
    #[serde(default)]
    pub(crate) targets: BTreeMap<String, TemplateTarget>,
    pub(crate) actions: BTreeMap<String, TemplateAction>,
    #[serde(default)]
    pub(crate) experiment_options: ExperimentOptions,
    /// The FIS template's `logConfiguration`. It is stored and returned, but has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) log_configuration: Option<Value>,
    /// The FIS template's `experimentReportConfiguration`. It is stored and returned, but has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) experiment_report_configuration: Option<Value>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StopCondition {
    pub(crate) source: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ExperimentOptions {
    pub(crate) account_targeting: String,
    pub(crate) empty_target_resolution_mode: String,
}

impl Default for ExperimentOptions {
    fn default() -> ExperimentOptions {
        ExperimentOptions {
            account_targeting: String::from("single-account"),
            empty_target_resolution_mode: String::from("fail"),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TemplateTarget {
    pub(crate) resource_type: String,
    pub(crate) selection_mode: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) resource_arns: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) resource_tags: TagMap,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) filters: Vec<TargetFilter>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) parameters: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TargetFilter {
    pub(crate) path: String,
    pub(crate) values: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TemplateAction {
    pub(crate) action_id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    #[serde(default)]
    pub(crate) parameters: BTreeMap<String, String>,
    /// The FIS action's targets: maps each target key of the action to the name of a target in the template.
    #[serde(default)]
    pub(crate) targets: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) start_after: Vec<String>,
}

/// An FIS target's selection mode: how many of the matching resources get the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SelectionMode {
    All,
    Count(usize),
    Percent(usize),
}

impl ExperimentDefinition {
    pub(crate) fn skips_empty_targets(&self) -> bool {
        self.experiment_options.empty_target_resolution_mode == "skip"
    }

    /// The ARNs of the CloudWatch alarms that stop the experiment.
    pub(crate) fn stop_alarms(&self) -> impl Iterator<Item = &str> {
        let alarms = self.stop_conditions.iter().filter(|c| c.source != "none");
        alarms.filter_map(|condition| condition.value.as_deref())
    }
}

impl TemplateTarget {
    /// Parses an FIS target's `selectionMode`: `ALL`, `COUNT(n)` or `PERCENT(n)`. None if it is invalid.
    pub(crate) fn selection(&self) -> Option<SelectionMode> {
        if self.selection_mode == "ALL" {
            return Some(SelectionMode::All);
        }
        let (word, number) = self.selection_mode.strip_suffix(')')?.split_once('(')?;
        match (word, number.parse().ok()?) {
            ("COUNT", count @ 1..) => Some(SelectionMode::Count(count)),
            ("PERCENT", percent @ 1..=100) => Some(SelectionMode::Percent(percent)),
            _ => None,
        }
    }
}

impl TemplateAction {
    /// The FIS action's duration parameter; none if it is missing or invalid.
    pub(crate) fn duration(&self) -> Option<Duration> {
        let text = self.parameters.get("duration")?;
        let read: jiff::SignedDuration = text.parse().ok().filter(|_| text.starts_with('P'))?;
        let duration = Duration::try_from(read).ok()?;
        let allowed = Duration::from_secs(1)..=DURATION_MAX;
        allowed.contains(&duration).then_some(duration)
    }

    pub(crate) fn forces_failover(&self) -> bool {
        let requested = self.parameters.get("forceFailover");
        requested.is_some_and(|word| word.eq_ignore_ascii_case("true"))
    }

    /// The items of an FIS action's parameter whose value is a list.
    pub(crate) fn list(&self, parameter: &str) -> Vec<&str> {
        let text = self.parameters.get(parameter);
        text.map_or_else(Vec::new, |text| text.split(',').map(str::trim).collect())
    }
}
