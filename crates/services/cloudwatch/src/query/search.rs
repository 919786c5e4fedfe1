//! The first argument of `SEARCH`, as in `{AWS/RDS,Role} MetricName="DBLoad" Role=("READER" OR "WRITER")`. Pure.

use std::collections::{BTreeSet, VecDeque};

use quorate_metrics::MetricIdentity;

const DEPTH_MAX: usize = 16;
const SIGNS: &str = "{}(),=";

#[derive(Debug, Clone)]
pub(super) enum SearchExpression {
    /// The schema of a CloudWatch `SEARCH` expression: a metric's namespace, and the names of all its dimensions.
    Schema(String, BTreeSet<String>),
    /// A search term, matched against one named property of a metric, or against any. A quoted term must equal the whole value.
    Term(Option<String>, String),
    Not(Box<SearchExpression>),
    All(Vec<SearchExpression>),
    Any(Vec<SearchExpression>),
}

type SearchExpressionTokens<'a> = VecDeque<&'a str>;

impl SearchExpression {
    pub(super) fn parse(mut text: &str) -> Option<SearchExpression> {
        let mut tokens = SearchExpressionTokens::new();
        while let Some(first) = text.trim_start().chars().next() {
            text = text.trim_start();
            let end = match first {
                '"' => text[1..].find('"')? + 2,
                sign if SIGNS.contains(sign) => 1,
                _ => text
                    .find(|c: char| c.is_whitespace() || SIGNS.contains(c))
                    .unwrap_or(text.len()),
            };
            tokens.push_back(&text[..end]);
            text = &text[end..];
        }
        tokens.retain(|token| !matches!(*token, "," | "AND"));
        tokens.push_back(")");
        let mut all = Vec::new();
        if tokens[0] == "{" {
            let end = tokens.iter().position(|token| *token == "}")?;
            let mut names = tokens
                .drain(..=end)
                .take(end)
                .skip(1)
                .map(|name| name.trim_matches('"').to_owned());
            all.push(SearchExpression::Schema(names.next()?, names.collect()));
        }
        all.push(group(&mut tokens, None, 0)?);
        tokens.is_empty().then_some(SearchExpression::All(all))
    }

    pub(super) fn admits(&self, metric: &MetricIdentity) -> bool {
        match self {
            SearchExpression::Schema(namespace, names) => {
                *namespace == metric.of.namespace && metric.of.dimensions.keys().eq(names)
            }
            SearchExpression::Not(inner) => !inner.admits(metric),
            SearchExpression::All(all) => all.iter().all(|inner| inner.admits(metric)),
            SearchExpression::Any(any) => any.iter().any(|inner| inner.admits(metric)),
            SearchExpression::Term(property, wanted) => {
                let fits = |text: &str| match wanted.starts_with('"') {
                    true => text == wanted.trim_matches('"'),
                    false => text.to_lowercase().contains(&wanted.to_lowercase()),
                };
                let dimensions = metric
                    .of
                    .dimensions
                    .iter()
                    .map(|(name, value)| (name.as_str(), value));
                let mut properties = dimensions.chain([
                    ("Namespace", &metric.of.namespace),
                    ("MetricName", &metric.name),
                ]);
                properties.any(|(name, value)| match property {
                    Some(property) => property == name && fits(value),
                    None => fits(value) || (fits(name) && metric.of.dimensions.contains_key(name)),
                })
            }
        }
    }
}

/// Parses the terms of a `SEARCH` expression up to and including the next closing parenthesis.
fn group(
    tokens: &mut SearchExpressionTokens<'_>,
    property: Option<&str>,
    depth: usize,
) -> Option<SearchExpression> {
    let mut any = Vec::new();
    let mut all = Vec::new();
    loop {
        if !matches!(*tokens.front()?, "OR" | ")") {
            all.push(term(tokens, property, depth + 1)?);
            continue;
        }
        any.push(SearchExpression::All(std::mem::take(&mut all)));
        if tokens.pop_front() == Some(")") {
            return Some(SearchExpression::Any(any));
        }
    }
}

fn term(
    tokens: &mut SearchExpressionTokens<'_>,
    property: Option<&str>,
    depth: usize,
) -> Option<SearchExpression> {
    match tokens.pop_front().filter(|_| depth < DEPTH_MAX)? {
        "(" => group(tokens, property, depth),
        "NOT" => Some(SearchExpression::Not(
            term(tokens, property, depth + 1)?.into(),
        )),
        sign if SIGNS.contains(sign) => None,
        name if tokens.front() == Some(&"=") => {
            tokens.pop_front();
            term(tokens, Some(name.trim_matches('"')), depth + 1)
        }
        text => Some(SearchExpression::Term(
            property.map(str::to_owned),
            text.to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use quorate_metrics::MetricSubject;

    use super::*;

    #[test]
    fn searches_match_by_schema_and_terms() {
        let metric = MetricSubject::new("AWS/RDS")
            .with("Role", "READER")
            .metric("DBLoad");
        for (text, expected) in [
            (
                r#"{"AWS/RDS","Role"} MetricName="DBLoad" "Role"=("x" OR "READER")"#,
                Some(true),
            ),
            (r#"Namespace="AWS/RDS" "Role" load"#, Some(true)),
            ("{AWS/RDS} load", Some(false)),
            ("load AND NOT Role=read", Some(false)),
            (r#"MetricName="Load""#, Some(false)),
            ("{} a", None),
            ("a=", None),
            ("\"a", None),
            (&"(".repeat(2_000), None),
        ] {
            assert_eq!(
                SearchExpression::parse(text).map(|search| search.admits(&metric)),
                expected,
                "{text}"
            );
        }
    }
}
