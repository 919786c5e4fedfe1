//! A call of an AWS API that the web console makes through its session.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue, Method, header};
use serde::Deserialize;
use serde_json::Value;

use quorate_base::{AccountId, RegionName};
use quorate_wire::service::Call;

use crate::console::KeyName;
use crate::refusal::Refusal;

/// The services that the console offers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Api {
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
    service: Api,
    action: String,
    parameters: Value,
}

impl AwsCall {
    pub(crate) fn signing_name(&self) -> &'static str {
        match self.service {
            Api::Rds => "rds",
            Api::ElastiCache => "elasticache",
            Api::DynamoDb => "dynamodb",
            Api::CloudTrail => "cloudtrail",
            Api::CloudWatch => "monitoring",
            Api::Iam => "iam",
            Api::Pi => "pi",
            Api::PiSessions => "pi-sessions",
            Api::RdsData => "rds-data",
            Api::Sql => "sql",
            Api::SecretsManager => "secretsmanager",
        }
    }

    /// Builds the request that the gateway would pass to the service, had this access key signed it.
    pub(crate) fn signed_by(
        self,
        (access_key, token): KeyName,
        account: AccountId,
    ) -> Result<Call, Refusal> {
        let header_of = |text: String| {
            HeaderValue::try_from(text)
                .map_err(|_| Refusal::Unreadable("the action is no name".into()))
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
            Ok::<_, Refusal>(("application/x-amz-json-1.0", self.parameters.to_string()))
        };
        let (content_type, body) = match self.service {
            Api::Rds => self.form("2014-10-31")?,
            Api::ElastiCache => self.form("2015-02-02")?,
            Api::Iam => self.form("2010-05-08")?,
            Api::DynamoDb => json("DynamoDB_20120810")?,
            Api::CloudTrail => json("CloudTrail_20131101")?,
            Api::CloudWatch => json("GraniteServiceVersion20100801")?,
            Api::Pi | Api::PiSessions => json("PerformanceInsightsv20180227")?,
            Api::SecretsManager => json("secretsmanager")?,
            Api::RdsData | Api::Sql => {
                target += self.action.trim_end_matches("Statement");
                ("application/json", self.parameters.to_string())
            }
        };
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Ok(Call {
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

    fn form(&self, version: &str) -> Result<(&'static str, String), Refusal> {
        let parameters = BTreeMap::<String, String>::deserialize(&self.parameters);
        let parameters = parameters.map_err(|error| Refusal::Unreadable(error.to_string()))?;
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", self.action.as_str()), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        Ok(("application/x-www-form-urlencoded", body))
    }
}
