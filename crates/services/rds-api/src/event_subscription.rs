//! Event subscriptions, and the categories that they may name.

use quorate_base::{Arn, UnixMillis};
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::EventSubscription;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, refused};

/// The event categories that AWS lists for each kind of source.
const CATEGORIES: [(&str, &[&str]); 6] = [
    (
        "db-cluster",
        &[
            "configuration change",
            "creation",
            "deletion",
            "failover",
            "failure",
            "global failover",
            "maintenance",
            "migration",
            "notification",
            "serverless",
        ],
    ),
    ("db-cluster-snapshot", &["backup", "notification"]),
    (
        "db-instance",
        &[
            "availability",
            "backtrack",
            "backup",
            "configuration change",
            "creation",
            "deletion",
            "failover",
            "failure",
            "low storage",
            "maintenance",
            "notification",
            "read replica",
            "recovery",
            "restoration",
            "security",
            "security patching",
        ],
    ),
    ("db-parameter-group", &["configuration change"]),
    ("db-security-group", &["configuration change", "failure"]),
    (
        "db-snapshot",
        &["creation", "deletion", "notification", "restoration"],
    ),
];

/// `DescribeEventCategories`.
pub(crate) fn describe_categories(context: &RequestContext<'_>) -> HandlerResult {
    DescribeFilters::read(&context.params, &[])?;
    let requested = context.params.text("SourceType");
    requested.map(categories_of).transpose()?;
    let view = CATEGORIES
        .iter()
        .filter(|(source, _)| requested.is_none_or(|requested| requested == *source));
    Ok(vec![XmlElement::list(
        "EventCategoriesMapList",
        view,
        |(source, categories)| {
            XmlElement::new("EventCategoriesMap")
                .field("SourceType", source)
                .with(XmlElement::texts(
                    "EventCategories",
                    "EventCategory",
                    *categories,
                ))
        },
    )])
}

/// `CreateEventSubscription`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::group_name(params, NAME)?;
    let subscription = EventSubscription {
        created_at: UnixMillis::now(),
        topic: topic(params.required("SnsTopicArn")?)?,
        is_enabled: params.boolean("Enabled")?.unwrap_or(true),
        source_type: None,
        source_ids: lower(params, "SourceIds", "SourceId").unwrap_or_default(),
        categories: Vec::new(),
        tags: context.tags()?,
    };
    let subscription = changed(params, subscription)?;
    if !subscription.source_ids.is_empty() && subscription.source_type.is_none() {
        return refused("SourceType must be specified when SourceIds are specified.");
    }
    context
        .insert(&name, &subscription, RdsError::SubscriptionAlreadyExists)
        .await?;
    Ok(vec![element(context, &name, &subscription, "active")])
}

/// `ModifyEventSubscription`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    change(context, |subscription| {
        changed(&context.params, subscription)
    })
    .await
}

/// `AddSourceIdentifierToSubscription`.
pub(crate) async fn add_source(context: &RequestContext<'_>) -> HandlerResult {
    let id = context.params.required("SourceIdentifier")?;
    change(context, |mut subscription| {
        if !subscription.source_ids.contains(&id.to_ascii_lowercase()) {
            subscription.source_ids.push(id.to_ascii_lowercase());
        }
        Ok(subscription)
    })
    .await
}

/// `RemoveSourceIdentifierFromSubscription`.
pub(crate) async fn remove_source(context: &RequestContext<'_>) -> HandlerResult {
    let id = context.params.required("SourceIdentifier")?;
    change(context, |mut subscription| {
        subscription
            .source_ids
            .retain(|known| !known.eq_ignore_ascii_case(id));
        Ok(subscription)
    })
    .await
}

/// `DeleteEventSubscription`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let stored = find(context, context.params.required(NAME)?).await?;
        context.commit(Txn::new().remove(&stored)).await?;
        let view = element(context, &stored.id, &stored.record, "deleting");
        Ok(vec![view])
    })
    .await
}

