//! The refusals that only CloudWatch has.

use quorate_wire::framework::ApiHandlerError;

pub(crate) fn invalid_value(why: String) -> ApiHandlerError {
    ApiHandlerError::coded("InvalidParameterValue", why)
}

pub(crate) fn invalid_combination(why: String) -> ApiHandlerError {
    ApiHandlerError::coded("InvalidParameterCombination", why)
}
