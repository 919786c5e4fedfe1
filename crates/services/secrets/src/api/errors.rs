//! The API errors that are specific to Secrets Manager.

use quorate_kms::KeyUseError;
use quorate_wire::framework::ApiCallError;
use quorate_wire::model::OperationEnum;

use crate::api::model::Op;

pub(super) fn of_decryption(error: KeyUseError) -> ApiCallError {
    of_key("DecryptionFailure", "decrypt", error)
}

pub(super) fn of_encryption(error: KeyUseError) -> ApiCallError {
    of_key("EncryptionFailure", "encrypt", error)
}

fn of_key(code: &'static str, verb: &str, error: KeyUseError) -> ApiCallError {
    match error {
        KeyUseError::Locked(lock) => ApiCallError::coded(
            code,
            format!("Secrets Manager can't {verb} the secret value: {lock}"),
        ),
        KeyUseError::Catalog(error) => error.into(),
    }
}

pub(super) fn no_version() -> ApiCallError {
    let why = "Secrets Manager can't find the specified secret value for the given version or staging label.";
    ApiCallError::NotFound(why.into())
}

pub(super) fn not_found() -> ApiCallError {
    ApiCallError::NotFound("Secrets Manager can't find the specified secret.".into())
}

pub(super) fn not_offered(operation: Op) -> ApiCallError {
    let why =
        "is not offered for this secret. RDS creates, rotates and deletes its own, and no others.";
    ApiCallError::coded(
        "UnknownOperationException",
        format!("{} {why}", operation.name()),
    )
}
