//! Resolves and checks the KMS keys of RDS requests: the keys that they name, and the keys of the resources that they read.

use quorate_kms::{KeyUseError, bind, require_usable};
use quorate_rds::model::StoredOptions;

use crate::context::RequestContext;
use crate::error::{RdsError, Result};
use crate::stored_option_checks::key_arn;

impl RequestContext<'_> {
    /// The name to store for the KMS key in this request parameter.
    pub(crate) fn bound_key(&self, member: &str) -> Result<Option<String>> {
        let bound = self
            .params
            .text(member)
            .map(|name| bind(self.catalog().view(), name));
        Ok(bound.transpose()?)
    }

    /// The ARN of the storage encryption key that the request's `KmsKeyId` names, if any.
    pub(crate) fn storage_key(&self) -> Result<Option<String>> {
        Ok(self.bound_key("KmsKeyId")?.map(|key| key_arn(self, &key)))
    }

    /// Refuses access to the data of a resource or a snapshot whose KMS key is not enabled.
    pub(crate) fn require_key(&self, recorded: &StoredOptions) -> Result<()> {
        Ok(require_usable(
            self.catalog().view(),
            recorded.key.as_deref(),
        )?)
    }
}

impl From<KeyUseError> for RdsError {
    fn from(error: KeyUseError) -> RdsError {
        match error {
            KeyUseError::Locked(lock) => RdsError::KeyNotAccessible(format!(
                "The specified KMS key [{}] does not exist, is not enabled or you do not have permissions to access it.",
                lock.arn
            )),
            KeyUseError::Catalog(error) => error.into(),
        }
    }
}
