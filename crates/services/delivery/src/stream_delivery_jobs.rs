//! The background jobs that deliver one region's DynamoDB streams to Lambda functions and Kinesis.

use std::collections::BTreeSet;

use quorate_control::{Catalog, CatalogError, Txn, View};
use quorate_metrics::MetricRecorder;
use quorate_sdk::{DelegatedIdentity, LeasedJobs, RegionApiClient};

use crate::kinesis::{KinesisDestination, KinesisSink};
use crate::lambda::LambdaSink;
use crate::model::{EventSourceMapping, StreamCheckpoint};
use crate::stream_feed::StreamConsumerContext;

/// The service's handle on one region.
pub struct DeliveryRegionContext {
    /// The region's catalog.
    pub catalog: Catalog,
    /// The client for the region's AWS APIs.
    pub client: RegionApiClient,
    /// The recorder of the region's delivery metrics.
    pub recorder: MetricRecorder,
    /// Reads the Kinesis destinations from the tables' records.
    pub destinations: fn(&View) -> Result<Vec<KinesisDestination>, CatalogError>,
}

/// One background job of stream delivery.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum StreamDeliveryJob {
    /// Delivery for an event source mapping, identified by its UUID. The job lasts through changes, and while the mapping is
    /// disabled: dropping it would leave its invocations running beside those of its successor.
    Function(String),
    Kinesis(KinesisDestination),
    /// The removal of a checkpoint whose event source mapping or Kinesis destination is gone.
    Forget(String),
}

impl DeliveryRegionContext {
    /// Delivers with a mapping's present settings. Returns when they have changed, and no invocation is in flight.
    async fn run_mapping(&self, uuid: &str) -> Result<(), CatalogError> {
        let view = self.catalog.view();
        let mut changes = view.subscribe();
        let Some(mapping) = view
            .read::<EventSourceMapping>(uuid)?
            .map(|stored| stored.record)
        else {
            return Ok(());
        };
        // A record that cannot be read counts as changed, and the next run reports the error.
        let is_unchanged = || {
            let present = view.read::<EventSourceMapping>(uuid);
            matches!(present, Ok(Some(it)) if it.record.modified_at == mapping.modified_at)
        };
        let changed = async {
            while is_unchanged() {
                changes.changed().await.expect("the view is borrowed");
            }
        };
        if mapping.is_disabled {
            changed.await;
            return Ok(());
        }
        let actor = DelegatedIdentity::authorized(&mapping.access_key);
        let feed = StreamConsumerContext::open(
            &self.catalog,
            self.client.acting_as(actor),
            uuid,
            mapping.stream_arn.clone(),
            mapping.since,
            mapping.parallelism as usize,
        )
        .await?;
        feed.run(&LambdaSink::new(&feed, uuid, &mapping), changed)
            .await
    }
}

impl LeasedJobs for DeliveryRegionContext {
    const NAME: &'static str = "delivery";
    type Key = StreamDeliveryJob;

    fn wanted(&self, view: &View) -> Result<BTreeSet<StreamDeliveryJob>, CatalogError> {
        // A gateway that forwards neither Lambda nor Kinesis leaves the delivery lease to other gateways.
        if !["lambda", "kinesis"]
            .iter()
            .any(|service| self.client.endpoints.forwards(service))
        {
            return Ok(BTreeSet::new());
        }
        let checkpoints = view.table::<StreamCheckpoint>()?;
        let mappings = view.table::<EventSourceMapping>()?;
        let destinations = (self.destinations)(view)?;
        let orphans = checkpoints.iter().filter(|it| {
            mappings.get(&it.id).is_none() && destinations.iter().all(|to| to.source != it.id)
        });
        let mut all =
            BTreeSet::from_iter(orphans.map(|it| StreamDeliveryJob::Forget(it.id.clone())));
        all.extend(
            mappings
                .iter()
                .map(|it| StreamDeliveryJob::Function(it.id.clone())),
        );
        all.extend(destinations.into_iter().map(StreamDeliveryJob::Kinesis));
        Ok(all)
    }

    async fn run(&self, work: &StreamDeliveryJob) -> Result<(), CatalogError> {
        match work {
            StreamDeliveryJob::Function(uuid) => self.run_mapping(uuid).await?,
            StreamDeliveryJob::Kinesis(destination) => {
                let source = &destination.source;
                let feed = StreamConsumerContext::open(
                    &self.catalog,
                    self.client.clone(),
                    source,
                    self.client.arn("dynamodb", source),
                    None,
                    1,
                )
                .await?;
                let sink = KinesisSink {
                    recorder: &self.recorder,
                    destination,
                };
                feed.run(&sink, std::future::pending()).await?;
            }
            StreamDeliveryJob::Forget(id) => {
                self.catalog
                    .commit(Txn::new().discard::<StreamCheckpoint>(id))
                    .await?;
            }
        }
        Ok(())
    }
}
