//! Reports an accepted policy that names missing condition keys. AWS's answers have no place for a warning.

use quorate_cloudtrail::AuditEventBuilder;
use quorate_policy::RequiredPermission;
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation};

pub(super) struct MissingConditionKeyWarning {
    resource: String,
    text: String,
    /// False for a session's policy. Sessions can begin many times a second, and only the audit trail limits its size.
    is_logged: bool,
}

impl MissingConditionKeyWarning {
    pub(super) fn among(
        needs: &[RequiredPermission],
        operation: &AuditedOperation,
    ) -> Option<MissingConditionKeyWarning> {
        needs.iter().find_map(|need| {
            Some(MissingConditionKeyWarning {
                text: need.warning.clone()?,
                resource: need.resource.clone(),
                is_logged: operation.effect == AuditCategory::Change,
            })
        })
    }

    pub(super) fn report(&self, event: &mut AuditEventBuilder) {
        if self.is_logged {
            let (resource, warning) = (&self.resource, format!("{:.1024}", self.text));
            tracing::warn!(?resource, ?warning, "a policy has missing condition keys");
        }
        event.remark("policyWarning", &self.text);
    }
}
