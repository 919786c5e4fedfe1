//! Creates, imports, updates and deletes the resource types that Quorate implements itself (`templates::types`).

use std::time::Instant;

use quorate_sdk::{CallRouting, DelegatedIdentity};
use quorate_templates::REF;
use quorate_templates::json_values::{differing, merge, take};
use quorate_templates::types::{
    DriftCheckDescribeResponses, ResourceLifecycleDefinition, is_secret,
};
use quorate_wire::in_process_client::{text, texts};
use serde_json::{Value, json};

use super::converge_resource::{READY_WITHIN, says, unready_state};
use super::dynamic_references::OUTDATED;
use super::job::StackJob;
use super::resource_deletion_approval::DeletionApproval;
use crate::dynamic_references::resolve;
use crate::model::{NOT_ROLLED_BACK, ResourceRollbackData, StackResource, StackStatus};
use crate::stack_stop_reason::{Result, StackError, failed};

impl StackJob<'_> {
    pub(super) fn settings(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &StackResource,
    ) -> Result<Value> {
        let definition = self.region.definition(&self.stack().definition)?;
        let mut properties = resource.deployed.properties.clone();
        merge(&mut properties, &json!(resource.references.values));
        let (name, region) = (&resource.identity.name, self.client.region.as_str());
        Ok(own.settings(&properties, name, region, &definition.record.tags)?)
    }

    pub(super) async fn apply_own(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        is_retuned: bool,
    ) -> Result<()> {
        self.resume(own, resource).await?;
        // Resolve a dynamic reference in the name only once: if its value changed later, the stack would delete somebody else's
        // resource.
        if let Value::String(name) = resolve(&self.client, &json!(resource.identity.name)).await? {
            resource.identity.name = name;
        }
        let found = match resource.status {
            StackStatus::CreateInProgress => self.create(own, resource).await?,
            _ if self.is_rollback() => match self.roll_back(own, resource).await? {
                Some(found) => found,
                None => return Ok(()),
            },
            _ => self.update(own, resource, is_retuned).await?,
        };
        self.set_system_tags(own, resource).await?;
        read_attributes(own, &found, resource);
        Ok(())
    }

    async fn create(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<Value> {
        self.read_references(own, resource).await?;
        resource.wanted = self.settings(own, resource)?;
        if resource.applied.is_null() && resource.is_imported {
            self.region
                .require_unowned(own, &resource.identity, &resource.id)?;
            // As at AWS, an import changes only tags. Drift detection shows whether the template is true.
            resource.applied = resource.wanted.clone();
            take(&mut resource.applied, "Tags");
        } else if resource.applied.is_null() {
            let creation = own.creation(&resource.identity, &resource.wanted);
            // Plan the first update after the creation as a dry run. A property that no API call can apply then fails before the
            // resource is created.
            own.next_step(
                &resource.identity,
                &creation.applied,
                &resource.wanted,
                false,
            )?;
            if !own.is_built_in && self.describe(own, resource).await?.is_some() {
                return Err(failed(format!(
                    "{} already exists.",
                    resource.identity.name
                )));
            }
            self.take_step(own, resource, creation).await?;
        }
        self.take_steps(own, resource, false).await?;
        self.wait_until_ready(own, resource).await
    }

    async fn update(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        is_retuned: bool,
    ) -> Result<Value> {
        resource.undo.get_or_insert_with(|| ResourceRollbackData {
            references: resource.references.clone(),
            ..ResourceRollbackData::default()
        });
        self.read_references(own, resource).await?;
        resource.wanted = self.settings(own, resource)?;
        own.accept_without_call(&mut resource.applied, &resource.wanted);
        own.check_update(&resource.applied, &resource.wanted)?;
        for name in differing(&resource.applied, &resource.wanted) {
            resource.kept.remove(name);
        }
        let live =
            DriftCheckDescribeResponses::described(self.wait_until_settled(own, resource).await?);
        let former = own.read_before_update(&mut resource.applied, &resource.wanted, live);
        // A resumed job has already changed some settings.
        let first = &mut resource.undo.get_or_insert_default().settings;
        *first = former.into_iter().chain(std::mem::take(first)).collect();
        let former = first.clone();
        self.take_steps(own, resource, false).await?;
        let has_new_parameters = is_retuned
            || own
                .parameter_group_property()
                .is_some_and(|it| former.contains_key(it));
        let found = self
            .put_into_effect(own, resource, has_new_parameters)
            .await?;
        let live = DriftCheckDescribeResponses::described(found.clone()).with_pending_changes();
        if let Some(name) = own.abandoned_change(&former, &resource.wanted, &live) {
            resource.applied[name] = former[name].clone();
            return Err(failed(format!(
                "The service has given up the change of {name}. The resource's events say why."
            )));
        }
        Ok(found)
    }

    /// Puts back what the update has changed. None if the resource is gone, and with it those changes.
    async fn roll_back(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<Option<Value>> {
        let undo = resource.undo.clone();
        if let Some(undo) = &undo {
            resource
                .references
                .values
                .clone_from(&undo.references.values);
        }
        let stable = self.settings(own, resource)?;
        if own.reading(&resource.identity, &stable).is_some()
            && self.describe(own, resource).await?.is_none()
        {
            resource.reason = Some(format!("{NOT_ROLLED_BACK}: it does not exist."));
            (resource.applied, resource.wanted) = (stable.clone(), stable);
            return Ok(None);
        }
        if undo
            .as_ref()
            .is_some_and(|undo| undo.references.digests != resource.references.digests)
        {
            self.read_secrets(own, resource).await?;
        }
        own.accept_without_call(&mut resource.applied, &stable);
        let mut former = undo.unwrap_or_default().settings;
        // An import takes a template's password on trust, so the former one may never have been in effect.
        let is_untried =
            |name: &&str| resource.is_imported && is_secret(name) && *name != "SecretString";
        let untried = differing(&resource.applied, &stable).filter(is_untried);
        let untried = Vec::from_iter(
            untried
                .filter(|name| resource.applied[name] != OUTDATED)
                .map(str::to_owned),
        );
        former.extend(
            untried
                .iter()
                .map(|name| (name.clone(), resource.applied[name].clone())),
        );
        let target = own.rollback_target(&resource.applied, &stable, &former);
        resource.wanted = target.wanted.clone();
        let has_steps = own
            .next_step(
                &resource.identity,
                &resource.applied,
                &resource.wanted,
                false,
            )?
            .is_some();
        self.take_steps(own, resource, false).await?;
        let mut found = self.wait_until_settled(own, resource).await?;
        // A resource that has failed for another reason, such as a disabled key, does not hold up the rollback.
        if has_steps || unready_state(own, &found).is_none() {
            found = self.put_into_effect(own, resource, false).await?;
        }
        own.end_rollback(&mut resource.applied, &target, &stable);
        resource.wanted = stable;
        let names = Vec::from_iter(
            target
                .kept
                .keys()
                .chain(&untried)
                .map(|name| own.property_of(name)),
        );
        if !names.is_empty() {
            resource.reason = Some(format!("{NOT_ROLLED_BACK}: {}.", names.join(", ")));
        }
        resource.kept.extend(target.kept);
        Ok(Some(found))
    }

    /// Sets the tags `aws:cloudformation:*`. As at AWS, that needs no permission.
    async fn set_system_tags(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<()> {
        let stack = self.stack();
        let tags = [
            ("logical-id", &resource.logical_id),
            ("stack-id", &stack.arn),
            ("stack-name", &stack.name),
        ];
        let tags = tags.map(
            |(key, value)| json!({ "Key": format!("aws:cloudformation:{key}"), "Value": value }),
        );
        if let Some(request) = own.system_tagging(&resource.identity, json!(tags))
            && !resource.has_system_tags
            // Other endpoints have no way to set them.
            && !(request.api == "secretsmanager" && self.client.endpoints.forwards(&request.api))
        {
            let client = self.client.routed(CallRouting::Own).acting_as(
                DelegatedIdentity::setting_system_tags(&self.client.actor.access_key),
            );
            self.send(&client, &request, &mut false).await?;
            resource.has_system_tags = true;
        }
        Ok(())
    }

    pub(super) async fn delete_own(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        clearance: DeletionApproval,
    ) -> Result<()> {
        if let Err(error) = self.resume(own, resource).await
            && (resource.sent.is_some() || matches!(error, StackError::Catalog(_)))
        {
            return Err(error);
        }
        let is_readable = own.reading(&resource.identity, &resource.wanted).is_some();
        if resource.applied.is_null() {
            return Ok(());
        }
        match self.describe(own, resource).await? {
            None if is_readable => return Ok(()),
            // Check deletion protection first: the API would refuse only the last call, after the replicas are gone.
            Some(found) if found["DeletionProtectionEnabled"] == true => {
                return Err(failed("The table is protected against deletion."));
            }
            Some(found)
                if text(&found, "DeletionProtection") == "true"
                    && own.detached(&resource.applied) != resource.applied =>
            {
                return Err(failed("The cluster is protected against deletion."));
            }
            _ => {}
        }
        resource.wanted = own.detached(&resource.applied);
        self.take_steps(own, resource, true).await?;
        let snapshot = (clearance.takes_snapshot)
            .then(|| format!("{}-final-{}", resource.identity.name, resource.suffix()));
        let since = Instant::now();
        let mut is_sent = false;
        while let Some(found) = self.describe(own, resource).await?
            && let Some(request) = own.deletion(
                &resource.identity,
                &resource.applied,
                &found,
                snapshot.as_deref(),
            )
        {
            let is_going = (own.ready.keys().map(String::as_str).chain(["KeyState"])).any(|path| {
                !path.contains('.') && text(&found, path).to_lowercase().contains("delet")
            });
            if !is_going && !is_sent {
                match self.send(&self.client, &request, &mut false).await {
                    Err(StackError::Api(error))
                        if error.is_not_found() || says(&error, &["already being deleted"]) => {}
                    answer => drop(answer?),
                }
                is_sent = true;
            }
            if own.lingers {
                break;
            }
            self.pause(since, READY_WITHIN).await?;
        }
        Ok(())
    }
}

fn read_attributes(own: &ResourceLifecycleDefinition, found: &Value, resource: &mut StackResource) {
    let identity = &resource.identity;
    let id = json!(identity.id.as_ref().unwrap_or(&identity.name));
    resource.deployed.attributes = [(REF.to_owned(), id)].into();
    for (name, paths) in own.attribute_paths() {
        let values = Vec::from_iter(paths.split('|').flat_map(|path| texts(found, path)));
        let value = match &values[..] {
            _ if name.ends_with("List") || name.ends_with("Identifiers") => json!(values),
            [] => continue,
            _ => json!(values.join(if paths.contains('|') { "|" } else { "," })),
        };
        resource.deployed.attributes.insert(name.clone(), value);
    }
}
