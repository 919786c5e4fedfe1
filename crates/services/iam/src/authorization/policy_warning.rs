//! Reports an accepted policy that names missing condition keys. AWS's answers have no place for a warning.

use quorate_cloudtrail::AuditEvent;
use quorate_policy::RequiredPermission;
use quorate_wire::access::{ApiOperation, AuditCategory};

pub(super) struct PolicyWarning {
    resource: String,
    text: String,
    /// False for a session's policy. Sessions can begin many times a second, and only the audit trail limits its size.
    is_logged: bool,
}

impl PolicyWarning {
    pub(super) fn among(
        needs: &[RequiredPermission],
        operation: &ApiOperation,
    ) -> Option<PolicyWarning> {
        needs.iter().find_map(|need| {
            Some(PolicyWarning {
                text: need.warning.clone()?,
                resource: need.resource.clone(),
                is_logged: operation.effect == AuditCategory::Change,
            })
        })
    }

    pub(super) fn report(&self, event: &mut AuditEvent) {
        if self.is_logged {
            let (resource, warning) = (&self.resource, format!("{:.1024}", self.text));
            tracing::warn!(?resource, ?warning, "a policy has missing condition keys");
        }
        event.remark("policyWarning", &self.text);
    }
}
