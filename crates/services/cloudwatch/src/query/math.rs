//! The operators and functions of metric math. Pure.
//!
//! As at AWS, a missing point counts as 0 if the other operand has one, and a division by zero drops the point.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_metrics::MetricIdentity;

use crate::query::statistic::Statistic;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct TimeSeries {
    pub(crate) label: String,
    /// The metric and statistic from which this time series was read, for building its label.
    pub(super) metric: Option<(MetricIdentity, Statistic)>,
    pub(super) period_s: u64,
    pub(crate) points: BTreeMap<u64, f64>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum MathValue {
    Number(f64),
    Text(String),
    Line(TimeSeries),
    Lines(Vec<TimeSeries>),
}

impl TimeSeries {
    fn with(&self, points: impl Iterator<Item = (u64, f64)>) -> TimeSeries {
        let points = points.filter(|(_, value)| value.is_finite()).collect();
        TimeSeries {
            label: self.label.clone(),
            metric: self.metric.clone(),
            period_s: self.period_s,
            points,
        }
    }

    fn map(&self, mut change: impl FnMut(u64, f64) -> f64) -> TimeSeries {
        self.with(
            self.points
                .iter()
                .map(|(at, value)| (*at, change(*at, *value))),
        )
    }

    /// Maps each point through `change`, which gets the differences in value and in time from the previous point.
    fn steps(&self, change: fn(f64, f64) -> f64) -> TimeSeries {
        let pairs = self.points.iter().zip(self.points.iter().skip(1));
        self.with(pairs.map(|((since, before), (at, value))| {
            (*at, change(value - before, (at - since) as f64))
        }))
    }

    fn fill(&self, span_s: &Range<u64>, filler: &MathValue) -> TimeSeries {
        let gap = |at: u64| {
            let MathValue::Text(way) = filler else {
                return filler.at(at);
            };
            let (since, before) = self.points.range(..at).next_back()?;
            if way == "REPEAT" {
                return Some(*before);
            }
            let (until, after) = self.points.range(at..).next()?;
            Some(before + (after - before) * (at - since) as f64 / (until - since) as f64)
        };
        let times = span_s.clone().step_by(self.period_s as usize);
        self.with(
            times.filter_map(|at| Some((at, self.points.get(&at).copied().or_else(|| gap(at))?))),
        )
    }
}

impl MathValue {
    pub(super) fn lines(&self) -> &[TimeSeries] {
        match self {
            MathValue::Line(line) => std::slice::from_ref(line),
            MathValue::Lines(lines) => lines,
            _ => &[],
        }
    }

    fn at(&self, at: u64) -> Option<f64> {
        match self {
            MathValue::Number(number) => Some(*number),
            MathValue::Line(line) => line.points.get(&at).copied(),
            _ => None,
        }
    }

    fn each(&self, change: impl Fn(&TimeSeries) -> TimeSeries) -> Option<MathValue> {
        match self {
            MathValue::Line(line) => Some(MathValue::Line(change(line))),
            MathValue::Lines(lines) => Some(MathValue::Lines(lines.iter().map(change).collect())),
            _ => None,
        }
    }

    fn map(&self, change: fn(f64) -> f64) -> Option<MathValue> {
        match self {
            MathValue::Number(number) => Some(MathValue::Number(change(*number))),
            _ => self.each(|line| line.map(|_, value| change(value))),
        }
    }

    /// Reduces one time series to a scalar, or several to one series.
    fn reduce(&self, period_s: u64, reduce: fn(&[f64]) -> f64) -> Option<MathValue> {
        match self {
            MathValue::Line(line) => Some(MathValue::Number(reduce(&Vec::from_iter(
                line.points.values().copied(),
            )))),
            MathValue::Lines(lines) => {
                let mut columns: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
                lines
                    .iter()
                    .flat_map(|line| &line.points)
                    .for_each(|(at, value)| columns.entry(*at).or_default().push(*value));
                let blank = TimeSeries {
                    period_s: lines.first().map_or(period_s, |line| line.period_s),
                    ..TimeSeries::default()
                };
                Some(MathValue::Line(blank.with(
                    columns.iter().map(|(at, values)| (*at, reduce(values))),
                )))
            }
            _ => None,
        }
    }
}

fn calculate(operator: &str, a: f64, b: f64) -> f64 {
    match operator {
        "+" => a + b,
        "-" => a - b,
        "*" => a * b,
        "/" => a / b,
        "^" => a.powf(b),
        "==" => f64::from(a == b),
        "!=" => f64::from(a != b),
        "<=" => f64::from(a <= b),
        ">=" => f64::from(a >= b),
        "<" => f64::from(a < b),
        ">" => f64::from(a > b),
        "&&" | "AND" => f64::from(a != 0.0 && b != 0.0),
        _ => f64::from(a != 0.0 || b != 0.0),
    }
}

/// Applies a binary operator. None if the operand types are incompatible.
pub(super) fn operate(operator: &str, left: &MathValue, right: &MathValue) -> Option<MathValue> {
    let (many, one, is_swapped) = match (left, right) {
        (MathValue::Number(a), MathValue::Number(b)) => {
            return Some(MathValue::Number(calculate(operator, *a, *b)));
        }
        (MathValue::Line(_) | MathValue::Lines(_), MathValue::Number(_) | MathValue::Line(_)) => {
            (left, right, false)
        }
        (MathValue::Number(_) | MathValue::Line(_), _) => (right, left, true),
        _ => return None,
    };
    many.each(|line| {
        let times: BTreeSet<u64> = one
            .lines()
            .iter()
            .chain([line])
            .flat_map(|line| line.points.keys().copied())
            .collect();
        line.with(times.into_iter().map(|at| {
            let a = line.points.get(&at).copied().unwrap_or(0.0);
            let b = one.at(at).unwrap_or(0.0);
            (
                at,
                if is_swapped {
                    calculate(operator, b, a)
                } else {
                    calculate(operator, a, b)
                },
            )
        }))
    })
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

fn deviation(values: &[f64]) -> f64 {
    let middle = mean(values);
    mean(&Vec::from_iter(
        values.iter().map(|value| (value - middle).powi(2)),
    ))
    .sqrt()
}

/// Evaluates a function that reduces a time series to a scalar.
pub(super) fn figure(function: &str, line: &TimeSeries) -> Option<f64> {
    match call(
        function,
        &[MathValue::Line(line.clone())],
        &(0..0),
        line.period_s,
    )? {
        MathValue::Number(number) if number.is_finite() => Some(number),
        _ => None,
    }
}

/// Evaluates a function that selects among time series.
fn pick(
    name: &str,
    mut lines: Vec<TimeSeries>,
    arguments: &[MathValue],
    period_s: u64,
) -> Option<MathValue> {
    let count = lines.len();
    let place = |value: &MathValue| {
        value.at(0).map(|at| {
            if at < 0.0 {
                count.saturating_sub(-at as usize)
            } else {
                at as usize
            }
        })
    };
    let (start, end) = match (name, arguments) {
        ("SORT", [MathValue::Text(by), MathValue::Text(order), end @ ..])
            if ["AVG", "MIN", "MAX", "SUM"].contains(&by.as_str()) =>
        {
            let sign = if order == "DESC" { -1.0 } else { 1.0 };
            let mut ranked = Vec::from_iter(
                lines
                    .into_iter()
                    .map(|line| (figure(by, &line).map_or(f64::MAX, |it| it * sign), line)),
            );
            ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
            lines = ranked.into_iter().map(|(_, line)| line).collect();
            (0, end.first())
        }
        ("SLICE", [start, end @ ..]) => (place(start)?, end.first()),
        ("FIRST" | "LAST", []) => {
            let line = if name == "LAST" {
                lines.pop()
            } else {
                lines.into_iter().next()
            };
            return Some(MathValue::Line(line.unwrap_or(TimeSeries {
                period_s,
                ..TimeSeries::default()
            })));
        }
        _ => return None,
    };
    Some(MathValue::Lines(
        lines
            .into_iter()
            .take(end.map_or(Some(count), place)?)
            .skip(start)
            .collect(),
    ))
}

/// Evaluates a metric math function. None if there is no such function for such arguments.
pub(super) fn call(
    name: &str,
    arguments: &[MathValue],
    span_s: &Range<u64>,
    period_s: u64,
) -> Option<MathValue> {
    match (name, arguments) {
        ("ABS", [value]) => value.map(f64::abs),
        ("CEIL", [value]) => value.map(f64::ceil),
        ("FLOOR", [value]) => value.map(f64::floor),
        ("LOG", [value]) => value.map(f64::ln),
        ("LOG10", [value]) => value.map(f64::log10),
        ("SUM", [value]) => value.reduce(period_s, |all| all.iter().sum()),
        ("AVG", [value]) => value.reduce(period_s, mean),
        ("STDDEV", [value]) => value.reduce(period_s, deviation),
        ("MIN", [value]) => {
            value.reduce(period_s, |all| all.iter().copied().fold(f64::NAN, f64::min))
        }
        ("MAX", [value]) => {
            value.reduce(period_s, |all| all.iter().copied().fold(f64::NAN, f64::max))
        }
        ("DATAPOINT_COUNT", [value]) => value.reduce(period_s, |all| all.len() as f64),
        ("DIFF", [value]) => value.each(|line| line.steps(|rise, _| rise)),
        ("DIFF_TIME", [value]) => value.each(|line| line.steps(|_, seconds| seconds)),
        ("RATE", [value]) => value.each(|line| line.steps(|rise, seconds| rise / seconds)),
        ("RUNNING_SUM", [value]) => value.each(|line| {
            let mut sum = 0.0;
            line.map(|_, value| {
                sum += value;
                sum
            })
        }),
        ("PERIOD", [MathValue::Line(line)]) => Some(MathValue::Number(line.period_s as f64)),
        ("METRIC_COUNT", [MathValue::Lines(lines)]) => Some(MathValue::Number(lines.len() as f64)),
        ("REMOVE_EMPTY", [MathValue::Lines(lines)]) => Some(MathValue::Lines(
            lines
                .iter()
                .filter(|line| !line.points.is_empty())
                .cloned()
                .collect(),
        )),
        ("SORT" | "SLICE" | "FIRST" | "LAST", [MathValue::Lines(lines), rest @ ..]) => {
            pick(name, lines.clone(), rest, period_s)
        }
        ("TIME_SERIES", [number @ MathValue::Number(_)]) => Some(MathValue::Line(
            TimeSeries {
                period_s,
                ..TimeSeries::default()
            }
            .fill(span_s, number),
        )),
        ("FILL", [_, MathValue::Text(way)]) if way != "REPEAT" && way != "LINEAR" => None,
        ("FILL", [value, filler]) => value.each(|line| line.fill(span_s, filler)),
        ("IF", [MathValue::Number(condition), then, otherwise]) => {
            Some(if *condition == 0.0 { otherwise } else { then }.clone())
        }
        ("IF", [MathValue::Line(condition), then, otherwise @ ..]) if otherwise.len() <= 1 => {
            let choose = |at, holds| match holds == 0.0 {
                true => otherwise
                    .first()
                    .and_then(|otherwise| otherwise.at(at))
                    .unwrap_or(f64::NAN),
                false => then.at(at).unwrap_or(0.0),
            };
            Some(MathValue::Line(condition.map(choose)))
        }
        _ => None,
    }
}