/// `DescribeEventSubscriptions`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    DescribeFilters::read(&context.params, &[])?;
    let found: Vec<StoredRecord<EventSubscription>> = match context.params.text(NAME) {
        Some(name) => vec![find(context, name).await?],
        None => context.list().await?,
    };
    let page = page.cut(found, |subscription| subscription.id.clone());
    Ok(page.into_result("EventSubscriptionsList", |found| {
        element(context, &found.id, &found.record, "active")
    }))
}

const NAME: &str = "SubscriptionName";

async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<EventSubscription>> {
    let found = context.read(&name.to_ascii_lowercase()).await?;
    found.ok_or_else(|| RdsError::SubscriptionNotFound(name.to_owned()))
}

async fn change(
    context: &RequestContext<'_>,
    edit: impl Fn(EventSubscription) -> Result<EventSubscription> + Sync,
) -> HandlerResult {
    retry(|| async {
        let stored = find(context, context.params.required(NAME)?).await?;
        let subscription = edit(stored.record.clone())?;
        let txn = Txn::new().replace(&stored, &subscription);
        context.commit(txn).await?;
        Ok(vec![element(context, &stored.id, &subscription, "active")])
    })
    .await
}

/// Applies a request's parameters, other than the sources, to an event subscription.
fn changed(
    params: &QueryParams<'_>,
    mut subscription: EventSubscription,
) -> Result<EventSubscription> {
    if let Some(arn) = params.text("SnsTopicArn") {
        subscription.topic = topic(arn)?;
    }
    if let Some(enabled) = params.boolean("Enabled")? {
        subscription.is_enabled = enabled;
    }
    if let Some(source) = params.text("SourceType") {
        categories_of(source)?;
        subscription.source_type = Some(source.to_owned());
    }
    if let Some(categories) = lower(params, "EventCategories", "EventCategory") {
        subscription.categories = categories;
    }
    let source = subscription.source_type.as_deref();
    let known = |category: &String| {
        let mut all = CATEGORIES.iter();
        all.any(|(of, names)| {
            source.is_none_or(|source| source == *of) && names.contains(&category.as_str())
        })
    };
    match subscription.categories.iter().find(|name| !known(name)) {
        Some(unknown) => Err(RdsError::SubscriptionCategoryNotFound(unknown.clone())),
        None => Ok(subscription),
    }
}

fn categories_of(source: &str) -> Result<&'static [&'static str]> {
    let found = CATEGORIES.iter().find(|(known, _)| *known == source);
    found.map(|(_, categories)| *categories).ok_or_else(|| {
        let known: Vec<&str> = CATEGORIES.iter().map(|(source, _)| *source).collect();
        RdsError::InvalidValue(format!(
            "Invalid source type: {source}. Must be one of: {}",
            known.join(", ")
        ))
    })
}

fn topic(arn: &str) -> Result<String> {
    let parsed = arn.parse::<Arn>().ok().filter(|arn| arn.service == "sns");
    parsed
        .map(|_| arn.to_owned())
        .ok_or_else(|| RdsError::InvalidTopic(arn.to_owned()))
}

fn lower(params: &QueryParams<'_>, name: &str, item: &str) -> Option<Vec<String>> {
    let given = params.texts(name, item)?;
    Some(given.iter().map(|text| text.to_ascii_lowercase()).collect())
}

fn element(
    context: &RequestContext<'_>,
    name: &str,
    subscription: &EventSubscription,
    status: &str,
) -> XmlElement {
    XmlElement::new("EventSubscription")
        .field("CustomerAwsId", context.account)
        .field("CustSubscriptionId", name)
        .field("SnsTopicArn", &subscription.topic)
        .field("Status", status)
        .field("SubscriptionCreationTime", subscription.created_at)
        .field_if("SourceType", subscription.source_type.as_ref())
        .with(XmlElement::texts(
            "SourceIdsList",
            "SourceId",
            &subscription.source_ids,
        ))
        .with(XmlElement::texts(
            "EventCategoriesList",
            "EventCategory",
            &subscription.categories,
        ))
        .field("Enabled", subscription.is_enabled)
        .field("EventSubscriptionArn", context.arn("es", name))
}
