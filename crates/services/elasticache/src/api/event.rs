//! `DescribeEvents`.

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_wire::event_time_range::read_period;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::api::{Reply, RequestContext, invalid};
use crate::model::{CacheEventSourceType, Event};

/// The `SourceType` values that clients may filter by. Those for resources that Quorate lacks never match.
const SOURCE_TYPES: [&str; 9] = [
    "cache-cluster",
    "cache-parameter-group",
    "cache-security-group",
    "cache-subnet-group",
    "replication-group",
    "serverless-cache",
    "serverless-cache-snapshot",
    "user",
    "user-group",
];

/// `DescribeEvents`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let period = read_period(params, UnixMillis::now())?;
    let source_type = params.text("SourceType");
    if let Some(unknown) = source_type.filter(|requested| !SOURCE_TYPES.contains(requested)) {
        return invalid(format!(
            "Invalid source type: {unknown}. Valid values are: {}.",
            SOURCE_TYPES.join(", ")
        ));
    }
    let source_id = params.text("SourceIdentifier").map(str::to_ascii_lowercase);
    let mut events: Vec<StoredRecord<Event>> = context.list().await?;
    events.retain(|StoredRecord { record: event, .. }| {
        period.contains(&event.at)
            && source_type.is_none_or(|requested| requested == word(event.source))
            && source_id
                .as_ref()
                .is_none_or(|requested| *requested == event.source_id)
    });
    let page = page.cut(events, |event| event.id.clone());
    Ok(
        page.into_result("Events", |StoredRecord { record: event, .. }| {
            XmlElement::new("Event")
                .field("SourceIdentifier", &event.source_id)
                .field("SourceType", word(event.source))
                .field("Message", &event.message)
                .field("Date", event.at)
        }),
    )
}

fn word(source: CacheEventSourceType) -> &'static str {
    match source {
        CacheEventSourceType::CacheCluster => "cache-cluster",
        CacheEventSourceType::CacheParameterGroup => "cache-parameter-group",
        CacheEventSourceType::CacheSubnetGroup => "cache-subnet-group",
        CacheEventSourceType::ReplicationGroup => "replication-group",
        CacheEventSourceType::ServerlessCache => "serverless-cache",
        CacheEventSourceType::User => "user",
        CacheEventSourceType::UserGroup => "user-group",
    }
}
