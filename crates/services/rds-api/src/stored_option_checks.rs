//! The stored-only request parameters that no declarative parameter table can check, as they depend on each other or on the
//! engine.

use quorate_base::Arn;
use quorate_rds::model::{PerformanceInsightsSettings, StoredOptions};
use quorate_wire::tags::{check_tag_count, put_tags, read_tags};
use quorate_wire::xml::XmlElement;

use crate::{RdsError, RequestContext, Result, invalid, refused};

/// The names of AWS's certificate authorities. They are accepted, and all stand for the region's own.
const CERTIFICATES: [&str; 4] = [
    "rds-ca-2019",
    "rds-ca-ecc384-g1",
    "rds-ca-rsa2048-g1",
    "rds-ca-rsa4096-g1",
];
const RETENTION_DAYS_DEFAULT: u32 = 7;
const RETENTION_DAYS_LONG: u32 = 731;
/// The days in a month, for Performance Insights retention periods that must be whole months.
const MONTH_DAYS: u32 = 31;

/// The logs that an engine can export.
pub(crate) fn logs_of(engine: &str) -> &'static [&'static str] {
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

/// Applies the stored-only request parameters. The parameter table has already set the plain ones.
pub(crate) fn change(
    context: &RequestContext<'_>,
    engine: &str,
    recorded: &mut StoredOptions,
) -> Result<()> {
    let params = &context.params;
    let is_new = ["Create", "Restore"]
        .iter()
        .any(|verb| context.request.action.starts_with(verb));
    if is_new {
        // Replicas and restores inherit their source's settings, but not its IAM roles or activity stream.
        (recorded.roles, recorded.activity_stream) = (Vec::new(), None);
    }
    if let Some(name) = params.text("CACertificateIdentifier") {
        let own = name == context.region.ca_identifier;
        if !own && !CERTIFICATES.contains(&name) {
            return Err(RdsError::CertificateNotFound(name.to_owned()));
        }
        recorded.certificate = (!own).then(|| name.to_owned());
    }
    // Only a new resource takes a KMS key.
    if is_new && let Some(key) = context.storage_key()? {
        recorded.key = Some(key);
    }
    for tagged in params.structures("TagSpecifications", "item") {
        let kind = tagged.required("ResourceType")?;
        if !kind.ends_with("auto-backup") {
            return invalid(format!(
                "Invalid value '{kind}' for the ResourceType of TagSpecifications."
            ));
        }
        put_tags(&mut recorded.backup_tags, &read_tags(&tagged)?);
        check_tag_count(&recorded.backup_tags)?;
    }
    change_logs(context, engine, recorded)?;
    check_monitoring(recorded)?;
    change_insights(context, recorded)
}

fn change_logs(
    context: &RequestContext<'_>,
    engine: &str,
    recorded: &mut StoredOptions,
) -> Result<()> {
    let list = |name: &str| context.params.list(name, "member");
    let mut more = list("EnableCloudwatchLogsExports");
    more.extend(list("CloudwatchLogsExportConfiguration.EnableLogTypes"));
    let less = list("CloudwatchLogsExportConfiguration.DisableLogTypes");
    let known = logs_of(engine);
    if let Some(log) = more.iter().chain(&less).find(|log| !known.contains(log)) {
        return refused(format!(
            "You cannot use the log types '{log}' with engine {engine}. Supported log types: {}",
            known.join(", ")
        ));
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

/// Validates enhanced monitoring: an interval needs a role, and no role is kept without an interval.
fn check_monitoring(recorded: &mut StoredOptions) -> Result<()> {
    if recorded.monitoring_interval_s == 0 {
        recorded.monitoring_role = None;
    } else if recorded.monitoring_role.is_none() {
        return refused(
            "A MonitoringRoleARN value is required if you specify a MonitoringInterval value other than 0.",
        );
    }
    Ok(())
}

fn change_insights(context: &RequestContext<'_>, recorded: &mut StoredOptions) -> Result<()> {
    let params = &context.params;
    match params.boolean("EnablePerformanceInsights")? {
        Some(false) => recorded.performance_insights = None,
        Some(true) if recorded.performance_insights.is_none() => {
            recorded.performance_insights = Some(PerformanceInsightsSettings {
                key: None,
                retention_days: RETENTION_DAYS_DEFAULT,
            });
        }
        _ => {}
    }
    let key = params.text("PerformanceInsightsKMSKeyId");
    let days = params.integer("PerformanceInsightsRetentionPeriod")?;
    let Some(insights) = &mut recorded.performance_insights else {
        // Clients also send a retention period while Performance Insights is off.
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

/// Formats a KMS key's ARN, without looking the key up.
pub(crate) fn key_arn(context: &RequestContext<'_>, key: &str) -> String {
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

/// The KMS key that a snapshot shows. Tools that copy snapshots expect one with each that counts as encrypted.
pub(crate) fn snapshot_key(
    context: &RequestContext<'_>,
    recorded: &StoredOptions,
    is_encrypted: bool,
) -> Option<String> {
    let default = || is_encrypted.then(|| key_arn(context, "alias/aws/rds"));
    recorded.key.clone().or_else(default)
}

/// The XML lists of an instance's or cluster's exported logs and security groups.
pub(crate) fn lists(recorded: &StoredOptions, security_groups: &[String]) -> [XmlElement; 2] {
    let logs = XmlElement::texts(
        "EnabledCloudwatchLogsExports",
        "member",
        &recorded.log_exports,
    );
    let groups = XmlElement::list("VpcSecurityGroups", security_groups, |id| {
        XmlElement::new("VpcSecurityGroupMembership")
            .field("VpcSecurityGroupId", id)
            .field("Status", "active")
    });
    [logs, groups]
}
