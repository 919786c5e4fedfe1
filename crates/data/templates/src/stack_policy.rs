//! Stack policies, which say what an update may do to each resource.

use quorate_policy::is_like;
use serde_json::Value;

use crate::error::{Result, bail};
use crate::json_values::{fields, items, text};

const BYTES_MAX: usize = 16_384;
const FIELDS: [&str; 8] = [
    "Action",
    "Condition",
    "Effect",
    "NotAction",
    "NotResource",
    "Principal",
    "Resource",
    "Sid",
];
const ACTIONS: [&str; 5] = [
    "*",
    "Update:*",
    "Update:Delete",
    "Update:Modify",
    "Update:Replace",
];
const OPERATORS: [&str; 2] = ["StringEquals", "StringLike"];
const RESOURCE_PREFIX: &str = "LogicalResourceId/";

/// An update's action on a resource that the stack already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "these are AWS's names")]
pub enum StackPolicyUpdateAction {
    Modify,
    Replace,
    Delete,
}

/// A valid stack policy.
#[derive(Debug, Clone)]
pub struct StackPolicy(Value);

impl StackPolicy {
    /// Reads a policy. Whatever is not understood is refused, since a misspelt statement would guard nothing.
    pub fn parse(body: &str) -> Result<StackPolicy> {
        if body.len() > BYTES_MAX {
            bail!("A stack policy has at most {BYTES_MAX} bytes.");
        }
        let document: Value =
            serde_json::from_str(body.trim_start_matches('\u{feff}')).unwrap_or_default();
        let statements = items(&document["Statement"]);
        if statements.is_empty() {
            bail!("Error validating stack policy: Invalid stack policy");
        }
        for (number, statement) in (1..).zip(statements) {
            if let Some(problem) = problem_of(statement) {
                bail!(
                    "Error validating stack policy: Statement [#{number}] has an invalid {problem}"
                );
            }
        }
        Ok(StackPolicy(document))
    }

    /// Refuses an action that a statement denies, or that none allows.
    pub fn check(
        &self,
        action: StackPolicyUpdateAction,
        logical_id: &str,
        kind: &str,
    ) -> Result<()> {
        let (action, resource) = (
            format!("Update:{action:?}"),
            format!("{RESOURCE_PREFIX}{logical_id}"),
        );
        let mut is_allowed = false;
        for (number, statement) in (1..).zip(items(&self.0["Statement"])) {
            let has_kind = |(operator, test): (&String, &Value)| {
                let mut kinds = items(&test["ResourceType"]).iter().map(text);
                kinds.any(|it| it == kind || (operator == "StringLike" && is_like(&it, kind)))
            };
            if covers(statement, "Action", &action)
                && covers(statement, "Resource", &resource)
                && fields(&statement["Condition"]).all(has_kind)
            {
                if statement["Effect"] == "Deny" {
                    bail!(
                        "Action denied by stack policy: Statement [#{number}] does not allow [{action}] for resource [{resource}]"
                    );
                }
                is_allowed = true;
            }
        }
        if !is_allowed {
            bail!(
                "Action not allowed by stack policy: No statement allows [{action}] for resource [{resource}]"
            );
        }
        Ok(())
    }
}

fn covers(statement: &Value, field: &str, name: &str) -> bool {
    let lists = |list: &Value| items(list).iter().any(|it| is_like(&text(it), name));
    statement
        .get(field)
        .map_or_else(|| !lists(&statement[format!("Not{field}")]), lists)
}

fn problem_of(statement: &Value) -> Option<&str> {
    let is_valid =
        |field: &str, is_item: fn(&str) -> bool| match [field.to_owned(), format!("Not{field}")]
            .map(|name| items(&statement[name]))
        {
            [[], []] => false,
            [list, []] | [[], list] => list.iter().all(|it| is_item(&text(it))),
            _ => false,
        };
    let is_test = |(operator, test): (&String, &Value)| {
        OPERATORS.contains(&operator.as_str())
            && fields(test).map(|(name, _)| name).eq(["ResourceType"])
    };
    let condition = &statement["Condition"];
    let checks = [
        (
            "Effect",
            statement["Effect"] == "Allow" || statement["Effect"] == "Deny",
        ),
        ("Principal", statement["Principal"] == "*"),
        ("Action", is_valid("Action", |it| ACTIONS.contains(&it))),
        (
            "Resource",
            is_valid("Resource", |it| {
                it == "*" || it.starts_with(RESOURCE_PREFIX)
            }),
        ),
        (
            "Condition",
            (condition.is_null() || condition.is_object()) && fields(condition).all(is_test),
        ),
    ];
    let unknown = fields(statement)
        .map(|(name, _)| name.as_str())
        .find(|name| !FIELDS.contains(name));
    unknown.or(checks
        .into_iter()
        .find(|(_, is_valid)| !is_valid)
        .map(|(name, _)| name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const TABLE: &str = "AWS::DynamoDB::Table";

    fn policy(second: &Value) -> Result<StackPolicy> {
        let mut denial =
            json!({ "Effect": "Deny", "Principal": "*", "Action": "Update:*", "Resource": "*" });
        crate::json_values::merge(&mut denial, second);
        let all = json!({ "Effect": "Allow", "Principal": "*", "Action": "Update:*", "NotResource": "LogicalResourceId/Frozen" });
        StackPolicy::parse(&json!({ "Statement": [all, denial] }).to_string())
    }

    #[test]
    fn a_denial_wins_and_what_nothing_allows_is_denied() {
        let like = |operator: &str| json!({ "Condition": { operator: { "ResourceType": ["AWS::DynamoDB::*"] } } });
        for (denial, id, is_allowed) in [
            (
                json!({ "Resource": "LogicalResourceId/Ord*" }),
                "Orders",
                false,
            ),
            (
                json!({ "Resource": "LogicalResourceId/Ord*" }),
                "Carts",
                true,
            ),
            (
                json!({ "Resource": "LogicalResourceId/Ord*" }),
                "Frozen",
                false,
            ),
            (json!({ "Action": "Update:Modify" }), "Orders", true),
            (
                json!({ "Action": null, "NotAction": "Update:Modify" }),
                "Orders",
                false,
            ),
            (like("StringLike"), "Orders", false),
            (like("StringEquals"), "Orders", true),
        ] {
            let outcome =
                policy(&denial)
                    .unwrap()
                    .check(StackPolicyUpdateAction::Replace, id, TABLE);
            assert_eq!(outcome.is_ok(), is_allowed, "{denial} {id}");
        }
    }

    #[test]
    fn a_statement_that_would_guard_nothing_is_refused() {
        for mistake in [
            json!({ "Effect": "deny" }),
            json!({ "Action": "Update:Remove" }),
            json!({ "Resource": "Orders" }),
            json!({ "NotResource": "*" }),
            json!({ "Condition": { "StringEquals": { "Type": TABLE } } }),
            json!({ "Conditions": {} }),
        ] {
            assert!(policy(&mistake).is_err(), "{mistake}");
        }
    }
}
