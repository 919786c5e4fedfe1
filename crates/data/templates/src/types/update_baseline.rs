//! Where an update of a resource starts from, and what its rollback aims at.
//!
//! A stack's record of the applied settings may be years old. So the settings that an update changes are read from the live
//! resource first, and a rollback returns to those values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::definitions::ResourceLifecycleDefinition;
use super::dynamodb_tables;
use super::live_settings::DriftCheckDescribeResponses;
use crate::error::{Result, bail};
use crate::json_values::{differing, fields, is_off, is_same, is_true, items, set, text};

/// Settings' values by name. Null stands for a value that was absent or not known.
pub type RollbackSettingValues = BTreeMap<String, Value>;

/// The aim of a resource's rollback.
#[derive(Debug, Clone, PartialEq)]
pub struct ResourceRollbackSettings {
    /// The settings to apply.
    pub wanted: Value,
    /// The settings that cannot be put back, with the values that they keep.
    pub kept: RollbackSettingValues,
}

/// Whether settings ask for their changes now, and not in the maintenance window.
#[must_use]
pub fn applies_immediately(settings: &Value) -> bool {
    !text(&settings["ApplyImmediately"]).eq_ignore_ascii_case("false")
}

/// A dynamic reference to a secret's present value, which may have been generated, rotated or set by hand.
fn current_version(secret: &Value) -> Value {
    let is_current = |(_, stages): &(&String, &Value)| items(stages).contains(&json!("AWSCURRENT"));
    let version = fields(&secret["VersionIdsToStages"]).find(is_current);
    json!(version.map(|(id, _)| format!(
        "{{{{resolve:secretsmanager:{}:SecretString:::{id}}}}}",
        text(&secret["ARN"])
    )))
}

impl ResourceLifecycleDefinition {
    /// Refuses the updates that AWS's handlers refuse, although the service's API could make them.
    pub fn check_update(&self, applied: &Value, wanted: &Value) -> Result<()> {
        if self.api == "dynamodb" {
            dynamodb_tables::check_update(applied, wanted)?;
        }
        let key = "MasterUserSecretKmsKeyId";
        let is_managed = [applied, wanted]
            .iter()
            .all(|it| is_true(&it["ManageMasterUserPassword"]));
        if is_managed
            && !wanted[key].is_null()
            && !self.rule("KmsKeyId").is_equal(&applied[key], &wanted[key])
        {
            bail!("The KMS key of a master user secret cannot be changed while RDS manages it.");
        }
        Ok(())
    }

    /// Whether a setting is one value, which a call overwrites and none removes.
    fn is_overwritten(&self, name: &str) -> bool {
        match self.all_parts().find(|part| part.setting == name) {
            Some(part) => part.unset.is_none(),
            None => self.api != "dynamodb" && !self.passive.contains(name),
        }
    }

    /// Whether a resource can be given a new value of a setting with a password. A replica has its source's.
    #[must_use]
    pub fn takes_secret_again(&self, name: &str, settings: &Value) -> bool {
        let is_restore =
            !is_off(&settings["RestoreTime"]) || is_true(&settings["UseLatestRestorableTime"]);
        let is_replica = !is_restore && !is_off(&settings["SourceDBInstanceIdentifier"]);
        // A generated secret would be generated again.
        !is_replica
            && !(name == "SecretString" && settings[name].is_object())
            && self
                .modify
                .as_ref()
                .is_some_and(|call| self.parameters(call).contains(name))
    }

    /// Counts as applied what an update has no call for: another spelling, and the changes that the gate has found not to replace
    /// the resource.
    pub fn accept_without_call(&self, applied: &mut Value, wanted: &Value) {
        for (name, value) in fields(wanted) {
            let has_call = self
                .all_parts()
                .any(|part| part.setting == *name && part.set.is_some())
                || self
                    .modify
                    .as_ref()
                    .is_some_and(|call| self.parameters(call).contains(name))
                || dynamodb_tables::SETTINGS.contains(&name.as_str());
            if (self.may_replace(self.property_of(name)) && !has_call)
                || applied
                    .get(name)
                    .is_some_and(|old| self.rule(name).is_equal(old, value))
            {
                applied[name] = value.clone();
            }
        }
    }

