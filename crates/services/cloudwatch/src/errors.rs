//! The refusals that only CloudWatch has.

use quorate_wire::framework::ApiCallError;

pub(crate) fn invalid_value(why: String) -> ApiCallError {
    ApiCallError::coded("InvalidParameterValue", why)
}

pub(crate) fn invalid_combination(why: String) -> ApiCallError {
    ApiCallError::coded("InvalidParameterCombination", why)
}
