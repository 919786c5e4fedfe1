//! Tests of options that are only stored and reported.

use super::fixture::{ApiFixture, CLUSTER, GROUP};

const SLOW: &str = "&LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.LogType=slow-log\
     &LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.DestinationType=cloudwatch-logs\
     &LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.DestinationDetails.CloudWatchLogsDetails.LogGroup=slow\
     &LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.LogFormat=json";

#[tokio::test]
async fn log_delivery_is_shown_by_type_until_it_is_switched_off() {
    let world = ApiFixture::new().await;
    let made = world.ok(&format!("{GROUP}shop{SLOW}")).await;
    let view = "LogDeliveryConfigurations/LogDeliveryConfiguration";
    assert_eq!(made.text(&format!("{view}/LogType")), Some("slow-log"));
    let group = format!("{view}/DestinationDetails/CloudWatchLogsDetails/LogGroup");
    assert_eq!(made.text(&group), Some("slow"));
    assert_eq!(made.text(&format!("{view}/Status")), Some("active"));
    world.settle("shop").await;
    let members = world.ok("Action=DescribeCacheClusters").await;
    let enabled = "CacheCluster/ReplicationGroupLogDeliveryEnabled";
    assert_eq!(members.text(enabled), Some("true"));

    let modify = "Action=ModifyReplicationGroup&ReplicationGroupId=shop";
    let engine = SLOW
        .replace("slow-log", "engine-log")
        .replace("cloudwatch-logs", "kinesis-firehose")
        .replace(
            "CloudWatchLogsDetails.LogGroup",
            "KinesisFirehoseDetails.DeliveryStream",
        );
    let later = format!("{modify}{engine}");
    world
        .refuses(&later, "InvalidParameterValue", "apply-immediately")
        .await;
    let at_once = "&ApplyImmediately=true";
    let both = world.ok(&format!("{later}{at_once}")).await;
    let types = format!("{view}/LogType");
    assert_eq!(both.texts(&types), ["slow-log", "engine-log"]);
    let off = "&LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.LogType=slow-log\
         &LogDeliveryConfigurations.LogDeliveryConfigurationRequest.1.Enabled=false";
    let one = world.ok(&format!("{modify}{off}{at_once}")).await;
    assert_eq!(one.texts(&types), ["engine-log"]);
}

#[tokio::test]
async fn log_delivery_is_checked() {
    let world = ApiFixture::new().await;
    for (request, code, words) in [
        (
            format!("{GROUP}a{}", SLOW.replace("=slow-log", "=audit")),
            "InvalidParameterValue",
            "slow-log, engine-log",
        ),
        (
            format!("{CLUSTER}a&Engine=memcached{SLOW}"),
            "InvalidParameterCombination",
            "redis and valkey",
        ),
    ] {
        world.refuses(&request, code, words).await;
    }
}

#[tokio::test]
async fn data_tiering_goes_with_its_node_types() {
    let world = ApiFixture::new().await;
    let tiered = GROUP.replace("cache.t3.micro", "cache.r6gd.xlarge");
    let code = "InvalidParameterCombination";
    let words = "r6gd";
    world.refuses(&format!("{tiered}a"), code, words).await;
    let query = "&DataTieringEnabled=true";
    world
        .refuses(&format!("{GROUP}a{query}"), code, words)
        .await;
    let made = world.ok(&format!("{tiered}a{query}")).await;
    assert_eq!(made.text("ReplicationGroup/DataTiering"), Some("enabled"));
}
