//! KMS grants. They take effect at once, so a grant's token only names it for `RetireGrant`.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, OperationResult, date};
use serde_json::json;

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;

use super::errors::quota;
use super::request::KmsRequest;
use crate::ciphertext::EncryptionContext;
use crate::key::KmsKey;
use crate::policy_and_grants::{Grant, KeyPolicyAndGrants};

const GRANTS_MAX: usize = 50;
const GRANT_BYTES_MAX: usize = 4_096;
#[rustfmt::skip]
const OPERATIONS: &[&str] = &[
    "Decrypt", "Encrypt", "GenerateDataKey", "GenerateDataKeyWithoutPlaintext", "ReEncryptFrom", "ReEncryptTo", "CreateGrant",
    "RetireGrant", "DescribeKey", "GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext",
];

impl KmsRequest<'_> {
    /// The request's grant constraints, by kind. Terraform sends the unused kind as an empty map.
    pub(super) fn constraints(
        &self,
    ) -> Result<BTreeMap<String, EncryptionContext>, ApiHandlerError> {
        let mut requested: BTreeMap<String, EncryptionContext> =
            self.input.constraints.parse()?.unwrap_or_default();
        requested.retain(|_, pairs| !pairs.is_empty());
        Ok(requested)
    }

    fn requested_grant(&self) -> Result<Grant, ApiHandlerError> {
        let requested = Some(self.constraints()?).filter(|requested| !requested.is_empty());
        let constraint = serde_json::from_value(json!(requested)).map_err(|_| {
            ApiHandlerError::Invalid(
                "Constraints takes either EncryptionContextEquals or EncryptionContextSubset."
                    .into(),
            )
        })?;
        let grant = Grant {
            name: self.input.name.cloned().unwrap_or_default(),
            grantee: self.input.grantee_principal.required()?.clone(),
            retiring: self.input.retiring_principal.cloned(),
            operations: self.input.operations.required()?.clone(),
            constraint,
            created_at: UnixMillis::now(),
        };
        let is_known = |name: &String| OPERATIONS.contains(&name.as_str());
        let why = if grant.operations.is_empty() || !grant.operations.iter().all(is_known) {
            format!("Operations must be some of: {}.", OPERATIONS.join(" "))
        } else if json!(grant).to_string().len() > GRANT_BYTES_MAX {
            format!("A grant has at most {GRANT_BYTES_MAX} bytes.")
        } else if grant
            .retiring
            .iter()
            .chain([&grant.grantee])
            .any(|name| name.contains('*'))
            || json!(grant.constraint).to_string().contains("${")
        {
            String::from("A grant takes neither wildcards nor policy variables.")
        } else {
            return Ok(grant);
        };
        Err(ApiHandlerError::Invalid(why))
    }

    async fn set_grants(
        &self,
        stored: &StoredRecord<KmsKey>,
        grants: BTreeMap<String, Grant>,
    ) -> OperationResult {
        let access = KeyPolicyAndGrants::new(stored.record.access.policy.clone(), grants)
            .map_err(|why| ApiHandlerError::Invalid(why.to_string()))?;
        self.refuse_dry_run()?;
        self.change(stored, |key| key.access = access).await
    }

    pub(super) async fn create_grant(&self) -> OperationResult {
        let stored = self.enabled_key(&self.key_by_id(&self.input.key_id)?.id)?;
        let grant = self.requested_grant()?;
        let mut grants = stored.record.access.grants.clone();
        // Creating a named grant is idempotent.
        let is_same = |known: &Grant| {
            !grant.name.is_empty()
                && *known
                    == Grant {
                        created_at: known.created_at,
                        ..grant.clone()
                    }
        };
        let earlier = grants.iter().find(|(_, known)| is_same(known));
        let id = earlier.map_or_else(
            || hex::encode(rand::random::<[u8; 32]>()),
            |(id, _)| id.clone(),
        );
        grants.entry(id.clone()).or_insert(grant);
        if grants.len() > GRANTS_MAX {
            return Err(quota(GRANTS_MAX, "grants of a key"));
        }
        self.set_grants(&stored, grants).await?;
        Ok(json!({ "GrantId": id, "GrantToken": format!("{}.{id}", stored.id) }))
    }

    /// The KMS key and the id of the grant to retire or revoke.
    pub(super) fn named_grant(&self) -> Result<(StoredRecord<KmsKey>, &str), ApiHandlerError> {
        let token = self.input.grant_token.text();
        let (key, id) = match token.and_then(|token| token.split_once('.')) {
            Some((key, id)) => (self.any_key(key)?, id),
            None => (
                self.key_by_id(&self.input.key_id)?,
                self.input.grant_id.required_text()?,
            ),
        };
        if !key.record.access.grants.contains_key(id) {
            return Err(ApiHandlerError::NotFound(format!(
                "Grant ID {id:.128} not found"
            )));
        }
        Ok((key, id))
    }

    pub(super) async fn end_grant(&self) -> OperationResult {
        let (stored, id) = self.named_grant()?;
        let mut grants = stored.record.access.grants.clone();
        grants.remove(id);
        self.set_grants(&stored, grants).await
    }

    pub(super) fn list_grants(&self) -> OperationResult {
        let key = self.key()?.record;
        let entries = key
            .access
            .grants
            .iter()
            .filter(|(id, grant)| {
                self.input.grant_id.admits(id)
                    && self.input.grantee_principal.admits(&grant.grantee)
            })
            .map(|(id, grant)| {
                let view = json!({
                    "KeyId": key.arn,
                    "GrantId": id,
                    "Name": grant.name,
                    "CreationDate": date(grant.created_at),
                    "GranteePrincipal": grant.grantee,
                    "RetiringPrincipal": grant.retiring,
                    "IssuingAccount": format!("arn:aws:iam::{}:root", self.call.account),
                    "Operations": grant.operations,
                    "Constraints": grant.constraint,
                });
                (id.clone(), view)
            });
        self.page("Grants", entries)
    }
}
