//! Options without effect are echoed back, so that tools such as Terraform plan no further change.

use super::fixture::{ApiFixture, CREATE};

const SHOW: &str = "Action=DescribeDBInstances&DBInstanceIdentifier=one";
const MODIFY: &str = "Action=ModifyDBInstance&DBInstanceIdentifier=one";

#[tokio::test]
async fn what_has_no_effect_is_recorded_shown_and_changed() {
    let world = ApiFixture::new().await;
    let query = "&EnablePerformanceInsights=true&PerformanceInsightsRetentionPeriod=31&MonitoringInterval=60\
                 &MonitoringRoleArn=arn:aws:iam::1:role/m&EnableCloudwatchLogsExports.member.1=upgrade\
                 &EnableCloudwatchLogsExports.member.2=postgresql&StorageEncrypted=true&KmsKeyId=1234\
                 &CACertificateIdentifier=rds-ca-rsa2048-g1";
    world.available("one", query).await;
    let answer = world.ok(SHOW).await;
    for (name, value) in [
        ("PerformanceInsightsEnabled", "true"),
        ("PerformanceInsightsRetentionPeriod", "31"),
        ("MonitoringInterval", "60"),
        ("MonitoringRoleArn", "arn:aws:iam::1:role/m"),
        ("CACertificateIdentifier", "rds-ca-rsa2048-g1"),
    ] {
        assert_eq!(
            answer.text(&format!("DBInstance/{name}")),
            Some(value),
            "{name}"
        );
    }
    let key = answer.text("DBInstance/KmsKeyId").unwrap();
    assert!(
        key.starts_with("arn:aws:kms:us-east-1:") && key.ends_with(":key/1234"),
        "{key}"
    );
    let logs = "DBInstance/EnabledCloudwatchLogsExports/member";
    assert_eq!(answer.texts(logs), ["postgresql", "upgrade"]);

    let change = "&EnablePerformanceInsights=false&MonitoringInterval=0\
                  &CloudwatchLogsExportConfiguration.DisableLogTypes.member.1=upgrade";
    world.ok(&format!("{MODIFY}{change}")).await;
    let answer = world.ok(SHOW).await;
    assert_eq!(
        answer.text("DBInstance/PerformanceInsightsEnabled"),
        Some("false")
    );
    assert_eq!(answer.text("DBInstance/MonitoringRoleArn"), None);
    assert_eq!(answer.texts(logs), ["postgresql"]);
}

#[tokio::test]
async fn what_waits_at_aws_waits_although_it_has_no_effect() {
    let world = ApiFixture::new().await;
    world.available("one", "&StorageType=gp3").await;
    for (name, value) in [
        ("CACertificateIdentifier", "rds-ca-rsa4096-g1"),
        ("StorageThroughput", "500"),
    ] {
        let pending = format!("PendingModifiedValues/{name}");
        let in_force = format!("DBInstance/{name}");
        let answer = world.ok(&format!("{MODIFY}&{name}={value}")).await;
        assert_eq!(answer.text(&pending), Some(value));
        assert_ne!(answer.text(&in_force), Some(value));
        let answer = world
            .ok(&format!("{MODIFY}&{name}={value}&ApplyImmediately=true"))
            .await;
        assert_eq!(
            (answer.text(&pending), answer.text(&in_force)),
            (None, Some(value))
        );
    }
}

#[tokio::test]
async fn values_that_aws_refuses_are_refused() {
    let world = ApiFixture::new().await;
    for (requested, code) in [
        ("MonitoringInterval=7", "InvalidParameterValue"),
        ("MonitoringInterval=60", "InvalidParameterCombination"),
        (
            "EnableCloudwatchLogsExports.member.1=slowquery",
            "InvalidParameterCombination",
        ),
        (
            "EnablePerformanceInsights=true&PerformanceInsightsRetentionPeriod=8",
            "InvalidParameterValue",
        ),
        ("DatabaseInsightsMode=some", "InvalidParameterValue"),
    ] {
        let (_, found, message) = world.refused(&format!("{CREATE}x&{requested}")).await;
        assert_eq!(found, code, "{requested}: {message}");
    }
}

