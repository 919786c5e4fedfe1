//! Validation of experiment definitions (plans). Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::framework::{ApiHandlerError, require};

use crate::alarms::alarm_name;
use crate::offerings::{self, ACTIONS, ParameterDefinition, RESOURCE_TYPES, is_foreign, listed};
use crate::template::record::{ExperimentDefinition, TemplateAction, TemplateTarget};

/// AWS's quotas on a template's contents.
const ACTIONS_MAX: usize = 20;
const STOP_CONDITIONS_MAX: usize = 5;
const NAME_CHARS_MAX: usize = 64;
/// The size limit of an experiment's definition. Every process of a region holds a copy of the catalog.
const PLAN_BYTES_MAX: usize = 32 << 10;

impl ExperimentDefinition {
    pub(crate) fn check(&self) -> Result<(), ApiHandlerError> {
        let bytes = serde_json::to_vec(self)
            .expect("a plan is plain data")
            .len();
        require(bytes <= PLAN_BYTES_MAX, || {
            format!("The template has {bytes} bytes. At most {PLAN_BYTES_MAX} are allowed.")
        })?;
        require(self.role_arn.starts_with("arn:"), || {
            String::from("The roleArn must be an ARN. Quorate accepts any role.")
        })?;
        require((1..=ACTIONS_MAX).contains(&self.actions.len()), || {
            format!("A template has 1 to {ACTIONS_MAX} actions.")
        })?;
        for name in self.actions.keys().chain(self.targets.keys()) {
            require((1..=NAME_CHARS_MAX).contains(&name.chars().count()), || {
                format!("The name '{name}' must have 1 to {NAME_CHARS_MAX} characters.")
            })?;
        }
        self.check_options()?;
        self.check_stop_conditions()?;
        for (name, target) in &self.targets {
            check_target(name, target)?;
        }
        for (name, action) in &self.actions {
            self.check_action(name, action)?;
        }
        self.check_order()
    }

    fn check_options(&self) -> Result<(), ApiHandlerError> {
        let options = &self.experiment_options;
        require(options.account_targeting == "single-account", || {
            String::from("Quorate has one account, so accountTargeting must be single-account.")
        })?;
        let mode = options.empty_target_resolution_mode.as_str();
        require(matches!(mode, "fail" | "skip"), || {
            format!("The emptyTargetResolutionMode must be fail or skip, not '{mode}'.")
        })
    }

    fn check_stop_conditions(&self) -> Result<(), ApiHandlerError> {
        let count = self.stop_conditions.len();
        require((1..=STOP_CONDITIONS_MAX).contains(&count), || {
            format!(
                "A template has 1 to {STOP_CONDITIONS_MAX} stop conditions. Use the source none for no alarm."
            )
        })?;
        for condition in self.stop_conditions.iter().filter(|c| c.source != "none") {
            let names_alarm = condition.value.as_deref().and_then(alarm_name).is_some();
            require(
                condition.source == "aws:cloudwatch:alarm" && names_alarm,
                || {
                    String::from(
                        "A stop condition has the source none, or the source aws:cloudwatch:alarm with an alarm's ARN as its value.",
                    )
                },
            )?;
        }
        Ok(())
    }

    fn check_action(&self, name: &str, action: &TemplateAction) -> Result<(), ApiHandlerError> {
        let mut types = BTreeMap::new();
        for (key, target) in &action.targets {
            let found = self.targets.get(target).ok_or_else(|| {
                ApiHandlerError::Invalid(format!(
                    "The action {name} names the target {target}, which the template does not define."
                ))
            })?;
            types.insert(key.as_str(), found.resource_type.as_str());
        }
        let id = &action.action_id;
        let Some(offer) = offerings::offer(id) else {
            // Accept an action of a service that Quorate lacks. Its targets resolve to nothing, so it is skipped or fails as at
            // AWS.
            let is_idle = !types.is_empty() && types.values().all(|name| is_foreign(name));
            return require(is_foreign(id) && is_idle, || {
                let offered = listed(ACTIONS.iter().map(|offer| offer.id));
                format!("The action {name} has the actionId {id}. Quorate offers {offered}.")
            });
        };
        let kind = |name: &str| offerings::resource_type(name).map(|known| known.kind);
        let given = types.iter().map(|(key, name)| (*key, kind(name)));
        let wanted = offer.target.map(|(key, name)| (key, kind(name)));
        require(given.eq(wanted), || match offer.target {
            Some((key, wanted)) => {
                format!(
                    "The action {name} needs one target, with the key {key} and the type {wanted}."
                )
            }
            None => format!("The action {name} takes no target."),
        })?;
        check_parameters(name, &action.parameters, offer.parameters)?;
        check_values(name, action)
    }

    /// Checks that the actions' `startAfter` dependencies can all be satisfied.
    fn check_order(&self) -> Result<(), ApiHandlerError> {
        let mut started = BTreeSet::new();
        for _ in 0..self.actions.len() {
            for (name, action) in &self.actions {
                if action.start_after.iter().all(|a| started.contains(a)) {
                    started.insert(name);
                }
            }
        }
        let stuck = self.actions.keys().filter(|name| !started.contains(name));
        require(started.len() == self.actions.len(), || {
            format!(
                "These actions can never start: {}. Their startAfter forms a circle, or names an action that is not defined.",
                listed(stuck.map(String::as_str))
            )
        })
    }
}

