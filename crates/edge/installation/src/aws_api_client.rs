//! Signed calls to a region's own APIs, as any client makes them.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

use quorate_base::{RegionName, UnixMillis};
use quorate_wire::sigv4::{
    CredentialScope, SecretAccessKey, SignatureTimestamp, SignedRequest, sign,
};

use crate::layout::{DataFolder, InitialAccessKey};

/// Longest wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Largest answer that is read.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// A connection to the API, for one call at a time.
pub type ApiClientConnection = SendRequest<Full<Bytes>>;

/// One call, ready to be signed.
pub struct UnsignedRegionApiCall {
    service: &'static str,
    content_type: &'static str,
    target: Option<String>,
    body: String,
}

impl UnsignedRegionApiCall {
    /// Builds a call to the RDS API.
    pub fn rds(action: &str, parameters: &[(&str, &str)]) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall::query("rds", "2014-10-31", action, parameters)
    }

    /// Builds a call to the ElastiCache API.
    pub fn caches(action: &str, parameters: &[(&str, &str)]) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall::query("elasticache", "2015-02-02", action, parameters)
    }

    /// Builds a call to the DynamoDB API.
    pub fn dynamodb(operation: &str, body: &Value) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall {
            service: "dynamodb",
            content_type: "application/x-amz-json-1.0",
            target: Some(format!("DynamoDB_20120810.{operation}")),
            body: body.to_string(),
        }
    }

    /// Builds a call to the Application Auto Scaling API.
    pub fn scaling(operation: &str, body: &Value) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall {
            service: "application-autoscaling",
            content_type: "application/x-amz-json-1.1",
            target: Some(format!("AnyScaleFrontendService.{operation}")),
            body: body.to_string(),
        }
    }

    /// Builds a call to Secrets Manager's `GetSecretValue` for the secret with this ARN.
    pub fn secret_value(arn: &str) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall::secrets("GetSecretValue", &serde_json::json!({ "SecretId": arn }))
    }

    /// Builds a call to the Secrets Manager API.
    pub fn secrets(operation: &str, body: &Value) -> UnsignedRegionApiCall {
        UnsignedRegionApiCall {
            service: "secretsmanager",
            content_type: "application/x-amz-json-1.1",
            target: Some(format!("secretsmanager.{operation}")),
            body: body.to_string(),
        }
    }

    /// Builds the call that gets a one-time login ticket for the web console.
    pub fn console_ticket() -> UnsignedRegionApiCall {
        UnsignedRegionApiCall {
            service: quorate_console::SIGNING_NAME,
            content_type: "application/json",
            target: None,
            body: String::new(),
        }
    }

    fn query(
        service: &'static str,
        version: &str,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> UnsignedRegionApiCall {
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        UnsignedRegionApiCall {
            service,
            content_type: "application/x-www-form-urlencoded",
            target: None,
            body,
        }
    }
}

/// The API's refusal of a call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} ({code})")]
pub struct ApiRefusal {
    /// AWS's error code, as in `DBInstanceAlreadyExists`.
    pub code: String,
    /// The sentence that says why.
    pub message: String,
}

impl ApiRefusal {
    /// Reads an error of a JSON API or of a Query API.
    fn read(status: StatusCode, body: &[u8]) -> ApiRefusal {
        let text = String::from_utf8_lossy(body);
        let (code, message) = match serde_json::from_slice::<Value>(body) {
            Ok(json) => {
                let field = |name: &str| json[name].as_str().map(str::to_owned);
                let code = json["__type"].as_str().and_then(|t| t.rsplit('#').next());
                let message = field("message").or_else(|| field("Message"));
                (code.map(str::to_owned), message)
            }
            Err(_) => (element(&text, "Code"), element(&text, "Message")),
        };
        ApiRefusal {
            code: code.unwrap_or_else(|| status.as_u16().to_string()),
            message: message.unwrap_or_else(|| text.into_owned()),
        }
    }
}

/// The text of the first element of this name.
fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once('<')?;
    Some(quick_xml::escape::unescape(text).ok()?.into_owned())
}

/// A client of one region.
#[derive(Clone)]
pub struct ApiClient {
    /// Where the API listens.
    pub api: SocketAddr,
    /// The region that calls are signed for.
    pub region: RegionName,
    /// The key that signs them.
    pub credentials: InitialAccessKey,
}

impl ApiClient {
    /// A client of the `quorate up` that runs on a data folder.
    pub fn of(layout: &DataFolder, region: RegionName) -> anyhow::Result<ApiClient> {
        let running = layout
            .running()
            .context("no region runs here: start one with `quorate up`")?;
        Ok(ApiClient {
            api: running.api,
            region,
            credentials: layout.credentials()?,
        })
    }

