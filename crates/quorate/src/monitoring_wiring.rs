//! Metrics, Performance Insights, notifications and auto scaling, wired into nodes and gateways.

use std::sync::Arc;

use quorate_dynamodb::api::UsageMetrics;
use quorate_insights::{
    HistoryReplica, InsightsRegionDependencies, InsightsService, SessionAdminService,
};
use quorate_rds::events::RegionAccount;
use tokio::task::JoinSet;

use quorate_autoscaling::{
    AutoScalingRegionContext, AutoScalingService, DynamoDbWithReplicaScaling,
};
use quorate_cloudwatch::{
    CloudWatchRegion, CloudWatchService, MetricHistoryClient, MetricHistoryReplica,
};
use quorate_gateway::aws_forwarding::AwsCallForwarder;
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_metrics::MetricRecorder;
use quorate_region::transport::RpcRouter;
use quorate_views::metrics::record_status;
use quorate_wire::service::AwsService;

use crate::agents::AgentStartupInputs;
use crate::notification_wiring::SnsEventPublisher;
use crate::sns_topics::SnsTopicReceivers;

/// Starts sending a node's metric samples. A catalog voter also stores a copy of the metric history. That store's maintenance task
/// is returned instead of started, because it depends on the wall clock.
pub(crate) fn of_node(
    parts: &AgentStartupInputs<'_>,
    router: &mut RpcRouter,
    tasks: &mut JoinSet<()>,
) -> Option<impl Future<Output = ()> + use<>> {
    let own = parts.own;
    let mut voters = Vec::from_iter(parts.own.identity.map.voters().cloned());
    tasks.spawn(
        MetricHistoryClient::new(parts.recorder.clone(), voters.clone(), own.caller.clone())
            .send_samples(),
    );
    voters.retain(|voter| voter.id != own.info.id);
    let replica = own
        .info
        .voter
        .then(|| MetricHistoryReplica::new(parts.folder.join("metrics"), router))?;
    let minute_s = parts.config.scaling_minute_s;
    let metrics = replica.run(voters, own.caller.clone(), minute_s);
    let samples = HistoryReplica::new(parts.folder.join("insights"), own.cipher.clone(), router)
        .run(insights_on_node(parts), own.info.id.clone(), minute_s);
    Some(async {
        tokio::join!(metrics, samples);
    })
}

/// A gateway's client for a region's metric history, with the tasks that feed it.
pub(crate) fn history_of(
    region: &GatewayInternalRpcClients,
    config: &InstallationConfig,
) -> Arc<MetricHistoryClient> {
    let recorder = MetricRecorder::new(config.scaling_minute_s);
    tokio::spawn(record_status(
        RegionAccount {
            region: region.name().clone(),
            account: config.account_id.clone(),
        },
        region.remote.clone(),
        region.partition_status_client(),
        recorder.clone(),
    ));
    let history = MetricHistoryClient::new(
        recorder,
        region.identity.map.voters().cloned().collect(),
        region.caller.clone(),
    );
    tokio::spawn(history.clone().send_samples());
    history
}

/// Adds CloudWatch and auto scaling above a gateway's other services.
pub(crate) fn add_services(
    services: &mut Vec<Arc<dyn AwsService>>,
    regions: &[(GatewayInternalRpcClients, Arc<MetricHistoryClient>)],
    config: &InstallationConfig,
    forwarder: &Arc<AwsCallForwarder>,
) -> anyhow::Result<()> {
    let notifier = Arc::new(SnsTopicReceivers::new(config, forwarder.clone())?);
    for (region, history) in regions {
        tokio::spawn(quorate_delivery::publish_events(
            region.remote.catalog(),
            SnsEventPublisher(notifier.clone()),
            history.recorder.clone(),
        ));
    }
    let insights = InsightsService(
        regions
            .iter()
            .map(|(region, _)| insights_of(region))
            .collect(),
    );
    services.push(SessionAdminService(insights.clone()).into_service());
    services.push(insights.into_service());
    let watched = regions.iter().map(|(region, history)| CloudWatchRegion {
        name: region.name().clone(),
        account: config.account_id.clone(),
        catalog: region.remote.catalog(),
        history: history.clone(),
        notifier: notifier.clone(),
        rules: Some(Arc::new(insights_of(region))),
    });
    services.push(CloudWatchService::start(watched.map(Arc::new).collect()).into_service());
    let scaled = regions
        .iter()
        .map(|(region, history)| AutoScalingRegionContext {
            name: region.name().clone(),
            account: config.account_id.clone(),
            catalog: region.remote.catalog(),
            apis: services.clone(),
            minute_s: config.scaling_minute_s,
            metrics_delay_s: history.delay_s(),
        });
    let scaling = AutoScalingService::start(scaled.collect());
    for service in services
        .iter_mut()
        .filter(|service| service.signing_name() == "dynamodb")
    {
        *service = Arc::new(DynamoDbWithReplicaScaling::new(service.clone(), &scaling));
    }
    services.push(scaling.into_service());
    Ok(())
}

pub(crate) fn insights_of(region: &GatewayInternalRpcClients) -> InsightsRegionDependencies {
    InsightsRegionDependencies {
        name: region.name().clone(),
        catalog: region.remote.catalog(),
        voters: region.identity.map.voters().cloned().collect(),
        caller: region.caller.clone(),
    }
}

pub(crate) fn insights_on_node(parts: &AgentStartupInputs<'_>) -> InsightsRegionDependencies {
    let own = parts.own;
    InsightsRegionDependencies {
        name: own.info.id.zone().region(),
        catalog: parts.catalog.clone(),
        voters: own.identity.map.voters().cloned().collect(),
        caller: own.caller.clone(),
    }
}

/// Creates a gateway's counters of DynamoDB requests, and spawns the tasks that store them as metrics and Contributor Insights
/// data.
pub(crate) fn table_usage(
    region: &GatewayInternalRpcClients,
    history: &MetricHistoryClient,
) -> Arc<UsageMetrics> {
    let usage = Arc::new(UsageMetrics::default());
    tokio::spawn(usage.clone().report(
        region.remote.catalog().view().clone(),
        history.recorder.clone(),
    ));
    tokio::spawn(quorate_insights::store_hot_keys(
        usage.clone(),
        insights_of(region),
        history.recorder.clone(),
    ));
    usage
}