fn check_values(name: &str, action: &TemplateAction) -> Result<(), ApiHandlerError> {
    for (parameter, value) in &action.parameters {
        let items = action.list(parameter);
        let (holds, wanted) = match parameter.as_str() {
            "duration" => (
                action.duration().is_some(),
                "an ISO 8601 duration from PT1S to PT12H",
            ),
            "forceFailover" => (
                action.forces_failover() || value.eq_ignore_ascii_case("false"),
                "true or false",
            ),
            "alarmArns" => (
                items.iter().all(|arn| alarm_name(arn).is_some()),
                "ARNs of alarms",
            ),
            _ => continue,
        };
        require(holds, || {
            format!("The {parameter} of the action {name} must be {wanted}, not '{value}'.")
        })?;
    }
    Ok(())
}

fn check_target(name: &str, target: &TemplateTarget) -> Result<(), ApiHandlerError> {
    require(target.selection().is_some(), || {
        format!(
            "The selectionMode of the target {name} must be ALL, COUNT(n) or PERCENT(n), not '{}'.",
            target.selection_mode
        )
    })?;
    if is_foreign(&target.resource_type) {
        return Ok(());
    }
    let known = offerings::resource_type(&target.resource_type).ok_or_else(|| {
        ApiHandlerError::Invalid(format!(
            "The target {name} has the resourceType {}. Quorate offers {}.",
            target.resource_type,
            listed(RESOURCE_TYPES.iter().map(|known| known.name))
        ))
    })?;
    let by_arn = !target.resource_arns.is_empty();
    let by_tag = !target.resource_tags.is_empty();
    require(!(by_arn && by_tag), || {
        format!("The target {name} may have resourceArns or resourceTags, but not both.")
    })?;
    // An FIS target that nothing narrows down would hit every database of its resource type.
    let narrows = !target.filters.is_empty() || !target.parameters.is_empty();
    require(by_arn || by_tag || narrows, || {
        format!("The target {name} needs resourceArns or resourceTags.")
    })?;
    check_parameters(name, &target.parameters, known.parameters)
}

fn check_parameters(
    name: &str,
    given: &BTreeMap<String, String>,
    known: &[ParameterDefinition],
) -> Result<(), ApiHandlerError> {
    for key in given.keys() {
        require(known.iter().any(|parameter| parameter.name == key), || {
            let known = listed(known.iter().map(|parameter| parameter.name));
            format!("{name} has the unknown parameter {key}. It takes {known}.")
        })?;
    }
    for parameter in known.iter().filter(|parameter| parameter.is_required) {
        require(given.contains_key(parameter.name), || {
            format!("{name} needs the parameter {}.", parameter.name)
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn checked(pointer: &str, value: Value) -> Result<(), String> {
        let mut plan = json!({
            "description": "d",
            "roleArn": "arn:aws:iam::123456789012:role/fis",
            "stopConditions": [{"source": "none"}],
            "targets": {
                "db": {"resourceType": "aws:rds:db", "resourceTags": {"a": "b"}, "selectionMode": "ALL"},
                "vm": {"resourceType": "aws:ec2:instance", "selectionMode": "COUNT(1)"},
            },
            "actions": {
                "boot": {"actionId": "aws:rds:reboot-db-instances", "targets": {"DBInstances": "db"}, "startAfter": []},
                "stop": {"actionId": "aws:ec2:stop-instances", "targets": {"Instances": "vm"}},
                "wait": {"actionId": "aws:fis:wait", "parameters": {"duration": "PT1M"}, "startAfter": ["boot"]},
            },
        });
        *plan.pointer_mut(pointer).unwrap() = value;
        let plan: ExperimentDefinition = serde_json::from_value(plan).unwrap();
        plan.check().map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn each_mistake_is_refused_in_its_own_words() {
        assert_eq!(checked("/description", json!("fine")), Ok(()));
        let duration = "/actions/wait/parameters/duration";
        for (pointer, value, words) in [
            ("/description", json!("x".repeat(40_000)), "At most 32768"),
            ("/stopConditions", json!([]), "1 to 5 stop conditions"),
            ("/stopConditions/0/source", json!("x"), "an alarm's ARN"),
            ("/targets/db/selectionMode", json!("COUNT(0)"), "COUNT(n)"),
            ("/targets/db/selectionMode", json!("PERCENT(101)"), "ALL"),
            ("/targets/db/resourceTags", json!({}), "needs resourceArns"),
            ("/targets/db/resourceType", json!("aws:rds:x"), "offers"),
            ("/actions/boot/actionId", json!("aws:rds:x"), "offers"),
            ("/actions/stop/targets/Instances", json!("db"), "offers"),
            ("/actions/boot/targets/DBInstances", json!("vm"), "type"),
            ("/actions/boot/targets/DBInstances", json!("x"), "define"),
            ("/actions/boot/startAfter", json!(["wait"]), "boot, wait"),
            ("/actions/wait/parameters", json!({}), "needs the parameter"),
            (duration, json!("1m"), "ISO 8601"),
            (duration, json!("PT13H"), "ISO 8601"),
        ] {
            let said = checked(pointer, value).unwrap_err();
            assert!(said.contains(words), "{pointer}: {said}");
        }
    }
}
