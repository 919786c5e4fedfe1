//! A call of an AWS API that the web console makes through its session.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue, Method, header};
use serde::Deserialize;
use serde_json::Value;

use quorate_base::{AccountId, RegionName};
use quorate_wire::service::AuthenticatedApiCall;

use crate::console::AccessKeyRef;
use crate::error::ConsoleRequestRejection;

/// The services that the console offers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CallableAwsService {
    Rds,
    ElastiCache,
    DynamoDb,
    CloudTrail,
    CloudWatch,
    Iam,
    Pi,
    #[serde(rename = "pi-sessions")]
    PiSessions,
    #[serde(rename = "rds-data")]
    RdsData,
    SecretsManager,
    Sql,
}

/// A call that the web console makes to an AWS API: the region, the service, and the action with its parameters under AWS's names.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AwsCall {
    region: RegionName,
    service: CallableAwsService,
    action: String,
    parameters: Value,
}

impl AwsCall {
    pub(crate) fn signing_name(&self) -> &'static str {
        match self.service {
            CallableAwsService::Rds => "rds",
            CallableAwsService::ElastiCache => "elasticache",
            CallableAwsService::DynamoDb => "dynamodb",
            CallableAwsService::CloudTrail => "cloudtrail",
            CallableAwsService::CloudWatch => "monitoring",
            CallableAwsService::Iam => "iam",
            CallableAwsService::Pi => "pi",
            CallableAwsService::PiSessions => "pi-sessions",
            CallableAwsService::RdsData => "rds-data",
            CallableAwsService::Sql => "sql",
            CallableAwsService::SecretsManager => "secretsmanager",
        }
    }

    /// Builds the request that the gateway would pass to the service, had this access key signed it.
    pub(crate) fn signed_by(
        self,
        (access_key, token): AccessKeyRef,
        account: AccountId,
    ) -> Result<AuthenticatedApiCall, ConsoleRequestRejection> {
        let header_of = |text: String| {
            HeaderValue::try_from(text)
                .map_err(|_| ConsoleRequestRejection::Unreadable("the action is no name".into()))
        };
        let mut headers = HeaderMap::new();
        let mut target = String::from("/");
        if let Some(token) = token {
            headers.insert("x-amz-security-token", header_of(token)?);
        }
        let mut json = |prefix: &str| {
            headers.insert(
                "x-amz-target",
                header_of(format!("{prefix}.{}", self.action))?,
            );
            Ok::<_, ConsoleRequestRejection>((
                "application/x-amz-json-1.0",
                self.parameters.to_string(),
            ))
        };
        let (content_type, body) = match self.service {
            CallableAwsService::Rds => self.form("2014-10-31")?,
            CallableAwsService::ElastiCache => self.form("2015-02-02")?,
            CallableAwsService::Iam => self.form("2010-05-08")?,
            CallableAwsService::DynamoDb => json("DynamoDB_20120810")?,
            CallableAwsService::CloudTrail => json("CloudTrail_20131101")?,
            CallableAwsService::CloudWatch => json("GraniteServiceVersion20100801")?,
            CallableAwsService::Pi | CallableAwsService::PiSessions => {
                json("PerformanceInsightsv20180227")?
            }
            CallableAwsService::SecretsManager => json("secretsmanager")?,
            CallableAwsService::RdsData | CallableAwsService::Sql => {
                target += self.action.trim_end_matches("Statement");
                ("application/json", self.parameters.to_string())
            }
        };
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Ok(AuthenticatedApiCall {
            region: self.region,
            account,
            access_key,
            request_id: format!("console-{:016x}", rand::random::<u64>()),
            method: Method::POST,
            target,
            headers,
            body: body.into(),
            decoded: Default::default(),
        })
    }

    fn form(&self, version: &str) -> Result<(&'static str, String), ConsoleRequestRejection> {
        let parameters = BTreeMap::<String, String>::deserialize(&self.parameters);
        let parameters =
            parameters.map_err(|error| ConsoleRequestRejection::Unreadable(error.to_string()))?;
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", self.action.as_str()), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        Ok(("application/x-www-form-urlencoded", body))
    }
}
