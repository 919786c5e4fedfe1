//! Authorizes and records calls to Quorate's own services.

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::header::USER_AGENT;
use http::{HeaderMap, Response, StatusCode};
use quorate_wire::call_permissions::{
    CallerAllowRequirement, PASS_ROLE, ResourceIamContextLookup, unavailable,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use quorate_base::{BoxedFuture, RegionName, UnixMillis};
use quorate_cloudtrail::{AllRegionsAuditTrail, AuditEventBuilder, AuditQuotaClass};
use quorate_control::Catalog;
use quorate_policy::{CallerPermissions, GlobalConditionContext, RequiredPermission};
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::protocol::AwsWireProtocol;
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::authorization::condition_key_warning::MissingConditionKeyWarning;
use crate::directory::{IamDirectory, ResolvedAccessKey};

/// The size limit of the resources and condition keys of one call. Matching takes the product of this and the policies' size.
const EVALUATED_BYTES_MAX: usize = 512 << 10;
const TEXT_BYTES_MAX: usize = 4_096;
/// The most successive cross-region lookups to resolve one permission: one in a replica's region, then one in its KMS key's region.
const LOOKUP_ROUNDS_MAX: usize = 2;

/// How IAM policies are enforced: the `policies` setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PolicyEnforcementMode {
    /// A call that the policies do not allow is refused.
    Enforce,
    /// Policies are enforced, and the calls that a service makes on its caller's behalf need an Allow too, as at AWS.
    Strict,
    /// A call that the policies do not allow is executed anyway, logged and recorded.
    Log,
    /// Policies are not evaluated.
    Off,
}

/// An authenticated key, and the connection that its call came over.
#[derive(Clone)]
pub struct AuthenticatedCaller {
    /// The access key that signed the call.
    pub key: Arc<ResolvedAccessKey>,
    /// The client's address.
    pub source: Option<IpAddr>,
    /// Whether the call came over TLS.
    pub is_secure: bool,
}

impl AuthenticatedCaller {
    pub(super) fn circumstances<'a>(
        &self,
        region: &'a str,
        headers: &'a HeaderMap,
    ) -> GlobalConditionContext<'a> {
        GlobalConditionContext {
            now_s: UnixMillis::now().seconds(),
            region,
            source: self.source,
            is_secure: self.is_secure,
            user_agent: headers
                .get(USER_AGENT)
                .and_then(|agent| str::from_utf8(agent.as_bytes()).ok()),
        }
    }
}

/// Authorizes calls, and records them in the audit trail.
pub struct Authorizer {
    /// The directory of access keys.
    pub directory: Arc<IamDirectory>,
    /// The audit trail.
    pub trail: Arc<AllRegionsAuditTrail>,
    enforcement: PolicyEnforcementMode,
    records_data: bool,
    first_region: RegionName,
    owners: Option<Arc<dyn ResourceIamContextLookup>>,
}

/// The parts of a call that are needed to authorize and record it.
pub(super) struct CallToAuthorize<'a> {
    pub(super) key: &'a ResolvedAccessKey,
    pub(super) service: &'a str,
    pub(super) operation: AuditedOperation,
    pub(super) circumstances: GlobalConditionContext<'a>,
    pub(super) needs: Result<Vec<RequiredPermission>, ApiRequestRejection>,
    pub(super) request_id: &'a str,
    /// The API call, if its parameters may be written to the audit trail.
    pub(super) call: Option<&'a AuthenticatedApiCall>,
}

impl Authorizer {
    /// Starts authorization for one or more regions. With `records_data`, item writes and SQL statements are audited too. Without
    /// `owners`, a call is refused if its permissions need a resource lookup.
    #[must_use]
    pub fn start(
        regions: Vec<(RegionName, Catalog)>,
        enforcement: PolicyEnforcementMode,
        records_data: bool,
        owners: Option<Arc<dyn ResourceIamContextLookup>>,
    ) -> Arc<Authorizer> {
        let directory = Arc::new(IamDirectory::new(
            regions.iter().map(|(_, catalog)| catalog.clone()).collect(),
        ));
        tokio::spawn(directory.clone().keep_copying());
        Arc::new(Authorizer {
            directory,
            first_region: regions[0].0.clone(),
            trail: Arc::new(AllRegionsAuditTrail::start(regions)),
            enforcement,
            records_data,
            owners,
        })
    }

    /// Whether test mode refuses this unknown access key id. It does if IAM policies are enforced, and the id looks like one that
    /// IAM or STS issues.
    #[must_use]
    pub fn refuses_in_tests(&self, id: &str) -> bool {
        self.enforces() && (id.starts_with("AKIA") || id.starts_with("ASIA"))
    }

    /// Whether the caller's policies might allow an IAM action, so that the console offers it. The call itself is authorized as
    /// usual.
    #[must_use]
    pub fn could_allow(&self, caller: &AuthenticatedCaller, action: &str) -> bool {
        !self.enforces() || caller.key.permissions.could_allow(action)
    }

