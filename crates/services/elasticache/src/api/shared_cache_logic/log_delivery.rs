//! `LogDeliveryConfigurations`: where a cache's logs are to go.

use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use crate::api::{Result, refused, validation};
use crate::model::{CacheEngine, CacheSettings, LogDeliveryConfig, LogDestination};

const LOG_TYPES: [&str; 2] = ["slow-log", "engine-log"];
const FORMATS: [&str; 2] = ["json", "text"];

/// Applies the request's delivery settings for each log type. A type that it omits is unchanged.
pub(super) fn change(params: &QueryParams<'_>, settings: &mut CacheSettings) -> Result<bool> {
    let list = "LogDeliveryConfigurations";
    let given = params.structures(list, "LogDeliveryConfigurationRequest");
    if !given.is_empty() && settings.engine == CacheEngine::Memcached {
        return refused("Log delivery is only supported for redis and valkey.");
    }
    for requested in &given {
        let log_type = one_of(requested, "LogType", &LOG_TYPES)?;
        settings.log_delivery.retain(|log| log.log_type != log_type);
        if requested.boolean("Enabled")? != Some(false) {
            let destination = destination(requested)?;
            settings.log_delivery.push(LogDeliveryConfig {
                destination,
                format: one_of(requested, "LogFormat", &FORMATS)?,
                log_type,
            });
        }
    }
    Ok(!given.is_empty())
}

fn destination(requested: &QueryParams<'_>) -> Result<LogDestination> {
    let kinds = ["cloudwatch-logs", "kinesis-firehose"];
    let name = |name: &str| requested.required(name).map(str::to_owned);
    Ok(
        if one_of(requested, "DestinationType", &kinds)? == "cloudwatch-logs" {
            LogDestination::CloudWatchLogs(name(
                "DestinationDetails.CloudWatchLogsDetails.LogGroup",
            )?)
        } else {
            LogDestination::KinesisFirehose(name(
                "DestinationDetails.KinesisFirehoseDetails.DeliveryStream",
            )?)
        },
    )
}

fn one_of(requested: &QueryParams<'_>, name: &str, known: &[&str]) -> Result<String> {
    validation::word(requested, name, known)?;
    Ok(requested.required(name)?.to_owned())
}

/// A cache's `LogDeliveryConfigurations` XML element.
pub(crate) fn to_element(logs: &[LogDeliveryConfig]) -> XmlElement {
    XmlElement::list("LogDeliveryConfigurations", logs, |log| {
        let (kind, details) = match &log.destination {
            LogDestination::CloudWatchLogs(group) => (
                "cloudwatch-logs",
                XmlElement::new("CloudWatchLogsDetails").field("LogGroup", group),
            ),
            LogDestination::KinesisFirehose(stream) => (
                "kinesis-firehose",
                XmlElement::new("KinesisFirehoseDetails").field("DeliveryStream", stream),
            ),
        };
        XmlElement::new("LogDeliveryConfiguration")
            .field("LogType", &log.log_type)
            .field("DestinationType", kind)
            .with(XmlElement::new("DestinationDetails").with(details))
            .field("LogFormat", &log.format)
            .field("Status", "active")
    })
}
