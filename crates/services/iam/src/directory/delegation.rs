//! The access keys that a service uses to call other services, on its caller's behalf or under an IAM role.

use std::sync::Arc;

use quorate_wire::client::{at, text, texts};
use serde_json::Value;

use super::{AccessKey, Directory};
use crate::error::{IamError, Result};
use crate::model::Kind;
use crate::session::Session;

impl AccessKey {
    /// A copy of this access key whose calls count as made via a service such as `cloudformation` (`aws:CalledVia`).
    #[must_use]
    pub fn via(&self, service: &str) -> Arc<AccessKey> {
        let mut permissions = self.permissions.clone();
        for key in ["aws:CalledVia", "aws:CalledViaFirst", "aws:CalledViaLast"] {
            permissions
                .keys
                .push((key.into(), format!("{service}.amazonaws.com")));
        }
        permissions
            .keys
            .push(("aws:ViaAWSService".into(), "true".into()));
        Arc::new(AccessKey {
            id: self.id.clone(),
            secret: self.secret.clone(),
            account: self.account.clone(),
            deactivations: self.deactivations,
            permissions,
            session: self.session.clone(),
        })
    }
}

impl Directory {
    /// The id and the token of a short session of a role, for a service. None if Quorate has no such role.
    ///
    /// # Errors
    /// When the role does not trust the service.
    pub fn service_session(
        &self,
        role_arn: &str,
        service: &str,
    ) -> Result<Option<(String, String)>> {
        let account = self.account()?;
        let Ok(role) = account.by_arn(Kind::Role, role_arn) else {
            return Ok(None);
        };
        if !serde_json::from_str(&role.trust)
            .is_ok_and(|trust| trusts(&trust, &format!("{service}.amazonaws.com")))
        {
            return Err(IamError::Denied(format!(
                "Role {role_arn} is invalid or cannot be assumed by {service}."
            )));
        }
        let session = Session {
            name: Some(service.to_owned()),
            ..Session::begin(&role.name, 900)
        };
        Ok(Some((
            session.key.clone(),
            session.token(&role.session_secret),
        )))
    }
}

/// Whether a trust policy lets a service assume the role. Conditions cannot be evaluated for a service. So a Deny always counts,
/// and an Allow only if it has no conditions.
fn trusts(policy: &Value, service: &str) -> bool {
    let statements = at(policy, "Statement");
    let allows = |statement: &&Value| {
        statement["Condition"].is_null()
            && texts(statement, "Principal.Service")
                .iter()
                .any(|named| named == service)
            && texts(statement, "Action")
                .iter()
                .any(|action| ["sts:AssumeRole", "sts:*", "*"].contains(&action.as_str()))
    };
    statements
        .iter()
        .all(|statement| text(statement, "Effect") == "Allow")
        && statements.iter().any(allows)
}
