//! The services that work through other services' APIs, wired into a gateway: stacks, delivery and tagging.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use http::Response;
use quorate_base::BoxedFuture;
use quorate_cloudformation::{CloudFormationRegion, CloudFormationService};
use quorate_cloudwatch::MetricHistoryClient;
use quorate_control::{CatalogError, View};
use quorate_delivery::{DeliveryRegionContext, EventSourceMappingService, KinesisDestination};
use quorate_gateway::aws_forwarding::AwsCallForwarder;
use quorate_iam::{AuthenticatedCaller, Authorizer, ResolvedAccessKey};
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_sdk::{ApiTransport, CallRouting, DelegatedIdentity, RegionApiClient};
use quorate_tagging::TaggingService;
use quorate_wire::call_permissions::{ServiceRole, unavailable, unreadable};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{AuthenticatedApiCall, AwsService, LocalOrUpstreamHandling};

/// Routes and authorizes calls between services, as the API listener does for clients.
struct ServiceCallRouter {
    /// The services that calls are routed to. The references are weak, because some of the services hold this router.
    services: OnceLock<Vec<Weak<dyn AwsService>>>,
    gate: Arc<Authorizer>,
    forwarder: Arc<AwsCallForwarder>,
    is_for_tests: bool,
}

impl ServiceCallRouter {
    /// Resolves the caller anew for each call, so that revoking an access key stops the CloudFormation stacks that use it.
    fn caller(
        &self,
        actor: &DelegatedIdentity,
        via: &str,
        call: &mut AuthenticatedApiCall,
    ) -> Result<Option<AuthenticatedCaller>, ApiRequestRejection> {
        let directory = &self.gate.directory;
        let session = actor
            .role
            .as_ref()
            .map(|role| {
                directory.service_session(&ServiceRole {
                    role: role.clone(),
                    service: via.to_owned(),
                    source: actor.source.clone(),
                })
            })
            .transpose()?
            .flatten();
        if session.is_none() && actor.is_role_only {
            return Ok(None);
        }
        let (id, token) = session.map_or_else(
            || (actor.access_key.clone(), actor.token.clone()),
            |(id, token)| (id, Some(token)),
        );
        let key = match directory.find(&id, token.as_deref()) {
            Err(_) if self.is_for_tests && !self.gate.refuses_in_tests(&id) => {
                ResolvedAccessKey::unchecked(&id, &call.account)
            }
            found => found?,
        };
        if let Some(token) = token {
            call.headers.insert(
                "x-amz-security-token",
                token
                    .parse()
                    .map_err(|error| unreadable("InvalidClientTokenId", error))?,
            );
        }
        call.access_key = id;
        Ok(Some(AuthenticatedCaller {
            key: key.via(via),
            source: None,
            is_secure: true,
        }))
    }
}

impl ApiTransport for ServiceCallRouter {
    fn forwards(&self, service: &str) -> bool {
        self.forwarder.serves(service)
    }

    fn send<'a>(
        &'a self,
        actor: &'a DelegatedIdentity,
        route: CallRouting,
        name: &'a str,
        mut call: AuthenticatedApiCall,
    ) -> BoxedFuture<'a, Result<Response<Bytes>, ApiRequestRejection>> {
        Box::pin(async move {
            let caller = actor
                .via
                .as_ref()
                .map(|via| self.caller(actor, via, &mut call))
                .transpose()?
                .flatten();
            let services: Option<Vec<_>> = self
                .services
                .get()
                .and_then(|all| all.iter().map(Weak::upgrade).collect());
            let services =
                services.ok_or_else(|| unavailable("The gateway is starting or stopping."))?;
            let own = services
                .into_iter()
                .find(|service| service.signing_name() == name)
                .filter(|service| match route {
                    CallRouting::Public => {
                        !self.forwards(name)
                            || !matches!(service.side(&call), LocalOrUpstreamHandling::There)
                    }
                    route => route == CallRouting::Own,
                });
            let gate = self.gate.clone();
            let Some(service) = own else {
                if let Some(caller) = &caller
                    && let Some(event) = gate.admit_forwarded(caller, name, &call)?
                {
                    gate.trail.note(&event);
                }
                return self.forwarder.call(name, call).await;
            };
            let sets_system_tags = actor.sets_system_tags;
            // Spawn the handler, so that dropping the calling job does not cancel it halfway.
            let answer = tokio::spawn(async move {
                match caller {
                    Some(caller) => gate.call(&caller, &*service, call).await,
                    None if sets_system_tags => {
                        quorate_wire::tags::setting_system_tags(service.call(call)).await
                    }
                    None => service.call(call).await,
                }
            });
            answer.await.map_err(unavailable)
        })
    }
}

/// The Python interpreters to try. pip and pipx put a package's interpreter beside its programs.
fn pythons(config: &InstallationConfig) -> Vec<PathBuf> {
    if let Some(python) = &config.sam_python {
        return vec![python.clone()];
    }
    let beside = |program| {
        Some(
            crate::up::on_path(program)?
                .canonicalize()
                .ok()?
                .with_file_name("python3"),
        )
    };
    [
        beside("sam"),
        beside("moto_server"),
        crate::up::on_path("python3"),
    ]
    .into_iter()
    .flatten()
    .filter(|path| path.is_file())
    .collect()
}

fn destinations(view: &View) -> Result<Vec<KinesisDestination>, CatalogError> {
    let feeds = quorate_dynamodb::api::kinesis_feeds(view)?.into_iter();
    Ok(feeds
        .map(|feed| KinesisDestination {
            source: feed.source,
            arn: feed.destination,
            has_microseconds: feed.has_microseconds,
        })
        .collect())
}

/// Adds stacks, delivery and tagging on top of a gateway's other services, and returns a client for each region.
pub(crate) fn add_dependent_services(
    services: &mut Vec<Arc<dyn AwsService>>,
    regions: &[(GatewayInternalRpcClients, Arc<MetricHistoryClient>)],
    config: &InstallationConfig,
    gate: &Arc<Authorizer>,
    forwarder: &Arc<AwsCallForwarder>,
) -> Vec<RegionApiClient> {
    let router = Arc::new(ServiceCallRouter {
        services: OnceLock::new(),
        gate: gate.clone(),
        forwarder: forwarder.clone(),
        is_for_tests: config.is_for_tests,
    });
    let client = |region: &GatewayInternalRpcClients| RegionApiClient {
        endpoints: router.clone(),
        region: region.name().clone(),
        account: config.account_id.clone(),
        actor: DelegatedIdentity::default(),
        route: CallRouting::Public,
    };
    let stacks = regions.iter().map(|(region, _)| CloudFormationRegion {
        catalog: region.remote.catalog(),
        client: client(region),
        skips_other_types: config.skip_other_types,
        pythons: pythons(config),
    });
    let feeds = regions
        .iter()
        .map(|(region, history)| DeliveryRegionContext {
            recorder: history.recorder.clone(),
            catalog: region.remote.catalog(),
            client: client(region),
            destinations,
        });
    let clients = Vec::from_iter(regions.iter().map(|(region, _)| client(region)));
    services.push(EventSourceMappingService::start(feeds).into_service());
    services.push(TaggingService(clients.clone()).into_service());
    services.push(Arc::new(CloudFormationService::start(stacks)));
    router
        .services
        .get_or_init(|| services.iter().map(Arc::downgrade).collect());
    clients
}
