//! One call: its request parameters, the key that it names, and the page that it asks for.

use quorate_wire::framework::{
    ApiHandlerError, OperationResult, TokenPageRequest, TrackedParameter,
};
use serde_json::{Value, json};

use quorate_base::{Revision, UnixMillis};
use quorate_control::{Catalog, StoredRecord, View};
use quorate_wire::service::AuthenticatedApiCall;

use super::errors::invalid_state;
use crate::api::model::{Input, Op};
use crate::key::{KeyState, KmsKey};
use crate::key_identifiers::find;
use crate::unusable_keys::{require_usable, write_key};

/// The AWS-managed default keys of services. They have no catalog record and no key material, and each one's alias is its id.
pub(super) const MANAGED: [&str; 4] = [
    "alias/aws/dynamodb",
    "alias/aws/elasticache",
    "alias/aws/rds",
    "alias/aws/secretsmanager",
];
const PAGE_DEFAULT: u64 = 100;

pub(super) struct KmsRequest<'a> {
    pub(super) call: &'a AuthenticatedApiCall,
    pub(super) operation: Op,
    pub(super) catalog: &'a Catalog,
    pub(super) input: &'a Input,
    /// Whether KMS calls that are not served here are forwarded to another endpoint.
    pub(super) is_forwarded: bool,
}

impl KmsRequest<'_> {
    pub(super) fn view(&self) -> &View {
        self.catalog.view()
    }

    pub(super) fn refuse_dry_run(&self) -> Result<(), ApiHandlerError> {
        if self.input.dry_run.is_true() {
            return Err(ApiHandlerError::coded(
                "DryRunOperationException",
                "The request would have succeeded, but the DryRun option is set.",
            ));
        }
        Ok(())
    }

    pub(super) fn arn(&self, resource: &str) -> String {
        format!(
            "arn:aws:kms:{}:{}:{resource}",
            self.call.region, self.call.account
        )
    }

    /// The ARN for a KMS key id or alias, without checking that it exists.
    pub(super) fn arn_of(&self, name: &str) -> String {
        match name {
            _ if name.starts_with("arn:") => name.to_owned(),
            _ if name.starts_with("alias/") => self.arn(name),
            _ => self.arn(&format!("key/{name}")),
        }
    }

    /// Looks up a customer-managed or AWS-managed KMS key by its id, ARN or alias.
    pub(super) fn any_key(&self, name: &str) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        let arn = self.arn_of(name);
        if let Some(id) = MANAGED.into_iter().find(|id| self.arn(id) == arn) {
            let record = KmsKey {
                arn,
                access: super::policies::access(self.default_policy(), Default::default())?,
                ..KmsKey::default()
            };
            return Ok(StoredRecord {
                id: id.to_owned(),
                revision: Revision::default(),
                record,
            });
        }
        find(self.view(), name)?.ok_or_else(|| {
            ApiHandlerError::NotFound(match arn.contains(":alias/") {
                true => format!("Alias {arn:.400} is not found."),
                false => format!("Key '{arn:.400}' does not exist"),
            })
        })
    }

    /// Looks up the KMS key that the request's `KeyId` names, for an operation that does not modify the key.
    pub(super) fn key(&self) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        self.any_key(self.input.key_id.required()?)
    }

    fn users_key(&self, name: &str) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        let key = self.any_key(name)?;
        if MANAGED.contains(&key.id.as_str()) {
            return Err(ApiHandlerError::coded(
                "AccessDeniedException",
                format!(
                    "{} is managed by its service. Create a key of your own for this operation.",
                    key.record.arn
                ),
            ));
        }
        Ok(key)
    }

    pub(super) fn enabled_key(&self, name: &str) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        let key = self.users_key(name)?;
        require_usable(self.view(), Some(&key.id))?;
        Ok(key)
    }

    /// A key that is to be changed. As at AWS, an alias cannot name it.
    pub(super) fn key_by_id(
        &self,
        member: &TrackedParameter<String>,
    ) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        let name = member.required()?;
        let key = self.users_key(name)?;
        if name.contains("alias/") {
            return Err(ApiHandlerError::Invalid(format!(
                "{} must be a key's id or ARN: this operation takes no alias.",
                member.name
            )));
        }
        Ok(key)
    }

    /// As `key_by_id`, but also rejects a KMS key that is pending deletion.
    pub(super) fn living_key(
        &self,
        member: &TrackedParameter<String>,
    ) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        let key = self.key_by_id(member)?;
        match key.record.state {
            // Terraform looks for the words "is pending deletion" in this error.
            KeyState::PendingDeletion(_) => {
                Err(invalid_state(&key.record.arn, "is pending deletion"))
            }
            _ => Ok(key),
        }
    }

    pub(super) async fn change(
        &self,
        stored: &StoredRecord<KmsKey>,
        change: impl FnOnce(&mut KmsKey),
    ) -> OperationResult {
        let mut key = stored.record.clone();
        change(&mut key);
        self.catalog
            .commit(write_key(
                self.view(),
                stored,
                Some(&key),
                UnixMillis::now(),
            )?)
            .await?;
        Ok(json!({}))
    }

    /// Whether the gateway merges this listing with the first page from the forwarded KMS endpoint.
    pub(super) fn is_joined(&self) -> bool {
        self.is_forwarded && self.input.key_id.get().is_none()
    }

    /// One page of a KMS listing, with its items ordered by their pagination keys.
    pub(super) fn page(
        &self,
        list: &str,
        items: impl IntoIterator<Item = (String, Value)>,
    ) -> OperationResult {
        let limit = self.input.limit.within(1..=1_000)?.unwrap_or(PAGE_DEFAULT);
        let limit = if self.is_joined() { u64::MAX } else { limit };
        let (view, next) = TokenPageRequest::new(limit, &self.input.marker)?.cut(items);
        Ok(json!({ list: view, "Truncated": next.is_some(), "NextMarker": next }))
    }
}
