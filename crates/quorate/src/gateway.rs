//! A gateway: the API listener and the endpoints' TCP relays, over the catalogs of one or several regions.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use quorate_cloudwatch::MetricHistoryClient;
use quorate_console::{Console, ConsoleConfig};
use quorate_control::{CrossRegionCaller, EndpointAllocator, follow_directory};
use quorate_data_api::DataApiService;
use quorate_dynamodb::api::{DynamoDbRegion, DynamoDbService, PartitionStatsCache};
use quorate_dynamodb::routing::{PartitionClient, RoutingTable};
use quorate_dynamodb::throttle::GatewayPrefetchedCapacity;
use quorate_elasticache::api::{ElastiCacheApiDependencies, elasticache_service};
use quorate_gateway::aws_forwarding::AwsCallForwarder;
use quorate_gateway::dns::{self, DnsConfig};
use quorate_gateway::front_door::{
    ApiBackendSwitch, ApiBackends, FrontDoor, FrontDoorConfig, ListenerTls,
};
use quorate_gateway::relay::{PostgresCancelRouter, Relay, RelayConfig};
use quorate_installation::config::InstallationConfig;
use quorate_installation::delivery_targets::DeliveryTargetNames;
use quorate_installation::layout::{DataFolder, RunningProcessRecord};
use quorate_installation::network_settings::EXPOSING_SERVICES;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_kms::KmsService;
use quorate_rds::master_secret_owners::MasterSecretOwners;
use quorate_rds_api::{RdsRegion, rds_service};
use quorate_secrets::SecretsService;
use quorate_views::metrics::PrometheusExporter;
use quorate_wire::service::AwsService;
use quorate_wire::subnet_group_layout::SubnetSource;

use crate::address_firewall_wiring::{RegionEndpointAllocator, listen_at_api_address};
use crate::console::GatewayConsoleBackend;
use crate::data_api_lookup::GatewayDataApiLookup;
use crate::dependent_services::add_dependent_services;
use crate::descriptor_limits::ConnectionLimits;
use crate::engine_log_fetcher::EngineLogFetcher;
use crate::query_cancels::QueryCancelForwarder;
use crate::{
    api_certificate_renewal, aurora_resume, failover_event_logging, gateway_registry,
    monitoring_wiring,
};

/// `CACertificateIdentifier` of every instance: the region's own authority.
const CA_IDENTIFIER: &str = "quorate-root-g1";

/// The per-region state from which a gateway builds its API services, for every region that it serves.
#[derive(Default)]
struct RegionServiceStates {
    rds: Vec<RdsRegion>,
    caches: Vec<ElastiCacheApiDependencies>,
    dynamodb: Vec<DynamoDbRegion>,
    histories: Vec<(GatewayInternalRpcClients, Arc<MetricHistoryClient>)>,
}

impl RegionServiceStates {
    fn add(
        &mut self,
        region: &GatewayInternalRpcClients,
        config: &InstallationConfig,
        relay: &Relay,
        forwarder: &Arc<AwsCallForwarder>,
    ) {
        let ports =
            RegionEndpointAllocator::new(relay.clone(), region.clone(), config.endpoint_ports);
        let ports: Arc<dyn EndpointAllocator> = Arc::new(ports);
        let subnets = forwarder
            .serves("ec2")
            .then(|| forwarder.clone() as Arc<dyn SubnetSource>);
        let nearest_versions = config.nearest_versions || config.is_for_tests;
        let name = region.name().clone();
        let zones = region.identity.map.zones();
        let catalog = region.remote.catalog();
        let routes = Arc::new(RoutingTable::new(catalog.view().clone()));
        let calls = PartitionClient::new(region.caller.clone(), routes);
        let calls = Arc::new(calls.reading_from(config.eventual_reads()));
        let history = monitoring_wiring::history_of(region, config);
        let usage = monitoring_wiring::table_usage(region, &history);
        self.histories.push((region.clone(), history));
        self.dynamodb.push(DynamoDbRegion {
            usage,
            scales_writes: quorate_autoscaling::scales_writes,
            kinesis_failure: forwarder
                .serves("kinesis")
                .then_some(quorate_delivery::last_failure),
            tables_per_key: config.tables_per_key,
            numbering: Default::default(),
            name: name.clone(),
            catalog: catalog.clone(),
            figures: Arc::new(PartitionStatsCache::new(calls.clone())),
            limits: GatewayPrefetchedCapacity::default(),
            is_for_tests: config.is_for_tests,
            links: CrossRegionCaller::new(catalog.view().clone()),
            calls,
        });
        self.caches.push(ElastiCacheApiDependencies {
            name: name.clone(),
            zones: zones.clone(),
            catalog: catalog.clone(),
            window_hour: config.window_hour_utc,
            endpoint_address: config.endpoint_address,
            ports: ports.clone(),
            cluster_mode: !config.is_published,
            endpoint_host: config.reported_host(),
            subnets: subnets.clone(),
            nearest_versions,
        });
        self.rds.push(RdsRegion {
            links: CrossRegionCaller::new(catalog.view().clone()),
            name,
            zones,
            catalog,
            window_hour: config.window_hour_utc,
            endpoint_address: config.endpoint_address,
            ports: ports.clone(),
            logs: Arc::new(EngineLogFetcher::new(region)),
            endpoint_host: config.reported_host(),
            subnets,
            nearest_versions,
            ca_identifier: CA_IDENTIFIER.to_owned(),
        });
    }
}

