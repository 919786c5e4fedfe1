//! A plan for a list of metric queries: validates, orders, reads and evaluates them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_metrics::{Metric, Series, Summary};
use quorate_wire::frame::{Refusal, require};

use crate::history::MetricHistory;
use crate::query::expression::Expression;
use crate::query::label::labelled;
use crate::query::math::{self, Line, Value};
use crate::query::search::Search;
use crate::query::shapes::Query;
use crate::query::statistic::Statistic;
use crate::refusal::invalid_combination;

/// AWS's limits on the number of queries and of search results.
const QUERIES_MAX: usize = 500;
const FOUND_MAX: usize = 500;
/// The most data points that the metric queries of one CloudWatch call may compute. It is a hundred times AWS's largest response.
const WORK_MAX: u64 = 10_000_000;
/// The most seconds of metric history that one read fetches, summed over all its metrics.
const READ_S_MAX: u64 = 400_000;

pub(crate) struct Plan {
    queries: Vec<Query>,
    /// The stored metrics and searches that the metric queries read, by query id or search key.
    sources: BTreeMap<String, Source>,
    /// The metric math expressions with their query ids, in dependency order.
    expressions: Vec<(String, Expression)>,
    /// The shortest period among the plan's queries.
    pub(crate) period_s: u64,
}

struct Source {
    metrics: Metrics,
    statistic: Statistic,
    period_s: u64,
    unit: Option<String>,
}

enum Metrics {
    Named(Metric),
    Searched(Search),
}

/// The samples of each period, with periods counted from `start_s`.
pub(crate) fn by_period(series: &Series, start_s: u64, period_s: u64) -> BTreeMap<u64, Summary> {
    let mut periods: BTreeMap<u64, Summary> = BTreeMap::new();
    for (slot, samples) in &series.points {
        periods
            .entry(slot.at_s - (slot.at_s - start_s) % period_s)
            .or_default()
            .add(samples);
    }
    periods
}

fn in_expression(id: &str, why: &str) -> Refusal {
    Refusal::Invalid(format!("Error in expression '{id}': {why}."))
}

fn search_key(id: &str, arguments: &[Expression]) -> String {
    format!("{id} {arguments:?}")
}

fn search_source(query: &Query, arguments: &[Expression]) -> Result<Source, Refusal> {
    let (text, statistic, period_s) = match arguments {
        [Expression::Text(text), Expression::Text(statistic)] => {
            (text, statistic, query.period.unwrap_or(300))
        }
        [
            Expression::Text(text),
            Expression::Text(statistic),
            Expression::Number(period_s),
        ] => (text, statistic, *period_s as u32),
        _ => {
            return Err(in_expression(
                &query.id,
                "SEARCH takes a search, a statistic and a period",
            ));
        }
    };
    let search =
        Search::parse(text).ok_or_else(|| in_expression(&query.id, "the search cannot be read"))?;
    Ok(Source {
        metrics: Metrics::Searched(search),
        statistic: Statistic::parse(statistic)?,
        period_s: period_s.into(),
        unit: None,
    })
}

