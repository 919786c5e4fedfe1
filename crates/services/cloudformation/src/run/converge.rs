//! Brings each resource in line with the stack's template, for a creation, an update or a rollback. It deletes nothing that existed
//! before.

use std::collections::BTreeMap;

use quorate_control::Txn;
use quorate_templates::types::ResourceType;
use quorate_templates::value::{differing, is_same};
use quorate_templates::{Declared, Deployed};
use serde_json::{Value, json};

use super::job::Job;
use super::provider::Provider;
use crate::error::{Result, failed};
use crate::model::{Resource, Status};

impl Job<'_> {
    pub(super) async fn converge(&mut self) -> Result<()> {
        let definition = self.region.definition(&self.stack().definition)?;
        let template = self.region.template(self.stack(), &definition.record)?;
        if !template.imports.is_subset(&self.stack().imports) {
            self.stored.record.imports.extend(template.imports.clone());
            self.stored.revision = self
                .region
                .catalog
                .commit(Txn::new().hold(&self.stored))
                .await?;
        }
        let mut resources = self.region.resources(self.stack())?;
        let mut attributes = BTreeMap::new();
        for (position, declared) in template.resources.iter().enumerate() {
            self.check_deadline()?;
            let id = &declared.id;
            let properties = if declared.kind.starts_with("AWS::Serverless::") {
                Ok(json!({}))
            } else {
                template.properties(id, &attributes)
            };
            let properties = properties.map_err(|error| failed(format!("{id}: {error}")))?;
            let mut resource = self
                .choose(declared, &properties, resources.remove(id))
                .await?;
            resource.definition.clone_from(&definition.id);
            resource.position = position;
            resource.depends_on = declared
                .depends_on
                .iter()
                .filter_map(|id| Some(resources.get(id)?.id.clone()))
                .collect();
            resource.deployed.on_delete = declared.on_delete;
            resource.deployed.on_replace = declared.on_replace;
            Box::pin(self.deploy(declared, properties, &mut resource)).await?;
            attributes.insert(id.clone(), resource.deployed.attributes.clone());
            resources.insert(id.clone(), resource);
        }
        let outputs = template.outputs(&attributes)?;
        self.region.check_exports(self.stack(), &outputs)?;
        self.stored.record.outputs = outputs;
        self.stored.record.imports = template.imports;
        Ok(())
    }

    /// Returns the existing resource if it can be updated in place, or else the record of a new one.
    async fn choose(
        &self,
        declared: &Declared,
        properties: &Value,
        present: Option<Resource>,
    ) -> Result<Resource> {
        let id = &declared.id;
        let own = ResourceType::named(&declared.kind);
        let mut new = Resource {
            id: self.stack().new_record_id(),
            logical_id: id.clone(),
            deployed: Deployed {
                kind: declared.kind.clone(),
                properties: properties.clone(),
                ..Deployed::default()
            },
            ..Resource::default()
        };
        let stem = format!("{:.24}-{id:.64}", self.stack().name);
        new.identity.name = own.map_or_else(
            || format!("{stem:.36}-{}", new.suffix()),
            |own| own.name_for(properties, &stem, new.suffix()),
        );
        let Some(present) = present else {
            return Ok(new);
        };
        if present.deployed.kind != declared.kind {
            return Err(failed(format!(
                "{id}: Update of resource type is not permitted."
            )));
        }
        let cause = differing(&present.deployed.properties, properties)
            .find(|name| own.is_some_and(|own| own.forces_replacement(name)));
        let Some(cause) = cause.filter(|_| !self.stack().operation.passed_over.contains(id)) else {
            return Ok(present);
        };
        let exists = !present.applied.is_null() || present.sent.is_some();
        if exists && present.identity.name == new.identity.name {
            return Err(failed(format!(
                "{id}: CloudFormation cannot update a stack when a custom-named resource requires replacing, as {cause} does. Rename {} and update the stack again.",
                new.identity.name
            )));
        }
        if self.stack().status == Status::UpdateRollbackInProgress
            && own.is_some_and(|own| own.holds_data)
        {
            return Err(failed(format!(
                "{id}: The rollback would replace it, because {cause} has changed."
            )));
        }
        self.save(&Resource {
            definition: String::new(),
            ..present
        })
        .await?;
        Ok(new)
    }

    async fn deploy(
        &self,
        declared: &Declared,
        properties: Value,
        resource: &mut Resource,
    ) -> Result<()> {
        let provider = Provider::of(&declared.kind);
        let is_unchanged = is_same(&resource.deployed.properties, &properties)
            && declared
                .attributes
                .iter()
                .all(|name| resource.deployed.attributes.contains_key(name));
        let is_settled = match resource.status {
            Status::CreateComplete | Status::UpdateComplete => {
                self.is_current(provider, resource)?
            }
            Status::CreateSkipped => {
                self.region.skips_other_types
                    || self.stack().status == Status::UpdateRollbackInProgress
            }
            _ => false,
        };
        if (is_unchanged && is_settled) || self.stack().operation.passed_over.contains(&declared.id)
        {
            return Ok(self.save(resource).await?);
        }
        let is_new = resource.applied.is_null() || resource.status == Status::CreateInProgress;
        let [begun, complete, failure] = if is_new {
            [
                Status::CreateInProgress,
                Status::CreateComplete,
                Status::CreateFailed,
            ]
        } else {
            [
                Status::UpdateInProgress,
                Status::UpdateComplete,
                Status::UpdateFailed,
            ]
        };
        resource.deployed.properties = properties;
        self.report(resource, begun, None).await?;
        let Err(error) = self.apply(provider, declared, resource).await else {
            let remark = resource.reason.take();
            return Ok(self.report(resource, complete, remark).await?);
        };
        let reason = error.reason()?;
        if is_new && self.may_skip(provider, resource) {
            self.skip(provider, declared, resource).await?;
            return Ok(self
                .report(resource, Status::CreateSkipped, Some(reason))
                .await?);
        }
        self.report(resource, failure, Some(reason.clone())).await?;
        Err(failed(format!("{}: {reason}", declared.id)))
    }
}
