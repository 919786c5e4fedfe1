//! The calls and parameters that set a stack's policy.

use quorate_control::Txn;
use quorate_templates::StackPolicy;
use quorate_wire::framework::{ApiHandlerError, OperationResult, TrackedParameter, require};
use serde_json::json;

use super::request_resolution::CloudFormationRequest;
use crate::definition::fetch;
use crate::model::Stack;
use crate::stack_stop_reason::StackError;

impl CloudFormationRequest<'_> {
    async fn read_policy(
        &self,
        body: &TrackedParameter<String>,
        url: &TrackedParameter<String>,
    ) -> Result<Option<String>, ApiHandlerError> {
        let body = match (body.non_empty(), url.non_empty()) {
            (Some(_), Some(_)) => {
                return Err(ApiHandlerError::Invalid(
                    "Give a stack policy's body or its URL, but not both.".into(),
                ));
            }
            (_, Some(url)) => Some(fetch(&self.client, url).await?),
            (body, None) => body.map(str::to_owned),
        };
        body.as_deref()
            .map(StackPolicy::parse)
            .transpose()
            .map_err(StackError::from)?;
        Ok(body)
    }

    /// The policy that the request gives the stack.
    pub(super) async fn new_policy(&self) -> Result<Option<String>, ApiHandlerError> {
        self.read_policy(&self.input.stack_policy_body, &self.input.stack_policy_url)
            .await
    }

    /// The policy that overrides the stack's for this update.
    pub(super) async fn policy_during_update(&self) -> Result<Option<String>, ApiHandlerError> {
        let input = self.input;
        self.read_policy(
            &input.stack_policy_during_update_body,
            &input.stack_policy_during_update_url,
        )
        .await
    }

    /// Whether an update sets or overrides a policy, which takes the permission `SetStackPolicy`.
    pub(super) fn changes_policy(&self, stack: Option<&Stack>) -> bool {
        let input = self.input;
        let is_given = |members: [&TrackedParameter<String>; 2]| {
            members.iter().any(|it| it.non_empty().is_some())
        };
        is_given([&input.stack_policy_body, &input.stack_policy_url])
            || (stack.is_some_and(|it| it.policy.is_some())
                && is_given([
                    &input.stack_policy_during_update_body,
                    &input.stack_policy_during_update_url,
                ]))
    }

    pub(super) async fn set_policy(&self) -> OperationResult {
        let mut stored = self.stack()?;
        require(stored.record.deleted_at.is_none(), || {
            "The stack is deleted.".into()
        })?;
        stored.record.policy = Some(
            self.new_policy()
                .await?
                .ok_or(ApiHandlerError::Missing("StackPolicyBody"))?,
        );
        self.region.catalog.commit(Txn::new().hold(&stored)).await?;
        Ok(json!({}))
    }

    pub(super) fn get_policy(&self) -> OperationResult {
        let stack = self.stack()?.record;
        // The id keeps the result's element, which the SDKs need also if there is no policy.
        Ok(json!({ "StackId": stack.arn, "StackPolicyBody": stack.policy }))
    }
}
