//! Evaluates the alarms on metrics that Quorate measures. Each gateway keeps its own samples, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

use quorate_base::UnixMillis;

use crate::alarms::record::{Alarm, AlarmState};
use crate::region::FisRegion;
use crate::world::{Metric, Trouble};

const SAMPLE_EVERY: Duration = Duration::from_secs(2);
/// AWS's bounds: the shortest period, and the longest time that an alarm looks back.
const PERIOD_S_MIN: u64 = 10;
const LOOK_BACK_S_MAX: u64 = 7 * 86_400;

#[derive(Debug, Clone, Copy, Deserialize)]
enum Statistic {
    Average,
    Minimum,
    Maximum,
}

#[derive(Debug, Clone, Copy, Deserialize)]
enum Comparison {
    #[serde(rename = "GreaterThanOrEqualToThreshold")]
    AtLeast,
    #[serde(rename = "GreaterThanThreshold")]
    Above,
    #[serde(rename = "LessThanThreshold")]
    Below,
    #[serde(rename = "LessThanOrEqualToThreshold")]
    AtMost,
}

/// What an alarm compares.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Rule {
    statistic: Statistic,
    comparison_operator: Comparison,
    threshold: f64,
    period: u64,
    evaluation_periods: usize,
    datapoints_to_alarm: Option<usize>,
    treat_missing_data: Option<String>,
}

impl Rule {
    /// None for an alarm that Quorate cannot evaluate.
    pub(super) fn of(settings: &Value) -> Option<(Metric, Rule)> {
        let rule = Rule::deserialize(settings).ok()?;
        let look_back_s = rule.period.checked_mul(rule.evaluation_periods as u64)?;
        let fits = rule.period >= PERIOD_S_MIN && look_back_s <= LOOK_BACK_S_MAX;
        Some((metric_of(settings).filter(|_| fits)?, rule))
    }

    /// One period's datapoint; none without samples.
    fn datapoint(&self, samples: &[f64]) -> Option<f64> {
        let all = samples.iter().copied();
        match self.statistic {
            Statistic::Average => all.reduce(|a, b| a + b).map(|s| s / samples.len() as f64),
            Statistic::Minimum => all.reduce(f64::min),
            Statistic::Maximum => all.reduce(f64::max),
        }
    }

    fn breaches(&self, value: f64) -> bool {
        match self.comparison_operator {
            Comparison::AtLeast => value >= self.threshold,
            Comparison::Above => value > self.threshold,
            Comparison::Below => value < self.threshold,
            Comparison::AtMost => value <= self.threshold,
        }
    }

    /// The state that the last datapoints call for; none when it stays.
    fn decide(&self, points: &VecDeque<Option<f64>>) -> Option<(AlarmState, String)> {
        let missing = self.treat_missing_data.as_deref().unwrap_or("missing");
        let breaching = points
            .iter()
            .filter(|point| point.map_or(missing == "breaching", |value| self.breaches(value)))
            .count();
        let has_data = points.iter().any(Option::is_some);
        let needed = self.datapoints_to_alarm.unwrap_or(self.evaluation_periods);
        let state = match missing {
            _ if breaching >= needed => AlarmState::Alarm,
            // A gateway that has just started knows too little to end an alarm.
            _ if breaching + self.evaluation_periods - points.len() >= needed => return None,
            "ignore" if !has_data => return None,
            "missing" if !has_data => AlarmState::InsufficientData,
            _ => AlarmState::Ok,
        };
        let (count, threshold) = (points.len(), self.threshold);
        let reason = if has_data {
            format!(
                "{breaching} of the last {count} datapoints breached the threshold {threshold}."
            )
        } else {
            format!("The last {count} periods had no data.")
        };
        Some((state, reason))
    }
}

