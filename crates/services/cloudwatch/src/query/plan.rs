//! A plan for a list of metric queries: validates, orders, reads and evaluates them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_metrics::{MetricDataPoints, MetricIdentity, SampleSummary};
use quorate_wire::framework::{ApiHandlerError, require};

use crate::errors::invalid_combination;
use crate::history::MetricHistoryClient;
use crate::query::expression::MathExpression;
use crate::query::label::labelled;
use crate::query::math::{self, MathValue, TimeSeries};
use crate::query::query_parameter_types::MetricDataQuery;
use crate::query::search::SearchExpression;
use crate::query::statistic::Statistic;

/// AWS's limits on the number of queries and of search results.
const QUERIES_MAX: usize = 500;
const FOUND_MAX: usize = 500;
/// The most data points that the metric queries of one CloudWatch call may compute. It is a hundred times AWS's largest response.
const WORK_MAX: u64 = 10_000_000;
/// The most seconds of metric history that one read fetches, summed over all its metrics.
const READ_S_MAX: u64 = 400_000;

pub(crate) struct QueryPlan {
    queries: Vec<MetricDataQuery>,
    /// The stored metrics and searches that the metric queries read, by query id or search key.
    sources: BTreeMap<String, MetricStatisticQuery>,
    /// The metric math expressions with their query ids, in dependency order.
    expressions: Vec<(String, MathExpression)>,
    /// The shortest period among the plan's queries.
    pub(crate) period_s: u64,
}

struct MetricStatisticQuery {
    metrics: MetricNameOrSearch,
    statistic: Statistic,
    period_s: u64,
    unit: Option<String>,
}

enum MetricNameOrSearch {
    Named(MetricIdentity),
    Searched(SearchExpression),
}

/// The samples of each period, with periods counted from `start_s`.
pub(crate) fn by_period(
    series: &MetricDataPoints,
    start_s: u64,
    period_s: u64,
) -> BTreeMap<u64, SampleSummary> {
    let mut periods: BTreeMap<u64, SampleSummary> = BTreeMap::new();
    for (slot, samples) in &series.points {
        periods
            .entry(slot.at_s - (slot.at_s - start_s) % period_s)
            .or_default()
            .add(samples);
    }
    periods
}

fn in_expression(id: &str, why: &str) -> ApiHandlerError {
    ApiHandlerError::Invalid(format!("Error in expression '{id}': {why}."))
}

fn search_key(id: &str, arguments: &[MathExpression]) -> String {
    format!("{id} {arguments:?}")
}

fn search_source(
    query: &MetricDataQuery,
    arguments: &[MathExpression],
) -> Result<MetricStatisticQuery, ApiHandlerError> {
    let (text, statistic, period_s) = match arguments {
        [MathExpression::Text(text), MathExpression::Text(statistic)] => {
            (text, statistic, query.period.unwrap_or(300))
        }
        [
            MathExpression::Text(text),
            MathExpression::Text(statistic),
            MathExpression::Number(period_s),
        ] => (text, statistic, *period_s as u32),
        _ => {
            return Err(in_expression(
                &query.id,
                "SEARCH takes a search, a statistic and a period",
            ));
        }
    };
    let search = SearchExpression::parse(text)
        .ok_or_else(|| in_expression(&query.id, "the search cannot be read"))?;
    Ok(MetricStatisticQuery {
        metrics: MetricNameOrSearch::Searched(search),
        statistic: Statistic::parse(statistic)?,
        period_s: period_s.into(),
        unit: None,
    })
}

