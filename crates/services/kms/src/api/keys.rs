//! KMS's API operations that create, describe, enable, disable and delete keys.

use quorate_wire::framework::{ApiHandlerError, OperationResult, date};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::Txn;

use super::errors::{invalid_state, quota};
use super::request::{KmsRequest, MANAGED};
use crate::key::{KeyMaterial, KeyState, KmsKey, SYMMETRIC, days_after};

/// The most KMS keys in a region. Every process of a region holds a copy of the catalog.
const KEYS_MAX: usize = 2_000;
const DESCRIPTION_CHARS_MAX: usize = 8_192;

fn description(text: String) -> Result<String, ApiHandlerError> {
    if text.chars().count() > DESCRIPTION_CHARS_MAX {
        return Err(ApiHandlerError::Invalid(format!(
            "Description has at most {DESCRIPTION_CHARS_MAX} characters."
        )));
    }
    Ok(text)
}

impl KmsRequest<'_> {
    pub(super) async fn create_key(&self) -> OperationResult {
        self.input.key_spec.only(SYMMETRIC)?;
        self.input.customer_master_key_spec.only(SYMMETRIC)?;
        self.input.key_usage.only("ENCRYPT_DECRYPT")?;
        self.input.origin.only("AWS_KMS")?;
        if self.input.multi_region.is_true() {
            return Err(ApiHandlerError::NotOffered("MultiRegion true".into()));
        }
        self.input.custom_key_store_id.only("")?;
        self.input.xks_key_id.only("")?;
        if self.key_entries()?.len() >= KEYS_MAX {
            return Err(quota(KEYS_MAX, "keys in a region"));
        }
        let id = quorate_base::new_uuid();
        let now = UnixMillis::now();
        let policy = self
            .input
            .policy
            .cloned()
            .unwrap_or_else(|| self.default_policy());
        let key = KmsKey {
            arn: self.arn_of(&id),
            created_at: now,
            description: description(self.input.description.cloned().unwrap_or_default())?,
            access: super::policies::access(policy, Default::default())?,
            tags: self.tag_change()?.added,
            materials: vec![KeyMaterial::random(now)],
            ..KmsKey::default()
        };
        self.catalog.commit(Txn::new().insert(&id, &key)).await?;
        Ok(self.metadata(&id, &key))
    }

    pub(super) fn describe_key(&self) -> OperationResult {
        self.key().map(|key| self.metadata(&key.id, &key.record))
    }

    fn metadata(&self, id: &str, key: &KmsKey) -> Value {
        let (state, deletion) = match key.state {
            KeyState::Enabled => ("Enabled", None),
            KeyState::Disabled => ("Disabled", None),
            KeyState::PendingDeletion(at) => ("PendingDeletion", Some(date(at))),
        };
        json!({ "KeyMetadata": {
            "AWSAccountId": self.call.account,
            "KeyId": id,
            "Arn": key.arn,
            "CreationDate": date(key.created_at),
            "Description": key.description,
            "Enabled": key.state == KeyState::Enabled,
            "KeyState": state,
            "DeletionDate": deletion,
            "KeyManager": if MANAGED.contains(&id) { "AWS" } else { "CUSTOMER" },
            "KeyUsage": "ENCRYPT_DECRYPT",
            "Origin": "AWS_KMS",
            "KeySpec": SYMMETRIC,
            "CustomerMasterKeySpec": SYMMETRIC,
            "EncryptionAlgorithms": [SYMMETRIC],
            "MultiRegion": false,
        } })
    }

    /// The entries of a `ListKeys` response, each with its key's id.
    pub(super) fn key_entries(&self) -> Result<Vec<(String, Value)>, ApiHandlerError> {
        let mut entries = Vec::new();
        self.view().visit(|id, _, key: &KmsKey| {
            entries.push((id.to_owned(), json!({ "KeyId": id, "KeyArn": key.arn })))
        })?;
        Ok(entries)
    }

    pub(super) async fn update_description(&self) -> OperationResult {
        let text = description(self.input.description.required()?.clone())?;
        self.change(&self.living_key(&self.input.key_id)?, |key| {
            key.description = text
        })
        .await
    }

    pub(super) async fn set_state(&self, state: KeyState) -> OperationResult {
        self.change(&self.living_key(&self.input.key_id)?, |key| {
            key.state = state
        })
        .await
    }

    pub(super) async fn schedule_deletion(&self) -> OperationResult {
        let days = self
            .input
            .pending_window_in_days
            .within(7..=30)?
            .unwrap_or(30);
        let stored = self.living_key(&self.input.key_id)?;
        let at = days_after(UnixMillis::now(), days);
        self.change(&stored, |key| key.state = KeyState::PendingDeletion(at))
            .await?;
        Ok(json!({
            "KeyId": stored.record.arn,
            "DeletionDate": date(at),
            "KeyState": "PendingDeletion",
            "PendingWindowInDays": days,
        }))
    }

    pub(super) async fn cancel_deletion(&self) -> OperationResult {
        let stored = self.key_by_id(&self.input.key_id)?;
        if !matches!(stored.record.state, KeyState::PendingDeletion(_)) {
            return Err(invalid_state(&stored.record.arn, "is not pending deletion"));
        }
        self.change(&stored, |key| key.state = KeyState::Disabled)
            .await?;
        Ok(json!({ "KeyId": stored.record.arn }))
    }
}
