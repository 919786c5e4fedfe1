//! The refusals that only CloudWatch has.

use quorate_wire::frame::Refusal;

pub(crate) fn invalid_value(why: String) -> Refusal {
    Refusal::coded("InvalidParameterValue", why)
}

pub(crate) fn invalid_combination(why: String) -> Refusal {
    Refusal::coded("InvalidParameterCombination", why)
}