    fn enforces(&self) -> bool {
        matches!(
            self.enforcement,
            PolicyEnforcementMode::Enforce | PolicyEnforcementMode::Strict
        )
    }

    fn evaluates(&self, permissions: &CallerPermissions) -> bool {
        self.enforcement != PolicyEnforcementMode::Off && !permissions.is_root()
    }

    fn records(&self, operation: &AuditedOperation) -> bool {
        matches!(
            operation.effect,
            AuditCategory::Change | AuditCategory::SensitiveRead
        ) || (self.records_data && operation.effect == AuditCategory::DataChange)
    }

    /// Authorizes a call and passes it to its service, or returns a denial in that service's protocol.
    pub fn call<'a>(
        &'a self,
        caller: &'a AuthenticatedCaller,
        service: &'a dyn AwsService,
        call: AuthenticatedApiCall,
    ) -> BoxedFuture<'a, Response<Bytes>> {
        let operation = service
            .operation(&call)
            .unwrap_or_else(|| AuditedOperation::new("Unknown", AuditCategory::DataRead));
        let permissions = &caller.key.permissions;
        if !self.evaluates(permissions) && !self.records(&operation) {
            return service.call(call);
        }
        Box::pin(async move {
            let needs = service.needs(&call, permissions.depth()).await;
            let warning =
                MissingConditionKeyWarning::among(needs.as_deref().unwrap_or_default(), &operation);
            let needs = match needs {
                Ok(needs)
                    if self.evaluates(permissions)
                        && needs.iter().any(|need| {
                            need.lookup.is_some()
                                || need.delegation.is_some()
                                || need.demand != CallerAllowRequirement::Allow
                                || need.action == PASS_ROLE
                        }) =>
                {
                    Box::pin(self.complete(&call.region, needs)).await
                }
                plain => plain,
            };
            let case = CallToAuthorize {
                key: &caller.key,
                service: service.signing_name(),
                operation,
                needs,
                circumstances: caller.circumstances(call.region.as_str(), &call.headers),
                request_id: &call.request_id,
                call: Some(&call),
            };
            let event = match self.decide(&case) {
                Ok(event) => event,
                Err(error) => return refuse(service, &call, error),
            };
            let prefix = case
                .needs
                .iter()
                .flatten()
                .find(|need| need.is_prefix && self.enforces() && self.evaluates(permissions));
            let answer = match prefix.map(|need| permissions.scope(need, &case.circumstances)) {
                Some(scope) => service.call_within(call, scope).await,
                None => service.call(call).await,
            };
            if let Some(event) = event {
                let mut event = event.answered(answer.status(), answer.headers(), answer.body());
                if let Some(warning) = warning.filter(|_| answer.status().is_success()) {
                    warning.report(&mut event);
                }
                Box::pin(self.trail.keep(&event)).await;
            }
            answer
        })
    }

    /// Completes a call's required permissions before they are evaluated. The service that owns each resource adds the context that
    /// needs a lookup, such as tags. Also decides which permissions need an explicit Allow, and leaves out those that a
    /// service's role has.
    async fn complete(
        &self,
        region: &RegionName,
        needs: Vec<RequiredPermission>,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
        let mut waiting = VecDeque::from_iter(needs.into_iter().map(|need| (need, 0)));
        let mut complete = Vec::new();
        while let Some((mut need, round)) = waiting.pop_front() {
            if need.lookup.is_some() {
                let owners = self.owners.as_ref().filter(|_| round < LOOKUP_ROUNDS_MAX);
                let owners = owners
                    .ok_or_else(|| unavailable("The owner of a resource cannot be asked."))?;
                let delegation = need.delegation.clone();
                waiting.extend(
                    owners
                        .complete(region, need)
                        .await?
                        .into_iter()
                        .map(|mut need| {
                            need.delegation.clone_from(&delegation);
                            (need, round + 1)
                        }),
                );
                continue;
            }
            if need.action == PASS_ROLE {
                need = self.directory.with_role_tags(need).map_err(unavailable)?;
            }
            match (
                need.demand,
                self.enforcement == PolicyEnforcementMode::Strict,
            ) {
                (CallerAllowRequirement::AllowIfStrict, true) => {
                    need.demand = CallerAllowRequirement::Allow
                }
                (CallerAllowRequirement::NoDenyIfStrict, false) => continue,
                _ => {}
            }
            if !self.directory.is_delegated(&need, region.as_str()) {
                complete.push(need);
            }
        }
        Ok(complete)
    }

    /// Authorizes `quorate:OPERATION`, which has no AWS equivalent. It is audited before it runs, because an injected fault may
    /// make the catalog unavailable.
    ///
    /// # Errors
    /// If the policies deny the operation.
    pub async fn permit(
        &self,
        caller: &AuthenticatedCaller,
        operation: AuditedOperation,
        detail: &str,
    ) -> Result<(), ApiRequestRejection> {
        let headers = HeaderMap::new();
        let decided = self.decide(&CallToAuthorize {
            key: &caller.key,
            service: "quorate",
            needs: Ok(vec![RequiredPermission::new(
                format!("quorate:{}", operation.name),
                "*",
            )]),
            operation,
            circumstances: caller.circumstances(self.first_region.as_str(), &headers),
            request_id: "",
            call: None,
        })?;
        if let Some(mut event) = decided {
            event.remark("detail", detail);
            self.trail.keep(&event).await;
        }
        Ok(())
    }

    /// Evaluates the policies, and records a refusal in the audit trail. For an allowed call, returns the audit record to
    /// complete later.
    pub(super) fn decide(
        &self,
        case: &CallToAuthorize<'_>,
    ) -> Result<Option<AuditEventBuilder>, ApiRequestRejection> {
        let verdict = if self.evaluates(&case.key.permissions) {
            case.verdict()
        } else {
            Ok(())
        };
        let is_recorded = self.records(&case.operation);
        match verdict {
            Err(error) if self.enforces() => {
                tracing::debug!(request = case.request_id, needs = %case.needs_as_json(), "policies refuse a call");
                self.trail.note(&case.event().refused(&error));
                Err(error)
            }
            Err(error) if case.needs.is_ok() => {
                tracing::warn!(why = ?error.message, "policies would refuse a call");
                let mut event = case.event();
                event.remark("wouldBeDenied", &error.message);
                if !is_recorded {
                    event.class = AuditQuotaClass::Refusal;
                }
                Ok(Some(event))
            }
            _ => Ok(is_recorded.then(|| case.event())),
        }
    }
}

