//! A call of an AWS API that the page makes through its session.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue, Method, header};
use serde::Deserialize;
use serde_json::Value;

use quorate_base::{AccountId, RegionName};
use quorate_wire::service::Call;

use crate::refusal::Refusal;

/// The services that the console offers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Api {
    Rds,
    ElastiCache,
    DynamoDb,
}

/// An action with its parameters, in AWS's words.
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
        }
    }

    /// The call as the front door would hand it to the service, had this key signed it.
    pub(crate) fn signed_by(self, access_key: String, account: AccountId) -> Result<Call, Refusal> {
        let mut headers = HeaderMap::new();
        let (content_type, body) = match self.service {
            Api::Rds => self.form("2014-10-31")?,
            Api::ElastiCache => self.form("2015-02-02")?,
            Api::DynamoDb => {
                let target = HeaderValue::try_from(format!("DynamoDB_20120810.{}", self.action));
                let target =
                    target.map_err(|_| Refusal::Unreadable("the action is no name".into()));
                headers.insert("x-amz-target", target?);
                ("application/x-amz-json-1.0", self.parameters.to_string())
            }
        };
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        Ok(Call {
            region: self.region,
            account,
            access_key,
            request_id: format!("console-{:016x}", rand::random::<u64>()),
            method: Method::POST,
            target: String::from("/"),
            headers,
            body: body.into(),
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
