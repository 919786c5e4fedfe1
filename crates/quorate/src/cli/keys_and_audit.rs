//! Options of `keys create` and `audit`.

use clap::Args;

use crate::cli::RegionOutputArgs;

const SERVICES: [&str; 12] = [
    "application-autoscaling",
    "cloudtrail",
    "cloudwatch",
    "dynamodb",
    "elasticache",
    "fis",
    "kms",
    "pi",
    "rds",
    "rds-data",
    "rds-db",
    "secretsmanager",
];

/// Options of `keys create`. Without a limit the key is an administrator's.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("limit").multiple(true))]
pub(crate) struct CreateKeyArgs {
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
    /// The key changes nothing, and reads no secret
    #[arg(long, group = "limit")]
    pub(crate) read_only: bool,
    /// The key reaches only this service; may be repeated
    #[arg(long, value_name = "NAME", group = "limit", value_parser = SERVICES)]
    pub(crate) service: Vec<String>,
    /// The key reaches only the items of this DynamoDB table; may be repeated
    #[arg(long, value_name = "NAME", group = "limit")]
    pub(crate) table: Vec<String>,
    /// The name of the IAM user that is created for a limited key [default: a random one]
    #[arg(long, value_name = "NAME", requires = "limit")]
    pub(crate) user: Option<String>,
}

/// Options of `audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
    /// Only calls that were refused or failed, or that policies would have refused
    #[arg(long)]
    pub(crate) refused: bool,
    /// Only calls of this user or role session
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Only calls with this access key
    #[arg(long, value_name = "ID")]
    pub(crate) key: Option<String>,
    /// Only this operation, as in DeleteTable
    #[arg(long, value_name = "NAME")]
    pub(crate) event: Option<String>,
    /// Only calls on the resource with this name or ARN
    #[arg(long, value_name = "NAME")]
    pub(crate) resource: Option<String>,
    /// How many of the newest records to show
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    pub(crate) limit: usize,
}
