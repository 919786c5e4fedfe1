//! Decides which existing resources a change set takes into its stack.

use std::collections::{BTreeMap, BTreeSet};

use quorate_templates::json_values::{fields, items, text};
use quorate_templates::types::ResourceLifecycleDefinition;
use quorate_templates::{
    ChangeAction, DeclaredResource, RemovalPolicy, ResourceChange, ValidatedTemplate,
};
use quorate_wire::framework::{ApiHandlerError, require};
use serde_json::{Value, json};

use super::request_resolution::CloudFormationRequest;
use crate::model::{ResourceImports, STACK_TYPE, Stack, StackDefinition};
use crate::read_resources::describe;
use crate::stack_stop_reason::StackError;

/// The `ResourceIdentifierSummaries` of a template, from which tools learn what to ask for.
pub(super) fn identifier_summaries(document: &Value) -> Vec<Value> {
    let mut ids: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    for (id, resource) in fields(&document["Resources"]) {
        ids.entry(text(&resource["Type"])).or_default().push(id);
    }
    let summary = |(kind, ids): (String, _)| {
        let identifier = ResourceLifecycleDefinition::named(&kind)?.import_identifier()?;
        Some(
            json!({ "ResourceType": kind, "LogicalResourceIds": ids, "ResourceIdentifiers": [identifier] }),
        )
    };
    ids.into_iter().filter_map(summary).collect()
}

fn custom_name(
    template: &ValidatedTemplate<'_>,
    own: &ResourceLifecycleDefinition,
    id: &str,
) -> Result<Option<String>, StackError> {
    let name = own.custom_name(&template.preview(id, &BTreeMap::new())?);
    Ok(name.filter(|name| !name.contains("{{resolve:")))
}

impl CloudFormationRequest<'_> {
    /// The resources that a change set with these changes imports.
    pub(super) async fn imports(
        &self,
        stack: &Stack,
        definition: &StackDefinition,
        changes: &[ResourceChange],
    ) -> Result<ResourceImports, ApiHandlerError> {
        let template = self.region.template(stack, definition)?;
        let is_added = |declared: &&DeclaredResource| {
            changes
                .iter()
                .any(|it| it.id == declared.id && it.action == ChangeAction::Add)
        };
        let added = Vec::from_iter(template.resources.iter().filter(is_added));
        let mut imports = ResourceImports::new();
        if self.is_import() {
            for requested in self.input.resources_to_import.items() {
                let (declared, identifier) = self
                    .requested_import(requested, &added, &template, definition)
                    .await?;
                let is_taken = |other: &&&DeclaredResource| {
                    other.kind == declared.kind && imports.get(&other.id) == Some(&identifier)
                };
                require(
                    !imports.contains_key(&declared.id) && !added.iter().any(|it| is_taken(&it)),
                    || format!("{identifier:.255} or {} is imported twice.", declared.id),
                )?;
                imports.insert(declared.id.clone(), identifier);
            }
            require(!imports.is_empty(), || {
                "Must provide at least one resource to import".into()
            })?;
            // A nested stack always counts as changed.
            let is_change = |it: &&ResourceChange| {
                !(it.kind == STACK_TYPE
                    && it.action == ChangeAction::Modify
                    && it.properties.len() == 1)
            };
            let others = changes.iter().filter(is_change).map(|it| it.id.as_str());
            let others = Vec::from_iter(others.filter(|id| !imports.contains_key(*id)));
            require(others.is_empty(), || {
                format!(
                    "You have modified resources [{}] in your template that are not being imported. Update, create or delete operations cannot be executed during import operations.",
                    others.join(", ")
                )
            })?;
        } else if self.input.import_existing_resources.is_true() {
            let is_retained = |it: &&DeclaredResource| {
                matches!(
                    it.on_delete,
                    RemovalPolicy::Retain | RemovalPolicy::RetainExceptOnCreate
                )
            };
            for declared in added.into_iter().filter(is_retained) {
                if let Some(own) = ResourceLifecycleDefinition::named(&declared.kind)
                    .filter(|own| own.id.is_none())
                    && let Some(name) = custom_name(&template, own, &declared.id)?
                    && self.is_free(own, &name).await?
                {
                    imports.insert(declared.id.clone(), name);
                }
            }
        }
        Ok(imports)
    }

    pub(super) fn is_import(&self) -> bool {
        self.input.change_set_type.text() == Some("IMPORT")
    }

    /// The types of the resources that the request imports.
    pub(super) fn imported_types(&self) -> BTreeSet<String> {
        let requested = self.input.resources_to_import.items().iter();
        requested.map(|it| text(&it["ResourceType"])).collect()
    }

    /// Whether a resource exists. An error if it belongs to a stack.
    async fn is_free(
        &self,
        own: &ResourceLifecycleDefinition,
        identifier: &str,
    ) -> Result<bool, StackError> {
        let identity = own.imported_identity(identifier);
        let exists = describe(&self.client, own, &identity, &json!({}))
            .await?
            .is_some();
        if exists {
            self.region.require_unowned(own, &identity, "")?;
        }
        Ok(exists)
    }

    async fn requested_import<'t>(
        &self,
        requested: &Value,
        added: &[&'t DeclaredResource],
        template: &ValidatedTemplate<'_>,
        definition: &StackDefinition,
    ) -> Result<(&'t DeclaredResource, String), ApiHandlerError> {
        let (id, kind) = (
            text(&requested["LogicalResourceId"]),
            text(&requested["ResourceType"]),
        );
        let declared = added
            .iter()
            .find(|it| it.id == id && it.kind == kind)
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!(
                    "The template adds no resource {id:.255} of the type {kind:.255} to the stack."
                ))
            })?;
        let own = ResourceLifecycleDefinition::named(&kind);
        let (own, key) = own
            .and_then(|own| Some((own, own.import_identifier()?)))
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!(
                    "ResourceTypes [{kind}] are not supported for Import"
                ))
            })?;
        require(
            !definition.document["Resources"][&id]["DeletionPolicy"].is_null(),
            || {
                format!(
                    "The following resources to import [{id}] must have DeletionPolicy attribute specified in the template."
                )
            },
        )?;
        let identifier = match items(&requested["ResourceIdentifier"]["entry"]) {
            [entry] if entry["key"] == key && entry["value"] != "" => text(&entry["value"]),
            _ => {
                return Err(ApiHandlerError::Invalid(format!(
                    "Invalid resource identifier for resource type {kind}. Expected [{key}]"
                )));
            }
        };
        let name = custom_name(template, own, &id)?.filter(|_| own.is_imported_by_name());
        require(
            name.is_none_or(|name| name == own.imported_identity(&identifier).name),
            || {
                format!(
                    "The Identifier [{key}] for resource [{id}] does not match the identifier value for the resource in the template."
                )
            },
        )?;
        require(self.is_free(own, &identifier).await?, || {
            format!("Resource of type '{kind}' with identifier '{identifier:.255}' was not found.")
        })?;
        Ok((declared, identifier))
    }
}
