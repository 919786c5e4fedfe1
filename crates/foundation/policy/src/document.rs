//! Parses IAM policy documents. An element that Quorate cannot evaluate is rejected, never ignored.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::condition::Condition;
use crate::context::ParsedConditionKey;
use crate::pattern::{WildcardPattern, wildcards};
use crate::required_permission::RequiredContextLevel;
use crate::strict_json;

/// IAM's bound on any document, white space included. Services have lower ones.
const BYTES_MAX: usize = 131_072;
const ELEMENTS: [&str; 9] = [
    "Sid",
    "Effect",
    "Principal",
    "NotPrincipal",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
    "Condition",
];

/// The kind of an IAM policy, by what it is attached to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyDocumentKind {
    /// An identity policy, of a user, group, role or session. It names no principal.
    Identity,
    /// The policy of a table or a secret. An Allow in either it or the caller's policy is enough.
    Resource,
    /// A KMS key policy. It must itself allow the caller, or the account.
    Key,
    /// A role's trust policy. Like a KMS key policy, it must itself allow the caller or the account. It names no resource.
    Trust,
}

/// The error message for a policy document that is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MalformedPolicy(pub(crate) String);

/// A parsed policy.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(
    from = "(String, PolicyDocumentKind)",
    into = "(String, PolicyDocumentKind)"
)]
pub struct Policy {
    text: String,
    pub(crate) kind: PolicyDocumentKind,
    pub(crate) statements: Vec<Statement>,
    depth: RequiredContextLevel,
}

/// An element such as `Action`, or its `Not` form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NegatableElement<T> {
    pub(crate) items: Vec<T>,
    pub(crate) is_negated: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Statement {
    /// The policy statement's `Sid`, or else its number from 1.
    pub(crate) label: String,
    pub(crate) denies: bool,
    /// The statement's `AWS` principals. Other kinds are dropped, since no caller is a service or a federated user.
    pub(crate) principals: Option<NegatableElement<String>>,
    /// The action patterns, in lower case.
    pub(crate) actions: NegatableElement<Vec<u8>>,
    pub(crate) resources: Option<NegatableElement<WildcardPattern>>,
    pub(crate) conditions: Vec<Condition>,
}

impl Policy {
    /// Parses a document.
    ///
    /// # Errors
    /// It breaks IAM's grammar, or has an element, an operator or a condition key that cannot be evaluated.
    pub fn parse(text: &str, kind: PolicyDocumentKind) -> Result<Policy, MalformedPolicy> {
        require(text.len() <= BYTES_MAX, "The policy is too large.")?;
        let root = strict_json::parse(text).map_err(|error| {
            MalformedPolicy(format!("This policy contains invalid Json: {error}."))
        })?;
        only(&root, &["Version", "Id", "Statement"])?;
        let version = &root["Version"];
        let has_variables = version == "2012-10-17";
        require(
            has_variables || version.is_null() || version == "2008-10-17",
            "The policy must contain a valid version string.",
        )?;
        let mut statements: Vec<Statement> = Vec::new();
        for given in items(&root["Statement"]) {
            let statement = Statement::parse(given, statements.len() + 1, kind, has_variables)?;
            let is_unique = kind == PolicyDocumentKind::Key
                || statements
                    .iter()
                    .all(|other| other.label != statement.label);
            require(
                is_unique,
                "Statement IDs (SID) in a single policy must be unique.",
            )?;
            statements.push(statement);
        }
        // A table's policy may have no statement: earlier releases accept that, and it changes nobody's permissions.
        require(
            kind == PolicyDocumentKind::Resource || !statements.is_empty(),
            "The policy has no statement.",
        )?;
        let keys = statements.iter().flat_map(Statement::keys);
        let depth = keys
            .map(ParsedConditionKey::depth)
            .max()
            .unwrap_or_default();
        Ok(Policy {
            text: text.to_owned(),
            kind,
            statements,
            depth,
        })
    }

