//! One test of a statement's `Condition`: an operator, a key and its values.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::net::IpAddr;

use ipnet::IpNet;

use crate::context::{EvaluationContext, ParsedConditionKey};
use crate::document::MalformedPolicy;
use crate::pattern::{WildcardPattern, glob, glob_arn};
use crate::required_permission::UnknownContextParts;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SetQualifier {
    Single,
    All,
    Any,
}

/// One value of a condition, with the way in which it is compared.
#[derive(Debug, Clone)]
enum ConditionValue {
    Text(WildcardPattern),
    Caseless(WildcardPattern),
    Arn(WildcardPattern),
    Number(&'static [Ordering], f64),
    Date(&'static [Ordering], i64),
    Network(IpNet),
    Null(bool),
}

#[derive(Debug, Clone)]
pub(crate) struct Condition {
    key: ParsedConditionKey,
    operands: Vec<ConditionValue>,
    quantifier: SetQualifier,
    is_negated: bool,
    if_exists: bool,
}

impl Condition {
    pub(crate) fn parse(
        operator: &str,
        key: &str,
        values: &[String],
        has_variables: bool,
    ) -> Result<Condition, MalformedPolicy> {
        let (quantifier, name) = match operator.split_once(':') {
            Some(("ForAllValues", name)) => (SetQualifier::All, name),
            Some(("ForAnyValue", name)) => (SetQualifier::Any, name),
            _ => (SetQualifier::Single, operator),
        };
        let optional = name.strip_suffix("IfExists").filter(|name| *name != "Null");
        let name = optional.unwrap_or(name);
        let operands = values
            .iter()
            .map(|value| ConditionValue::parse(name, value, has_variables));
        Ok(Condition {
            operands: operands.collect::<Result<_, _>>()?,
            key: ParsedConditionKey::parse(key)?,
            quantifier,
            is_negated: name.contains("Not"),
            if_exists: optional.is_some(),
        })
    }

    /// The key that it tests, and those of its policy variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &ParsedConditionKey> {
        let patterns = self.operands.iter().filter_map(|operand| match operand {
            ConditionValue::Text(it) | ConditionValue::Caseless(it) | ConditionValue::Arn(it) => {
                Some(it)
            }
            _ => None,
        });
        patterns.flat_map(WildcardPattern::keys).chain([&self.key])
    }

    /// Evaluates the condition. If a value is unknown it fails safe: the condition holds in a Deny, and not in an Allow.
    pub(crate) fn holds(&self, facts: &EvaluationContext<'_>, denies: bool) -> bool {
        if self.key.is_unknown_in(facts.need)
            || (facts.need.unknown >= UnknownContextParts::Keys
                && self.keys().any(ParsedConditionKey::is_of_request))
        {
            return denies;
        }
        let values = facts.values(&self.key);
        if values.is_empty() {
            let wants_none = self
                .operands
                .iter()
                .any(|operand| matches!(operand, ConditionValue::Null(true)));
            return self.if_exists
                || match self.quantifier {
                    SetQualifier::Single => self.is_negated || wants_none,
                    SetQualifier::All => true,
                    SetQualifier::Any => false,
                };
        }
        let mut fits = values.iter().map(|value| {
            self.operands
                .iter()
                .any(|operand| operand.matches(value, facts))
                != self.is_negated
        });
        match (self.quantifier, denies) {
            (SetQualifier::All, _) | (SetQualifier::Single, false) => fits.all(|fits| fits),
            (SetQualifier::Any, _) | (SetQualifier::Single, true) => fits.any(|fits| fits),
        }
    }
}

impl ConditionValue {
    fn parse(
        operator: &str,
        value: &str,
        has_variables: bool,
    ) -> Result<ConditionValue, MalformedPolicy> {
        let pattern = |has_wildcards| WildcardPattern::parse(value, has_wildcards, has_variables);
        let unfit = || {
            MalformedPolicy(format!(
                "The condition operator {operator} cannot take the value {value:.128}."
            ))
        };
        let truth = || {
            value
                .to_ascii_lowercase()
                .parse::<bool>()
                .map_err(|_| unfit())
        };
        if let Some(order) = operator.strip_prefix("Numeric").and_then(orderings) {
            return Ok(ConditionValue::Number(
                order,
                number(value).ok_or_else(unfit)?,
            ));
        }
        if let Some(order) = operator.strip_prefix("Date").and_then(orderings) {
            return Ok(ConditionValue::Date(
                order,
                millis(value).ok_or_else(unfit)?,
            ));
        }
        Ok(match operator {
            "StringEquals" | "StringNotEquals" | "BinaryEquals" => {
                ConditionValue::Text(pattern(false)?)
            }
            "StringLike" | "StringNotLike" => ConditionValue::Text(pattern(true)?),
            "StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase" => {
                ConditionValue::Caseless(pattern(false)?)
            }
            "ArnEquals" | "ArnLike" | "ArnNotEquals" | "ArnNotLike" => {
                ConditionValue::Arn(pattern(true)?)
            }
            "Bool" => ConditionValue::Caseless(truth().and_then(|_| pattern(false))?),
            "Null" => ConditionValue::Null(truth()?),
            "IpAddress" | "NotIpAddress" => {
                let network = value
                    .parse()
                    .or_else(|_| value.parse::<IpAddr>().map(IpNet::from));
                ConditionValue::Network(network.map_err(|_| unfit())?)
            }
            _ => {
                return Err(MalformedPolicy(format!(
                    "The condition operator {operator:.64} is not known."
                )));
            }
        })
    }

    fn matches(&self, value: &str, facts: &EvaluationContext<'_>) -> bool {
        match self {
            ConditionValue::Text(pattern) => {
                pattern.resolve(facts).is_some_and(|own| glob(&own, value))
            }
            ConditionValue::Arn(pattern) => pattern
                .resolve(facts)
                .is_some_and(|own| glob_arn(&own, value)),
            ConditionValue::Caseless(pattern) => pattern.resolve(facts).is_some_and(|own| {
                String::from_utf8_lossy(&own).to_lowercase() == value.to_lowercase()
            }),
            ConditionValue::Number(wanted, own) => number(value)
                .and_then(|it| it.partial_cmp(own))
                .is_some_and(|order| wanted.contains(&order)),
            ConditionValue::Date(wanted, own) => {
                millis(value).is_some_and(|it| wanted.contains(&it.cmp(own)))
            }
            ConditionValue::Network(network) => {
                value.parse().is_ok_and(|ip: IpAddr| network.contains(&ip))
            }
            ConditionValue::Null(wants_none) => !wants_none,
        }
    }
}

fn orderings(comparison: &str) -> Option<&'static [Ordering]> {
    Some(match comparison {
        "Equals" | "NotEquals" => &[Equal],
        "LessThan" => &[Less],
        "LessThanEquals" => &[Less, Equal],
        "GreaterThan" => &[Greater],
        "GreaterThanEquals" => &[Greater, Equal],
        _ => return None,
    })
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Reads epoch seconds or ISO 8601. A time without a zone is in UTC.
fn millis(text: &str) -> Option<i64> {
    if let Ok(seconds) = text.parse::<i64>() {
        return seconds.checked_mul(1_000);
    }
    let in_utc = |_| jiff::tz::Offset::UTC.to_timestamp(text.parse()?);
    text.parse()
        .or_else(in_utc)
        .ok()
        .map(jiff::Timestamp::as_millisecond)
}
