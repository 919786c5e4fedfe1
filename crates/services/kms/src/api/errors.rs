//! The API errors that are specific to KMS.

use quorate_wire::framework::ApiCallError;

use crate::unusable_keys::KeyUseError;

pub(super) fn invalid_state(arn: &str, state: &str) -> ApiCallError {
    ApiCallError::coded("KMSInvalidStateException", format!("{arn} {state}."))
}

pub(super) fn invalid_ciphertext() -> ApiCallError {
    ApiCallError::coded(
        "InvalidCiphertextException",
        "The ciphertext is damaged, or was made with another encryption context.",
    )
}

pub(super) fn invalid_tags(why: ApiCallError) -> ApiCallError {
    ApiCallError::coded("TagException", why)
}

pub(super) fn quota(max: usize, of: &str) -> ApiCallError {
    ApiCallError::Quota(format!("The limit of {max} {of} is reached."))
}

impl From<KeyUseError> for ApiCallError {
    fn from(error: KeyUseError) -> ApiCallError {
        match error {
            KeyUseError::Locked(lock) => ApiCallError::coded(lock.code(), lock),
            KeyUseError::Catalog(error) => error.into(),
        }
    }
}