impl QueryPlan {
    pub(crate) fn new(queries: Vec<MetricDataQuery>) -> Result<QueryPlan, ApiHandlerError> {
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
                    let metrics = MetricNameOrSearch::Named(stat.metric.metric());
                    let statistic = Statistic::parse(&stat.stat)?;
                    sources.insert(
                        id.clone(),
                        MetricStatisticQuery {
                            metrics,
                            statistic,
                            period_s: stat.period.into(),
                            unit: stat.unit.clone(),
                        },
                    );
                }
                (None, Some(text)) => {
                    let expression =
                        MathExpression::parse(text).map_err(|why| in_expression(id, &why))?;
                    for part in expression.parts() {
                        if let MathExpression::Call(name, arguments) = part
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
                    return Err(ApiHandlerError::Invalid(format!(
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
        Ok(QueryPlan {
            queries,
            sources,
            expressions,
            period_s,
        })
    }

    /// The time series of the queries that return data, each with its query's id.
    pub(crate) async fn run(
        &self,
        history: &MetricHistoryClient,
        span_s: Range<u64>,
    ) -> Result<Vec<(&str, TimeSeries)>, ApiHandlerError> {
        let mut known = Vec::new();
        if self
            .sources
            .values()
            .any(|source| matches!(source.metrics, MetricNameOrSearch::Searched(_)))
        {
            known.extend(history.newest("", span_s.start).await?.0.into_keys());
        }
        let mut sheet = QueryEvaluation::blank(self, span_s.clone());
        let mut wanted = Vec::new();
        for (key, source) in &self.sources {
            let found: Vec<&MetricIdentity> = match &source.metrics {
                MetricNameOrSearch::Named(metric) => vec![metric],
                MetricNameOrSearch::Searched(search) => known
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
    pub(crate) fn dry_run(&self) -> Result<usize, ApiHandlerError> {
        Ok(QueryEvaluation::blank(self, 0..0).work_out()?.len())
    }
}

fn in_order(
    mut waiting: Vec<(String, MathExpression)>,
    mut known: BTreeSet<String>,
) -> Result<Vec<(String, MathExpression)>, ApiHandlerError> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_known =
            |part: &MathExpression| !matches!(part, MathExpression::Id(id) if !known.contains(id));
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
struct QueryEvaluation<'a> {
    plan: &'a QueryPlan,
    span_s: Range<u64>,
    values: BTreeMap<&'a str, MathValue>,
    work: u64,
}

impl<'a> QueryEvaluation<'a> {
    fn blank(plan: &'a QueryPlan, span_s: Range<u64>) -> QueryEvaluation<'a> {
        let blank = |source: &MetricStatisticQuery| match source.metrics {
            MetricNameOrSearch::Named(_) => MathValue::Line(TimeSeries {
                period_s: source.period_s,
                ..TimeSeries::default()
            }),
            MetricNameOrSearch::Searched(_) => MathValue::Lines(Vec::new()),
        };
        QueryEvaluation {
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

    fn enter(
        &mut self,
        key: &'a str,
        source: &MetricStatisticQuery,
        metric: &MetricIdentity,
        series: Option<&MetricDataPoints>,
    ) {
        let series =
            series.filter(|series| source.unit.as_ref().is_none_or(|unit| *unit == series.unit));
        let periods = series
            .into_iter()
            .flat_map(|series| by_period(series, self.span_s.start, source.period_s));
        let points = periods
            .filter_map(|(at, samples)| Some((at, source.statistic.of(&samples)?)))
            .collect();
        let mut line = TimeSeries {
            label: metric.name.clone(),
            metric: Some((metric.clone(), source.statistic)),
            period_s: source.period_s,
            points,
        };
        if let Some(MathValue::Lines(found)) = self.values.get_mut(key) {
            line.label = Vec::from_iter(metric.of.dimensions.values().cloned().chain([line.label]))
                .join(" ");
            found.push(line);
        } else {
            self.values.insert(key, MathValue::Line(line));
        }
    }

    fn work_out(mut self) -> Result<Vec<(&'a str, TimeSeries)>, ApiHandlerError> {
        for (id, expression) in &self.plan.expressions {
            let mut value = self
                .value(id, expression)
                .map_err(|why| in_expression(id, &why))?;
            if let MathValue::Line(line) = &mut value {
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
                Some(MathValue::Line(line)) => vec![line],
                Some(MathValue::Lines(lines)) => lines,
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

    fn value(&mut self, id: &str, expression: &MathExpression) -> Result<MathValue, String> {
        let value = match expression {
            MathExpression::Number(number) => MathValue::Number(*number),
            MathExpression::Text(text) => MathValue::Text(text.clone()),
            MathExpression::Id(other) => self.values[other.as_str()].clone(),
            MathExpression::List(items) => {
                let mut lines = Vec::new();
                for value in self.all(id, items)? {
                    let value = if matches!(value, MathValue::Number(_)) {
                        self.call("TIME_SERIES", &[value])?
                    } else {
                        value
                    };
                    lines.extend_from_slice(value.lines());
                }
                MathValue::Lines(lines)
            }
            MathExpression::Call(name, arguments) if name == "SEARCH" => {
                self.values[search_key(id, arguments).as_str()].clone()
            }
            MathExpression::Call(name, arguments) => {
                let arguments = self.all(id, arguments)?;
                self.call(name, &arguments)?
            }
            MathExpression::Chain(first, rest) => {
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

    fn all(&mut self, id: &str, expressions: &[MathExpression]) -> Result<Vec<MathValue>, String> {
        expressions
            .iter()
            .map(|expression| self.value(id, expression))
            .collect()
    }

    fn call(&self, name: &str, arguments: &[MathValue]) -> Result<MathValue, String> {
        let part = match (name, arguments) {
            ("METRICS", []) => "",
            ("METRICS", [MathValue::Text(part)]) => part,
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
        Ok(MathValue::Lines(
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

    fn work_out(expression: &str) -> Result<Vec<f64>, ApiHandlerError> {
        let stat = |id| json!({"Id": id, "ReturnData": false, "MetricStat": {"Metric": {}, "Period": 10, "Stat": "Sum"}});
        let queries = json!([{"Id": "e", "Expression": expression}, {"Id": "two", "Expression": "2", "ReturnData": false}, stat("a"), stat("b")]);
        let plan = QueryPlan::new(serde_json::from_value(queries).unwrap())?;
        let mut sheet = QueryEvaluation::blank(&plan, 0..30);
        for (id, points) in [("a", [(0, 2.0), (20, 6.0)]), ("b", [(0, 4.0), (10, 1.0)])] {
            sheet.values.insert(
                id,
                MathValue::Line(TimeSeries {
                    period_s: 10,
                    points: points.into(),
                    ..TimeSeries::default()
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
