//! The policy of a key.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_wire::framework::{ApiHandlerError, OperationResult};
use serde_json::json;

use super::errors::quota;
use super::request::KmsRequest;
use crate::policy_and_grants::{Grant, KeyPolicyAndGrants};

const NAME: &str = "default";
const POLICY_BYTES_MAX: usize = 32_768;

pub(super) fn access(
    policy: String,
    grants: BTreeMap<String, Grant>,
) -> Result<Arc<KeyPolicyAndGrants>, ApiHandlerError> {
    if policy.len() > POLICY_BYTES_MAX {
        return Err(quota(POLICY_BYTES_MAX, "bytes in a key policy"));
    }
    KeyPolicyAndGrants::new(policy, grants)
        .map_err(|why| ApiHandlerError::coded("MalformedPolicyDocumentException", why))
}

impl KmsRequest<'_> {
    /// AWS's default key policy, which leaves all decisions to the account's IAM policies.
    pub(super) fn default_policy(&self) -> String {
        let statement = json!({
            "Sid": "Enable IAM User Permissions",
            "Effect": "Allow",
            "Principal": { "AWS": format!("arn:aws:iam::{}:root", self.call.account) },
            "Action": "kms:*",
            "Resource": "*",
        });
        json!({ "Version": "2012-10-17", "Id": "key-default-1", "Statement": [statement] })
            .to_string()
    }

    fn check_policy_name(&self) -> Result<(), ApiHandlerError> {
        self.input
            .policy_name
            .only(NAME)
            .map_err(|_| ApiHandlerError::NotFound("No such policy exists".into()))
    }

    pub(super) async fn put_policy(&self) -> OperationResult {
        self.check_policy_name()?;
        let (stored, policy): (_, String) = (
            self.key_by_id(&self.input.key_id)?,
            self.input.policy.required()?.clone(),
        );
        let access = access(policy, stored.record.access.grants.clone())?;
        self.change(&stored, |key| key.access = access).await
    }

    pub(super) fn get_policy(&self) -> OperationResult {
        self.check_policy_name()?;
        Ok(json!({ "Policy": self.key()?.record.access.policy, "PolicyName": NAME }))
    }

    pub(super) fn list_policies(&self) -> OperationResult {
        self.key()
            .map(|_| json!({ "PolicyNames": [NAME], "Truncated": false }))
    }
}
