//! Reads a resource's dynamic references again when the resource is deployed.

use std::collections::BTreeMap;

use quorate_templates::json_values::{fields, set};
use quorate_templates::types::{ResourceLifecycleDefinition, is_secret};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::job::StackJob;
use crate::dynamic_references::{has_reference, resolve};
use crate::model::StackResource;
use crate::stack_stop_reason::Result;

/// The applied value of a password whose reference stands for another one by now.
pub(super) const OUTDATED: &str = "outdated";

impl StackJob<'_> {
    /// Resolves the references whose values the steps are planned with, and finds the secrets that have changed.
    pub(super) async fn read_references(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<()> {
        let is_plain = |(name, value): &(&String, &Value)| !is_secret(name) && has_reference(value);
        let mut values = BTreeMap::new();
        for (name, value) in fields(&resource.deployed.properties).filter(is_plain) {
            // A secret's or parameter's new value must not replace a resource behind the change set's back.
            let pinned = resource
                .references
                .values
                .get(name)
                .filter(|_| own.may_replace(name));
            let value = match pinned {
                Some(value) => value.clone(),
                None => resolve(&self.client, value).await?,
            };
            values.insert(name.clone(), value);
        }
        resource.references.values = values;
        self.read_secrets(own, resource).await
    }

    /// Marks each password whose reference has a new value as not applied. An unchanged one is never sent again, since its user may
    /// have changed it in the engine.
    pub(super) async fn read_secrets(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<()> {
        let wanted = self.settings(own, resource)?;
        let mut digests = BTreeMap::new();
        for (name, value) in
            fields(&wanted).filter(|(name, value)| is_secret(name) && has_reference(value))
        {
            let salted = format!("{}{}", resource.id, resolve(&self.client, value).await?);
            let digest = hex::encode(Sha256::digest(salted));
            // Earlier versions kept no digest.
            let is_new = resource
                .references
                .digests
                .get(name)
                .is_some_and(|old| *old != digest);
            if is_new && resource.applied[name] == *value && own.takes_secret_again(name, &wanted) {
                set(&mut resource.applied, name, json!(OUTDATED));
            }
            digests.insert(name.clone(), digest);
        }
        resource.references.digests = digests;
        Ok(())
    }
}
