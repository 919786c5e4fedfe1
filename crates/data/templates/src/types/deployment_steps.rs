//! Plans the next API call that brings a resource's applied settings nearer to the wanted ones. A rollback just makes the old
//! settings the wanted ones.

use quorate_wire::in_process_client::texts;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api_request_builder::{ResourceApiIdentifiers, ResourceApiRequest, fill};
use super::definitions::{ApiCallDefinition, DedicatedCallSetting, ResourceLifecycleDefinition};
use super::dynamodb_tables;
use crate::error::{Result, bail};
use crate::json_values::{differing, fields, is_off, is_same, items, set, take, text};

/// One step of creating or changing a CloudFormation resource: an API call, and the resource's applied settings after it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceApiCallStep {
    /// The API request to send; none if the resource's settings change without a call.
    pub request: Option<ResourceApiRequest>,
    /// All of the resource's applied settings after this API call has succeeded.
    pub applied: Value,
    /// Whether the option `skip_other_types` allows this call to fail without failing the stack.
    pub is_optional: bool,
}

impl ResourceApiCallStep {
    pub(super) fn new(request: Option<ResourceApiRequest>, applied: Value) -> ResourceApiCallStep {
        ResourceApiCallStep {
            request,
            applied,
            is_optional: false,
        }
    }

    /// Adds what no template can say: a key's default policy, and the nodes or shards that a shrinking cache loses.
    pub fn complete_from(&mut self, description: &Value) {
        let Some(ResourceApiRequest {
            input, operation, ..
        }) = &mut self.request
        else {
            return;
        };
        if operation == "PutKeyPolicy" && input["Policy"].is_null() {
            let root = format!("arn:aws:iam::{}:root", text(&description["AWSAccountId"]));
            let statement = json!({ "Effect": "Allow", "Principal": { "AWS": root }, "Action": "kms:*", "Resource": "*" });
            input["Policy"] = json!({ "Version": "2012-10-17", "Statement": [statement] });
        }
        for (count, path, parameter) in [
            (
                "NumCacheNodes",
                "CacheNodes.CacheNodeId",
                "CacheNodeIdsToRemove",
            ),
            (
                "NodeGroupCount",
                "NodeGroups.NodeGroupId",
                "NodeGroupsToRemove",
            ),
        ] {
            let mut ids = texts(description, path);
            ids.sort();
            let staying = text(&input[count]).parse().unwrap_or(usize::MAX);
            if staying < ids.len() {
                input[parameter] = json!(ids[staying..]);
            }
        }
    }

    /// Whether the step takes a setting, or an item of one, away from those applied `before` it.
    #[must_use]
    pub fn removes_from(&self, before: &Value) -> bool {
        fields(before).any(|(name, old)| items(&self.applied[name]).len() < items(old).len())
    }
}

fn number(value: &Value) -> Option<u64> {
    text(value).parse().ok()
}

impl DedicatedCallSetting {
    fn is_one(&self, a: &Value, b: &Value) -> bool {
        match self.each.as_deref() {
            None => true,
            Some("") => is_same(a, b),
            Some(key) => is_same(&a[key], &b[key]),
        }
    }

    fn entries<'v>(&self, settings: &'v Value) -> &'v [Value] {
        match &settings[&self.setting] {
            list @ Value::Array(_) if self.each.is_none() => std::slice::from_ref(list),
            other => items(other),
        }
    }

    fn find<'v>(&self, settings: &'v Value, item: &Value) -> Option<&'v Value> {
        self.entries(settings)
            .iter()
            .find(|other| self.is_one(item, other))
    }

    fn changed(&self, settings: &Value, item: &Value, is_set: bool) -> Value {
        let others = self
            .entries(settings)
            .iter()
            .filter(|other| !self.is_one(item, other));
        let mut all = others.chain(is_set.then_some(item)).cloned();
        let mut settings = settings.clone();
        set(
            &mut settings,
            &self.setting,
            if self.each.is_some() {
                all.collect()
            } else {
                all.next().unwrap_or_default()
            },
        );
        settings
    }
}

impl ResourceLifecycleDefinition {
    pub(super) fn all_parts(&self) -> impl DoubleEndedIterator<Item = &DedicatedCallSetting> {
        self.parts.iter().chain(&self.tags)
    }

    /// Plans the API call that creates the resource. It applies the settings that the create call has parameters for.
    #[must_use]
    pub fn creation(
        &self,
        identity: &ResourceApiIdentifiers,
        wanted: &Value,
    ) -> ResourceApiCallStep {
        let mut applied = json!({});
        let call = self.create.iter().find(|call| {
            call.when
                .as_ref()
                .is_none_or(|name| !wanted[name].is_null())
        });
        let request = call.map(|call| {
            let mut request = self.request(call, identity, wanted, &Value::Null);
            for (name, value) in fields(wanted) {
                let is_parameter =
                    self.parameters(call).contains(name) && !call.defers.contains(name);
                if is_parameter && call.with.get(name).is_none() {
                    request.input[name] = value.clone();
                }
                if is_parameter || call.covers.contains(name) || self.passive.contains(name) {
                    applied[name] = value.clone();
                }
            }
            request
        });
        ResourceApiCallStep::new(request, applied)
    }

