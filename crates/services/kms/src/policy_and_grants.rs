//! A key's policy and its grants, which are evaluated together as one policy.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_wire::call_permissions::{MalformedPolicy, Policy, PolicyKind};

/// A KMS key's policy and grants. The value is immutable, so it is parsed only once.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct KeyPolicyAndGrants {
    /// The key policy's text, as the user wrote it.
    pub(crate) policy: String,
    /// The key's grants, by id.
    pub(crate) grants: BTreeMap<String, Grant>,
    #[serde(skip)]
    parsed: OnceLock<Arc<Policy>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) name: String,
    pub(crate) grantee: String,
    pub(crate) retiring: Option<String>,
    pub(crate) operations: Vec<String>,
    pub(crate) constraint: Option<GrantConstraint>,
    pub(crate) created_at: UnixMillis,
}

/// A grant's `Constraints`, under AWS's names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GrantConstraint {
    EncryptionContextEquals(BTreeMap<String, String>),
    EncryptionContextSubset(BTreeMap<String, String>),
}

impl KeyPolicyAndGrants {
    pub(crate) fn new(
        policy: String,
        grants: BTreeMap<String, Grant>,
    ) -> Result<Arc<KeyPolicyAndGrants>, MalformedPolicy> {
        Policy::parse(&policy, PolicyKind::Key)?;
        let access = KeyPolicyAndGrants {
            policy,
            grants,
            parsed: OnceLock::new(),
        };
        Policy::parse(&access.document(), PolicyKind::Key)?;
        Ok(Arc::new(access))
    }

    pub(crate) fn evaluated(&self) -> Arc<Policy> {
        self.parsed
            .get_or_init(|| Arc::new(Policy::stored(&self.document(), PolicyKind::Key)))
            .clone()
    }

    fn document(&self) -> String {
        let Ok(mut document @ Value::Object(_)) = serde_json::from_str(&self.policy) else {
            // Pass a malformed policy on unchanged: the evaluator reports the error.
            return self.policy.clone();
        };
        let own = match document["Statement"].take() {
            Value::Array(statements) => statements,
            single => vec![single],
        };
        document["Statement"] = own
            .into_iter()
            .chain(self.grants.values().flat_map(Grant::statements))
            .collect();
        document.to_string()
    }
}

fn allow(principal: &str, operation: &str, condition: Value) -> Value {
    let kind = if principal.ends_with(".amazonaws.com") {
        "Service"
    } else {
        "AWS"
    };
    json!({
        "Effect": "Allow",
        "Principal": { kind: principal },
        "Action": format!("kms:{operation}"),
        "Resource": "*",
        "Condition": condition,
    })
}

impl Grant {
    fn statements(&self) -> impl Iterator<Item = Value> {
        self.operations.iter().filter_map(|operation| {
            let condition = match (operation.as_str(), &self.constraint) {
                // Do not turn a grant's `CreateGrant` or `RetireGrant` into a policy statement. The statement would allow more than
                // the grant does.
                ("CreateGrant" | "RetireGrant", _) => return None,
                ("DescribeKey", _) | (_, None) => json!({}),
                (_, Some(constraint)) => constraint.condition(),
            };
            Some(allow(&self.grantee, operation, condition))
        })
    }

    /// The policy that authorizes `RetireGrant`. The key's policy does not apply to that action.
    pub(crate) fn retirement(&self, account: &str) -> Arc<Policy> {
        let may_retire = self
            .operations
            .iter()
            .any(|operation| operation == "RetireGrant");
        let principals = [
            Some(account),
            self.retiring.as_deref(),
            may_retire.then_some(&self.grantee),
        ];
        let statements: Value = principals
            .into_iter()
            .flatten()
            .map(|principal| allow(principal, "RetireGrant", json!({})))
            .collect();
        Arc::new(Policy::stored(
            &json!({ "Statement": statements }).to_string(),
            PolicyKind::Key,
        ))
    }
}

impl GrantConstraint {
    fn condition(&self) -> Value {
        let (GrantConstraint::EncryptionContextEquals(pairs)
        | GrantConstraint::EncryptionContextSubset(pairs)) = self;
        let values: Value = pairs
            .iter()
            .map(|(name, value)| (format!("kms:EncryptionContext:{name}"), value.clone()))
            .collect();
        let mut condition = json!({ "StringEquals": values });
        if matches!(self, GrantConstraint::EncryptionContextEquals(_)) {
            condition["ForAllValues:StringEquals"] =
                json!({ "kms:EncryptionContextKeys": Vec::from_iter(pairs.keys()) });
        }
        condition
    }
}

#[cfg(test)]
mod tests;
