//! The webhooks and forwarded services to which a gateway can deliver events and logs. Holds no URL, since a webhook's may be a
//! secret.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::Arn;
use quorate_gateway::aws_forwarding::DEFAULT;

use crate::config::InstallationConfig;

/// The destination of a resource's events or logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AwsDeliveryDestination {
    /// An SNS topic, by its ARN.
    Topic(String),
    /// The logs go to CloudWatch Logs.
    Logs,
    /// The logs go to Firehose.
    Firehose,
}

/// The names of a gateway's webhooks and forwarded services.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryTargetNames {
    webhooks: BTreeSet<String>,
    forwarded: BTreeSet<String>,
}

impl DeliveryTargetNames {
    /// Lists the webhooks and forwarded services to which a gateway with this configuration can send events and logs.
    pub fn of(config: &InstallationConfig) -> DeliveryTargetNames {
        DeliveryTargetNames {
            webhooks: config.alarm_webhooks.keys().cloned().collect(),
            forwarded: config.forward.keys().cloned().collect(),
        }
    }

    /// Whether the gateway can deliver to a destination.
    pub fn reach(&self, destination: &AwsDeliveryDestination) -> bool {
        let has =
            |names: &BTreeSet<String>, name: &str| names.contains(name) || names.contains(DEFAULT);
        match destination {
            AwsDeliveryDestination::Topic(topic) => topic.parse::<Arn>().is_ok_and(|arn| {
                arn.service == "sns"
                    && (has(&self.webhooks, &arn.resource) || has(&self.forwarded, "sns"))
            }),
            AwsDeliveryDestination::Logs => has(&self.forwarded, "logs"),
            AwsDeliveryDestination::Firehose => has(&self.forwarded, "firehose"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_is_reached_by_its_own_receiver_or_the_default() {
        let topic = |name| {
            AwsDeliveryDestination::Topic(format!("arn:aws:sns:us-east-1:123456789012:{name}"))
        };
        let destinations = [
            topic("ops"),
            topic("other"),
            AwsDeliveryDestination::Topic(String::from("no ARN")),
            AwsDeliveryDestination::Logs,
            AwsDeliveryDestination::Firehose,
        ];
        for (webhook, forwarded, expected) in [
            (None, None, [false; 5]),
            (Some("ops"), None, [true, false, false, false, false]),
            (Some("default"), None, [true, true, false, false, false]),
            (None, Some("sns"), [true, true, false, false, false]),
            (None, Some("logs"), [false, false, false, true, false]),
            (None, Some("default"), [true, true, false, true, true]),
        ] {
            let receivers = DeliveryTargetNames {
                webhooks: webhook.into_iter().map(String::from).collect(),
                forwarded: forwarded.into_iter().map(String::from).collect(),
            };
            let reached = destinations.each_ref().map(|it| receivers.reach(it));
            assert_eq!(reached, expected, "{receivers:?}");
        }
    }
}
