//! Matches the patterns in IAM policies, which may have wildcards and policy variables.

use std::borrow::Cow;

use crate::context::{EvaluationContext, ParsedConditionKey};
use crate::document::MalformedPolicy;

/// The internal byte for the wildcard `*`. It never occurs in UTF-8, so the value of a policy variable cannot act as a wildcard.
const ANY: u8 = 0xff;
const ONE: u8 = 0xfe;

#[derive(Debug, Clone)]
enum PatternPart {
    Fixed(Vec<u8>),
    /// A policy variable, with its default value.
    Variable(ParsedConditionKey, Option<String>),
}

/// A policy's resource or condition value, which may contain wildcards and policy variables.
#[derive(Debug, Clone)]
pub(crate) struct WildcardPattern(Vec<PatternPart>);

/// Whether a text matches a pattern with the wildcards `*` and `?`.
#[must_use]
pub fn is_like(pattern: &str, text: &str) -> bool {
    glob(&wildcards(pattern), text)
}

/// Compiles a policy's text to a pattern, by replacing `*` and `?` with their internal wildcard bytes.
pub(crate) fn wildcards(text: &str) -> Vec<u8> {
    text.bytes()
        .map(|byte| match byte {
            b'*' => ANY,
            b'?' => ONE,
            other => other,
        })
        .collect()
}

impl WildcardPattern {
    pub(crate) fn parse(
        mut text: &str,
        has_wildcards: bool,
        has_variables: bool,
    ) -> Result<WildcardPattern, MalformedPolicy> {
        let fixed = |text: &str| {
            PatternPart::Fixed(if has_wildcards {
                wildcards(text)
            } else {
                text.into()
            })
        };
        let mut pieces = Vec::new();
        while has_variables && let Some((before, rest)) = text.split_once("${") {
            let malformed =
                || MalformedPolicy(format!("A policy variable in {text:.128} is malformed."));
            let (inner, after) = rest.split_once('}').ok_or_else(malformed)?;
            let variable = match inner.split_once(',') {
                None if matches!(inner, "*" | "?" | "$") => PatternPart::Fixed(inner.into()),
                None => PatternPart::Variable(ParsedConditionKey::parse(inner.trim())?, None),
                Some((key, default)) => {
                    let default = default
                        .trim()
                        .strip_prefix('\'')
                        .and_then(|rest| rest.strip_suffix('\''));
                    PatternPart::Variable(
                        ParsedConditionKey::parse(key.trim())?,
                        Some(default.ok_or_else(malformed)?.to_owned()),
                    )
                }
            };
            pieces.extend([fixed(before), variable]);
            text = after;
        }
        pieces.push(fixed(text));
        Ok(WildcardPattern(pieces))
    }

    pub(crate) fn is_everything(&self) -> bool {
        matches!(&self.0[..], [PatternPart::Fixed(bytes)] if bytes[..] == [ANY])
    }

    /// The keys of its policy variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &ParsedConditionKey> {
        self.0.iter().filter_map(|piece| match piece {
            PatternPart::Variable(key, _) => Some(key),
            PatternPart::Fixed(_) => None,
        })
    }

    /// Substitutes the pattern's policy variables. None if one has no single value: such a pattern matches nothing.
    pub(crate) fn resolve(&self, facts: &EvaluationContext<'_>) -> Option<Cow<'_, [u8]>> {
        if let [PatternPart::Fixed(bytes)] = &self.0[..] {
            return Some(bytes.into());
        }
        let mut all = Vec::new();
        for piece in &self.0 {
            match piece {
                PatternPart::Fixed(bytes) => all.extend(bytes),
                PatternPart::Variable(key, default) => match &facts.values(key)[..] {
                    [value] => all.extend(value.bytes()),
                    [] => all.extend(default.as_ref()?.bytes()),
                    _ => return None,
                },
            }
        }
        Some(all.into())
    }
}

/// Matches a wildcard pattern without recursion. It takes time proportional to the product of the two lengths at most.
pub(crate) fn glob(pattern: &[u8], text: &str) -> bool {
    // Fast path: most patterns are literal, or literal up to a trailing `*`.
    if pattern == text.as_bytes()
        || pattern
            .strip_suffix(&[ANY])
            .is_some_and(|start| text.as_bytes().starts_with(start))
    {
        return true;
    }
    let after_char = |at: usize| {
        (at + 1..text.len())
            .find(|next| text.is_char_boundary(*next))
            .unwrap_or(text.len())
    };
    let mut p = 0;
    let mut t = 0;
    let mut last_star = None;
    while t < text.len() {
        match (pattern.get(p), last_star) {
            (Some(&ANY), _) if p + 1 == pattern.len() => return true,
            (Some(&ANY), _) => (p, last_star) = (p + 1, Some((p + 1, t))),
            (Some(&ONE), _) => (p, t) = (p + 1, after_char(t)),
            (Some(byte), _) if *byte == text.as_bytes()[t] => {
                let equal = pattern[p..]
                    .iter()
                    .zip(&text.as_bytes()[t..])
                    .take_while(|(own, other)| own == other)
                    .count();
                (p, t) = (p + equal, t + equal);
            }
            (_, Some((after_star, from))) => {
                (p, t) = (after_star, after_char(from));
                if pattern[p].is_ascii() {
                    let ahead = text.bytes().skip(t).position(|byte| byte == pattern[p]);
                    t = ahead.map_or(text.len(), |ahead| t + ahead);
                }
                last_star = Some((p, t));
            }
            (_, None) => return false,
        }
    }
    pattern[p..].iter().all(|byte| *byte == ANY)
}

/// Whether the pattern may match a text that begins with `prefix`.
pub(crate) fn overlaps(pattern: &[u8], prefix: &str) -> bool {
    let differing = pattern
        .iter()
        .zip(prefix.bytes())
        .find(|(own, other)| *own != other);
    differing.map_or(pattern.len() >= prefix.len(), |(own, _)| {
        [ANY, ONE].contains(own)
    })
}

/// Matches the six parts of an ARN one by one. A shorter pattern's last part stands for the rest.
pub(crate) fn glob_arn(pattern: &[u8], arn: &str) -> bool {
    let parts: Vec<&[u8]> = pattern.splitn(6, |byte| *byte == b':').collect();
    let mut texts = arn.splitn(parts.len(), ':');
    parts
        .iter()
        .all(|part| texts.next().is_some_and(|text| glob(part, text)))
}
