//! Metrics, alarms and auto scaling, wired into nodes and gateways.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use tokio::task::JoinSet;

use quorate_autoscaling::{AutoScalingService, ScalingRegion, WithReplicaScaling};
use quorate_base::{Arn, Boxed};
use quorate_cloudwatch::{CloudWatchService, History, Keeper, Notifier, WatchRegion};
use quorate_gateway::forward::{DEFAULT, Forwarder, Webhook};
use quorate_installation::config::Config;
use quorate_installation::reach::GatewayRegion;
use quorate_metrics::Recorder;
use quorate_region::transport::Router;
use quorate_views::metrics::record_status;
use quorate_wire::service::{Call, Service};

use crate::agents::AgentParts;

/// Has a node send its samples. A voter also keeps a copy of the history, whose upkeep is returned: that depends on the date.
pub(crate) fn of_node(
    parts: &AgentParts<'_>,
    router: &mut Router,
    tasks: &mut JoinSet<()>,
) -> Option<impl Future<Output = ()> + use<>> {
    let (own, mut voters) = (
        parts.own,
        Vec::from_iter(parts.own.identity.map.voters().cloned()),
    );
    tasks.spawn(
        History::new(parts.recorder.clone(), voters.clone(), own.caller.clone()).send_samples(),
    );
    voters.retain(|voter| voter.id != own.info.id);
    let keeper = own
        .info
        .voter
        .then(|| Keeper::new(parts.folder.join("metrics"), router))?;
    Some(keeper.run(voters, own.caller.clone(), parts.config.scaling_minute_s))
}

/// A gateway's way to a region's history, with the tasks that feed it.
pub(crate) fn history_of(region: &GatewayRegion, config: &Config) -> Arc<History> {
    let recorder = Recorder::new(config.scaling_minute_s);
    tokio::spawn(record_status(
        region.name().clone(),
        region.remote.clone(),
        region.surveyor(),
        recorder.clone(),
    ));
    let history = History::new(
        recorder,
        region.identity.map.voters().cloned().collect(),
        region.caller.clone(),
    );
    tokio::spawn(history.clone().send_samples());
    history
}

/// Adds CloudWatch and auto scaling above a gateway's other services.
pub(crate) fn add_services(
    services: &mut Vec<Arc<dyn Service>>,
    regions: &[(GatewayRegion, Arc<History>)],
    config: &Config,
    forwarder: &Arc<Forwarder>,
) -> anyhow::Result<()> {
    let notifier = Arc::new(Actions::new(config, forwarder.clone())?);
    let watched = regions.iter().map(|(region, history)| WatchRegion {
        name: region.name().clone(),
        account: config.account_id.clone(),
        catalog: region.remote.catalog(),
        history: history.clone(),
        notifier: notifier.clone(),
    });
    services.push(Arc::new(CloudWatchService::start(
        watched.map(Arc::new).collect(),
    )));
    let scaled = regions.iter().map(|(region, history)| ScalingRegion {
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
        *service = Arc::new(WithReplicaScaling::new(service.clone(), &scaling));
    }
    services.push(Arc::new(scaling));
    Ok(())
}

/// The actions of alarms. Only the configuration names a URL: an alarm chooses among those.
struct Actions {
    webhooks: BTreeMap<String, Webhook>,
    forwarder: Arc<Forwarder>,
}

impl Actions {
    fn new(config: &Config, forwarder: Arc<Forwarder>) -> anyhow::Result<Actions> {
        let mut webhooks = BTreeMap::new();
        for (topic, url) in &config.alarm_webhooks {
            let webhook = Webhook::parse(url).with_context(|| {
                format!("alarm_webhooks.{topic}: must be an http or https URL without a user")
            })?;
            webhooks.insert(topic.clone(), webhook);
        }
        Ok(Actions {
            webhooks,
            forwarder,
        })
    }

    async fn publish(&self, topic: Arn, message: &str) -> Result<(), String> {
        let members = [
            ("Action", "Publish"),
            ("Version", "2010-03-31"),
            ("TopicArn", &topic.to_string()),
            ("Message", message),
        ];
        let call = Call {
            body: form_urlencoded::Serializer::new(String::new())
                .extend_pairs(members)
                .finish()
                .into(),
            region: topic.region,
            account: topic.account,
            access_key: String::new(),
            request_id: String::new(),
            method: Method::POST,
            target: String::from("/"),
            headers: HeaderMap::from_iter([(
                CONTENT_TYPE,
                HeaderValue::from_static("application/x-www-form-urlencoded"),
            )]),
            decoded: Default::default(),
        };
        let status = self
            .forwarder
            .call("sns", call)
            .await
            .map_err(|error| error.message)?
            .status();
        status
            .is_success()
            .then_some(())
            .ok_or_else(|| format!("SNS answered with {status}."))
    }
}

impl Notifier for Actions {
    fn notify<'a>(&'a self, action: &'a str, message: &'a str) -> Boxed<'a, Result<bool, String>> {
        Box::pin(async move {
            let Some(topic) = action
                .parse::<Arn>()
                .ok()
                .filter(|arn| arn.service == "sns")
            else {
                return Ok(false);
            };
            match self
                .webhooks
                .get(&topic.resource)
                .or(self.webhooks.get(DEFAULT))
            {
                Some(webhook) => webhook.post(message).await?,
                None if self.forwarder.serves("sns") => self.publish(topic, message).await?,
                None => return Ok(false),
            }
            Ok(true)
        })
    }
}
