//! Test mode: any key and any region name will do (`docs/start/testing.md`).

use std::net::IpAddr;

use http::header::ORIGIN;
use http::{HeaderMap, StatusCode, Uri};
use tokio::runtime::Handle;

use quorate_base::{AccountId, RegionName};
use quorate_wire::error::ApiRequestRejection;

/// A `POST` to this path removes all resources.
pub const RESET_PATH: &str = "/_quorate/reset";

/// Test mode's settings, including the account and regions that would otherwise come from a verified signature.
pub struct TestMode {
    /// The AWS account that every caller belongs to in test mode.
    pub account: AccountId,
    /// The running regions. The first one also serves requests for any other region name.
    pub regions: Vec<RegionName>,
    /// The runtime on which test mode's requests run, so that a reset ends them and all tasks that they have started.
    pub runtime: Handle,
    /// The callback that deletes one access key's DynamoDB tables. Set only if each access key has tables of its own.
    pub reset_key: Option<DeleteAccessKeyTablesFn>,
}

/// Removes the tables of one access key.
pub type DeleteAccessKeyTablesFn =
    Box<dyn Fn(String) -> quorate_base::BoxedFuture<'static, Result<(), String>> + Send + Sync>;

impl TestMode {
    pub(crate) fn region(&self, requested: &str) -> RegionName {
        let served = self
            .regions
            .iter()
            .find(|region| region.as_str() == requested);
        served.unwrap_or(&self.regions[0]).clone()
    }
}

/// Rejects requests from web pages that are not on localhost. Test mode checks no keys, so any page that the user visits could
/// otherwise call the API.
pub(crate) fn refuse_foreign_pages(headers: &HeaderMap) -> Result<(), ApiRequestRejection> {
    let is_foreign = match headers.get(ORIGIN) {
        Some(origin) => {
            !Uri::try_from(origin.as_bytes()).is_ok_and(|page| page.host().is_some_and(is_local))
        }
        // Requests for images and links carry no `Origin`, so check `Sec-Fetch-Site`.
        None => headers
            .get("sec-fetch-site")
            .is_some_and(|site| site == "cross-site"),
    };
    if is_foreign {
        return Err(ApiRequestRejection {
            status: StatusCode::FORBIDDEN,
            code: "AccessDenied",
            message: String::from(
                "Test mode checks no keys, so it serves only web pages from localhost.",
            ),
        });
    }
    Ok(())
}

fn is_local(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.rsplit('.').next() == Some("localhost")
        || address.is_ok_and(|address| address.is_loopback())
}