impl Plan {
    pub(crate) fn new(queries: Vec<Query>) -> Result<Plan, Refusal> {
        require((1..=QUERIES_MAX).contains(&queries.len()), || {
            format!("The collection MetricDataQueries must have 1 to {QUERIES_MAX} members.")
        })?;
        let mut ids = BTreeSet::new();
        let mut sources = BTreeMap::new();
        let mut waiting = Vec::new();
        for query in &queries {
            let id = &query.id;
            let is_name = id.starts_with(|c: char| c.is_ascii_lowercase())
                && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            require(is_name && id.len() <= 255, || {
                format!(
                    "The Id {id:.255} is not matching the expected pattern ^[a-z][a-zA-Z0-9_]*$."
                )
            })?;
            require(ids.insert(id), || {
                "The values for parameter id in MetricDataQueries are not unique.".into()
            })?;
            require(
                query
                    .label
                    .as_ref()
                    .is_none_or(|label| label.len() <= 1_024),
                || "A Label has at most 1024 bytes.".into(),
            )?;
            match (&query.metric_stat, &query.expression) {
                (Some(stat), None) => {
                    let metrics = Metrics::Named(stat.metric.metric());
                    let statistic = Statistic::parse(&stat.stat)?;
                    sources.insert(
                        id.clone(),
                        Source {
                            metrics,
                            statistic,
                            period_s: stat.period.into(),
                            unit: stat.unit.clone(),
                        },
                    );
                }
                (None, Some(text)) => {
                    let expression =
                        Expression::parse(text).map_err(|why| in_expression(id, &why))?;
                    for part in expression.parts() {
                        if let Expression::Call(name, arguments) = part
                            && name == "SEARCH"
                        {
                            sources.insert(
                                search_key(id, arguments),
                                search_source(query, arguments)?,
                            );
                        }
                    }
                    waiting.push((id.clone(), expression));
                }
                _ => {
                    return Err(Refusal::Invalid(format!(
                        "The query {id} must have either MetricStat or Expression."
                    )));
                }
            }
        }
        require(sources.len() <= QUERIES_MAX, || {
            format!("A call has at most {QUERIES_MAX} metrics and searches.")
        })?;
        let periods = sources.values().map(|source| source.period_s).min();
        let period_s = periods.or(queries[0].period.map(u64::from)).unwrap_or(60);
        require(period_s > 0, || {
            "The parameter Period must be greater than 0.".into()
        })?;
        let expressions = in_order(waiting, sources.keys().cloned().collect())?;
        Ok(Plan {
            queries,
            sources,
            expressions,
            period_s,
        })
    }

    /// The time series of the queries that return data, each with its query's id.
    pub(crate) async fn run(
        &self,
        history: &MetricHistory,
        span_s: Range<u64>,
    ) -> Result<Vec<(&str, Line)>, Refusal> {
        let mut known = Vec::new();
        if self
            .sources
            .values()
            .any(|source| matches!(source.metrics, Metrics::Searched(_)))
        {
            known.extend(history.newest("", span_s.start).await?.0.into_keys());
        }
        let mut sheet = Sheet::blank(self, span_s.clone());
        let mut wanted = Vec::new();
        for (key, source) in &self.sources {
            let found: Vec<&Metric> = match &source.metrics {
                Metrics::Named(metric) => vec![metric],
                Metrics::Searched(search) => known
                    .iter()
                    .filter(|metric| search.admits(metric))
                    .collect(),
            };
            require(found.len() <= FOUND_MAX, || {
                format!("A search matches more than {FOUND_MAX} metrics. Narrow it.")
            })?;
            sheet
                .spend(found.len())
                .map_err(|why| invalid_combination(format!("The query is refused: {why}.")))?;
            wanted.extend(found.into_iter().map(|metric| (key, source, metric)));
        }
        for chunk in
            wanted.chunks((READ_S_MAX / (span_s.end - span_s.start).max(1)).max(1) as usize)
        {
            let batch = history
                .read(
                    BTreeSet::from_iter(chunk.iter().map(|wanted| wanted.2.clone())),
                    span_s.clone(),
                )
                .await?;
            for (key, source, metric) in chunk {
                sheet.enter(key, source, metric, batch.0.get(metric));
            }
        }
        sheet.work_out()
    }

    /// A dry run without data, which finds errors in the expressions. Returns the number of result series.
    pub(crate) fn rehearse(&self) -> Result<usize, Refusal> {
        Ok(Sheet::blank(self, 0..0).work_out()?.len())
    }
}

fn in_order(
    mut waiting: Vec<(String, Expression)>,
    mut known: BTreeSet<String>,
) -> Result<Vec<(String, Expression)>, Refusal> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_known =
            |part: &Expression| !matches!(part, Expression::Id(id) if !known.contains(id));
        let ready: Vec<_> = waiting
            .extract_if(.., |(_, expression)| {
                expression.parts().into_iter().all(is_known)
            })
            .collect();
        if ready.is_empty() {
            return Err(in_expression(
                &waiting[0].0,
                "it uses an id that does not exist, or that depends on itself",
            ));
        }
        known.extend(ready.iter().map(|(id, _)| id.clone()));
        ordered.extend(ready);
    }
    Ok(ordered)
}

