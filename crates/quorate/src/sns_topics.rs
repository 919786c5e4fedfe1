//! The receivers of SNS topics: webhooks, or the forwarded SNS. Only the configuration names a URL; an alarm or a subscription
//! chooses among those.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use quorate_base::{Arn, BoxedFuture};
use quorate_cloudwatch::AlarmNotifier;
use quorate_delivery::SnsMessage;
use quorate_gateway::aws_forwarding::{AwsCallForwarder, DEFAULT, Webhook};
use quorate_installation::config::InstallationConfig;
use quorate_installation::delivery_targets::{AwsDeliveryDestination, DeliveryTargetNames};
use quorate_wire::service::AuthenticatedApiCall;

pub(crate) struct SnsTopicReceivers {
    webhooks: BTreeMap<String, Webhook>,
    forwarder: Arc<AwsCallForwarder>,
    receivers: DeliveryTargetNames,
}

fn parse(topic: &str) -> Option<Arn> {
    topic.parse::<Arn>().ok().filter(|arn| arn.service == "sns")
}

fn form(topic: &str, message: &SnsMessage) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs([
        ("Action", "Publish"),
        ("Version", "2010-03-31"),
        ("TopicArn", topic),
        ("Message", &message.body),
    ]);
    form.extend_pairs(message.subject.iter().map(|subject| ("Subject", subject)));
    for (number, (name, value)) in (1..).zip(&message.attributes) {
        form.extend_pairs(
            [
                ("Name", *name),
                ("Value.DataType", "String"),
                ("Value.StringValue", value),
            ]
            .map(|(field, text)| (format!("MessageAttributes.entry.{number}.{field}"), text)),
        );
    }
    form.finish()
}

impl SnsTopicReceivers {
    pub(crate) fn new(
        config: &InstallationConfig,
        forwarder: Arc<AwsCallForwarder>,
    ) -> anyhow::Result<SnsTopicReceivers> {
        let mut webhooks = BTreeMap::new();
        for (topic, url) in &config.alarm_webhooks {
            let webhook = Webhook::parse(url).with_context(|| {
                format!("alarm_webhooks.{topic}: must be an http or https URL without a user")
            })?;
            webhooks.insert(topic.clone(), webhook);
        }
        Ok(SnsTopicReceivers {
            webhooks,
            forwarder,
            receivers: DeliveryTargetNames::of(config),
        })
    }

    fn webhook(&self, topic: &Arn) -> Option<&Webhook> {
        self.webhooks
            .get(&topic.resource)
            .or(self.webhooks.get(DEFAULT))
    }

    pub(crate) fn reaches(&self, topic: &str) -> bool {
        self.receivers
            .reach(&AwsDeliveryDestination::Topic(topic.to_owned()))
    }

    pub(crate) async fn publish(&self, topic: &str, message: &SnsMessage) -> Result<(), String> {
        let arn = parse(topic).ok_or("It is no topic of SNS.")?;
        if let Some(webhook) = self.webhook(&arn) {
            return webhook.post(&message.body).await;
        }
        let call = AuthenticatedApiCall {
            body: form(topic, message).into(),
            region: arn.region,
            account: arn.account,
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

impl AlarmNotifier for SnsTopicReceivers {
    fn notify<'a>(
        &'a self,
        action: &'a str,
        message: &'a str,
    ) -> BoxedFuture<'a, Result<bool, String>> {
        Box::pin(async move {
            if !self.reaches(action) {
                return Ok(false);
            }
            self.publish(
                action,
                &SnsMessage {
                    subject: quorate_cloudwatch::subject_of(message),
                    body: message.to_owned(),
                    attributes: Vec::new(),
                },
            )
            .await
            .map(|()| true)
        })
    }
}