fn start_relay(
    config: &InstallationConfig,
    regions: &[GatewayInternalRpcClients],
    files_max: usize,
    stop: &CancellationToken,
) -> anyhow::Result<Relay> {
    let cancels = QueryCancelForwarder {
        regions: regions
            .iter()
            .map(|r| (r.name().clone(), (r.remote.catalog(), r.caller.clone())))
            .collect(),
    };
    let (port_first, port_last) = config.endpoint_ports;
    let relay_config = RelayConfig {
        address: config.endpoint_address,
        own_addresses: config.own_endpoint_addresses(),
        services: EXPOSING_SERVICES,
        is_delegated: config.delegated_dns_port.is_some(),
        direct: config.direct_connections,
        published: config.is_published,
        port_first,
        port_last,
        wait_ms: config.endpoint_wait_ms,
        files_max,
        ..RelayConfig::default()
    };
    let cancels: Arc<dyn PostgresCancelRouter> = Arc::new(cancels);
    Relay::start(relay_config, Some(cancels), stop.clone()).context("the relays cannot be started")
}

/// Serves DNS for the endpoints' names. If the port for this host's own resolver is taken, the gateway runs without it.
async fn serve_dns(
    layout: &DataFolder,
    config: &InstallationConfig,
    (relay, switch): (&Relay, &Arc<ApiBackendSwitch>),
    stop: &CancellationToken,
) -> anyhow::Result<Option<SocketAddr>> {
    let delegated = config
        .delegated_dns_port
        .map(|port| SocketAddr::new(config.endpoint_address, port));
    let names = DnsConfig {
        listen: config.dns,
        delegated: delegated.map(|at| (at, switch.clone())),
        stale_ms: config.dns_stale_ms,
        failing_percent: config.dns_failing_percent,
    };
    let listens = dns::start(names, relay, layout.resolution(), stop).await;
    let listens = listens.context("the DNS server cannot listen on `delegated_dns_port`")?;
    if let Err(error) = &listens {
        tracing::warn!(dns = %config.dns, %error, "the DNS server cannot listen, so names of endpoints do not resolve");
    }
    Ok(listens.ok())
}

/// The API's listening port. Requests wait until the gateway's services are attached to it.
pub(crate) struct BoundApiPort {
    pub(crate) switch: Arc<ApiBackendSwitch>,
    api: SocketAddr,
    relay_files_max: usize,
    tls: ListenerTls,
    floating: watch::Sender<Option<Arc<TcpListener>>>,
}

impl BoundApiPort {
    /// Starts listening on the API's port. The task ends after `stop`, when the requests under way are answered.
    pub(crate) async fn open(
        config: &InstallationConfig,
        stop: &CancellationToken,
    ) -> anyhow::Result<(BoundApiPort, JoinHandle<()>)> {
        let defaults = FrontDoorConfig::default();
        let switch = Arc::new(ApiBackendSwitch::default());
        let max = ConnectionLimits::find(defaults.connections_max)?;
        let settings = FrontDoorConfig {
            listen: config.api,
            tls_required: config.tls_required,
            connections_max: max.api,
            ..defaults
        };
        let taken = || {
            format!(
                "the API cannot listen on {} (--api sets another address)",
                config.api
            )
        };
        let front_door = FrontDoor::bind(settings, switch.clone())
            .await
            .with_context(taken)?;
        let offer = config.tls_offer();
        if let Some((risk, remedy)) = offer.warning() {
            tracing::warn!("{risk} {remedy}");
        }
        if let Some(files) = offer.files {
            api_certificate_renewal::follow_files(files, front_door.tls(), stop)?;
        }
        let listener = BoundApiPort {
            tls: front_door.tls(),
            floating: front_door.floating_listener(),
            switch,
            api: front_door.local_addr()?,
            relay_files_max: max.relay_files,
        };
        Ok((listener, tokio::spawn(front_door.run(stop.clone()))))
    }

    /// The API's address, with `host` in place of a wildcard address.
    fn api_at(&self, host: IpAddr) -> SocketAddr {
        if self.api.ip().is_unspecified() {
            SocketAddr::new(host, self.api.port())
        } else {
            self.api
        }
    }
}