    /// Parses a document that is already stored. One that cannot be evaluated denies everything, and its refusals say why.
    #[must_use]
    pub fn stored(text: &str, kind: PolicyDocumentKind) -> Policy {
        Policy::parse(text, kind).unwrap_or_else(|why| {
            let statement = Statement {
                label: format!("that cannot be read ({why})"),
                denies: true,
                principals: None,
                actions: NegatableElement {
                    items: Vec::new(),
                    is_negated: true,
                },
                resources: None,
                conditions: Vec::new(),
            };
            Policy {
                text: text.to_owned(),
                kind,
                statements: vec![statement],
                depth: RequiredContextLevel::Resources,
            }
        })
    }

    /// How much request context, such as condition keys, evaluating this policy needs.
    #[must_use]
    pub fn depth(&self) -> RequiredContextLevel {
        self.depth
    }

    /// A warning if the policy names condition keys that never have a value, since a Deny that needs one does not hold.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        // A statement for other kinds of principal, such as a federated user, applies to no caller anyway.
        let applies = |statement: &&Statement| {
            let principals = statement.principals.as_ref();
            self.kind == PolicyDocumentKind::Trust
                || principals.is_none_or(|listed| listed.is_negated || !listed.items.is_empty())
        };
        let statements = self.statements.iter().filter(applies);
        let uses = statements.flat_map(|statement| {
            let missing = statement.keys().filter_map(ParsedConditionKey::if_missing);
            missing.map(|key| format!("{key} in statement {}", statement.label))
        });
        let uses = Vec::from_iter(BTreeSet::from_iter(uses)).join(", ");
        (!uses.is_empty()).then(|| {
            format!("These condition keys never have a value in Quorate, so their statements may not act as at AWS: {uses}")
        })
    }
}

impl From<(String, PolicyDocumentKind)> for Policy {
    fn from((text, kind): (String, PolicyDocumentKind)) -> Policy {
        Policy::stored(&text, kind)
    }
}

impl From<Policy> for (String, PolicyDocumentKind) {
    fn from(policy: Policy) -> (String, PolicyDocumentKind) {
        (policy.text, policy.kind)
    }
}

impl Statement {
    fn keys(&self) -> impl Iterator<Item = &ParsedConditionKey> {
        let resources = self.resources.iter().flat_map(|listed| &listed.items);
        let of_conditions = self.conditions.iter().flat_map(Condition::keys);
        resources
            .flat_map(WildcardPattern::keys)
            .chain(of_conditions)
    }

    fn parse(
        given: &Value,
        number: usize,
        kind: PolicyDocumentKind,
        has_variables: bool,
    ) -> Result<Statement, MalformedPolicy> {
        only(given, &ELEMENTS)?;
        let denies = given["Effect"] == "Deny";
        require(
            denies || given["Effect"] == "Allow",
            "A statement's Effect must be Allow or Deny.",
        )?;
        let principals = listed(given, "Principal", principals)?;
        let actions = listed(given, "Action", |value| {
            texts(value)?.iter().map(|text| action(text)).collect()
        })?;
        let resources = listed(given, "Resource", |value| {
            texts(value)?
                .iter()
                .map(|text| resource(text, has_variables))
                .collect()
        })?;
        match kind {
            PolicyDocumentKind::Identity => require(
                principals.is_none(),
                "Policy document should not specify a principal.",
            )?,
            _ => require(principals.is_some(), "Missing required field Principal.")?,
        }
        match kind {
            PolicyDocumentKind::Trust => {
                require(resources.is_none(), "Has prohibited field Resource.")?
            }
            _ => require(
                resources.is_some(),
                "Policy statement must contain resources.",
            )?,
        }
        require(
            denies || given["NotPrincipal"].is_null(),
            "NotPrincipal goes only with the effect Deny.",
        )?;
        let mut conditions = Vec::new();
        for (operator, tests) in given
            .get("Condition")
            .map(object)
            .transpose()?
            .into_iter()
            .flatten()
        {
            for (key, values) in object(tests)? {
                conditions.push(Condition::parse(
                    operator,
                    key,
                    &texts(values)?,
                    has_variables,
                )?);
            }
        }
        let sid = given["Sid"].as_str().filter(|sid| !sid.is_empty());
        Ok(Statement {
            label: sid.map_or_else(|| number.to_string(), |sid| format!("'{sid}'")),
            denies,
            principals,
            actions: actions
                .ok_or_else(|| MalformedPolicy("Policy statement must contain actions.".into()))?,
            resources,
            conditions,
        })
    }
}

