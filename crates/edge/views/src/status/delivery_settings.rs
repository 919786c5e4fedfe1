//! The settings that send events or logs, and those that have no effect because the gateway has no webhook or forwarded service for
//! them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_control::StoredRecord;
use quorate_elasticache::model::{Cache, LogDestination};
use quorate_installation::delivery_targets::{AwsDeliveryDestination, DeliveryTargetNames};
use quorate_rds::model::{EventSubscription, StoredOptions};

use super::RegionStatus;

/// A resource's settings that send events or logs, by their request parameters.
#[derive(Debug, Clone, Default)]
pub(super) struct ResourceDeliverySettings(Vec<(&'static str, AwsDeliveryDestination)>);

impl ResourceDeliverySettings {
    pub(super) fn of_database<'a>(
        settings: impl IntoIterator<Item = &'a StoredOptions>,
    ) -> ResourceDeliverySettings {
        let exports = settings.into_iter().any(|it| !it.log_exports.is_empty());
        ResourceDeliverySettings(Vec::from_iter(
            exports.then_some(("EnableCloudwatchLogsExports", AwsDeliveryDestination::Logs)),
        ))
    }

    pub(super) fn of_cache(cache: &Cache) -> ResourceDeliverySettings {
        let topic = cache.settings.active_topic().map(|arn| {
            (
                "NotificationTopicArn",
                AwsDeliveryDestination::Topic(arn.to_owned()),
            )
        });
        let logs = cache.settings.log_delivery.iter().map(|log| {
            let destination = match log.destination {
                LogDestination::CloudWatchLogs(_) => AwsDeliveryDestination::Logs,
                LogDestination::KinesisFirehose(_) => AwsDeliveryDestination::Firehose,
            };
            ("LogDeliveryConfigurations", destination)
        });
        ResourceDeliverySettings(topic.into_iter().chain(logs).collect())
    }

    /// Lists the enabled RDS event subscriptions. Each has its label in `quorate status`, and the SNS topic to which it sends
    /// events.
    pub(super) fn of_subscriptions(
        all: &[StoredRecord<EventSubscription>],
    ) -> Vec<(String, ResourceDeliverySettings)> {
        all.iter()
            .filter(|it| it.record.is_enabled)
            .map(|it| {
                let topic = AwsDeliveryDestination::Topic(it.record.topic.clone());
                (
                    format!("event subscription {}", it.id),
                    ResourceDeliverySettings(vec![("SnsTopicArn", topic)]),
                )
            })
            .collect()
    }

    fn without_receiver(&self, receivers: &DeliveryTargetNames) -> impl Iterator<Item = String> {
        self.0
            .iter()
            .filter(|(_, destination)| !receivers.reach(destination))
            .map(|(setting, _)| (*setting).to_owned())
    }
}

impl RegionStatus {
    /// For each resource, the settings whose events or logs cannot be delivered to any of these webhooks and forwarded services.
    pub fn undelivered(
        &self,
        receivers: &DeliveryTargetNames,
    ) -> BTreeMap<String, BTreeSet<String>> {
        let resources = self.outlines.iter().map(|it| (&it.id, &it.deliveries));
        let subscriptions = self.subscriptions.iter().map(|(name, it)| (name, it));
        let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, deliveries) in resources.chain(subscriptions) {
            for setting in deliveries.without_receiver(receivers) {
                all.entry(name.clone()).or_default().insert(setting);
            }
        }
        all
    }

    /// Adds the [undelivered](Self::undelivered) settings to those without effect. The catalog cannot tell: webhooks and forwarded
    /// services are part of a gateway's own configuration.
    pub fn mark_undelivered(&mut self, receivers: &DeliveryTargetNames) {
        for (name, settings) in self.undelivered(receivers) {
            self.without_effect
                .entry(name)
                .or_default()
                .extend(settings);
        }
        for outline in &mut self.outlines {
            let settings = outline.deliveries.without_receiver(receivers);
            outline.without_effect.extend(settings);
        }
    }
}