    /// The environment variables that point AWS SDKs to the same API as this client.
    pub fn variables(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT_URL", format!("http://{}", self.api)),
            ("AWS_ACCESS_KEY_ID", self.credentials.access_key_id.clone()),
            (
                "AWS_SECRET_ACCESS_KEY",
                self.credentials.secret_access_key.clone(),
            ),
            ("AWS_REGION", self.region.to_string()),
            ("AWS_DEFAULT_REGION", self.region.to_string()),
        ]
    }

    /// Calls an action of RDS.
    pub async fn rds(&self, action: &str, parameters: &[(&str, &str)]) -> anyhow::Result<()> {
        let answer = self
            .call(UnsignedRegionApiCall::rds(action, parameters))
            .await;
        answer.map(drop).with_context(|| format!("{action} failed"))
    }

    /// Calls an action of ElastiCache.
    pub async fn caches(&self, action: &str, parameters: &[(&str, &str)]) -> anyhow::Result<()> {
        let answer = self
            .call(UnsignedRegionApiCall::caches(action, parameters))
            .await;
        answer.map(drop).with_context(|| format!("{action} failed"))
    }

    /// Calls an operation of DynamoDB.
    pub async fn dynamodb(&self, operation: &str, body: Value) -> anyhow::Result<Value> {
        let answer = self
            .call(UnsignedRegionApiCall::dynamodb(operation, &body))
            .await;
        let answer = answer.with_context(|| format!("{operation} failed"))?;
        Ok(serde_json::from_slice(&answer)?)
    }

    /// Makes one call on a connection of its own. The error is a [`ApiRefusal`] if the API gave one.
    pub async fn call(&self, call: UnsignedRegionApiCall) -> anyhow::Result<Bytes> {
        let exchange = async { self.send(&mut self.connect().await?, call).await };
        let (status, answer) = tokio::time::timeout(TIMEOUT, exchange)
            .await
            .with_context(|| format!("the API did not answer in {} s", TIMEOUT.as_secs()))??;
        if !status.is_success() {
            return Err(ApiRefusal::read(status, &answer).into());
        }
        Ok(answer)
    }

    /// Opens a connection, which ends when it is dropped.
    pub async fn connect(&self) -> anyhow::Result<ApiClientConnection> {
        let stream = TcpStream::connect(self.api).await?;
        stream.set_nodelay(true)?;
        let (connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(connection)
    }

    /// Sends a call, and reads the status and the body of its answer.
    pub async fn send(
        &self,
        connection: &mut ApiClientConnection,
        call: UnsignedRegionApiCall,
    ) -> anyhow::Result<(StatusCode, Bytes)> {
        let headers = self.headers(&call)?;
        let mut request = Request::new(Full::new(Bytes::from(call.body)));
        *request.method_mut() = Method::POST;
        *request.headers_mut() = headers;
        connection.ready().await?;
        let response = connection.send_request(request).await?;
        let status = response.status();
        let answer = Limited::new(response.into_body(), ANSWER_BYTES_MAX);
        let answer = answer.collect().await.map_err(anyhow::Error::from_boxed)?;
        Ok((status, answer.to_bytes()))
    }

    fn headers(&self, call: &UnsignedRegionApiCall) -> anyhow::Result<HeaderMap> {
        let now =
            SignatureTimestamp::from_unix_seconds(i64::try_from(UnixMillis::now().0 / 1_000)?);
        let text = HeaderValue::from_str;
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, text(&self.api.to_string())?);
        headers.insert(header::CONTENT_TYPE, text(call.content_type)?);
        headers.insert("x-amz-date", text(&now.to_basic())?);
        if let Some(target) = &call.target {
            headers.insert("x-amz-target", text(target)?);
        }
        let scope = CredentialScope {
            access_key: self.credentials.access_key_id.clone(),
            day: now.to_basic().chars().take(8).collect(),
            region: self.region.to_string(),
            service: call.service.to_owned(),
        };
        let signed = SignedRequest {
            method: &Method::POST,
            target: "/",
            headers: &headers,
            body: call.body.as_bytes(),
        };
        let secret = SecretAccessKey::new(self.credentials.secret_access_key.clone());
        let authorization = sign(&signed, &scope, now, &secret)?;
        headers.insert(header::AUTHORIZATION, text(&authorization)?);
        Ok(headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_of_both_protocols_give_their_code_and_message() {
        let xml = "<ErrorResponse><Error><Code>Bad</Code><Message>a &lt; b</Message></Error></ErrorResponse>";
        let json = r#"{"__type": "com.amazonaws#Bad", "message": "a < b"}"#;
        for body in [xml, json] {
            let refusal = ApiRefusal::read(StatusCode::BAD_REQUEST, body.as_bytes());
            assert_eq!(refusal.to_string(), "a < b (Bad)");
        }
        let other = ApiRefusal::read(StatusCode::BAD_GATEWAY, b"no luck");
        assert_eq!(other.to_string(), "no luck (502)");
    }

    #[test]
    fn a_value_cannot_add_parameters() {
        let call = UnsignedRegionApiCall::rds("A", &[("Name", "x&Action=B")]);
        assert!(call.body.ends_with("&Name=x%26Action%3DB"), "{}", call.body);
    }
}
