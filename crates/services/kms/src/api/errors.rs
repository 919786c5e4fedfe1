//! The API errors that are specific to KMS.

use quorate_wire::framework::ApiHandlerError;

use crate::unusable_keys::KeyUseError;

pub(super) fn invalid_state(arn: &str, state: &str) -> ApiHandlerError {
    ApiHandlerError::coded("KMSInvalidStateException", format!("{arn} {state}."))
}

pub(super) fn invalid_ciphertext() -> ApiHandlerError {
    ApiHandlerError::coded(
        "InvalidCiphertextException",
        "The ciphertext is damaged, or was made with another encryption context.",
    )
}

pub(super) fn invalid_tags(why: ApiHandlerError) -> ApiHandlerError {
    ApiHandlerError::coded("TagException", why)
}

pub(super) fn quota(max: usize, of: &str) -> ApiHandlerError {
    ApiHandlerError::Quota(format!("The limit of {max} {of} is reached."))
}

impl From<KeyUseError> for ApiHandlerError {
    fn from(error: KeyUseError) -> ApiHandlerError {
        match error {
            KeyUseError::Locked(lock) => ApiHandlerError::coded(lock.code(), lock),
            KeyUseError::Catalog(error) => error.into(),
        }
    }
}
