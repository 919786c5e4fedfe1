//! The dispatcher of a Query protocol service: it finds a call's action and region, and wraps the result in its XML envelope.

use std::collections::BTreeMap;
use std::future::Future;

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use quorate_base::{AccountId, RegionName};

use crate::call_permissions::{
    AuditedOperation, RequiredContextLevel, RequiredPermission, RequiredPermissionsFuture,
};
use crate::error::ApiRequestRejection;
use crate::model::OperationEnum;
use crate::query::{QueryForm, QueryParams, QueryParseError};
use crate::query_response;
use crate::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};
use crate::xml::XmlElement;

/// The response header that lists the request parameters which were ignored. AWS ignores unknown parameters too, but silently.
pub(crate) const IGNORED_HEADER: &str = "x-quorate-ignored";
/// Maximum names in the header of ignored parameters.
const IGNORED_MAX: usize = 32;

/// One call of a Query protocol action, addressed to one region.
#[derive(Debug)]
pub struct QueryCall<'a, R> {
    /// The API action's name, as in `CreateDBInstance`.
    pub action: &'a str,
    /// The service's handle on the region that the call addresses.
    pub region: &'a R,
    /// The caller's account.
    pub account: &'a AccountId,
    /// The request's `Host` header.
    pub host: Option<&'a str>,
    /// The action's parameters.
    pub params: QueryParams<'a>,
}

/// The service-specific part of an AWS service that uses the Query protocol, such as RDS or ElastiCache.
pub trait QueryServiceSpec: 'static {
    /// The service name in the credential scope, as in `rds`.
    const SIGNING_NAME: &'static str;
    /// The XML namespace of the service's responses. The date in it is the API's version.
    const NAMESPACE: &'static str;
    /// The request parameters that AWS takes in any case. Permission rules and handlers both get their values in lower case.
    const CASELESS: &'static [&'static str];
    /// The API actions that the service offers.
    type Op: OperationEnum;
    /// The service's handle on one region.
    type Region: Send + Sync;
    /// The service's error type, which says why an API action was refused or failed.
    type Error: std::error::Error + From<QueryParseError> + Send;

    /// The region's name.
    fn name(region: &Self::Region) -> &RegionName;

    /// Executes an API action, and returns the XML elements of its result.
    fn perform(
        request: QueryCall<'_, Self::Region>,
    ) -> impl Future<Output = Result<Vec<XmlElement>, Self::Error>> + Send;

    /// The IAM permissions that the call requires, as [`AwsService::needs`] defines them.
    fn needs(
        request: QueryCall<'_, Self::Region>,
        depth: RequiredContextLevel,
    ) -> impl Future<Output = Result<Vec<RequiredPermission>, Self::Error>> + Send;

    /// The HTTP status and AWS's code.
    fn wire(error: &Self::Error) -> (StatusCode, &'static str);
}

/// A service with the Query protocol, in all regions that this gateway serves.
pub struct QueryDispatcher<A: QueryServiceSpec> {
    regions: BTreeMap<RegionName, A::Region>,
}

impl<A: QueryServiceSpec> QueryDispatcher<A> {
    /// The service over these regions.
    #[must_use]
    pub fn new(regions: impl IntoIterator<Item = A::Region>) -> QueryDispatcher<A> {
        let regions = regions.into_iter();
        QueryDispatcher {
            regions: regions.map(|r| (A::name(&r).clone(), r)).collect(),
        }
    }

    fn form(call: &AuthenticatedApiCall) -> Result<QueryForm, QueryParseError> {
        Ok(QueryForm::of_request(&call.target, &call.body)?.with_lower_case(A::CASELESS))
    }

    fn parse_call<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        form: &'a QueryForm,
    ) -> Result<QueryCall<'a, A::Region>, QueryParseError> {
        let params = form.root();
        let action = params
            .text("Action")
            .ok_or(QueryParseError::MissingAction)?;
        let region = self.regions.get(&call.region).ok_or_else(|| {
            let served: Vec<&str> = self.regions.keys().map(RegionName::as_str).collect();
            QueryParseError::RegionNotServed {
                requested: call.region.clone(),
                served: served.join(", "),
            }
        })?;
        Ok(QueryCall {
            action,
            region,
            account: &call.account,
            host: call
                .headers
                .get(http::header::HOST)
                .and_then(|host| host.to_str().ok()),
            params,
        })
    }

    async fn answer(&self, call: &AuthenticatedApiCall) -> Result<Response<Bytes>, A::Error> {
        let form = Self::form(call)?;
        let requested = self.parse_call(call, &form)?;
        let action = requested.action;
        let result = A::perform(requested).await?;
        let mut response = query_response::success(action, A::NAMESPACE, result, &call.request_id);
        if let Some(names) = ignored(form.unread()) {
            response.headers_mut().insert(IGNORED_HEADER, names);
        }
        Ok(response)
    }
}

impl<A: QueryServiceSpec> AwsService for QueryDispatcher<A> {
    fn signing_name(&self) -> &'static str {
        A::SIGNING_NAME
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        let form = QueryForm::of_request(&call.target, &call.body).ok()?;
        form.root().text("Action").map(A::Op::audited)
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        depth: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        let needs = async move {
            let form = Self::form(call)?;
            A::needs(self.parse_call(call, &form)?, depth).await
        };
        Box::pin(async move {
            needs.await.map_err(|error| {
                let (status, code) = A::wire(&error);
                ApiRequestRejection {
                    status,
                    code,
                    message: error.to_string(),
                }
            })
        })
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        Box::pin(async move {
            let request = &call.request_id;
            match self.answer(&call).await {
                Ok(response) => response,
                Err(error) => {
                    let (status, code) = A::wire(&error);
                    if status.is_server_error() {
                        tracing::warn!(service = A::SIGNING_NAME, request, %error, "a call failed");
                    }
                    let message = error.to_string();
                    query_response::failure(status, code, &message, A::NAMESPACE, request)
                }
            }
        })
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        let status = error.status;
        let code = error.code;
        query_response::failure(status, code, &error.message, A::NAMESPACE, request_id)
    }
}

/// The value of [`IGNORED_HEADER`]; none if every parameter was read.
pub(crate) fn ignored<'a>(unread: impl Iterator<Item = &'a str>) -> Option<HeaderValue> {
    // Report only plain parameter names as ignored. That skips names with hyphens, such as the `X-Amz-*` parameters of a presigned
    // URL.
    let is_member = |name: &&str| {
        !["Action", "Version"].contains(name)
            && name.len() <= 512
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
    };
    let names: Vec<&str> = unread.filter(is_member).take(IGNORED_MAX).collect();
    let value = HeaderValue::from_str(&names.join(", "));
    Some(value.expect("letters, digits and dots fit a header")).filter(|value| !value.is_empty())
}
