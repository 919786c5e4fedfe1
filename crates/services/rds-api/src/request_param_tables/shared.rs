//! The request parameters that DB instances and DB clusters have in common.
//!
//! In their tables `C` creates, `M` modifies, `R` creates a read replica, `S` restores a snapshot, `P` restores a point in time,
//! `D` deletes and `L` lists.

use quorate_rds::offerings::find_class;
use quorate_wire::parameter_tables::{
    RequestParameterSpec, accepted_and_ignored, acted, checked, flag, list, only, recorded,
    refused, words,
};

/// The one-letter codes of the actions that create or modify a resource.
pub(super) const SETS: &str = "CMRSP";
/// The filter and pagination parameters that every listing action of RDS accepts.
pub(super) const PAGE: &[&str] = &["Filters", "Marker", "MaxRecords"];
pub(super) const MONITORING_INTERVALS: &[&str] = &["0", "1", "5", "10", "15", "30", "60"];
pub(super) const INSIGHTS_MODES: &[&str] = &["standard", "advanced"];
const LIFECYCLES: &[&str] = &[
    "open-source-rds-extended-support",
    "open-source-rds-extended-support-disabled",
];

/// Declares a request parameter that names an instance class.
pub(super) const fn class(name: &'static str) -> RequestParameterSpec {
    checked(name, SETS, known_class).inherited().pending()
}

pub(super) fn known_class(name: &str) -> Result<(), String> {
    find_class(name)
        .map(drop)
        .ok_or_else(|| format!("Invalid DB Instance class: {name}"))
}

#[rustfmt::skip]
pub(super) const ROWS: &[RequestParameterSpec] = &[
    acted(&["AllowMajorVersionUpgrade", "ApplyImmediately", "RotateMasterUserPassword"], "M"),
    refused(&["AwsBackupRecoveryPointArn"], "M", "AWS Backup is not offered, so set BackupRetentionPeriod"),
    recorded(&["CACertificateIdentifier"], SETS),
    refused(&["CharacterSetName", "DBSystemId"], "C", "it is for Oracle, so leave it out"),
    acted(&["CloudwatchLogsExportConfiguration"], "M"),
    flag("DeletionProtection", SETS),
    acted(&["DeleteAutomatedBackups", "FinalDBSnapshotIdentifier", "SkipFinalSnapshot"], "D"),
    refused(&["Domain", "DomainIAMRoleName"], SETS, "directories are not offered, so use passwords or IAM authentication"),
    acted(&["EnableCloudwatchLogsExports"], "CRSP"),
    flag("EnableIAMDatabaseAuthentication", SETS).pending().in_response_as("IAMDatabaseAuthenticationEnabled"),
    acted(&["EnablePerformanceInsights"], SETS).or("false").in_response_as("PerformanceInsightsEnabled"),
    acted(&["Engine"], "CMSP").in_response(),
    words("EngineLifecycleSupport", "CMSP", LIFECYCLES).or(LIFECYCLES[1]).recorded(),
    acted(&["EngineVersion"], "CMS").in_response(),
    acted(PAGE, "L"),
    acted(&["KmsKeyId"], "CRSP").in_response(),
    acted(&["ManageMasterUserPassword", "MasterUserPassword"], "CM"),
    refused(&["ManageMasterUserPassword"], "SP", "restore first, then modify the result"),
    only("MasterUserAuthenticationType", "CM", &["password"], "grant the master user IAM authentication in SQL"),
    acted(&["MasterUserSecretKmsKeyId"], "CM"),
    accepted_and_ignored(&["MasterUserSecretKmsKeyId"], "SP"),
    acted(&["MasterUsername"], "C").in_response(),
    only("NetworkType", SETS, &["IPV4"], "endpoints have IPv4 addresses").in_response(),
    recorded(&["PerformanceInsightsKMSKeyId"], SETS).in_response(),
    acted(&["PerformanceInsightsRetentionPeriod"], SETS).in_response(),
    // The source's ARN names its region, and the link between regions authenticates the request.
    accepted_and_ignored(&["PreSignedUrl", "SourceRegion"], "CR"),
    acted(&["PreferredBackupWindow"], "CMSPO").in_response(),
    acted(&["PreferredMaintenanceWindow"], "CM").in_response(),
    flag("StorageEncrypted", "C").inherited(),
    acted(&["Tags"], "CRSP"),
    acted(&["UseLatestRestorableTime"], "P"),
];

/// The request parameter for security groups.
pub(super) const SECURITY_GROUPS: RequestParameterSpec =
    list("VpcSecurityGroupIds", SETS, "VpcSecurityGroupId");
