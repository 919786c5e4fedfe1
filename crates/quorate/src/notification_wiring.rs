//! The events of RDS and ElastiCache, wired to their delivery.

use std::sync::Arc;

use quorate_base::{Revision, UnixMillis};
use quorate_control::{CatalogError, ExpiringEventRecord, StoredRecord, View, key_of};
use quorate_delivery::{
    EventSourceAndPublisher, RevisionSnsMessages, SnsEventSubscription, SnsMessage,
};
use quorate_elasticache::model::{Cache, CacheEventSourceType, Event as CacheEvent};
use quorate_rds::model::{Event, EventSubscription};

use crate::sns_topics::SnsTopicReceivers;

/// The id prefix of RDS's event subscriptions.
const OF_RDS: &str = "rds:";
const OF_CACHE: &str = "cache:";

pub(crate) struct SnsEventPublisher(pub(crate) Arc<SnsTopicReceivers>);

/// The SNS messages of the earliest catalog transaction that wrote events matching `is_wanted`.
fn first<E: ExpiringEventRecord>(
    view: &View,
    is_wanted: impl Fn(&StoredRecord<E>) -> bool,
    message: impl Fn(&E) -> Result<SnsMessage, CatalogError>,
) -> Result<Option<RevisionSnsMessages>, CatalogError> {
    let events = view.table::<E>()?;
    let wanted = || events.iter().filter(|it| is_wanted(it));
    let Some(revision) = wanted().map(|it| it.revision).min() else {
        return Ok(None);
    };
    Ok(Some((
        revision,
        wanted()
            .filter(|it| it.revision == revision)
            .map(|it| message(&it.record))
            .collect::<Result<_, _>>()?,
    )))
}

impl EventSourceAndPublisher for SnsEventPublisher {
    fn inputs(&self) -> Vec<String> {
        vec![
            key_of::<Event>(""),
            key_of::<EventSubscription>(""),
            key_of::<CacheEvent>(""),
            key_of::<Cache>(""),
        ]
    }

    fn subscriptions(&self, view: &View) -> Result<Vec<SnsEventSubscription>, CatalogError> {
        let of_rds = view
            .select(|it: &EventSubscription| it.is_enabled)?
            .into_iter()
            .map(|it| SnsEventSubscription {
                id: format!("{OF_RDS}{}", it.id),
                topic: it.record.topic,
                since: it.record.created_at,
            });
        let caches = view.table::<Cache>()?;
        let of_caches = caches.iter().filter_map(|it| {
            Some(SnsEventSubscription {
                topic: it.record.settings.active_topic()?.to_owned(),
                id: format!("{OF_CACHE}{}", it.id),
                since: it.record.created_at,
            })
        });
        Ok(of_rds.chain(of_caches).collect())
    }

    fn next(
        &self,
        view: &View,
        id: &str,
        after: Revision,
        since: UnixMillis,
    ) -> Result<Option<RevisionSnsMessages>, CatalogError> {
        if let Some(name) = id.strip_prefix(OF_CACHE) {
            let is_active = view
                .table::<Cache>()?
                .get(name)
                .is_none_or(|it| it.record.settings.active_topic().is_some());
            let is_wanted = |it: &StoredRecord<CacheEvent>| {
                is_active
                    && it.revision > after
                    && it.record.at >= since
                    && it.record.source_id == name
                    && matches!(
                        it.record.source,
                        CacheEventSourceType::CacheCluster | CacheEventSourceType::ReplicationGroup
                    )
            };
            return first(view, is_wanted, |event| {
                Ok(SnsMessage {
                    body: event.notification().to_string(),
                    ..SnsMessage::default()
                })
            });
        }
        let Some(subscription) = view.read::<EventSubscription>(id.trim_start_matches(OF_RDS))?
        else {
            return Ok(None);
        };
        // Note the newest event before the search, so that the delivery cursor skips no event that arrives meanwhile.
        let last = view
            .table::<Event>()?
            .iter()
            .map(|it| it.revision)
            .max()
            .filter(|last| *last > after);
        let message = |event: &Event| {
            Ok(SnsMessage {
                subject: Some(String::from("RDS Notification Message")),
                body: quorate_rds_api::sns_message(event, view)?.to_string(),
                attributes: vec![
                    ("EventID", quorate_rds_api::aws_event_id(event)),
                    ("Resource", event.source_arn.clone()),
                ],
            })
        };
        let found = first(
            view,
            |it: &StoredRecord<Event>| {
                it.revision > after
                    && it.record.at >= since
                    && quorate_rds_api::subscription_covers(&subscription.record, &it.record)
            },
            message,
        )?;
        // Advance the delivery cursor past filtered-out events too. Otherwise widening the filter would publish old events.
        Ok(found.or(last.map(|last| (last, Vec::new()))))
    }

    fn reaches(&self, topic: &str) -> bool {
        self.0.reaches(topic)
    }

    async fn publish(&self, topic: &str, message: &SnsMessage) -> Result<(), String> {
        self.0.publish(topic, message).await
    }
}