/// Starts a gateway's background tasks for one region: they follow its nodes and endpoints, and register the gateway in its
/// catalog.
fn follow(
    region: &GatewayInternalRpcClients,
    relay: &Relay,
    listener: &BoundApiPort,
    config: &InstallationConfig,
    stop: &CancellationToken,
) {
    let catalog = region.remote.catalog();
    tokio::spawn(follow_directory(
        catalog.view().clone(),
        region.caller.directory().clone(),
    ));
    tokio::spawn(aurora_resume::resume_on_connect(
        relay.wakeups(),
        region.name().clone(),
        catalog.clone(),
    ));
    relay.follow(region.name().clone(), catalog.view().clone());
    let registering = gateway_registry::register_settings(region.clone(), config.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(registering));
    if !config.floating_addresses.is_empty() && !listener.api.ip().is_loopback() {
        let listening = listen_at_api_address(
            catalog.view().clone(),
            listener.api,
            listener.floating.clone(),
        );
        tokio::spawn(stop.clone().run_until_cancelled_owned(listening));
    }
    tokio::spawn(gateway_registry::register(
        catalog,
        region.identity.role.clone(),
        listener.api_at(config.endpoint_address),
        config.tls_offer(),
    ));
    tokio::spawn(
        stop.clone()
            .run_until_cancelled_owned(failover_event_logging::follow(region.clone())),
    );
}

fn follow_metrics(
    metrics: &Arc<PrometheusExporter>,
    histories: &[(GatewayInternalRpcClients, Arc<MetricHistoryClient>)],
) {
    for (region, history) in histories {
        let name = region.name().clone();
        let surveyor = region.partition_status_client();
        let follows = metrics.clone();
        tokio::spawn(follows.follow(name, region.remote.clone(), surveyor, history.clone()));
    }
}

/// A running gateway: the API services and TCP relays of its regions.
pub(crate) struct Gateway {
    /// The backends to which the API listener routes requests.
    pub(crate) backends: ApiBackends,
    /// The gateway's PID and addresses, by which commands on this host find it.
    pub(crate) running: RunningProcessRecord,
    pub(crate) relay: Relay,
}

impl Gateway {
    /// Starts the gateway's services, and the relays for these regions' endpoints.
    pub(crate) async fn start(
        layout: &DataFolder,
        config: &InstallationConfig,
        listener: &BoundApiPort,
        regions: &[GatewayInternalRpcClients],
        stop: &CancellationToken,
    ) -> anyhow::Result<Gateway> {
        let forwarder = Arc::new(config.forwarder()?);
        let relay = start_relay(config, regions, listener.relay_files_max, stop)?;
        let running = RunningProcessRecord {
            pid: std::process::id(),
            api: listener.api_at(Ipv4Addr::LOCALHOST.into()),
            regions: regions.iter().map(|r| r.name().clone()).collect(),
            dns: serve_dns(layout, config, (&relay, &listener.switch), stop).await?,
            direct_connections: relay.is_direct(),
            endpoint_address: Some(config.endpoint_address),
            is_starting: false,
            tls: config.tls_offer(),
            receivers: DeliveryTargetNames::of(config),
        };
        api_certificate_renewal::follow_regions(config, regions, &listener.tls, stop);
        let mut services = RegionServiceStates::default();
        for region in regions {
            services.add(region, config, &relay, &forwarder);
        }
        let RegionServiceStates {
            rds,
            caches,
            dynamodb,
            histories,
        } = services;
        let catalogs = rds
            .iter()
            .map(|region| (region.name.clone(), region.catalog.clone()));
        let kms = KmsService::new(catalogs.clone(), forwarder.serves("kms"));
        let is_forwarded = forwarder.serves("secretsmanager");
        let secrets = SecretsService::new(catalogs, &MasterSecretOwners, is_forwarded);
        let secrets = secrets.into_service();
        let directory = GatewayDataApiLookup {
            regions: regions.to_vec(),
            endpoint_address: config.endpoint_address,
            secrets: secrets.clone(),
            forwarder: forwarder.clone(),
        };
        let dynamodb = DynamoDbService::new(dynamodb);
        let metrics = Arc::new(PrometheusExporter::new(relay.clone(), dynamodb.counters()));
        follow_metrics(&metrics, &histories);
        let mut services: Vec<Arc<dyn AwsService>> = vec![
            secrets,
            Arc::new(DataApiService::start(Box::new(directory.clone()))),
            rds_service(rds),
            elasticache_service(caches),
            Arc::new(dynamodb),
            kms.into_service(),
        ];
        services.push(crate::fis::fis_service(regions, &services));
        monitoring_wiring::add_services(&mut services, &histories, config, &forwarder)?;
        let gate = crate::authorization_wiring::add_services(&mut services, regions, config);
        let clients = add_dependent_services(&mut services, &histories, config, &gate, &forwarder);
        crate::log_export_wiring::start(&histories, &clients);
        crate::proxy_wiring::start(&histories, &clients, config, &gate, &relay, stop)?;
        regions
            .iter()
            .for_each(|region| follow(region, &relay, listener, config, stop));
        let site = GatewayConsoleBackend::new(layout, config, regions, metrics.clone());
        let console = ConsoleConfig {
            site: Arc::new(site),
            services: crate::console::with_query_service(&services, directory),
            gate: gate.clone(),
            networks: config.console_networks(),
        };
        let console = Arc::new(Console::start(console, stop.clone()));
        services.push(console.clone());
        let mut backends = ApiBackends::new(services, gate, forwarder);
        backends.metrics = Some(metrics);
        backends.browser = Some(console);
        backends.test_mode = crate::test_mode_wiring::test_mode(config, clients);
        Ok(Gateway {
            backends,
            running,
            relay,
        })
    }
}
