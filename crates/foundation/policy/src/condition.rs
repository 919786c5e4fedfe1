//! One test of a statement's `Condition`: an operator, a key and its values.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::net::IpAddr;

use ipnet::IpNet;

use crate::context::{Facts, Key};
use crate::document::Malformed;
use crate::need::Unknown;
use crate::pattern::{Pattern, glob, glob_arn};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    Single,
    All,
    Any,
}

/// One value of a condition, with the way in which it is compared.
#[derive(Debug, Clone)]
enum Operand {
    Text(Pattern),
    Caseless(Pattern),
    Arn(Pattern),
    Number(&'static [Ordering], f64),
    Date(&'static [Ordering], i64),
    Network(IpNet),
    Null(bool),
}

#[derive(Debug, Clone)]
pub(crate) struct Condition {
    key: Key,
    operands: Vec<Operand>,
    quantifier: Quantifier,
    is_negated: bool,
    if_exists: bool,
}

impl Condition {
    pub(crate) fn parse(
        operator: &str,
        key: &str,
        values: &[String],
        has_variables: bool,
    ) -> Result<Condition, Malformed> {
        let (quantifier, name) = match operator.split_once(':') {
            Some(("ForAllValues", name)) => (Quantifier::All, name),
            Some(("ForAnyValue", name)) => (Quantifier::Any, name),
            _ => (Quantifier::Single, operator),
        };
        let optional = name.strip_suffix("IfExists").filter(|name| *name != "Null");
        let name = optional.unwrap_or(name);
        let operands = values
            .iter()
            .map(|value| Operand::parse(name, value, has_variables));
        Ok(Condition {
            operands: operands.collect::<Result<_, _>>()?,
            key: Key::parse(key)?,
            quantifier,
            is_negated: name.contains("Not"),
            if_exists: optional.is_some(),
        })
    }

    /// The key that it tests, and those of its policy variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        let patterns = self.operands.iter().filter_map(|operand| match operand {
            Operand::Text(it) | Operand::Caseless(it) | Operand::Arn(it) => Some(it),
            _ => None,
        });
        patterns.flat_map(Pattern::keys).chain([&self.key])
    }

    /// Evaluates the condition. If a value is unknown it fails safe: the condition holds in a Deny, and not in an Allow.
    pub(crate) fn holds(&self, facts: &Facts<'_>, denies: bool) -> bool {
        if self.key.is_unknown_in(facts.need)
            || (facts.need.unknown >= Unknown::Keys && self.keys().any(Key::is_of_request))
        {
            return denies;
        }
        let values = facts.values(&self.key);
        if values.is_empty() {
            let wants_none = self
                .operands
                .iter()
                .any(|operand| matches!(operand, Operand::Null(true)));
            return self.if_exists
                || match self.quantifier {
                    Quantifier::Single => self.is_negated || wants_none,
                    Quantifier::All => true,
                    Quantifier::Any => false,
                };
        }
        let mut fits = values.iter().map(|value| {
            self.operands
                .iter()
                .any(|operand| operand.matches(value, facts))
                != self.is_negated
        });
        match (self.quantifier, denies) {
            (Quantifier::All, _) | (Quantifier::Single, false) => fits.all(|fits| fits),
            (Quantifier::Any, _) | (Quantifier::Single, true) => fits.any(|fits| fits),
        }
    }
}

impl Operand {
    fn parse(operator: &str, value: &str, has_variables: bool) -> Result<Operand, Malformed> {
        let pattern = |has_wildcards| Pattern::parse(value, has_wildcards, has_variables);
        let unfit = || {
            Malformed(format!(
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
            return Ok(Operand::Number(order, number(value).ok_or_else(unfit)?));
        }
        if let Some(order) = operator.strip_prefix("Date").and_then(orderings) {
            return Ok(Operand::Date(order, millis(value).ok_or_else(unfit)?));
        }
        Ok(match operator {
            "StringEquals" | "StringNotEquals" | "BinaryEquals" => Operand::Text(pattern(false)?),
            "StringLike" | "StringNotLike" => Operand::Text(pattern(true)?),
            "StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase" => {
                Operand::Caseless(pattern(false)?)
            }
            "ArnEquals" | "ArnLike" | "ArnNotEquals" | "ArnNotLike" => Operand::Arn(pattern(true)?),
            "Bool" => Operand::Caseless(truth().and_then(|_| pattern(false))?),
            "Null" => Operand::Null(truth()?),
            "IpAddress" | "NotIpAddress" => {
                let network = value
                    .parse()
                    .or_else(|_| value.parse::<IpAddr>().map(IpNet::from));
                Operand::Network(network.map_err(|_| unfit())?)
            }
            _ => {
                return Err(Malformed(format!(
                    "The condition operator {operator:.64} is not known."
                )));
            }
        })
    }

    fn matches(&self, value: &str, facts: &Facts<'_>) -> bool {
        match self {
            Operand::Text(pattern) => pattern.resolve(facts).is_some_and(|own| glob(&own, value)),
            Operand::Arn(pattern) => pattern
                .resolve(facts)
                .is_some_and(|own| glob_arn(&own, value)),
            Operand::Caseless(pattern) => pattern.resolve(facts).is_some_and(|own| {
                String::from_utf8_lossy(&own).to_lowercase() == value.to_lowercase()
            }),
            Operand::Number(wanted, own) => number(value)
                .and_then(|it| it.partial_cmp(own))
                .is_some_and(|order| wanted.contains(&order)),
            Operand::Date(wanted, own) => {
                millis(value).is_some_and(|it| wanted.contains(&it.cmp(own)))
            }
            Operand::Network(network) => {
                value.parse().is_ok_and(|ip: IpAddr| network.contains(&ip))
            }
            Operand::Null(wants_none) => !wants_none,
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
