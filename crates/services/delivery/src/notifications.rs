//! Publishes the catalog's events to SNS topics. Must not know what an event means.
//!
//! Invariant: a subscription's cursor passes an event only after its delivery. There is no lease, whose expiry would delay the news
//! of a lost zone. Instead a gateway claims one message at a time, and another gateway takes over a stalled claim.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Revision, UnixMillis};
use quorate_control::{Catalog, CatalogError, Record, StoredRecord, Txn, View, key_of};
use quorate_metrics::{MetricRecorder, MetricSubject};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::model::METRICS;
use crate::stream_feed::backoff;

const CLAIM_TTL: Duration = Duration::from_secs(3);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// A new event subscription's cursor starts this far in the past, because the gateway that created the subscription may have died
/// since.
const LOOK_BACK_MS: u64 = 30_000;

/// An active event subscription, whose events are published to an SNS topic.
pub struct SnsEventSubscription {
    /// The event subscription's id, unique in the region.
    pub id: String,
    /// An SNS topic's ARN.
    pub topic: String,
    /// The time from which the subscription's events are published. Earlier events are skipped.
    pub since: UnixMillis,
}

/// The arguments of SNS's `Publish`.
#[derive(Default)]
#[allow(missing_docs, reason = "they are AWS's parameters")]
pub struct SnsMessage {
    pub subject: Option<String>,
    pub body: String,
    pub attributes: Vec<(&'static str, String)>,
}

/// The events of one transaction: its revision, and their messages for one subscription.
pub type RevisionSnsMessages = (Revision, Vec<SnsMessage>);

/// The source of the services' events, and the client that publishes them to topics.
pub trait EventSourceAndPublisher: Send + Sync + 'static {
    /// The catalog keys whose changes wake the event publisher.
    fn inputs(&self) -> Vec<String>;

    /// The active subscriptions.
    fn subscriptions(&self, view: &View) -> Result<Vec<SnsEventSubscription>, CatalogError>;

    /// Finds the first catalog transaction after the revision `after` that has events for the subscription `id`, and returns their
    /// SNS messages. Events before `since` are skipped. The subscription may already have ended.
    fn next(
        &self,
        view: &View,
        id: &str,
        after: Revision,
        since: UnixMillis,
    ) -> Result<Option<RevisionSnsMessages>, CatalogError>;

    /// Whether this gateway has a webhook or a forwarded SNS endpoint for this topic.
    fn reaches(&self, topic: &str) -> bool;

    /// Publishes a message to a topic. An error is a readable message.
    fn publish(
        &self,
        topic: &str,
        message: &SnsMessage,
    ) -> impl Future<Output = Result<(), String>> + Send;
}

/// How far a subscription's events have been published. Id in the catalog: the subscription's.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct SubscriptionCursor {
    /// The topic's ARN, kept here so that a resource's deletion event can be published after its subscription is gone.
    topic: String,
    since: UnixMillis,
    after: Revision,
    claimed_by: Option<String>,
}

impl Record for SubscriptionCursor {
    const TABLE: &'static str = "delivery/event-cursor";
    const VERSION: u32 = 1;
}

struct NotificationSender<P> {
    catalog: Catalog,
    publisher: P,
    recorder: MetricRecorder,
    name: String,
}

/// Publishes until the future is dropped. Each subscription has a task, so that a slow receiver delays no other.
pub async fn publish_events(
    catalog: Catalog,
    publisher: impl EventSourceAndPublisher,
    recorder: MetricRecorder,
) {
    let sender = Arc::new(NotificationSender {
        catalog,
        publisher,
        recorder,
        name: quorate_sdk::new_uuid(),
    });
    let mut changes = sender.catalog.view().watch(&sender.inputs());
    let mut tasks = BTreeMap::new();
    loop {
        match sender.topics() {
            Ok(topics) => {
                tasks.retain(|id, _| topics.contains_key(id));
                for id in topics.into_keys() {
                    tasks
                        .entry(id.clone())
                        .or_insert_with(|| JoinSet::from_iter([sender.clone().follow(id)]));
                }
            }
            Err(error) => tracing::error!(%error, "event subscriptions cannot be read"),
        }
        changes.changed().await.expect("the sender keeps the view");
    }
}

impl<P: EventSourceAndPublisher> NotificationSender<P> {
    fn inputs(&self) -> Vec<String> {
        [
            self.publisher.inputs(),
            vec![key_of::<SubscriptionCursor>("")],
        ]
        .concat()
    }

