//! Tables whose KMS key is not enabled: their refusals and their status.

use serde_json::{Value, json};

use quorate_kms::{KeyUseError, UnusableKeyCause, UnusableKeyRecord, require_usable};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::response_format::seconds;
use crate::model::{TableRecord, TableStatus};

impl RequestContext<'_> {
    /// Refuses access to the items of a table, or of its backup, while its KMS key is not enabled.
    pub(crate) fn require_key(&self, table: &TableRecord) -> Result<(), ApiError> {
        Ok(require_usable(
            self.catalog().view(),
            table.sse_key_arn.as_deref(),
        )?)
    }

    /// Changes a `TableDescription` to that of an inaccessible table, if its KMS key is not enabled.
    pub(crate) fn show_key_lock(
        &self,
        table: &TableRecord,
        view: &mut Value,
    ) -> Result<(), ApiError> {
        if let Some(lock) =
            UnusableKeyRecord::of(self.catalog().view(), table.sse_key_arn.as_deref())?
            && table.status != TableStatus::Deleting
        {
            view["TableStatus"] = json!("INACCESSIBLE_ENCRYPTION_CREDENTIALS");
            view["SSEDescription"]["InaccessibleEncryptionDateTime"] = seconds(lock.since);
        }
        Ok(())
    }
}

impl From<KeyUseError> for ApiError {
    fn from(error: KeyUseError) -> ApiError {
        let lock = match error {
            KeyUseError::Locked(lock) => lock,
            KeyUseError::Catalog(error) => return error.into(),
        };
        let kind = match lock.cause {
            UnusableKeyCause::Disabled => "key disabled",
            UnusableKeyCause::PendingDeletion | UnusableKeyCause::Deleted => "validation",
        };
        let code = lock.code();
        ApiError::validation(format!(
            "KMS {kind} error: com.amazonaws.services.kms.model.{code}: {lock} (Service: AWSKMS; Status Code: 400; Error Code: {code})"
        ))
    }
}
