//! The access keys that a service uses to call other services, on its caller's behalf or under an IAM role.

use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_policy::{
    CallerPermissions, GlobalConditionContext, PermissionViaServiceRole, Policy, Principal,
    RequiredPermission, ServiceRole, condition_keys,
};
use quorate_wire::in_process_client::{at, text, texts};
use serde_json::{Value, json};

use super::{IamDirectory, ResolvedAccessKey};
use crate::error::{IamError, Result};
use crate::model::EntityKind;
use crate::session_token::SessionTokenClaims;

impl ResolvedAccessKey {
    /// A copy of this access key whose calls count as made via a service such as `cloudformation` (`aws:CalledVia`).
    #[must_use]
    pub fn via(&self, service: &str) -> Arc<ResolvedAccessKey> {
        let mut permissions = self.permissions.clone();
        for key in ["aws:CalledVia", "aws:CalledViaFirst", "aws:CalledViaLast"] {
            permissions
                .keys
                .push((key.into(), format!("{service}.amazonaws.com")));
        }
        permissions
            .keys
            .push(("aws:ViaAWSService".into(), "true".into()));
        Arc::new(ResolvedAccessKey {
            id: self.id.clone(),
            secret: self.secret.clone(),
            account: self.account.clone(),
            deactivations: self.deactivations,
            permissions,
            session: self.session.clone(),
        })
    }
}

impl IamDirectory {
    /// The id and the token of a short session of a role, for a service. None if Quorate has no such role.
    ///
    /// # Errors
    /// When the role does not trust the service.
    pub fn service_session(&self, assumed: &ServiceRole) -> Result<Option<(String, String)>> {
        let ServiceRole {
            role: role_arn,
            service,
            ..
        } = assumed;
        let account = self.account()?;
        let Ok(role) = account.by_arn(EntityKind::Role, role_arn) else {
            return Ok(None);
        };
        if !serde_json::from_str(&role.trust).is_ok_and(|trust| trusts(&trust, assumed)) {
            return Err(IamError::Denied(format!(
                "Role {role_arn} is invalid or cannot be assumed by {service}."
            )));
        }
        let session = SessionTokenClaims {
            name: Some(service.to_owned()),
            ..SessionTokenClaims::begin(&role.name, 900)
        };
        Ok(Some((
            session.key.clone(),
            session.token(&role.session_secret),
        )))
    }

    /// Adds the tags of the role that a permission is about, if Quorate has that role.
    pub(crate) fn with_role_tags(&self, need: RequiredPermission) -> Result<RequiredPermission> {
        let account = self.account()?;
        Ok(match account.by_arn(EntityKind::Role, &need.resource) {
            Ok(role) => need
                .resource_tags(&role.tags)
                .tags(condition_keys::iam::ResourceTag, &role.tags),
            Err(_) => need,
        })
    }

    /// Whether a service's role spares the caller this permission.
    pub(crate) fn is_delegated(&self, need: &RequiredPermission, region: &str) -> bool {
        let Some(delegation) = need.delegation.as_deref() else {
            return false;
        };
        let (PermissionViaServiceRole::IfAllowed(assumed)
        | PermissionViaServiceRole::Always(assumed)) = delegation;
        // Whatever keeps the role from being assumed leaves the permission with the caller.
        let Ok(Some((id, token))) = self.service_session(assumed) else {
            return false;
        };
        matches!(delegation, PermissionViaServiceRole::Always(_))
            || self
                .find(&id, Some(&token))
                .is_ok_and(|key| key.permissions.evaluate(need, &of_service(region)).is_ok())
    }
}

fn of_service(region: &str) -> GlobalConditionContext<'_> {
    GlobalConditionContext {
        now_s: UnixMillis::now().seconds(),
        region,
        is_secure: true,
        ..GlobalConditionContext::default()
    }
}

/// Whether a trust policy lets a service assume the role. Its statements about that service are evaluated as the service's own.
fn trusts(policy: &Value, assumed: &ServiceRole) -> bool {
    let service = format!("{}.amazonaws.com", assumed.service);
    let is_about_service = |statement: &&Value| {
        let names = |path: &str, name: &str| texts(statement, path).iter().any(|it| it == name);
        let denies_anyone = text(statement, "Effect") != "Allow"
            && (statement["Principal"].is_null()
                || statement["Principal"] == "*"
                || names("Principal.AWS", "*"));
        names("Principal.Service", &service) || denies_anyone
    };
    let as_own = |statement: &Value| {
        let mut own = json!({ "Resource": "*" });
        for name in ["Effect", "Action", "NotAction", "Condition"] {
            if let Some(value) = statement.get(name) {
                own[name] = value.clone();
            }
        }
        own
    };
    let statements = Vec::from_iter(
        at(policy, "Statement")
            .into_iter()
            .filter(is_about_service)
            .map(as_own),
    );
    let document = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    let part = |index| assumed.source.split(':').nth(index).unwrap_or_default();
    let (region, account) = (part(3), part(4));
    let keys = [
        ("aws:SourceArn", &*assumed.source),
        ("aws:SourceAccount", account),
        ("aws:PrincipalServiceName", &service),
    ];
    let permissions = CallerPermissions {
        principal: Principal::User(service.clone()),
        policies: vec![(
            String::new(),
            Arc::new(Policy::stored(
                &document,
                quorate_policy::PolicyDocumentKind::Identity,
            )),
        )],
        keys: keys
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        ..CallerPermissions::root(account)
    };
    permissions
        .evaluate(
            &RequiredPermission::new("sts:AssumeRole", &assumed.role),
            &of_service(region),
        )
        .is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trust_policys_conditions_see_the_resource_that_the_service_works_for() {
        let assumed = ServiceRole {
            role: "arn:aws:iam::123456789012:role/proxy".into(),
            service: "rds".into(),
            source: "arn:aws:rds:us-east-1:123456789012:db-proxy:prx-1".into(),
        };
        let statement = |effect, principal: Value, condition: Value| json!({ "Effect": effect, "Principal": principal, "Action": "sts:AssumeRole", "Condition": condition });
        let rds = || json!({ "Service": "rds.amazonaws.com" });
        let account = |id| json!({ "StringEquals": { "aws:SourceAccount": id } });
        let source = |pattern| json!({ "ArnLike": { "aws:SourceArn": pattern } });
        let own = || statement("Allow", rds(), account("123456789012"));
        for (statements, expected) in [
            (json!(own()), true),
            (
                json!([statement("Allow", rds(), account("999999999999"))]),
                false,
            ),
            (
                json!([statement(
                    "Allow",
                    rds(),
                    source("arn:aws:rds:*:*:db-proxy:*")
                )]),
                true,
            ),
            (
                json!([statement("Allow", rds(), source("arn:aws:rds:*:*:db:*"))]),
                false,
            ),
            (
                json!([statement(
                    "Allow",
                    json!({ "AWS": "*" }),
                    account("123456789012")
                )]),
                false,
            ),
            (
                json!([
                    own(),
                    statement("Deny", json!("*"), account("123456789012"))
                ]),
                false,
            ),
            (
                json!([
                    own(),
                    statement("Deny", json!("*"), account("999999999999"))
                ]),
                true,
            ),
        ] {
            assert_eq!(
                trusts(&json!({ "Statement": statements }), &assumed),
                expected,
                "{statements}"
            );
        }
    }
}
