//! Validation of resource policies in requests.

use quorate_wire::call_permissions::{Policy, PolicyKind};

use crate::api::error::ApiError;

const POLICY_BYTES_MAX: usize = 20_480;

/// Validates a policy document: it must be within the size limit, and possible to evaluate.
pub(in crate::api::tables) fn policy(text: &str) -> Result<String, ApiError> {
    if text.len() > POLICY_BYTES_MAX {
        return Err(ApiError::invalid(format_args!(
            "Maximum policy size of {POLICY_BYTES_MAX} bytes exceeded"
        )));
    }
    let parsed: Result<serde_json::Map<String, serde_json::Value>, _> = serde_json::from_str(text);
    if parsed.is_err() {
        return Err(ApiError::invalid(
            "Invalid policy document: This policy contains invalid Json",
        ));
    }
    Policy::parse(text, PolicyKind::Resource)
        .map_err(|why| ApiError::invalid(format_args!("Invalid policy document: {why}")))?;
    Ok(text.to_owned())
}