fn metric_of(settings: &Value) -> Option<Metric> {
    let dimension = |name: &str| {
        let mut all = settings["Dimensions"].as_array()?.iter();
        let value = all.find(|dimension| dimension["Name"] == name)?["Value"].as_str();
        value.map(str::to_owned)
    };
    let instance = || Some(dimension("DBInstanceIdentifier")?.to_ascii_lowercase());
    let to = || dimension("ReceivingRegion")?.parse().ok();
    let table = || dimension("TableName");
    let name = settings["MetricName"].as_str()?;
    Some(match (settings["Namespace"].as_str()?, name) {
        ("AWS/RDS", "ReplicaLag") => Metric::ReplicaLag(instance()?),
        ("AWS/RDS", "AuroraReplicaLag") => Metric::AuroraReplicaLag(instance()?),
        ("AWS/RDS", "FreeStorageSpace") => Metric::FreeStorageSpace(instance()?),
        ("AWS/DynamoDB", "ReplicationLatency") => Metric::ReplicationLatency(table()?, to()?),
        ("AWS/DynamoDB", "PendingReplicationCount") => {
            Metric::PendingReplicationCount(table()?, to()?)
        }
        _ => return None,
    })
}

/// What was measured for one alarm since it was last configured.
struct Series {
    period_began: Instant,
    samples: Vec<f64>,
    points: VecDeque<Option<f64>>,
}

impl Series {
    /// Takes a sample in, and decides when a period is over.
    fn take(&mut self, rule: &Rule, sample: Option<f64>) -> Option<(AlarmState, String)> {
        self.samples.extend(sample);
        if self.period_began.elapsed() < Duration::from_secs(rule.period) {
            return None;
        }
        self.period_began = Instant::now();
        self.points.push_back(rule.datapoint(&self.samples));
        self.samples.clear();
        if self.points.len() > rule.evaluation_periods {
            self.points.pop_front();
        }
        rule.decide(&self.points)
    }
}

type AllSeries = BTreeMap<(String, UnixMillis), Series>;

/// Evaluates until the future is dropped.
pub(super) async fn evaluate(region: Arc<FisRegion>) {
    let mut all = AllSeries::new();
    loop {
        tokio::time::sleep(SAMPLE_EVERY).await;
        if let Err(error) = sample(&region, &mut all).await {
            tracing::warn!(%error, "alarms cannot be evaluated, and keep their states");
        }
    }
}

async fn sample(region: &FisRegion, all: &mut AllSeries) -> Result<(), Trouble> {
    let (mut metrics, mut alarms) = (Vec::new(), Vec::new());
    for stored in region.catalog.view().list::<Alarm>()? {
        if let Some((metric, rule)) = Rule::of(&stored.record.settings) {
            metrics.push(metric);
            let key = (stored.id, stored.record.configured_at);
            alarms.push((key, stored.record.state, rule));
        }
    }
    all.retain(|key, _| alarms.iter().any(|alarm| alarm.0 == *key));
    if alarms.is_empty() {
        return Ok(());
    }
    let samples = region.world.measure(&metrics).await?;
    for ((key, before, rule), sample) in alarms.into_iter().zip(samples) {
        let series = all.entry(key.clone()).or_insert_with(|| Series {
            period_began: Instant::now(),
            samples: Vec::new(),
            points: VecDeque::new(),
        });
        if let Some((state, reason)) = series.take(&rule, sample).filter(|(s, _)| *s != before) {
            let set = |alarm: &mut Alarm| {
                alarm.set_state(state, &reason);
                true
            };
            region.catalog.update(&key.0, set).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn two_of_three_datapoints_decide_as_missing_data_is_treated() {
        use AlarmState::{Alarm, InsufficientData, Ok};
        let (low, high) = (Some(5.0), Some(5.1));
        for (missing, points, state) in [
            ("missing", vec![high, low, high], Some(Alarm)),
            ("missing", vec![low, None, high], Some(Ok)),
            ("missing", vec![high], None),
            ("missing", vec![None; 3], Some(InsufficientData)),
            ("ignore", vec![None; 3], None),
            ("breaching", vec![None, low, high], Some(Alarm)),
            ("notBreaching", vec![None; 3], Some(Ok)),
        ] {
            let rule = Rule::deserialize(json!({
                "Statistic": "Average", "ComparisonOperator": "GreaterThanThreshold", "Threshold": 5,
                "Period": 10, "EvaluationPeriods": 3, "DatapointsToAlarm": 2, "TreatMissingData": missing,
            }));
            let decided = rule.unwrap().decide(&points.clone().into());
            assert_eq!(decided.map(|d| d.0), state, "{missing} {points:?}");
        }
    }
}
