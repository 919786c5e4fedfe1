//! Policies under the names of AWS's managed ones. Each holds the part that concerns Quorate's services, as
//! `scripts/managed_policies.py` derives it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use quorate_base::UnixMillis;

use crate::model::{EntityKind, IamEntity};

const TABLE_READS: &[&str] = &[
    "dynamodb:BatchGetItem",
    "dynamodb:Describe*",
    "dynamodb:Get*",
    "dynamodb:List*",
    "dynamodb:PartiQLSelect",
    "dynamodb:Query",
    "dynamodb:Scan",
];
const RDS_READS: &[&str] = &["rds:Describe*", "rds:List*"];
const CACHE_READS: &[&str] = &["elasticache:Describe*", "elasticache:List*"];
const METRIC_READS: &[&str] = &[
    "cloudwatch:Describe*",
    "cloudwatch:Get*",
    "cloudwatch:List*",
];
const IAM_READS: &[&str] = &["iam:Get*", "iam:List*", "iam:Simulate*"];
#[rustfmt::skip]
const OTHER_READS: &[&str] = &[
    "application-autoscaling:Describe*", "application-autoscaling:List*", "cloudtrail:LookupEvents", "fis:Get*", "fis:List*",
    "pi:Describe*", "pi:Get*", "pi:List*", "kms:Describe*", "kms:Get*", "kms:List*", "quorate:ViewConsole",
    "secretsmanager:Describe*", "secretsmanager:GetResourcePolicy", "secretsmanager:List*",
];
const STACK_READS: &[&str] = &[
    "cloudformation:Describe*",
    "cloudformation:Get*",
    "cloudformation:List*",
    "cloudformation:ValidateTemplate",
];

/// The IAM actions that read anything except secrets' values and engines' logs.
pub(crate) const READS: &[&[&str]] = &[
    TABLE_READS,
    RDS_READS,
    CACHE_READS,
    METRIC_READS,
    IAM_READS,
    OTHER_READS,
    STACK_READS,
    &[
        "lambda:GetEventSourceMapping",
        "lambda:ListEventSourceMappings",
        "tag:Get*",
    ],
];

/// The statements of each policy, by its path and name.
fn statements() -> BTreeMap<String, Vec<Value>> {
    #[derive(Deserialize)]
    struct ManagedPolicyTable {
        policies: BTreeMap<String, Vec<Value>>,
    }
    let allow = |actions: &str| json!({ "Effect": "Allow", "Action": actions, "Resource": "*" });
    let all_but_accounts = json!({
        "Effect": "Allow", "NotAction": ["iam:*", "organizations:*", "account:*"], "Resource": "*",
    });
    let table: ManagedPolicyTable =
        serde_json::from_str(include_str!("managed.json")).expect("a test reads the table");
    let mut policies = table.policies;
    // The first two policies name no services, and AWS has no action for this console.
    for (path, statement) in [
        ("/AdministratorAccess", allow("*")),
        ("/PowerUserAccess", all_but_accounts),
        ("/PowerUserAccess", allow("iam:ListRoles")),
        ("/ReadOnlyAccess", allow("quorate:ViewConsole")),
    ] {
        policies.entry(path.to_owned()).or_default().push(statement);
    }
    policies
}

pub(crate) static MANAGED: LazyLock<Vec<IamEntity>> = LazyLock::new(|| {
    let entity = |(whole, statements): (String, Vec<Value>)| {
        let (path, name) = whole.rsplit_once('/').expect("each row has a path");
        let document = json!({ "Version": "2012-10-17", "Statement": statements });
        IamEntity {
            id: format!("ANPA{:.17}", hex::encode_upper(Sha256::digest(name))),
            created_at: UnixMillis(0),
            versions: [(1, (UnixMillis(0), document.to_string()))].into(),
            default_version: 1,
            ..IamEntity::new(EntityKind::Policy, "aws", &format!("{path}/"), name)
        }
    };
    statements().into_iter().map(entity).collect()
});

#[cfg(test)]
mod tests {
    use quorate_policy::Policy;

    use super::*;

    #[test]
    fn every_managed_policy_can_be_evaluated() {
        for policy in MANAGED.iter() {
            let parsed = Policy::parse(
                &policy.versions[&1].1,
                quorate_policy::PolicyDocumentKind::Identity,
            );
            assert!(parsed.is_ok(), "{}: {parsed:?}", policy.name);
        }
    }
}