    /// Corrects the applied settings that an update is about to change by their live values, and returns those.
    pub fn read_before_update(
        &self,
        applied: &mut Value,
        wanted: &Value,
        live: DriftCheckDescribeResponses,
    ) -> RollbackSettingValues {
        if self.api == "dynamodb" {
            dynamodb_tables::forget_deleted_indexes(applied, &live.description);
        }
        let pending = fields(live.pending()).map(|(name, _)| name.as_str());
        let names =
            BTreeSet::from_iter(differing(applied, wanted).chain(pending).map(str::to_owned));
        let planned = live.clone().with_pending_changes();
        let live = if applies_immediately(wanted) {
            &live
        } else {
            &planned
        };
        let mut former = RollbackSettingValues::new();
        for name in names.into_iter().filter(|name| self.is_overwritten(name)) {
            let (old, new) = (applied[&name].clone(), &wanted[&name]);
            if name == "SecretString" {
                former.insert(name, current_version(&live.description));
                continue;
            }
            let value = match self.live_value(&name, new, live) {
                _ if new.is_null() => Value::Null,
                _ if self.has(&name, new, live) == Some(true) => new.clone(),
                _ if !old.is_null() && self.has(&name, &old, live) == Some(true) => old.clone(),
                actual => actual.unwrap_or_default(),
            };
            if !value.is_null() {
                set(applied, &name, value.clone());
            }
            // A rollback does not take back what an earlier template has left pending.
            let is_planned = !old.is_null() && self.has(&name, &old, &planned) == Some(true);
            former.insert(name, if is_planned { old } else { value });
        }
        former
    }

    /// The first setting that an update has asked for, and that still has its former value.
    #[must_use]
    pub fn abandoned_change<'a>(
        &self,
        former: &'a RollbackSettingValues,
        wanted: &Value,
        live: &DriftCheckDescribeResponses,
    ) -> Option<&'a String> {
        let is_abandoned = |(name, old): &(&String, &Value)| {
            self.rule(name).is_verified
                && !old.is_null()
                && !wanted[name].is_null()
                && self.has(name, old, live) == Some(true)
                && self.has(name, &wanted[name], live) == Some(false)
        };
        former.iter().find(is_abandoned).map(|(name, _)| name)
    }

    /// A rollback's target: the `stable` template's settings, with the live values that the update found.
    #[must_use]
    pub fn rollback_target(
        &self,
        applied: &Value,
        stable: &Value,
        former: &RollbackSettingValues,
    ) -> ResourceRollbackSettings {
        let mut wanted = stable.clone();
        for (name, value) in former.iter().filter(|(_, value)| !value.is_null()) {
            set(&mut wanted, name, value.clone());
        }
        // A change that took effect at once is undone at once.
        set(
            &mut wanted,
            "ApplyImmediately",
            applied["ApplyImmediately"].clone(),
        );
        let is_upgraded = self.family(applied) != self.family(&wanted);
        let mut kept = RollbackSettingValues::new();
        for name in Vec::from_iter(differing(applied, &wanted).map(str::to_owned)) {
            let (rule, value) = (self.rule(&name), &applied[&name]);
            let has_no_way_back = wanted[&name].is_null()
                && rule.removed.is_null()
                && !self.may_replace(self.property_of(&name))
                && self.is_overwritten(&name)
                && !self.modify.as_ref().is_some_and(|call| call.sends_all)
                && !is_off(value);
            if value.is_null() || rule.is_equal(value, &wanted[&name]) {
                continue;
            }
            if has_no_way_back && is_true(value) {
                set(&mut wanted, &name, json!(false));
            } else if has_no_way_back
                || rule.is_irreversible
                || (rule.follows_version && is_upgraded)
            {
                set(&mut wanted, &name, value.clone());
                kept.insert(name, value.clone());
            }
        }
        ResourceRollbackSettings { wanted, kept }
    }

    /// The part of an engine's version that its parameter groups are made for.
    fn family(&self, settings: &Value) -> String {
        let engine = text(&settings["Engine"]).to_lowercase();
        let length = if engine.contains("mysql") || engine.contains("mariadb") {
            2
        } else {
            1
        };
        Vec::from_iter(text(&settings["EngineVersion"]).split('.').take(length)).join(".")
    }

    /// Counts the stable template's settings as applied after a rollback, so that the next update sends only its own changes.
    pub fn end_rollback(
        &self,
        applied: &mut Value,
        target: &ResourceRollbackSettings,
        stable: &Value,
    ) {
        for name in differing(&target.wanted, stable) {
            if is_same(&applied[name], &target.wanted[name]) {
                set(applied, name, stable[name].clone());
            }
        }
    }
}
