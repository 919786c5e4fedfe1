//! Helpers for one request: the experiment definition (plan), the client token and pagination.

use std::sync::Arc;

use quorate_wire::framework::{
    ApiHandlerError, TagChange, TokenPageRequest, TrackedParameter, object,
};
use serde_json::{Value, json};

use quorate_base::AccountId;
use quorate_control::{Record, StoredRecord};

use crate::api::model::{Input, Op};
use crate::experiment::digest;
use crate::region::FisRegionDependencies;
use crate::template::ExperimentDefinition;

const PAGE_ITEMS_MAX: u64 = 100;

/// A parsed FIS API call.
pub(super) struct FisRequest<'a> {
    pub(super) region: &'a Arc<FisRegionDependencies>,
    pub(super) account: &'a AccountId,
    pub(super) operation: Op,
    pub(super) input: &'a Input,
    pub(super) body: &'a [u8],
}

impl FisRequest<'_> {
    /// The id, ARN or resource type that the FIS request's URL path names.
    pub(super) fn name(&self) -> &str {
        let input = self.input;
        let members = [
            &input.id,
            &input.experiment_id,
            &input.resource_arn,
            &input.resource_type,
        ];
        members
            .into_iter()
            .find_map(TrackedParameter::text)
            .unwrap_or_default()
    }

    pub(super) fn tag_change(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys)
    }

    /// Builds an FIS experiment template's definition. Each request parameter that is given replaces its value in `before`.
    pub(super) fn plan(
        &self,
        before: Option<&ExperimentDefinition>,
    ) -> Result<ExperimentDefinition, ApiHandlerError> {
        let input = self.input;
        let given = object([
            input.actions.entry(),
            input.description.entry(),
            input.experiment_options.entry(),
            input.experiment_report_configuration.entry(),
            input.log_configuration.entry(),
            input.role_arn.entry(),
            input.stop_conditions.entry(),
            input.targets.entry(),
        ]);
        let whole = with(before.map_or(json!({}), |plan| json!(plan)), given);
        serde_json::from_value(whole)
            .map_err(|error| ApiHandlerError::Unreadable(error.to_string()))
    }

    pub(super) fn arn(&self, kind: &str, id: &str) -> String {
        self.region
            .arn("fis", self.account, &format!("{kind}/{id}"))
    }

    /// Returns the id of the template or experiment that the request creates, and the request's digest. The id derives from the
    /// client token, so that a retry maps to the same catalog record.
    pub(super) fn identity(&self, prefix: &str) -> Result<(String, String), ApiHandlerError> {
        let token = self.input.client_token.required_text()?;
        let body: Value = serde_json::from_slice(self.body)
            .map_err(|error| ApiHandlerError::Unreadable(error.to_string()))?;
        let id = digest(&format!("{prefix} {} {token}", self.region.name));
        Ok((format!("{prefix}{id}"), digest(&body.to_string())))
    }

    /// Reads an FIS template or experiment. If it is missing, the error says how to list those that exist.
    pub(super) async fn find<R: Record>(
        &self,
        what: &str,
        id: &str,
    ) -> Result<StoredRecord<R>, ApiHandlerError> {
        self.region.catalog.read(id).await?.ok_or_else(|| {
            ApiHandlerError::NotFound(format!(
                "The {what} '{id}' does not exist in {}. `aws fis list-{}s` shows those that do.",
                self.region.name,
                what.replace(' ', "-")
            ))
        })
    }

    pub(super) fn page(
        &self,
        list: &str,
        items: Vec<(String, Value)>,
    ) -> Result<Value, ApiHandlerError> {
        let size = self
            .input
            .max_results
            .within(1..=PAGE_ITEMS_MAX)?
            .unwrap_or(PAGE_ITEMS_MAX);
        let (page, next) = TokenPageRequest::new(size, &self.input.next_token)?.cut(items);
        Ok(json!({ list: page, "nextToken": next }))
    }
}

/// Refuses a client token that was used before for a different request.
pub(super) fn require_same(first: &str, again: &str) -> Result<(), ApiHandlerError> {
    if first == again {
        return Ok(());
    }
    Err(ApiHandlerError::Conflict(String::from(
        "The clientToken was used before, with other parameters.",
    )))
}

/// Merges the non-null fields of `more` into a JSON object.
pub(super) fn with(mut object: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut object, more) {
        fields.extend(more.into_iter().filter(|(_, value)| !value.is_null()));
    }
    object
}
