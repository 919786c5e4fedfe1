//! Options of AWS's that do not change how an engine runs. Most have no effect; `monitored_instances` reads those for logs and
//! Performance Insights.

use serde::{Deserialize, Serialize};

use quorate_wire::parameter_tables::UnmappedParameters;
use quorate_wire::tags::Tag;

/// The settings of a DB instance or cluster that are stored and echoed in responses. Tools such as Terraform then see them as
/// applied, and plan no further change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredOptions {
    /// `CACertificateIdentifier`; none for the region's own.
    pub certificate: Option<String>,
    /// `DatabaseInsightsMode`; none for `standard`.
    pub insights_mode: Option<String>,
    /// `EnableCloudwatchLogsExports`: the names of the exported logs.
    pub log_exports: Vec<String>,
    /// `KmsKeyId`, as an ARN. Unlike the other stored settings it has an effect: the resource is stopped while the key is disabled
    /// (`KmsKeyLock`).
    pub key: Option<String>,
    /// Enhanced Monitoring's `MonitoringInterval`, in seconds.
    pub monitoring_interval_s: u32,
    /// Enhanced Monitoring's `MonitoringRoleArn`.
    pub monitoring_role: Option<String>,
    /// The Performance Insights settings; none unless `EnablePerformanceInsights` is set.
    pub performance_insights: Option<PerformanceInsightsSettings>,
    /// `TagSpecifications`: the tags of the automated backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backup_tags: Vec<Tag>,
    /// The IAM roles that are associated with the instance or cluster: the API's `AssociatedRoles`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<AssociatedRole>,
    /// The activity stream, while it is started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity_stream: Option<ActivityStreamSettings>,
    /// The stored request parameters that have no field of their own.
    #[serde(skip_serializing_if = "UnmappedParameters::is_empty")]
    pub others: UnmappedParameters,
}

impl StoredOptions {
    /// The names of the stored-only settings that separate actions have attached, such as roles.
    pub fn attachments(&self) -> impl Iterator<Item = &'static str> {
        let roles = self.roles.first().map(|_| "AssociatedRoles");
        roles
            .into_iter()
            .chain(self.activity_stream.as_ref().map(|_| "ActivityStream"))
    }
}

/// A role with which the engine would call other services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssociatedRole {
    /// The associated IAM role's `RoleArn`.
    pub arn: String,
    /// The `FeatureName` for which the IAM role is associated.
    pub feature: Option<String>,
}

/// The requested settings of an activity stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityStreamSettings {
    /// The activity stream's `KmsKeyId`, as the request gave it.
    pub key: String,
    /// The activity stream's `Mode`, as the request gave it.
    pub mode: String,
    /// The activity stream's `KinesisStreamName`. It is only reported: no such Kinesis stream is created.
    pub name: String,
}

/// The requested settings of Performance Insights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PerformanceInsightsSettings {
    /// `PerformanceInsightsKMSKeyId`, as an ARN.
    pub key: Option<String>,
    /// The `PerformanceInsightsRetentionPeriod`, in days.
    pub retention_days: u32,
}