    /// The next API call towards a resource's wanted settings; none once all are applied. Calls that lose data are left out until
    /// `is_final`.
    pub fn next_step(
        &self,
        identity: &ResourceApiIdentifiers,
        applied: &Value,
        wanted: &Value,
        is_final: bool,
    ) -> Result<Option<ResourceApiCallStep>> {
        let step = |part: &DedicatedCallSetting, call: Option<&ApiCallDefinition>, item, is_set| {
            ResourceApiCallStep {
                request: call.map(|call| {
                    self.request(call, identity, if is_set { wanted } else { applied }, item)
                }),
                applied: part.changed(applied, item, is_set),
                is_optional: part.is_optional,
            }
        };
        // Later parts build on earlier ones, as a replica on its table's stream.
        for part in self.all_parts().rev() {
            let goes = |old: &&Value| match part.find(wanted, old) {
                Some(new) => part.resets && !is_same(old, new),
                None => is_final || !part.is_unset_late,
            };
            if let Some(old) = part.entries(applied).iter().find(goes) {
                return Ok(Some(step(part, part.unset.as_ref(), old, false)));
            }
        }
        if self.api == "dynamodb"
            && let Some(step) = dynamodb_tables::next_step(identity, applied, wanted, is_final)?
        {
            return Ok(Some(step));
        }
        // A cache needs its replicas before it can have automatic failover.
        let grows = |part: &&DedicatedCallSetting| {
            let [old, new] = [applied, wanted].map(|settings| number(&settings[&part.setting]));
            part.decrease.is_some() && old.is_some() && old < new
        };
        if let Some(part) = self.parts.iter().find(grows) {
            return Ok(Some(step(
                part,
                part.set.as_ref(),
                &wanted[&part.setting],
                true,
            )));
        }
        if let Some(step) = self.modification(identity, applied, wanted)? {
            return Ok(Some(step));
        }
        self.next_part(identity, applied, wanted)
    }

    /// The next call that sets or changes a setting with calls of its own.
    fn next_part(
        &self,
        identity: &ResourceApiIdentifiers,
        applied: &Value,
        wanted: &Value,
    ) -> Result<Option<ResourceApiCallStep>> {
        for part in self
            .all_parts()
            .filter(|part| !self.waits(&part.setting, applied, wanted))
        {
            // Among a list setting's items with the same key, only the first counts. Otherwise they would overwrite each other
            // forever.
            for new in part
                .entries(wanted)
                .iter()
                .filter_map(|new| part.find(wanted, new))
            {
                let old = part.find(applied, new);
                if old.is_none_or(|old| !is_same(old, new)) {
                    let call = part
                        .decrease
                        .as_ref()
                        .filter(|_| number(new) < old.and_then(number))
                        .or(part.set.as_ref());
                    if call.is_none() {
                        bail!(
                            "Quorate cannot set or change {} of this {}.",
                            part.setting,
                            self.kind
                        );
                    }
                    let unconfirmed = json!({ "Unconfirmed": new });
                    let (call, outcome) = match &part.confirm {
                        Some(confirm) if old == Some(&unconfirmed) => (Some(confirm), new),
                        Some(_) => (call, &unconfirmed),
                        None => (call, new),
                    };
                    return Ok(Some(ResourceApiCallStep {
                        request: call.map(|call| self.request(call, identity, wanted, new)),
                        applied: part.changed(applied, outcome, true),
                        is_optional: part.is_optional,
                    }));
                }
            }
        }
        Ok(None)
    }

    /// Whether a setting must stay until another one has been removed.
    fn waits(&self, name: &str, applied: &Value, wanted: &Value) -> bool {
        let first = self.rule(name).after.as_ref();
        first.is_some_and(|first| !applied[first].is_null() && wanted[first].is_null())
    }

    fn modification(
        &self,
        identity: &ResourceApiIdentifiers,
        applied: &Value,
        wanted: &Value,
    ) -> Result<Option<ResourceApiCallStep>> {
        let has_own_steps = |name: &str| {
            self.all_parts().any(|part| part.setting == name)
                || (self.api == "dynamodb" && dynamodb_tables::SETTINGS.contains(&name))
        };
        let mut step = ResourceApiCallStep::new(None, applied.clone());
        for name in differing(applied, wanted)
            .filter(|name| !has_own_steps(name) && !self.waits(name, applied, wanted))
        {
            set(&mut step.applied, name, wanted[name].clone());
            // A resource that exists has had its origin. Only a rollback, which never replaces it, gets here with another.
            if self.passive.contains(name) || self.rule(name).is_origin {
                continue;
            }
            let Some(call) = self
                .modify
                .as_ref()
                .filter(|call| self.parameters(call).contains(name))
            else {
                let is_dropped = wanted[name].is_null() && self.api != "dynamodb";
                if is_dropped || (is_off(&applied[name]) && is_off(&wanted[name])) {
                    continue;
                }
                bail!("Quorate cannot set or change {name} of this {}.", self.kind);
            };
            let value = wanted
                .get(name)
                .cloned()
                .or(Some(fill(&self.rule(name).removed, wanted)).filter(|it| !it.is_null()));
            if value.is_some() || call.sends_all {
                let request = step
                    .request
                    .get_or_insert_with(|| self.request(call, identity, wanted, &Value::Null));
                set(&mut request.input, name, value.unwrap_or_default());
                for (name, value) in fields(wanted).filter(|(name, _)| {
                    call.sends_all && self.parameters(call).contains(*name) && !has_own_steps(name)
                }) {
                    request.input[name] = value.clone();
                }
            }
        }
        if let Some(ResourceApiRequest { input, .. }) = &mut step.request {
            for (name, rule) in &self.rules {
                if rule
                    .along_with
                    .as_ref()
                    .is_some_and(|other| input.get(other).is_some())
                {
                    set(input, name, wanted[name].clone());
                }
            }
        }
        Ok((step.applied != *applied).then_some(step))
    }

    /// The settings that a resource must have before it can be deleted.
    #[must_use]
    pub fn detached(&self, applied: &Value) -> Value {
        let mut settings = applied.clone();
        for part in self.parts.iter().filter(|part| part.detaches) {
            take(&mut settings, &part.setting);
        }
        settings
    }
}
