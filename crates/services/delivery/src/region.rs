//! The background jobs that deliver one region's DynamoDB streams to Lambda functions and Kinesis.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, Txn, View};
use quorate_metrics::Recorder;
use quorate_sdk::{Actor, Client, Jobs};

use crate::feed::Feed;
use crate::function::Function;
use crate::kinesis::{Kinesis, KinesisDestination};
use crate::model::{Checkpoint, Mapping};

/// The service's handle on one region.
pub struct DeliveryRegion {
    /// The region's catalog.
    pub catalog: Catalog,
    /// The client for the region's AWS APIs.
    pub client: Client,
    /// The recorder of the region's delivery metrics.
    pub recorder: Recorder,
    /// Reads the Kinesis destinations from the tables' records.
    pub destinations: fn(&View) -> Result<Vec<KinesisDestination>, CatalogError>,
}

/// One background job of stream delivery.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Delivery for an event source mapping, identified by its UUID and the time of its last change.
    Function(String, UnixMillis),
    Kinesis(KinesisDestination),
    /// The removal of a checkpoint whose event source mapping or Kinesis destination is gone.
    Forget(String),
}

impl Jobs for DeliveryRegion {
    const NAME: &'static str = "delivery";
    type Key = Work;

    fn wanted(&self, view: &View) -> Result<BTreeSet<Work>, CatalogError> {
        // A gateway that forwards neither Lambda nor Kinesis leaves the delivery lease to other gateways.
        if !["lambda", "kinesis"]
            .iter()
            .any(|service| self.client.endpoints.forwards(service))
        {
            return Ok(BTreeSet::new());
        }
        let checkpoints = view.table::<Checkpoint>()?;
        let mappings = view.table::<Mapping>()?;
        let destinations = (self.destinations)(view)?;
        let orphans = checkpoints.iter().filter(|it| {
            mappings.get(&it.id).is_none() && destinations.iter().all(|to| to.source != it.id)
        });
        let mut all = BTreeSet::from_iter(orphans.map(|it| Work::Forget(it.id.clone())));
        all.extend(
            mappings
                .iter()
                .filter(|it| !it.record.is_disabled)
                .map(|it| Work::Function(it.id.clone(), it.record.modified_at)),
        );
        all.extend(destinations.into_iter().map(Work::Kinesis));
        Ok(all)
    }

    async fn run(&self, work: &Work) -> Result<(), CatalogError> {
        match work {
            Work::Function(uuid, _) => {
                let Some(mapping) = self
                    .catalog
                    .view()
                    .read::<Mapping>(uuid)?
                    .map(|stored| stored.record)
                else {
                    return Ok(());
                };
                let client = self
                    .client
                    .acting_as(Actor::authorized(&mapping.access_key));
                let feed = Feed::open(
                    &self.catalog,
                    client,
                    uuid,
                    mapping.stream_arn.clone(),
                    mapping.since,
                )
                .await?;
                feed.run(&Function::new(&feed, uuid, &mapping)).await;
            }
            Work::Kinesis(destination) => {
                let source = &destination.source;
                let feed = Feed::open(
                    &self.catalog,
                    self.client.clone(),
                    source,
                    self.client.arn("dynamodb", source),
                    None,
                )
                .await?;
                feed.run(&Kinesis {
                    feed: &feed,
                    recorder: &self.recorder,
                    destination,
                })
                .await;
            }
            Work::Forget(id) => {
                self.catalog
                    .commit(Txn::new().discard::<Checkpoint>(id))
                    .await?;
            }
        }
        Ok(())
    }
}
