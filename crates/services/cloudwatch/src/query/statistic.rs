//! CloudWatch's statistics, which aggregate the samples of one period.

use quorate_metrics::SampleSummary;
use quorate_wire::framework::ApiHandlerError;

use crate::errors::invalid_value;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Statistic {
    SampleCount,
    Sum,
    Average,
    Minimum,
    Maximum,
    Percentile(f64),
}

impl Statistic {
    pub(crate) fn parse(name: &str) -> Result<Statistic, ApiHandlerError> {
        let percent = name
            .strip_prefix(['p', 'P'])
            .and_then(|number| number.parse().ok());
        Ok(match (name, percent) {
            ("SampleCount", _) => Statistic::SampleCount,
            ("Sum", _) => Statistic::Sum,
            ("Average", _) => Statistic::Average,
            ("Minimum", _) => Statistic::Minimum,
            ("Maximum", _) => Statistic::Maximum,
            (_, Some(percent @ 0.0..=100.0)) => Statistic::Percentile(percent),
            _ => {
                return Err(invalid_value(format!(
                    "The statistic {name:.40} is not supported. Use SampleCount, Sum, Average, Minimum, Maximum, or p0 to p100."
                )));
            }
        })
    }

    pub(super) fn name(self) -> String {
        match self {
            Statistic::Percentile(percent) => format!("p{percent}"),
            named => format!("{named:?}"),
        }
    }

    pub(crate) fn of(self, samples: &SampleSummary) -> Option<f64> {
        match self {
            Statistic::SampleCount => Some(samples.count),
            Statistic::Sum => Some(samples.sum),
            Statistic::Average => Some(samples.sum / samples.count),
            Statistic::Minimum => Some(samples.min),
            Statistic::Maximum => Some(samples.max),
            Statistic::Percentile(percent) => samples.percentile(percent),
        }
    }
}
