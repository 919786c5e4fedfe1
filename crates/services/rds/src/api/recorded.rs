//! Options that are recorded without effect: checked as AWS checks them, and shown again.

use quorate_base::Arn;
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::error::RdsError;
use crate::model::{PerformanceInsights, Recorded};

/// What AWS's certificate authorities are called: files name them, and get the region's own.
const CERTIFICATES: [&str; 4] = [
    "rds-ca-2019",
    "rds-ca-ecc384-g1",
    "rds-ca-rsa2048-g1",
    "rds-ca-rsa4096-g1",
];
const MONITORING_INTERVALS: [u32; 7] = [0, 1, 5, 10, 15, 30, 60];
const INSIGHTS_MODES: [&str; 2] = ["standard", "advanced"];
const RETENTION_DAYS_DEFAULT: u32 = 7;
const RETENTION_DAYS_LONG: u32 = 731;
/// Periods in between are whole months of so many days.
const MONTH_DAYS: u32 = 31;

/// The logs that an engine can export.
fn logs_of(engine: &str) -> &'static [&'static str] {
    match engine {
        "aurora-mysql" => &[
            "audit",
            "error",
            "general",
            "iam-db-auth-error",
            "instance",
            "slowquery",
        ],
        "aurora-postgresql" => &["iam-db-auth-error", "instance", "postgresql"],
        "mariadb" | "mysql" => &[
            "audit",
            "error",
            "general",
            "iam-db-auth-error",
            "slowquery",
        ],
        _ => &["iam-db-auth-error", "postgresql", "upgrade"],
    }
}

/// What a request makes of the options that were recorded before: nothing for a new resource.
pub(crate) fn asked(
    context: &Context<'_>,
    engine: &str,
    before: &Recorded,
) -> Result<Recorded, RdsError> {
    let params = &context.params;
    let mut recorded = before.clone();
    if let Some(name) = params.text("CACertificateIdentifier") {
        let own = name == context.region.ca_identifier;
        if !own && !CERTIFICATES.contains(&name) {
            return Err(RdsError::CertificateNotFound(name.to_owned()));
        }
        recorded.certificate = (!own).then(|| name.to_owned());
    }
    if let Some(mode) = params.text("DatabaseInsightsMode") {
        if !INSIGHTS_MODES.contains(&mode) {
            return Err(RdsError::InvalidValue(format!(
                "Invalid database insights mode: {mode}. Must be one of: {}",
                INSIGHTS_MODES.join(", ")
            )));
        }
        recorded.insights_mode = (mode != INSIGHTS_MODES[0]).then(|| mode.to_owned());
    }
    if let Some(key) = params.text("KmsKeyId") {
        recorded.key = Some(key_arn(context, key));
    }
    change_logs(context, engine, &mut recorded)?;
    change_monitoring(context, &mut recorded)?;
    change_insights(context, &mut recorded)?;
    Ok(recorded)
}

fn change_logs(
    context: &Context<'_>,
    engine: &str,
    recorded: &mut Recorded,
) -> Result<(), RdsError> {
    let list = |name: &str| context.params.texts(name, "member").unwrap_or_default();
    let mut more = list("EnableCloudwatchLogsExports");
    more.extend(list("CloudwatchLogsExportConfiguration.EnableLogTypes"));
    let less = list("CloudwatchLogsExportConfiguration.DisableLogTypes");
    let known = logs_of(engine);
    if let Some(log) = more.iter().chain(&less).find(|log| !known.contains(log)) {
        return Err(RdsError::InvalidCombination(format!(
            "You cannot use the log types '{log}' with engine {engine}. Supported log types: {}",
            known.join(", ")
        )));
    }
    recorded
        .log_exports
        .extend(more.iter().map(|log| (*log).to_owned()));
    recorded
        .log_exports
        .retain(|log| !less.contains(&log.as_str()));
    recorded.log_exports.sort();
    recorded.log_exports.dedup();
    Ok(())
}

