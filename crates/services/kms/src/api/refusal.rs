//! Why a call was refused, with AWS's code for each reason.

use http::StatusCode;
use serde_json::Value;

use quorate_control::{CatalogError, Contested};
use quorate_wire::error::{FrontDoorError, bad};

use crate::lock::{KeyError, Lock};

pub(super) type Reply = Result<Value, Refusal>;

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    NotFound(String),
    #[error("{0}")]
    Locked(Lock),
    #[error("{0} {1}.")]
    State(String, &'static str),
    #[error("An alias with the name {0} already exists")]
    AliasExists(String),
    #[error(
        "An alias begins with alias/, and has at most 256 letters, digits, and the characters /_-. The prefix alias/aws/ is reserved."
    )]
    AliasName,
    #[error("{0} is managed by its service. Create a key of your own for this operation.")]
    Managed(String),
    #[error("The ciphertext is damaged, or was made with another encryption context.")]
    Ciphertext,
    #[error("The key ID in the request does not identify a CMK that can perform this operation.")]
    IncorrectKey,
    #[error("The key's only encryption algorithm is SYMMETRIC_DEFAULT.")]
    Algorithm,
    #[error("The request would have succeeded, but the DryRun option is set.")]
    DryRun,
    #[error("{0}")]
    Policy(String),
    #[error("{0}")]
    Tags(String),
    #[error("The limit of {0} {1} is reached.")]
    Quota(usize, &'static str),
    #[error(
        "Quorate's KMS does not offer {0:.100}. The setting `forward` names an endpoint for another KMS."
    )]
    NotOffered(String),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl Refusal {
    fn wire(&self) -> (StatusCode, &'static str) {
        bad(match self {
            Refusal::Invalid(_) => "ValidationException",
            Refusal::NotFound(_) => "NotFoundException",
            Refusal::Locked(lock) => lock.code(),
            Refusal::State(..) => "KMSInvalidStateException",
            Refusal::AliasExists(_) => "AlreadyExistsException",
            Refusal::AliasName => "InvalidAliasNameException",
            Refusal::Managed(_) => "AccessDeniedException",
            Refusal::Ciphertext => "InvalidCiphertextException",
            Refusal::IncorrectKey => "IncorrectKeyException",
            Refusal::Algorithm => "InvalidKeyUsageException",
            Refusal::DryRun => "DryRunOperationException",
            Refusal::Policy(_) => "MalformedPolicyDocumentException",
            Refusal::Tags(_) => "TagException",
            Refusal::Quota(..) => "LimitExceededException",
            Refusal::NotOffered(_) => "UnsupportedOperationException",
            Refusal::Catalog(_) => {
                return (StatusCode::INTERNAL_SERVER_ERROR, "KMSInternalException");
            }
        })
    }
}

impl From<Refusal> for FrontDoorError {
    fn from(refusal: Refusal) -> FrontDoorError {
        let (status, code) = refusal.wire();
        FrontDoorError {
            status,
            code,
            message: refusal.to_string(),
        }
    }
}

impl From<KeyError> for Refusal {
    fn from(error: KeyError) -> Refusal {
        match error {
            KeyError::Locked(lock) => Refusal::Locked(lock),
            KeyError::Catalog(error) => Refusal::Catalog(error),
        }
    }
}

impl Contested for Refusal {
    fn is_conflict(&self) -> bool {
        matches!(self, Refusal::Catalog(error) if error.is_conflict())
    }
}
