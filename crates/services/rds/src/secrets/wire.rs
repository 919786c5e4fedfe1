//! What requests and answers of Secrets Manager look like: JSON 1.1.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Contested};
use quorate_kms::KeyError;

/// Why a call was refused: AWS's name for it, and a sentence.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    pub(super) code: &'static str,
    pub(super) message: String,
    /// Another writer came first.
    pub(super) contested: bool,
}

impl Refusal {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Refusal {
        Refusal {
            status: StatusCode::BAD_REQUEST,
            code,
            message: message.into(),
            contested: false,
        }
    }

    pub(super) fn not_offered(operation: &str) -> Refusal {
        let why = format!(
            "{operation} is not offered here, or not for this secret. RDS creates and deletes its own. The setting `forward` names an endpoint for the rest."
        );
        Refusal::new("UnknownOperationException", why)
    }

    pub(super) fn of_decryption(error: KeyError) -> Refusal {
        Refusal::of_key("DecryptionFailure", "decrypt", error)
    }

    pub(super) fn of_encryption(error: KeyError) -> Refusal {
        Refusal::of_key("EncryptionFailure", "encrypt", error)
    }

    fn of_key(code: &'static str, verb: &str, error: KeyError) -> Refusal {
        match error {
            KeyError::Locked(lock) => Refusal::new(
                code,
                format!("Secrets Manager can't {verb} the secret value: {lock}"),
            ),
            KeyError::Catalog(error) => error.into(),
        }
    }

    pub(super) fn no_version() -> Refusal {
        Refusal::new(
            "ResourceNotFoundException",
            "Secrets Manager can't find the specified secret value for the given version or staging label.",
        )
    }

    pub(super) fn not_found() -> Refusal {
        Refusal::new(
            "ResourceNotFoundException",
            "Secrets Manager can't find the specified secret.",
        )
    }
}

impl From<CatalogError> for Refusal {
    fn from(error: CatalogError) -> Refusal {
        Refusal {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            code: "InternalServiceError",
            message: error.to_string(),
            contested: error.is_conflict(),
        }
    }
}

impl Contested for Refusal {
    fn is_conflict(&self) -> bool {
        self.contested
    }
}

pub(super) fn respond(request_id: &str, answer: Result<Value, Refusal>) -> Response<Bytes> {
    let (status, body) = match answer {
        Ok(body) => (StatusCode::OK, body),
        Err(refusal) => (
            refusal.status,
            json!({ "__type": refusal.code, "Message": refusal.message }),
        ),
    };
    let mut response = Response::new(Bytes::from(body.to_string()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("application/x-amz-json-1.1");
    headers.insert(CONTENT_TYPE, kind);
    if let Ok(id) = HeaderValue::from_str(request_id) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

/// A date as AWS's JSON has it: seconds, with thousandths.
#[allow(
    clippy::cast_precision_loss,
    reason = "milliseconds of this age fit into 53 bits"
)]
pub(super) fn date(at: UnixMillis) -> Value {
    json!(at.0 as f64 / 1_000.0)
}
