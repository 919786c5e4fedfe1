//! Calls to the other services of a gateway, without the network between.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use serde_json::Value;

use quorate_base::AccountId;
use quorate_wire::service::Call;

use crate::region::FisRegion;
use crate::targets::described::{from_xml, text};
use crate::world::Trouble;

/// A service of the Query protocol: its signing name and version.
pub(super) type QueryApi = (&'static str, &'static str);
pub(super) const RDS: QueryApi = ("rds", "2014-10-31");
pub(super) const CACHES: QueryApi = ("elasticache", "2015-02-02");

/// The APIs of one region, as one experiment calls them.
pub(crate) struct Apis<'a> {
    pub(crate) region: &'a FisRegion,
    pub(crate) account: &'a AccountId,
    /// Stands for the request's id.
    pub(crate) experiment: &'a str,
}

/// An error that a service answered with.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(super) code: String,
    action: String,
    message: String,
}

impl From<Refused> for Trouble {
    fn from(refused: Refused) -> Trouble {
        let message = refused.message.trim_end_matches('.');
        let Refused { action, code, .. } = &refused;
        Trouble(format!("{action} was refused with {code}: {message}."))
    }
}

impl Apis<'_> {
    pub(crate) async fn rds(
        &self,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Value, Refused> {
        self.query(RDS, action, parameters).await
    }

    /// The result of an action.
    pub(super) async fn query(
        &self,
        (service, version): QueryApi,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Value, Refused> {
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind)]);
        let (is_success, answer) = self.call(service, headers, body).await;
        let mut answer = from_xml(&answer).map_err(|why| unreadable(action, why))?;
        if is_success {
            return Ok(answer[format!("{action}Response")][0][format!("{action}Result")].take());
        }
        Err(Refused {
            action: action.to_owned(),
            code: text(&answer, "Error.Code"),
            message: text(&answer, "Error.Message"),
        })
    }

    pub(super) async fn dynamodb(&self, operation: &str, body: Value) -> Result<Value, Refused> {
        let kind = HeaderValue::from_static("application/x-amz-json-1.0");
        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, kind)]);
        let target = HeaderValue::from_str(&format!("DynamoDB_20120810.{operation}"));
        headers.insert("x-amz-target", target.expect("operations are letters"));
        let (is_success, answer) = self.call("dynamodb", headers, body.to_string()).await;
        let answer = serde_json::from_str(&answer).map_err(|why| unreadable(operation, why))?;
        if is_success {
            return Ok(answer);
        }
        let kind = text(&answer, "__type");
        Err(Refused {
            action: operation.to_owned(),
            code: kind.rsplit('#').next().unwrap_or_default().to_owned(),
            message: text(&answer, "message"),
        })
    }

    async fn call(&self, name: &str, headers: HeaderMap, body: String) -> (bool, String) {
        let service = self.region.apis.iter().find(|s| s.signing_name() == name);
        let service = service.expect("a gateway has the APIs of all targets");
        let call = Call {
            region: self.region.name.clone(),
            account: self.account.clone(),
            access_key: String::new(),
            request_id: self.experiment.to_owned(),
            method: Method::POST,
            target: String::from("/"),
            headers,
            body: body.into(),
        };
        let answer = service.call(call).await;
        let body = String::from_utf8_lossy(answer.body()).into_owned();
        (answer.status().is_success(), body)
    }
}

fn unreadable(action: &str, why: impl std::fmt::Display) -> Refused {
    Refused {
        action: action.to_owned(),
        code: String::from("an unreadable answer"),
        message: why.to_string(),
    }
}