fn listed<T>(
    statement: &Value,
    name: &str,
    read: impl Fn(&Value) -> Result<Vec<T>, MalformedPolicy>,
) -> Result<Option<NegatableElement<T>>, MalformedPolicy> {
    let plain = statement.get(name);
    let negated = statement.get(format!("Not{name}"));
    require(
        plain.is_none() || negated.is_none(),
        &format!("A statement has either {name} or Not{name}."),
    )?;
    let items = plain.or(negated).map(read).transpose()?;
    Ok(items.map(|items| NegatableElement {
        items,
        is_negated: negated.is_some(),
    }))
}

fn action(text: &str) -> Result<Vec<u8>, MalformedPolicy> {
    let is_word = |word: &str, marks: &str| {
        !word.is_empty()
            && word
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
    };
    let fits = text
        .split_once(':')
        .is_some_and(|(service, name)| is_word(service, "-") && is_word(name, "*?-_"));
    require(
        fits || text == "*",
        &format!("The action {text:.128} must be prefaced by a vendor, as in dynamodb:GetItem."),
    )?;
    Ok(wildcards(&text.to_ascii_lowercase()))
}

fn resource(text: &str, has_variables: bool) -> Result<WildcardPattern, MalformedPolicy> {
    require(
        text == "*" || text.starts_with("arn:"),
        &format!("Resource {text:.128} must be in ARN format or \"*\"."),
    )?;
    WildcardPattern::parse(text, true, has_variables)
}

fn principals(value: &Value) -> Result<Vec<String>, MalformedPolicy> {
    if value == "*" {
        return texts(value);
    }
    only(value, &["AWS", "Service", "Federated", "CanonicalUser"])?;
    let names = value.get("AWS").map(texts).transpose()?.unwrap_or_default();
    for name in &names {
        let is_account = name.len() == 12 && name.bytes().all(|byte| byte.is_ascii_digit());
        let is_arn =
            name.starts_with("arn:") && !name.contains(['*', '?']) && !name.contains(":group/");
        require(
            name == "*" || is_account || is_arn,
            &format!("Invalid principal in policy: {name:.128}."),
        )?;
    }
    Ok(names)
}

fn require(holds: bool, sentence: &str) -> Result<(), MalformedPolicy> {
    holds
        .then_some(())
        .ok_or_else(|| MalformedPolicy(sentence.to_owned()))
}

fn object(value: &Value) -> Result<&Map<String, Value>, MalformedPolicy> {
    value
        .as_object()
        .ok_or_else(|| MalformedPolicy("Syntax errors in policy: an object is expected.".into()))
}

fn only(value: &Value, known: &[&str]) -> Result<(), MalformedPolicy> {
    match object(value)?
        .keys()
        .find(|name| !known.contains(&name.as_str()))
    {
        Some(name) => Err(MalformedPolicy(format!(
            "Syntax errors in policy: the element {name:.64} is not known."
        ))),
        None => Ok(()),
    }
}

/// A policy element's values. A single value counts as a list of one.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

fn texts(value: &Value) -> Result<Vec<String>, MalformedPolicy> {
    require(
        !items(value).is_empty(),
        "Syntax errors in policy: a list is empty.",
    )?;
    let text = |item: &Value| match item {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(item.to_string()),
        _ => Err(MalformedPolicy(
            "Syntax errors in policy: a string is expected.".into(),
        )),
    };
    items(value).iter().map(text).collect()
}
