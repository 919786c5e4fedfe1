//! The rights that each operation needs.

use quorate_wire::access::Need;

use super::refusal::Refusal;
use super::request::Request;
use crate::needs::{on_key, with_context, with_spec};

/// The operations that need only their own action on the key of `KeyId`.
const PLAIN: &str = "DescribeKey UpdateKeyDescription EnableKey DisableKey CancelKeyDeletion DisableKeyRotation GetKeyRotationStatus \
    RotateKeyOnDemand ListKeyRotations GetKeyPolicy ListKeyPolicies ListResourceTags ListGrants RevokeGrant";

impl Request<'_> {
    pub(super) fn needs(&self) -> Result<Vec<Need>, Refusal> {
        let operation = self.operation;
        let (action, own) = (format!("kms:{operation}"), || {
            self.need(operation, self.optional("KeyId")?)
        });
        let days = |member, default| {
            self.optional::<u64>(member)
                .map(|days| [days.unwrap_or(default)])
        };
        Ok(vec![match operation {
            "CreateKey" => {
                let tags = self.added_tags()?;
                let need = self
                    .with_bypass(with_spec(Need::new(action, "*")))?
                    .request_tags(&tags);
                let tagging = (!tags.is_empty()).then(|| need.for_action("kms:TagResource"));
                return Ok([need].into_iter().chain(tagging).collect());
            }
            "CreateAlias" | "UpdateAlias" | "DeleteAlias" => return self.alias_needs(action),
            "ReEncrypt" => {
                return Ok(vec![
                    self.opening_need("ReEncryptFrom", "Source")?,
                    self.sealing_need("ReEncryptTo", "Destination")?,
                ]);
            }
            "Decrypt" => self.opening_need(operation, "")?,
            "Encrypt" | "GenerateDataKey" | "GenerateDataKeyWithoutPlaintext" => {
                self.sealing_need(operation, "")?
            }
            "ListKeys" | "ListAliases" | "GenerateRandom" => Need::new(action, "*"),
            "TagResource" => own()?.request_tags(self.added_tags()?),
            "UntagResource" => own()?.key("aws:TagKeys", self.list("TagKeys")?),
            "PutKeyPolicy" => self.with_bypass(own()?)?,
            "ScheduleKeyDeletion" => own()?.key(
                "kms:ScheduleKeyDeletionPendingWindowInDays",
                days("PendingWindowInDays", 30)?,
            ),
            "EnableKeyRotation" => own()?.key(
                "kms:RotationPeriodInDays",
                days("RotationPeriodInDays", 365)?,
            ),
            "CreateGrant" => self.with_grant(own()?)?,
            "RetireGrant" => match self.named_grant() {
                Ok((key, id)) => on_key(self.view(), operation, &key)?.under(Some(
                    key.record.access.grants[id].retirement(self.call.account.as_str()),
                )),
                // The call itself gives this error.
                Err(_) => own()?,
            },
            _ if PLAIN.split(' ').any(|plain| plain == operation) => own()?,
            _ => return Ok(Vec::new()),
        }])
    }

    fn list(&self, member: &str) -> Result<Vec<&str>, Refusal> {
        Ok(self.optional(member)?.unwrap_or_default())
    }

    /// A key that does not exist is judged by its name, so that a caller without rights is refused either way.
    fn need(&self, operation: &str, name: Option<&str>) -> Result<Need, Refusal> {
        let name = name.unwrap_or("*");
        match self.any_key(name) {
            Ok(key) => Ok(on_key(self.view(), operation, &key)?.key(
                "kms:RequestAlias",
                name.find("alias/").map(|at| &name[at..]),
            )),
            Err(Refusal::NotFound(_)) => {
                Ok(Need::new(format!("kms:{operation}"), self.arn_of(name)))
            }
            Err(other) => Err(other),
        }
    }

    fn sealing_need(&self, operation: &str, side: &str) -> Result<Need, Refusal> {
        self.with_context(
            self.need(operation, self.optional(&format!("{side}KeyId"))?)?,
            side,
        )
    }

    /// The ciphertext names its key. The request's own name for it counts only if it is that key's.
    fn opening_need(&self, operation: &str, side: &str) -> Result<Need, Refusal> {
        let (actual, named) = (
            self.need(operation, self.ciphertexts_key().ok().as_deref())?,
            self.sealing_need(operation, side)?,
        );
        if named.resource == actual.resource {
            return Ok(named);
        }
        self.with_context(actual, side)
    }

    fn with_context(&self, need: Need, side: &str) -> Result<Need, Refusal> {
        let context = self.encryption_context(side)?;
        Ok(with_context(
            need,
            context
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        ))
    }

    fn with_bypass(&self, need: Need) -> Result<Need, Refusal> {
        Ok(need.key(
            "kms:BypassPolicyLockoutSafetyCheck",
            self.optional::<bool>("BypassPolicyLockoutSafetyCheck")?,
        ))
    }

    fn with_grant(&self, need: Need) -> Result<Need, Refusal> {
        let constraints = self.constraints()?;
        let pairs = constraints
            .values()
            .flatten()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        Ok(with_context(need, pairs)
            .key("kms:GrantConstraintType", constraints.keys())
            .key("kms:GrantOperations", self.list("Operations")?)
            .key(
                "kms:GranteePrincipal",
                self.optional::<&str>("GranteePrincipal")?,
            )
            .key(
                "kms:RetiringPrincipal",
                self.optional::<&str>("RetiringPrincipal")?,
            ))
    }

    /// On the alias, on the key that it leaves, and on the key that it goes to.
    fn alias_needs(&self, action: String) -> Result<Vec<Need>, Refusal> {
        let alias = self.optional("AliasName")?;
        let mut needs = vec![Need::new(action, self.arn(alias.unwrap_or("alias/*")))];
        if self.operation != "CreateAlias" {
            needs.push(self.need(self.operation, alias)?);
        }
        if self.operation != "DeleteAlias" {
            needs.push(self.need(self.operation, self.optional("TargetKeyId")?)?);
        }
        Ok(needs)
    }
}
