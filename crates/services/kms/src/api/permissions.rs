//! The permissions that each operation needs.

use quorate_wire::call_permissions::{PolicyKind, RequiredPermission, condition_keys};
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::model::OperationEnum;

use super::encryption::EncryptionParameters;
use super::request::KmsRequest;
use crate::api::model::Op;
use crate::policy_and_grants::{Grant, GrantConstraint};
use crate::required_permissions::{on_key, with_context, with_spec};

fn with_constraint(need: RequiredPermission, grant: &Grant) -> RequiredPermission {
    let (kind, context) = match &grant.constraint {
        Some(GrantConstraint::EncryptionContextEquals(context)) => {
            ("EncryptionContextEquals", context)
        }
        Some(GrantConstraint::EncryptionContextSubset(context)) => {
            ("EncryptionContextSubset", context)
        }
        None => return need,
    };
    let pairs = context.iter().map(|(name, value)| (&**name, &**value));
    with_context(need, pairs).key(condition_keys::kms::GrantConstraintType, [kind])
}

impl KmsRequest<'_> {
    pub(super) fn needs(&self) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let operation = self.operation.name();
        let input = self.input;
        let action = format!("kms:{operation}");
        let own = || self.need(operation, input.key_id.text());
        Ok(vec![match self.operation {
            Op::CreateKey => {
                return Ok(self
                    .tag_change()?
                    .needs(self.with_policy(with_spec(RequiredPermission::new(action, "*")))));
            }
            Op::CreateAlias | Op::UpdateAlias | Op::DeleteAlias => return self.alias_needs(action),
            Op::ReEncrypt => {
                let from = self.decrypt_permission("ReEncryptFrom", input.source())?;
                let to = self.encryption_need("ReEncryptTo", input.destination())?;
                let is_same = from.resource == to.resource;
                let keyed = |need: RequiredPermission| {
                    need.key(condition_keys::kms::ReEncryptOnSameKey, [is_same])
                };
                return Ok(vec![keyed(from), keyed(to)]);
            }
            Op::Decrypt => self.decrypt_permission(operation, input.cipher())?,
            Op::Encrypt | Op::GenerateDataKey | Op::GenerateDataKeyWithoutPlaintext => {
                self.encryption_need(operation, input.cipher())?
            }
            Op::ListKeys | Op::ListAliases | Op::GenerateRandom => {
                RequiredPermission::new(action, "*")
            }
            Op::TagResource | Op::UntagResource => return Ok(self.tag_change()?.needs(own()?)),
            Op::PutKeyPolicy => self.with_policy(self.with_policy_name(own()?)),
            Op::GetKeyPolicy => self.with_policy_name(own()?),
            Op::ScheduleKeyDeletion => own()?.key(
                condition_keys::kms::ScheduleKeyDeletionPendingWindowInDays,
                input.pending_window_in_days.cloned().or(Some(30)),
            ),
            Op::EnableKeyRotation => own()?.key(
                condition_keys::kms::RotationPeriodInDays,
                input.rotation_period_in_days.cloned().or(Some(365)),
            ),
            Op::CreateGrant => self.with_grant(own()?)?,
            Op::RetireGrant => match self.named_grant() {
                Ok((key, id)) => {
                    let grant = &key.record.access.grants[id];
                    let need = on_key(self.view(), operation, &key)?;
                    with_constraint(need, grant)
                        .under(Some(grant.retirement(self.call.account.as_str())))
                }
                // If the grant cannot be found, require the operation's usual permission. The handler reports the error after
                // authorization.
                Err(_) => own()?,
            },
            Op::DescribeKey
            | Op::UpdateKeyDescription
            | Op::EnableKey
            | Op::DisableKey
            | Op::CancelKeyDeletion
            | Op::DisableKeyRotation
            | Op::GetKeyRotationStatus
            | Op::RotateKeyOnDemand
            | Op::ListKeyRotations
            | Op::ListKeyPolicies
            | Op::ListResourceTags
            | Op::ListGrants
            | Op::RevokeGrant => own()?,
        }])
    }

    /// The permission needed for an operation on a key. A key that does not exist is authorized by its name, so that a caller
    /// without permissions is refused either way.
    fn need(
        &self,
        operation: &str,
        name: Option<&str>,
    ) -> Result<RequiredPermission, ApiHandlerError> {
        let name = name.unwrap_or("*");
        match self.any_key(name) {
            Ok(key) => Ok(on_key(self.view(), operation, &key)?.key(
                condition_keys::kms::RequestAlias,
                name.find("alias/").map(|at| &name[at..]),
            )),
            Err(ApiHandlerError::NotFound(_)) => Ok(RequiredPermission::new(
                format!("kms:{operation}"),
                self.arn_of(name),
            )),
            Err(other) => Err(other),
        }
    }

    fn encryption_need(
        &self,
        operation: &str,
        cipher: EncryptionParameters<'_>,
    ) -> Result<RequiredPermission, ApiHandlerError> {
        self.with_context(self.need(operation, cipher.key.text())?, cipher)
    }

    /// The permission needed to decrypt, on the KMS key that the ciphertext names. The key name in the request is used only if it
    /// refers to that same key.
    fn decrypt_permission(
        &self,
        operation: &str,
        cipher: EncryptionParameters<'_>,
    ) -> Result<RequiredPermission, ApiHandlerError> {
        let actual = self.need(operation, self.ciphertexts_key().ok().as_deref())?;
        let named = self.encryption_need(operation, cipher)?;
        if named.resource == actual.resource {
            return Ok(named);
        }
        self.with_context(actual, cipher)
    }

    fn with_context(
        &self,
        need: RequiredPermission,
        cipher: EncryptionParameters<'_>,
    ) -> Result<RequiredPermission, ApiHandlerError> {
        let context = cipher.context()?;
        Ok(with_context(
            need,
            context
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        ))
    }

    fn with_policy_name(&self, need: RequiredPermission) -> RequiredPermission {
        need.key(
            condition_keys::kms::PolicyName,
            self.input.policy_name.text(),
        )
    }

    fn with_policy(&self, need: RequiredPermission) -> RequiredPermission {
        need.bringing(self.input.policy.text(), PolicyKind::Key)
            .key(
                condition_keys::kms::BypassPolicyLockoutSafetyCheck,
                self.input.bypass_policy_lockout_safety_check.get(),
            )
    }

    fn with_grant(&self, need: RequiredPermission) -> Result<RequiredPermission, ApiHandlerError> {
        let constraints = self.constraints()?;
        let pairs = constraints
            .values()
            .flatten()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        Ok(with_context(need, pairs)
            .key(condition_keys::kms::GrantConstraintType, constraints.keys())
            .key(
                condition_keys::kms::GrantOperations,
                self.input.operations.items(),
            )
            .key(
                condition_keys::kms::GranteePrincipal,
                self.input.grantee_principal.text(),
            )
            .key(
                condition_keys::kms::RetiringPrincipal,
                self.input.retiring_principal.text(),
            ))
    }

    /// The IAM permissions that a KMS alias operation needs: on the alias, on the key that it names, and on its new target key.
    fn alias_needs(&self, action: String) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let alias = self.input.alias_name.text();
        let mut needs = vec![RequiredPermission::new(
            action,
            self.arn(alias.unwrap_or("alias/*")),
        )];
        if self.operation != Op::CreateAlias {
            needs.push(self.need(self.operation.name(), alias)?);
        }
        if self.operation != Op::DeleteAlias {
            needs.push(self.need(self.operation.name(), self.input.target_key_id.text())?);
        }
        Ok(needs)
    }
}