impl CallToAuthorize<'_> {
    fn verdict(&self) -> Result<(), ApiRequestRejection> {
        let needs = self.needs.as_ref().map_err(Clone::clone)?;
        let permissions = &self.key.permissions;
        let denied = |message| ApiRequestRejection {
            status: StatusCode::FORBIDDEN,
            code: "AccessDenied",
            message,
        };
        let bytes = |need: &RequiredPermission| {
            need.resource.len()
                + need
                    .keys
                    .iter()
                    .map(|(_, value)| value.len() + 1)
                    .sum::<usize>()
        };
        let is_long = |need: &RequiredPermission| {
            need.keys
                .iter()
                .map(|(_, value)| value)
                .chain([&need.resource])
                .any(|text| text.len() > TEXT_BYTES_MAX)
        };
        let why = if needs.is_empty() {
            "Quorate has no rule for this action"
        } else if needs.iter().map(bytes).sum::<usize>() > EVALUATED_BYTES_MAX
            || needs.iter().any(is_long)
        {
            "the request's names and keys are too large to be evaluated"
        } else {
            let evaluated = permissions.evaluate_all(needs, &self.circumstances);
            return evaluated.map_err(|denial| denied(denial.to_string()));
        };
        Err(denied(format!(
            "User: {} is not authorized to perform: {}:{:.128} because {why}",
            permissions.arn, self.service, self.operation.name
        )))
    }

    /// All permissions that the call needs, where a refusal names only the first. Keys' values are left out: they may be users' data.
    fn needs_as_json(&self) -> Value {
        let described = |need: &RequiredPermission| {
            let keys = BTreeSet::from_iter(need.keys.iter().map(|(name, _)| name));
            json!({ "action": need.action, "resource": need.resource, "demand": need.demand, "keys": keys })
        };
        self.needs.iter().flatten().map(described).collect()
    }

    fn event(&self) -> AuditEventBuilder {
        let event = AuditEventBuilder::new(
            self.service,
            &self.operation,
            &self.circumstances,
            self.request_id,
        )
        .by(&self.key.id, Some(&self.key.permissions))
        .on(self.needs.as_deref().unwrap_or_default());
        self.call.into_iter().fold(event, |event, call| {
            event.with_parameters(call, &self.operation)
        })
    }
}

/// Adapts an error to the call's protocol. JSON protocols have a longer error code for a denial, and those with `x-amz-target` use
/// status 400.
pub(super) fn in_protocol(
    service: &str,
    call: &AuthenticatedApiCall,
    mut error: ApiRequestRejection,
) -> ApiRequestRejection {
    if error.code == "AccessDenied"
        && service != "monitoring"
        && AwsWireProtocol::of(service, &call.target, &call.headers) == AwsWireProtocol::Json
    {
        error.code = "AccessDeniedException";
        if call.headers.contains_key("x-amz-target") {
            error.status = StatusCode::BAD_REQUEST;
        }
    }
    error
}

fn refuse(
    service: &dyn AwsService,
    call: &AuthenticatedApiCall,
    error: ApiRequestRejection,
) -> Response<Bytes> {
    let name = service.signing_name();
    let error = in_protocol(name, call, error);
    if service.has_several_protocols() {
        return AwsWireProtocol::of(name, &call.target, &call.headers)
            .error(&call.request_id, &error);
    }
    service.refuse(&call.request_id, &error)
}
