//! Posts JSON to a webhook. Its URL may contain a token, so no error includes it.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Uri};
use http_body_util::Full;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

use super::aws_call_forwarder::tls;

/// One webhook.
pub struct Webhook(Uri);

impl Webhook {
    /// Parses a webhook URL. None unless it is HTTP or HTTPS, without user information.
    #[must_use]
    pub fn parse(url: &str) -> Option<Webhook> {
        let url: Uri = url.parse().ok()?;
        (matches!(url.scheme_str()?, "http" | "https") && !url.authority()?.as_str().contains('@'))
            .then_some(Webhook(url))
    }

    /// Sends one message.
    ///
    /// # Errors
    /// An error message, unless the response has a success status.
    pub async fn post(&self, json: &str) -> Result<(), String> {
        let mut plain = HttpConnector::new();
        plain.enforce_http(false);
        let client = Client::builder(TokioExecutor::new()).build(HttpsConnector::from((
            plain,
            tls(self.0.scheme_str() == Some("https")),
        )));
        let request = Request::post(&self.0)
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(json.to_owned())));
        let answer = client.request(request.expect("the URL was parsed")).await;
        let status = answer
            .map_err(|error| format!("The webhook cannot be reached: {error}."))?
            .status();
        status
            .is_success()
            .then_some(())
            .ok_or_else(|| format!("The webhook answered with {status}."))
    }
}
