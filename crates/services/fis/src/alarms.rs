//! The CloudWatch alarms that serve as stop conditions of FIS experiments.

pub(crate) use quorate_cloudwatch::{AlarmState, alarm_name};

use crate::fault_injector::FaultError;
use crate::region::FisRegionDependencies;

/// The state of one of the region's alarms, as this gateway last heard it.
pub(crate) fn alarm_state(
    region: &FisRegionDependencies,
    arn: &str,
) -> Result<AlarmState, FaultError> {
    let is_here = arn.split(':').nth(3) == Some(region.name.as_str());
    let name = alarm_name(arn).filter(|_| is_here).unwrap_or_default();
    quorate_cloudwatch::alarm_state(region.catalog.view(), name)?.ok_or_else(|| {
        FaultError(format!("The alarm {arn} does not exist in {}. Create it with `aws cloudwatch put-metric-alarm`.", region.name))
    })
}
