//! Which events a subscription gets, and the message that RDS publishes to SNS.

use quorate_control::{CatalogError, View};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Event, EventSubscription, Instance, RdsEventSourceType, id_of_cluster};
use serde_json::{Map, Value, json};

use super::event::{category_word, source_word};

/// Maps the prefix of each event message to its event number in AWS's "Amazon RDS event categories and event messages".
#[rustfmt::skip]
const NUMBERS: &[(&str, u16)] = &[
    ("Backing up DB instance", 1),
    ("Finished DB Instance backup", 2),
    ("DB instance deleted", 3), ("DB instance created", 5), ("DB instance restarted", 6), ("Allocated storage has been exhausted", 7),
    ("Multi-AZ instance failover started", 13), ("Reset master credentials", 16), ("The DB instance cannot be brought up", 31),
    ("Creating manual snapshot", 40), ("Deleted user snapshot", 41), ("Manual snapshot created", 42), ("Replication for the Read Replica resumed", 46),
    ("Multi-AZ instance failover completed", 49), ("Replication has been terminated", 57), ("Cluster failover failed", 69),
    ("Promoting previous primary again", 70), ("Completed failover to DB instance", 71), ("Started same AZ", 72), ("Started cross AZ", 73),
    ("Creating manual cluster snapshot", 74), ("Manual cluster snapshot created", 75), ("DB instance stopped", 87), ("DB instance started", 88),
    ("The free storage capacity", 89), ("Creating automated snapshot", 90), ("Automated snapshot created", 91), ("DB cluster stopped", 150),
    ("DB cluster started", 151), ("Creating automated cluster snapshot", 168), ("Automated cluster snapshot created", 169), ("DB cluster created", 170),
    ("DB cluster deleted", 171), ("Renamed DB cluster", 172), ("Global switchover was cancelled", 186), ("Global failover to DB cluster", 238),
    ("Started resynchronizing", 240), ("The pre-check finished", 265), ("The downtime started", 266), ("The engine version upgrade finished", 268),
];

/// Whether the subscription's filters match the event, so that it is published.
#[must_use]
pub fn subscription_covers(subscription: &EventSubscription, event: &Event) -> bool {
    let has = |category: &String| {
        event
            .categories
            .iter()
            .any(|it| category_word(*it) == category)
            || (category == "global failover" && event.message.starts_with("Global "))
    };
    subscription.is_enabled
        && subscription
            .source_type
            .as_deref()
            .is_none_or(|it| it == source_word(event.source))
        && (subscription.source_ids.is_empty()
            || subscription.source_ids.contains(&event.source_id))
        && (subscription.categories.is_empty() || subscription.categories.iter().any(has))
}

/// The event's id at AWS; `RDS-EVENT-0000` for an event that AWS does not have.
#[must_use]
pub fn aws_event_id(event: &Event) -> String {
    format!(
        "RDS-EVENT-{:04}",
        NUMBERS
            .iter()
            .find(|(start, _)| event.message.starts_with(start))
            .map_or(0, |(_, number)| *number)
    )
}

/// The SNS message for this event, with the current tags of the event's source.
pub fn sns_message(event: &Event, view: &View) -> Result<Value, CatalogError> {
    let id = &event.source_id;
    let of_instance = |id: &str| {
        view.read::<Instance>(id)
            .map(|found| found.map(|it| it.record.tags))
    };
    let tags = match event.source {
        RdsEventSourceType::DbInstance => of_instance(id)?.or(view
            .find(|it: &Cluster| it.members.contains_key(id))?
            .map(|it| it.record.members[id].tags.clone())),
        RdsEventSourceType::DbCluster => {
            of_instance(&id_of_cluster(id))?.or(view.read::<Cluster>(id)?.map(|it| it.record.tags))
        }
        _ => None,
    };
    let source = source_word(event.source);
    let region = event.source_arn.split(':').nth(3).unwrap_or_default();
    // Subscribers parse the region and the event's number out of these URLs.
    Ok(json!({
    "Event Source": source,
    "Event Time": event.at.to_iso8601().replace('T', " ").replace('Z', ""),
    "Identifier Link": format!("https://console.aws.amazon.com/rds/home?region={region}#{}:id={id}", source.replace('-', "")),
    "Source ID": id,
    "Source ARN": event.source_arn,
    "Event ID": format!("http://docs.amazonwebservices.com/AmazonRDS/latest/UserGuide/USER_Events.html#{}", aws_event_id(event)),
    "Event Message": event.message,
    "Tags": Map::from_iter(tags.into_iter().flatten().map(|tag| (tag.key, tag.value.into()))),
    }))
}
