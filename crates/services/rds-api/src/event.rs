//! `DescribeEvents`.

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_rds::model::{Event, EventCategory, RdsEventSourceType};
use quorate_wire::event_time_range::read_period;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::{HandlerResult, RequestContext, invalid, refused};

/// The `SourceType` values that clients may filter by. Those for resources that Quorate lacks never match.
const SOURCE_TYPES: [&str; 9] = [
    "db-instance",
    "db-parameter-group",
    "db-security-group",
    "db-snapshot",
    "db-cluster",
    "db-cluster-snapshot",
    "custom-engine-version",
    "db-proxy",
    "blue-green-deployment",
];

/// `DescribeEvents`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let period = read_period(params, UnixMillis::now())?;
    let source_type = params.text("SourceType");
    if let Some(unknown) = source_type.filter(|requested| !SOURCE_TYPES.contains(requested)) {
        return invalid(format!("Invalid source type: {unknown}"));
    }
    let source_id = params.text("SourceIdentifier").map(str::to_ascii_lowercase);
    if source_id.is_some() && source_type.is_none() {
        return refused("SourceType must be specified when SourceIdentifier is specified");
    }
    let categories = params.list("EventCategories", "EventCategory");
    let mut events: Vec<StoredRecord<Event>> = context.list().await?;
    events.retain(|StoredRecord { record: event, .. }| {
        let category = |c: &EventCategory| categories.contains(&category_word(*c));
        period.contains(&event.at)
            && source_type.is_none_or(|requested| requested == source_word(event.source))
            && source_id
                .as_ref()
                .is_none_or(|requested| *requested == event.source_id)
            && (categories.is_empty() || event.categories.iter().any(category))
    });
    let page = page.cut(events, |event| event.id.clone());
    Ok(page.into_result("Events", |event| to_element(&event.record)))
}

fn to_element(event: &Event) -> XmlElement {
    XmlElement::new("Event")
        .field("SourceIdentifier", &event.source_id)
        .field("SourceType", source_word(event.source))
        .field("Message", &event.message)
        .with(XmlElement::list(
            "EventCategories",
            &event.categories,
            |c| XmlElement::text("EventCategory", category_word(*c)),
        ))
        .field("Date", event.at)
        .field("SourceArn", &event.source_arn)
}

pub(crate) fn source_word(source: RdsEventSourceType) -> &'static str {
    match source {
        RdsEventSourceType::DbInstance => "db-instance",
        RdsEventSourceType::DbParameterGroup => "db-parameter-group",
        RdsEventSourceType::DbCluster => "db-cluster",
        RdsEventSourceType::DbClusterSnapshot => "db-cluster-snapshot",
        RdsEventSourceType::DbSnapshot => "db-snapshot",
    }
}

pub(crate) fn category_word(category: EventCategory) -> &'static str {
    match category {
        EventCategory::Backup => "backup",
        EventCategory::Availability => "availability",
        EventCategory::ConfigurationChange => "configuration change",
        EventCategory::Creation => "creation",
        EventCategory::Deletion => "deletion",
        EventCategory::Failover => "failover",
        EventCategory::Failure => "failure",
        EventCategory::LowStorage => "low storage",
        EventCategory::Maintenance => "maintenance",
        EventCategory::Notification => "notification",
        EventCategory::Recovery => "recovery",
        EventCategory::ReadReplica => "read replica",
    }
}
