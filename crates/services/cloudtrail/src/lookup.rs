//! A search of one region's audit records.

use serde_json::Value;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError};
use quorate_wire::in_process_client::texts;

use crate::catalog_event_writer::{KEPT_MS, StoredAuditEvent};

/// The filter of a search of audit records.
#[derive(Debug, Default)]
pub struct AuditLookupFilter {
    /// `LookupEvents`' attributes, such as `EventName`, each with the value that it must have.
    pub attributes: Vec<(String, String)>,
    /// Only calls that failed, or that policies would have refused.
    pub only_refused: bool,
    /// The time of the earliest audit records to return.
    pub since: UnixMillis,
    /// Only audit records with ids below this one, for pagination.
    pub before: Option<String>,
    /// The most audit records to return.
    pub limit: usize,
}

impl AuditLookupFilter {
    /// Finds the audit records that match this search, and returns them with their ids, newest first.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub async fn find(&self, catalog: &Catalog) -> Result<Vec<(String, Value)>, CatalogError> {
        let since = self
            .since
            .0
            .max(UnixMillis::now().0.saturating_sub(KEPT_MS));
        let mut found = Vec::new();
        for kept in catalog.list::<StoredAuditEvent>().await?.into_iter().rev() {
            if found.len() == self.limit || kept.record.at.0 < since {
                break;
            }
            if self
                .before
                .as_ref()
                .is_some_and(|before| kept.id >= *before)
            {
                continue;
            }
            let unreadable = |why: serde_json::Error| CatalogError::Unreadable {
                key: kept.id.clone(),
                why: why.to_string(),
            };
            let event: Value = serde_json::from_str(&kept.record.json).map_err(unreadable)?;
            let is_refused = event["errorCode"].is_string()
                || event["additionalEventData"]["wouldBeDenied"].is_string();
            let has = |(name, value): &(String, String)| {
                attribute(&event, name).is_some_and(|own| own.contains(value))
            };
            if (is_refused || !self.only_refused) && self.attributes.iter().all(has) {
                found.push((kept.id, event));
            }
        }
        Ok(found)
    }
}

/// The values of an audit record's lookup attribute, such as `EventName`; none if there is no such attribute.
pub(crate) fn attribute(event: &Value, name: &str) -> Option<Vec<String>> {
    let arns = || texts(event, "resources.ARN").into_iter();
    Some(match name {
        "EventId" | "EventName" | "EventSource" | "ReadOnly" => texts(event, name),
        "AccessKeyId" => texts(event, "userIdentity.accessKeyId"),
        "Username" => vec![user_name(event).to_owned()],
        "ResourceName" => arns()
            .flat_map(|arn| [last_part(&arn).to_owned(), arn])
            .collect(),
        "ResourceType" => arns()
            .filter_map(|arn| resource_type(&arn))
            .map(str::to_owned)
            .collect(),
        _ => return None,
    })
}

/// The name of a record's user or role session, or `root`. Empty if the signature was not valid.
#[must_use]
pub fn user_name(event: &Value) -> &str {
    last_part(event["userIdentity"]["arn"].as_str().unwrap_or_default())
}

fn last_part(arn: &str) -> &str {
    arn.rsplit([':', '/']).next().unwrap_or_default()
}

pub(crate) fn resource_type(arn: &str) -> Option<&'static str> {
    let mut parts = arn.split([':', '/']);
    Some(match (parts.nth(2)?, parts.nth(2)?) {
        ("cloudwatch", "alarm") => "AWS::CloudWatch::Alarm",
        ("dynamodb", "table") => "AWS::DynamoDB::Table",
        ("elasticache", "cluster") => "AWS::ElastiCache::CacheCluster",
        ("elasticache", "replicationgroup") => "AWS::ElastiCache::ReplicationGroup",
        ("iam", "group") => "AWS::IAM::Group",
        ("iam", "policy") => "AWS::IAM::Policy",
        ("iam", "role") => "AWS::IAM::Role",
        ("iam", "user") => "AWS::IAM::User",
        ("kms", "key") => "AWS::KMS::Key",
        ("rds", "cluster") => "AWS::RDS::DBCluster",
        ("rds", "cluster-snapshot") => "AWS::RDS::DBClusterSnapshot",
        ("rds", "db") => "AWS::RDS::DBInstance",
        ("rds", "pg") => "AWS::RDS::DBParameterGroup",
        ("rds", "snapshot") => "AWS::RDS::DBSnapshot",
        ("rds", "subgrp") => "AWS::RDS::DBSubnetGroup",
        ("secretsmanager", "secret") => "AWS::SecretsManager::Secret",
        _ => return None,
    })
}