/// The intermediate results of evaluating a plan's CloudWatch metric queries.
struct Sheet<'a> {
    plan: &'a Plan,
    span_s: Range<u64>,
    values: BTreeMap<&'a str, Value>,
    work: u64,
}

impl<'a> Sheet<'a> {
    fn blank(plan: &'a Plan, span_s: Range<u64>) -> Sheet<'a> {
        let blank = |source: &Source| match source.metrics {
            Metrics::Named(_) => Value::Line(Line {
                period_s: source.period_s,
                ..Line::default()
            }),
            Metrics::Searched(_) => Value::Lines(Vec::new()),
        };
        Sheet {
            plan,
            span_s,
            values: plan
                .sources
                .iter()
                .map(|(key, source)| (key.as_str(), blank(source)))
                .collect(),
            work: 0,
        }
    }

    fn spend(&mut self, lines: usize) -> Result<(), String> {
        // For the work limit, a series' label and metric count as a few dozen points.
        let points = (self.span_s.end - self.span_s.start) / self.plan.period_s + 64;
        self.work = self
            .work
            .saturating_add(points.saturating_mul(lines.max(1) as u64));
        if self.work > WORK_MAX {
            Err(
                "it covers too many datapoints, so ask for a longer period or a shorter time"
                    .into(),
            )
        } else {
            Ok(())
        }
    }

    fn enter(&mut self, key: &'a str, source: &Source, metric: &Metric, series: Option<&Series>) {
        let series =
            series.filter(|series| source.unit.as_ref().is_none_or(|unit| *unit == series.unit));
        let periods = series
            .into_iter()
            .flat_map(|series| by_period(series, self.span_s.start, source.period_s));
        let points = periods
            .filter_map(|(at, samples)| Some((at, source.statistic.of(&samples)?)))
            .collect();
        let mut line = Line {
            label: metric.name.clone(),
            metric: Some((metric.clone(), source.statistic)),
            period_s: source.period_s,
            points,
        };
        if let Some(Value::Lines(found)) = self.values.get_mut(key) {
            line.label = Vec::from_iter(metric.of.dimensions.values().cloned().chain([line.label]))
                .join(" ");
            found.push(line);
        } else {
            self.values.insert(key, Value::Line(line));
        }
    }

    fn work_out(mut self) -> Result<Vec<(&'a str, Line)>, Refusal> {
        for (id, expression) in &self.plan.expressions {
            let mut value = self
                .value(id, expression)
                .map_err(|why| in_expression(id, &why))?;
            if let Value::Line(line) = &mut value {
                line.label.clone_from(id);
            }
            self.values.insert(id, value);
        }
        let mut results = Vec::new();
        for query in self
            .plan
            .queries
            .iter()
            .filter(|query| query.return_data != Some(false))
        {
            let lines = match self.values.remove(query.id.as_str()) {
                Some(Value::Line(line)) => vec![line],
                Some(Value::Lines(lines)) => lines,
                _ => return Err(in_expression(&query.id, "its result must be a time series")),
            };
            results.extend(
                lines
                    .into_iter()
                    .map(|line| (query.id.as_str(), labelled(line, query.label.as_deref()))),
            );
        }
        Ok(results)
    }

    fn value(&mut self, id: &str, expression: &Expression) -> Result<Value, String> {
        let value = match expression {
            Expression::Number(number) => Value::Number(*number),
            Expression::Text(text) => Value::Text(text.clone()),
            Expression::Id(other) => self.values[other.as_str()].clone(),
            Expression::List(items) => {
                let mut lines = Vec::new();
                for value in self.all(id, items)? {
                    let value = if matches!(value, Value::Number(_)) {
                        self.call("TIME_SERIES", &[value])?
                    } else {
                        value
                    };
                    lines.extend_from_slice(value.lines());
                }
                Value::Lines(lines)
            }
            Expression::Call(name, arguments) if name == "SEARCH" => {
                self.values[search_key(id, arguments).as_str()].clone()
            }
            Expression::Call(name, arguments) => {
                let arguments = self.all(id, arguments)?;
                self.call(name, &arguments)?
            }
            Expression::Chain(first, rest) => {
                let mut left = self.value(id, first)?;
                for (operator, right) in rest {
                    self.spend(left.lines().len())?;
                    left = math::operate(operator, &left, &self.value(id, right)?)
                        .ok_or_else(|| format!("unsupported operand types for {operator}"))?;
                }
                left
            }
        };
        self.spend(value.lines().len())?;
        Ok(value)
    }

    fn all(&mut self, id: &str, expressions: &[Expression]) -> Result<Vec<Value>, String> {
        expressions
            .iter()
            .map(|expression| self.value(id, expression))
            .collect()
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, String> {
        let part = match (name, arguments) {
            ("METRICS", []) => "",
            ("METRICS", [Value::Text(part)]) => part,
            _ => {
                let result = math::call(name, arguments, &self.span_s, self.plan.period_s);
                return result.ok_or_else(|| {
                    format!("the function {name} is not offered, or not with these arguments")
                });
            }
        };
        let named = self
            .plan
            .queries
            .iter()
            .filter(|query| query.metric_stat.is_some() && query.id.contains(part));
        Ok(Value::Lines(
            named
                .flat_map(|query| self.values[query.id.as_str()].lines())
                .cloned()
                .collect(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn work_out(expression: &str) -> Result<Vec<f64>, Refusal> {
        let stat = |id| json!({"Id": id, "ReturnData": false, "MetricStat": {"Metric": {}, "Period": 10, "Stat": "Sum"}});
        let queries = json!([{"Id": "e", "Expression": expression}, {"Id": "two", "Expression": "2", "ReturnData": false}, stat("a"), stat("b")]);
        let plan = Plan::new(serde_json::from_value(queries).unwrap())?;
        let mut sheet = Sheet::blank(&plan, 0..30);
        for (id, points) in [("a", [(0, 2.0), (20, 6.0)]), ("b", [(0, 4.0), (10, 1.0)])] {
            sheet.values.insert(
                id,
                Value::Line(Line {
                    period_s: 10,
                    points: points.into(),
                    ..Line::default()
                }),
            );
        }
        Ok(sheet
            .work_out()?
            .into_iter()
            .flat_map(|(_, line)| line.points.into_values())
            .collect())
    }

    #[test]
    fn expressions_follow_the_rules_of_the_user_guide() {
        for (expression, expected) in [
            ("a + b * two", &[10.0, 2.0, 6.0][..]),
            ("a / b", &[0.5, 0.0]),
            ("10 - a - -2^2", &[12.0, 8.0]),
            ("SUM(METRICS()) / PERIOD(a)", &[0.6, 0.1, 0.6]),
            ("MAX([a, b, 3])", &[4.0, 3.0, 6.0]),
            (
                "FIRST(SLICE(SORT([b, a, 1], MAX, DESC, 2), -1))",
                &[4.0, 1.0],
            ),
            ("a - AVG(a)", &[-2.0, 2.0]),
            (
                "FILL(a, REPEAT) + FILL(a, LINEAR) + FILL(a, 100)",
                &[6.0, 106.0, 18.0],
            ),
            ("IF(a >= 6 OR b == 1, a)", &[0.0, 6.0]),
            ("[RATE(a), RUNNING_SUM(METRICS('b'))]", &[0.2, 4.0, 5.0]),
        ] {
            assert_eq!(work_out(expression).unwrap(), expected, "{expression}");
        }
        for expression in [
            "e",
            "c",
            "1",
            "a +",
            "NOPE(a)",
            "[a] + [b]",
            "FILL(a, X)",
            &"(".repeat(2_000),
            &"-".repeat(2_000),
        ] {
            assert!(work_out(expression).is_err(), "{expression}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(41), cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn any_expression_is_refused_or_gives_finite_values(text in r"(a|b|0|9e307|[-+*/^,()'é\[\]]|(IF|FILL|SUM|LOG|SEARCH)\(){1,9}") {
            prop_assert!(work_out(&text).unwrap_or_default().iter().all(|value| value.is_finite()));
        }
    }
}