fn change_monitoring(context: &Context<'_>, recorded: &mut Recorded) -> Result<(), RdsError> {
    let params = &context.params;
    if let Some(asked) = params.integer("MonitoringInterval")? {
        let interval = u32::try_from(asked).ok();
        let known = interval.filter(|interval| MONITORING_INTERVALS.contains(interval));
        recorded.monitoring_interval_s = known.ok_or_else(|| {
            RdsError::InvalidValue(format!(
                "Invalid monitoring interval: {asked}. Valid values are 0, 1, 5, 10, 15, 30, 60."
            ))
        })?;
    }
    if let Some(role) = params.text("MonitoringRoleArn") {
        recorded.monitoring_role = Some(role.to_owned());
    }
    if recorded.monitoring_interval_s == 0 {
        recorded.monitoring_role = None;
    } else if recorded.monitoring_role.is_none() {
        return Err(RdsError::InvalidCombination(String::from(
            "A MonitoringRoleARN value is required if you specify a MonitoringInterval value other than 0.",
        )));
    }
    Ok(())
}

fn change_insights(context: &Context<'_>, recorded: &mut Recorded) -> Result<(), RdsError> {
    let params = &context.params;
    match params.boolean("EnablePerformanceInsights")? {
        Some(false) => recorded.performance_insights = None,
        Some(true) if recorded.performance_insights.is_none() => {
            recorded.performance_insights = Some(PerformanceInsights {
                key: None,
                retention_days: RETENTION_DAYS_DEFAULT,
            });
        }
        _ => {}
    }
    let key = params.text("PerformanceInsightsKMSKeyId");
    let days = params.integer("PerformanceInsightsRetentionPeriod")?;
    let Some(insights) = &mut recorded.performance_insights else {
        // Clients send the period with insights that are off, too.
        return Ok(());
    };
    if let Some(key) = key {
        insights.key = Some(key_arn(context, key));
    }
    if let Some(days) = days {
        let valid = u32::try_from(days).ok().filter(|days| {
            [RETENTION_DAYS_DEFAULT, RETENTION_DAYS_LONG].contains(days)
                || (*days > 0 && *days < RETENTION_DAYS_LONG && days % MONTH_DAYS == 0)
        });
        insights.retention_days = valid.ok_or_else(|| {
            RdsError::InvalidValue(format!(
                "Invalid Performance Insights retention period: {days}. Valid values are: [7, 731, {MONTH_DAYS} times \
                 the number of months]"
            ))
        })?;
    }
    Ok(())
}

/// A key's ARN. No key is looked up.
fn key_arn(context: &Context<'_>, key: &str) -> String {
    if key.starts_with("arn:") {
        return key.to_owned();
    }
    let kind = if key.starts_with("alias/") {
        ""
    } else {
        "key/"
    };
    let arn = Arn {
        service: String::from("kms"),
        region: context.region.name.clone(),
        account: context.account.clone(),
        resource: format!("{kind}{key}"),
    };
    arn.to_string()
}

/// Adds the options to an instance or a cluster as the API shows it.
pub(crate) fn show(element: Element, recorded: &Recorded) -> Element {
    let insights = recorded.performance_insights.as_ref();
    let mode = recorded.insights_mode.as_deref();
    element
        .field_if("KmsKeyId", recorded.key.as_ref())
        .field("MonitoringInterval", recorded.monitoring_interval_s)
        .field_if("MonitoringRoleArn", recorded.monitoring_role.as_ref())
        .field("DatabaseInsightsMode", mode.unwrap_or(INSIGHTS_MODES[0]))
        .field("PerformanceInsightsEnabled", insights.is_some())
        .field_if(
            "PerformanceInsightsKMSKeyId",
            insights.and_then(|insights| insights.key.as_ref()),
        )
        .field_if(
            "PerformanceInsightsRetentionPeriod",
            insights.map(|insights| insights.retention_days),
        )
        .with(Element::list(
            "EnabledCloudwatchLogsExports",
            &recorded.log_exports,
            |log| Element::text("member", log),
        ))
}
/// The security groups that were asked for.
pub(crate) fn security_groups(groups: &[String]) -> Element {
    Element::list("VpcSecurityGroups", groups, |id| {
        Element::new("VpcSecurityGroupMembership")
            .field("VpcSecurityGroupId", id)
            .field("Status", "active")
    })
}