#[tokio::test]
async fn the_regions_authority_is_listed() {
    let world = ApiFixture::new().await;
    let answer = world.ok("Action=DescribeCertificates").await;
    let own = answer
        .text("Certificate/CertificateIdentifier")
        .unwrap()
        .to_owned();
    world
        .ok(&format!(
            "Action=DescribeCertificates&CertificateIdentifier={own}"
        ))
        .await;
    let (_, code, _) = world
        .refused("Action=DescribeCertificates&CertificateIdentifier=x")
        .await;
    assert_eq!(code, "CertificateNotFound");
}

#[tokio::test]
async fn a_parameter_group_is_copied_with_what_is_set() {
    let world = ApiFixture::new().await;
    for (kind, family) in [
        ("DBParameterGroup", "postgres15"),
        ("DBClusterParameterGroup", "aurora-postgresql15"),
    ] {
        world
            .ok(&format!(
                "Action=Create{kind}&{kind}Name=mine&DBParameterGroupFamily={family}&Description=d"
            ))
            .await;
        world
            .ok(&format!(
                "Action=Modify{kind}&{kind}Name=mine&Parameters.Parameter.1.ParameterName=work_mem\
                 &Parameters.Parameter.1.ParameterValue=8192&Parameters.Parameter.1.ApplyMethod=immediate"
            ))
            .await;
        let copy = |source: &str| {
            format!(
                "Action=Copy{kind}&Source{kind}Identifier={source}&Target{kind}Identifier=copy&Target{kind}Description=c"
            )
        };
        let answer = world.ok(&copy("mine")).await;
        assert_eq!(
            answer.text(&format!("{kind}/DBParameterGroupFamily")),
            Some(family)
        );
        let list = kind.replace("Group", "s");
        let answer = world
            .ok(&format!(
                "Action=Describe{list}&{kind}Name=copy&Source=user"
            ))
            .await;
        assert_eq!(answer.text("Parameter/ParameterValue"), Some("8192"));
        let (_, code, _) = world.refused(&copy("mine")).await;
        assert_eq!(code, "DBParameterGroupAlreadyExists");
        let (_, code, _) = world.refused(&copy(&format!("default.{family}"))).await;
        assert_eq!(code, "InvalidParameterValue");
    }
}

#[tokio::test]
async fn an_event_subscription_is_recorded_changed_and_removed() {
    let world = ApiFixture::new().await;
    let create = "Action=CreateEventSubscription&SubscriptionName=Pager&SnsTopicArn=arn:aws:sns:us-east-1:123456789012:t\
                  &SourceType=db-instance&SourceIds.SourceId.1=one&EventCategories.EventCategory.1=failover\
                  &Tags.Tag.1.Key=team&Tags.Tag.1.Value=a";
    let answer = world.ok(create).await;
    let arn = answer
        .text("EventSubscription/EventSubscriptionArn")
        .unwrap()
        .to_owned();
    assert!(arn.ends_with(":es:pager"), "{arn}");
    world
        .ok("Action=ModifyEventSubscription&SubscriptionName=pager&Enabled=false")
        .await;
    let more =
        "Action=AddSourceIdentifierToSubscription&SubscriptionName=pager&SourceIdentifier=two";
    world.ok(more).await;
    let answer = world
        .ok("Action=DescribeEventSubscriptions&SubscriptionName=pager")
        .await;
    assert_eq!(answer.texts("SourceIdsList/SourceId"), ["one", "two"]);
    assert_eq!(answer.text("EventSubscription/Enabled"), Some("false"));
    let tags = world
        .ok(&format!("Action=ListTagsForResource&ResourceName={arn}"))
        .await;
    assert_eq!(tags.text("Tag/Value"), Some("a"));
    for (change, code) in [
        (
            "EventCategories.EventCategory.1=backtracks",
            "SubscriptionCategoryNotFound",
        ),
        ("SnsTopicArn=topic", "SNSInvalidTopic"),
        ("SourceType=db", "InvalidParameterValue"),
    ] {
        let modify = format!("Action=ModifyEventSubscription&SubscriptionName=pager&{change}");
        assert_eq!(world.refused(&modify).await.1, code);
    }
    world
        .ok("Action=DeleteEventSubscription&SubscriptionName=pager")
        .await;
    let (_, code, _) = world
        .refused("Action=DescribeEventSubscriptions&SubscriptionName=pager")
        .await;
    assert_eq!(code, "SubscriptionNotFound");
}
