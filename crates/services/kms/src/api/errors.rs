//! The API errors that are specific to KMS.

use quorate_wire::frame::ApiCallError;

use crate::unusable_keys::KeyError;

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

impl From<KeyError> for ApiCallError {
    fn from(error: KeyError) -> ApiCallError {
        match error {
            KeyError::Locked(lock) => ApiCallError::coded(lock.code(), lock),
            KeyError::Catalog(error) => error.into(),
        }
    }
}