    /// The SNS topics that this gateway can publish to, by event subscription id. A deleted subscription is included while its
    /// delivery cursor exists.
    fn topics(&self) -> Result<BTreeMap<String, String>, CatalogError> {
        let view = self.catalog.view();
        let mut topics = BTreeMap::from_iter(
            view.list::<SubscriptionCursor>()?
                .into_iter()
                .map(|it| (it.id, it.record.topic)),
        );
        topics.extend(
            self.publisher
                .subscriptions(view)?
                .into_iter()
                .map(|it| (it.id, it.topic)),
        );
        topics.retain(|_, topic| self.publisher.reaches(topic));
        Ok(topics)
    }

    async fn follow(self: Arc<Self>, id: String) {
        let mut changes = self.catalog.view().watch(&self.inputs());
        let mut failures = 0;
        loop {
            match self.step(&id, &mut failures).await {
                Ok(true) => {}
                Ok(false) => changes.changed().await.expect("the sender keeps the view"),
                Err(error) => {
                    tracing::debug!(subscription = id, %error, "a cursor was not written");
                    sleep(backoff(1)).await;
                }
            }
        }
    }

    /// Takes the next step of publishing a subscription's events. Returns false if nothing is due.
    async fn step(&self, id: &str, failures: &mut u64) -> Result<bool, CatalogError> {
        let view = self.catalog.view();
        let wanted = self
            .publisher
            .subscriptions(view)?
            .into_iter()
            .find(|it| it.id == id);
        let Some(stored) = view.read::<SubscriptionCursor>(id)? else {
            let Some(wanted) = wanted else {
                return Ok(false);
            };
            let since = wanted
                .since
                .max(UnixMillis(UnixMillis::now().0 - LOOK_BACK_MS));
            return self
                .catalog
                .commit(Txn::new().insert(
                    id,
                    &SubscriptionCursor {
                        topic: wanted.topic,
                        since,
                        after: Revision::default(),
                        claimed_by: None,
                    },
                ))
                .await
                .map(|_| true);
        };
        let cursor = &stored.record;
        let txn = match (
            wanted,
            self.publisher.next(view, id, cursor.after, cursor.since)?,
        ) {
            (Some(wanted), _) if wanted.topic != cursor.topic => Txn::new().replace(
                &stored,
                &SubscriptionCursor {
                    topic: wanted.topic,
                    ..cursor.clone()
                },
            ),
            (_, Some((after, messages))) if messages.is_empty() => Txn::new().replace(
                &stored,
                &SubscriptionCursor {
                    after,
                    ..cursor.clone()
                },
            ),
            (_, Some(published)) => {
                return self
                    .deliver(&stored, published, failures)
                    .await
                    .map(|()| true);
            }
            (None, None) => Txn::new().remove(&stored),
            (Some(_), None) => return Ok(false),
        };
        self.catalog.commit(txn).await.map(|_| true)
    }

    async fn deliver(
        &self,
        stored: &StoredRecord<SubscriptionCursor>,
        (revision, messages): RevisionSnsMessages,
        failures: &mut u64,
    ) -> Result<(), CatalogError> {
        let view = self.catalog.view();
        let cursor = &stored.record;
        if cursor.claimed_by.as_ref() != Some(&self.name) {
            let mut changes = view.watch(&[key_of::<SubscriptionCursor>(&stored.id)]);
            let moves = changes.wait_for(|_| {
                view.revision_of::<SubscriptionCursor>(&stored.id) != Some(stored.revision)
            });
            if cursor.claimed_by.is_some() && timeout(CLAIM_TTL, moves).await.is_ok() {
                return Ok(());
            }
            self.catalog
                .commit(Txn::new().replace(
                    stored,
                    &SubscriptionCursor {
                        claimed_by: Some(self.name.clone()),
                        ..cursor.clone()
                    },
                ))
                .await?;
        }
        for message in &messages {
            let sent = timeout(
                ATTEMPT_TIMEOUT,
                self.publisher.publish(&cursor.topic, message),
            )
            .await
            .unwrap_or_else(|_| Err(String::from("It did not answer in time.")));
            let topic = MetricSubject::new(METRICS).with(
                "TopicName",
                cursor.topic.rsplit(':').next().unwrap_or_default(),
            );
            self.recorder.sample(
                &[topic],
                self.recorder.period().0,
                &[("FailedAttempts", "Count", Some(sent.is_err().into()))],
            );
            if let Err(why) = sent {
                if *failures == 0 {
                    tracing::warn!(
                        subscription = stored.id,
                        why,
                        "events wait for their receiver"
                    );
                }
                *failures += 1;
                sleep(backoff(*failures)).await;
                return Ok(());
            }
        }
        *failures = 0;
        // Advance the subscription's cursor even if another gateway has taken over this message, or a slow receiver would get it
        // forever.
        let pass = |it: &mut SubscriptionCursor| {
            it.claimed_by = None;
            std::mem::replace(&mut it.after, revision) < revision
        };
        self.catalog.update(&stored.id, pass).await.map(drop)
    }
}
