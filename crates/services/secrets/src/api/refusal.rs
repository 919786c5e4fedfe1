//! The API errors that are specific to Secrets Manager.

use quorate_kms::KeyError;
use quorate_wire::frame::Refusal;
use quorate_wire::model::Operations;

use crate::api::model::Op;

pub(super) fn of_decryption(error: KeyError) -> Refusal {
    of_key("DecryptionFailure", "decrypt", error)
}

pub(super) fn of_encryption(error: KeyError) -> Refusal {
    of_key("EncryptionFailure", "encrypt", error)
}

fn of_key(code: &'static str, verb: &str, error: KeyError) -> Refusal {
    match error {
        KeyError::Locked(lock) => Refusal::coded(
            code,
            format!("Secrets Manager can't {verb} the secret value: {lock}"),
        ),
        KeyError::Catalog(error) => error.into(),
    }
}

pub(super) fn no_version() -> Refusal {
    let why = "Secrets Manager can't find the specified secret value for the given version or staging label.";
    Refusal::NotFound(why.into())
}

pub(super) fn not_found() -> Refusal {
    Refusal::NotFound("Secrets Manager can't find the specified secret.".into())
}

pub(super) fn not_offered(operation: Op) -> Refusal {
    let why =
        "is not offered for this secret. RDS creates, rotates and deletes its own, and no others.";
    Refusal::coded(
        "UnknownOperationException",
        format!("{} {why}", operation.name()),
    )
}
