//! The API errors that are specific to Secrets Manager.

use quorate_kms::KeyUseError;
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::model::OperationEnum;

use crate::api::model::Op;

pub(super) fn of_decryption(error: KeyUseError) -> ApiHandlerError {
    of_key("DecryptionFailure", "decrypt", error)
}

pub(super) fn of_encryption(error: KeyUseError) -> ApiHandlerError {
    of_key("EncryptionFailure", "encrypt", error)
}

fn of_key(code: &'static str, verb: &str, error: KeyUseError) -> ApiHandlerError {
    match error {
        KeyUseError::Locked(lock) => ApiHandlerError::coded(
            code,
            format!("Secrets Manager can't {verb} the secret value: {lock}"),
        ),
        KeyUseError::Catalog(error) => error.into(),
    }
}

pub(super) fn no_version() -> ApiHandlerError {
    let why = "Secrets Manager can't find the specified secret value for the given version or staging label.";
    ApiHandlerError::NotFound(why.into())
}

pub(super) fn not_found() -> ApiHandlerError {
    ApiHandlerError::NotFound("Secrets Manager can't find the specified secret.".into())
}

pub(super) fn not_offered(operation: Op) -> ApiHandlerError {
    let why =
        "is not offered for this secret. RDS creates, rotates and deletes its own, and no others.";
    ApiHandlerError::coded(
        "UnknownOperationException",
        format!("{} {why}", operation.name()),
    )
}
