//! The API errors that are specific to KMS.

use quorate_wire::frame::Refusal;

use crate::lock::KeyError;

pub(super) fn invalid_state(arn: &str, state: &str) -> Refusal {
    Refusal::coded("KMSInvalidStateException", format!("{arn} {state}."))
}

pub(super) fn invalid_ciphertext() -> Refusal {
    Refusal::coded(
        "InvalidCiphertextException",
        "The ciphertext is damaged, or was made with another encryption context.",
    )
}

pub(super) fn invalid_tags(why: Refusal) -> Refusal {
    Refusal::coded("TagException", why)
}

pub(super) fn quota(max: usize, of: &str) -> Refusal {
    Refusal::Quota(format!("The limit of {max} {of} is reached."))
}

impl From<KeyError> for Refusal {
    fn from(error: KeyError) -> Refusal {
        match error {
            KeyError::Locked(lock) => Refusal::coded(lock.code(), lock),
            KeyError::Catalog(error) => error.into(),
        }
    }
}
