//! Tags of templates and experiments, within AWS's bounds.

use std::collections::BTreeMap;

use crate::refusal::Refusal;

/// Values by key.
pub(crate) type Tags = BTreeMap<String, String>;

pub(crate) fn check_tags(tags: &Tags) -> Result<(), Refusal> {
    quorate_wire::tags::check_tag_map(tags).map_err(Refusal::Invalid)
}
