//! The work that the blue or green side's writer does in one stage of a blue/green deployment.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn, retry};
use quorate_engines::{BlueGreenReplicationSettings, CutoverOperations};
use quorate_rds::blue_green::{
    BlueGreenDatabase, BlueGreenDeployment, BlueGreenSideState, BlueGreenStage,
    BlueGreenWriterLocation, LoadedBlueGreenDeployment,
};
use tokio::time::sleep;

use super::blue_green_comparison::BlueGreenComparison;
use super::writer_duty_runner::POLL_EVERY;
use super::writer_rpc::CutoverRequest;
use crate::{NodeAgentContext, ReconcileError};

const STEP_EVERY: Duration = Duration::from_millis(500);
const FOLLOW_EVERY: Duration = Duration::from_secs(3);
/// The longest that clients wait before a switchover is canceled.
const CLOSED_MS_MAX: u64 = 10_000;
/// A switchover outlasts a failover of the green side, but is canceled if that side does not replicate for longer.
const GREEN_TROUBLE_MAX: Duration = Duration::from_secs(15);
const SCAN_SAMPLE_MS: u64 = 2_000;
const SENTENCES_MAX: usize = 10;

#[derive(Clone, PartialEq)]
pub(super) struct BlueGreenDuty {
    pub(super) id: String,
    pub(super) stage: BlueGreenStage,
    pub(super) is_blue: bool,
}

pub(super) struct BlueGreenTask {
    pub(super) host: Arc<NodeAgentContext>,
    pub(super) duty: BlueGreenDuty,
    pub(super) writer: BlueGreenWriterLocation,
}

/// Joins sentences into one message of bounded length; none if there are none.
fn summary(mut sentences: Vec<String>) -> Option<String> {
    if sentences.len() > SENTENCES_MAX {
        let more = sentences.split_off(SENTENCES_MAX).len();
        sentences.push(format!("There are {more} more."));
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

impl BlueGreenTask {
    pub(super) async fn run(self) {
        tracing::info!(deployment = self.duty.id, is_blue = self.duty.is_blue, stage = ?self.duty.stage, "blue/green");
        let cancels = self.duty.is_blue
            && matches!(
                self.duty.stage,
                BlueGreenStage::Comparing(_) | BlueGreenStage::Closed(..)
            );
        loop {
            let began = Instant::now();
            let trouble = self.step().await.unwrap_or_else(|error| {
                Some(format!("{}.", error.to_string().trim_end_matches('.')))
            });
            let noted = self.change(|pair| match &trouble {
                Some(why) if cancels => pair.cancel(why),
                _ => self.state(pair).trouble.clone_from(&trouble),
            });
            if let Err(error) = noted.await {
                tracing::warn!(deployment = self.duty.id, %error, "the state of a blue/green deployment was not recorded");
            }
            // Poll less often if the last check took long, as it does with a large schema.
            let calm = FOLLOW_EVERY
                .max(began.elapsed() * 10)
                .min(FOLLOW_EVERY * 10);
            sleep(
                if self.duty.stage == BlueGreenStage::Following
                    && (self.duty.is_blue || trouble.is_none())
                {
                    calm
                } else {
                    STEP_EVERY
                },
            )
            .await;
        }
    }

    fn state<'p>(&self, pair: &'p mut LoadedBlueGreenDeployment) -> &'p mut BlueGreenSideState {
        if self.duty.is_blue {
            &mut pair.stored.record.blue
        } else {
            &mut pair.stored.record.green
        }
    }

    /// Reads the blue/green deployment with both its sides; none once its stage or this side's writer has changed.
    fn pair(&self) -> Result<Option<LoadedBlueGreenDeployment>, CatalogError> {
        let view = self.host.catalog.view();
        let pair = view
            .read::<BlueGreenDeployment>(&self.duty.id)?
            .map(|stored| LoadedBlueGreenDeployment::read(view, stored))
            .transpose()?;
        Ok(pair.filter(|pair| {
            let side = if self.duty.is_blue {
                &pair.blue
            } else {
                &pair.green
            };
            *pair.stage() == self.duty.stage
                && side.as_ref().and_then(BlueGreenDatabase::writer).as_ref() == Some(&self.writer)
        }))
    }

    async fn change(
        &self,
        edit: impl Fn(&mut LoadedBlueGreenDeployment),
    ) -> Result<(), CatalogError> {
        retry(|| async {
            let view = self.host.catalog.current_view().await?;
            let Some(pair) = self.pair()? else {
                return Ok(());
            };
            let mut next = pair.clone();
            edit(&mut next);
            if next != pair {
                self.host
                    .catalog
                    .commit(pair.write(view, &self.host.config.owner, Txn::new(), &next)?)
                    .await?;
            }
            Ok(())
        })
        .await
    }

    async fn enter(&self, stage: BlueGreenStage) -> Result<Option<String>, ReconcileError> {
        self.change(|pair| pair.enter(stage.clone())).await?;
        Ok(None)
    }

    /// Does the blue or green side's work for the deployment's current stage. Returns any problem that users should see.
    async fn step(&self) -> Result<Option<String>, ReconcileError> {
        let Some(mut pair) = self.pair()? else {
            return Ok(None);
        };
        let server = self.host.running_server(&self.writer.member)?;
        if pair.stage().is_over() {
            let is_replica = !self.duty.is_blue
                && pair
                    .green
                    .as_ref()
                    .is_some_and(BlueGreenDatabase::is_replica);
            if !self.state(&mut pair).is_unlinked && !is_replica {
                server.cutover().unlink().await?;
            }
            self.change(|pair| self.state(pair).is_unlinked = true)
                .await?;
            return Ok(None);
        }
        match pair.sides() {
            Some((blue, green)) if self.duty.is_blue => {
                self.step_blue(
                    blue,
                    BlueGreenComparison {
                        host: &self.host,
                        blue: server.cutover(),
                        is_scanning: false.into(),
                        green,
                    },
                )
                .await
            }
            Some((blue, green)) => {
                self.step_green(server.cutover(), &pair.stored.record, blue, green)
                    .await
            }
            None => Ok(None),
        }
    }

    async fn step_blue(
        &self,
        blue: &BlueGreenDatabase,
        sides: BlueGreenComparison<'_>,
    ) -> Result<Option<String>, ReconcileError> {
        let server = sides.blue;
        let master = blue.master().0;
        match self.duty.stage {
            BlueGreenStage::Publishing => {
                // A restored database may still have replication objects from its source's blue/green deployment, so remove them.
                server.unlink().await?;
                if let Some(why) = summary(server.obstacles(master).await?) {
                    return self.enter(BlueGreenStage::Invalid(why)).await;
                }
                server.publish(master).await?;
                self.enter(BlueGreenStage::Copying(server.barrier().await?))
                    .await
            }
            BlueGreenStage::Following => Ok(summary(server.obstacles(master).await?)),
            BlueGreenStage::Comparing(_) => tokio::select! {
                trouble = self.compare(blue, &sides) => trouble,
                trouble = self.await_green_replication_failure() => Ok(Some(trouble?)),
            },
            BlueGreenStage::Closed(..) => self.hand_over(blue, &sides).await,
            _ => Ok(None),
        }
    }

    async fn compare(
        &self,
        blue: &BlueGreenDatabase,
        sides: &BlueGreenComparison<'_>,
    ) -> Result<Option<String>, ReconcileError> {
        if let Some(why) = summary(sides.blue.obstacles(blue.master().0).await?) {
            return Ok(Some(why));
        }
        while self
            .host
            .ask_writer(sides.green, CutoverRequest::ExcludeClients)
            .await?
            .is_none()
        {
            sleep(POLL_EVERY).await;
        }
        sides.catch_up().await?;
        let differences = tokio::select! {
            found = sides.differences() => found?,
            error = self.count_scans(sides) => return Err(error.into()),
        };
        if let Some(why) = summary(differences) {
            return Ok(Some(why));
        }
        sides.catch_up().await?;
        while !blue.interruption().request(&self.host.catalog).await? {
            sleep(POLL_EVERY).await;
        }
        self.enter(BlueGreenStage::Closed(
            UnixMillis(UnixMillis::now().0 + CLOSED_MS_MAX),
            self.writer.epoch,
        ))
        .await
    }

    /// Waits until the green side has not been replicating for a while, and returns why. It would not catch up.
    async fn await_green_replication_failure(&self) -> Result<String, CatalogError> {
        let mut replicated_at = Instant::now();
        loop {
            match self.pair()?.and_then(|it| it.stored.record.green.trouble) {
                None => replicated_at = Instant::now(),
                Some(why) if replicated_at.elapsed() > GREEN_TROUBLE_MAX => return Ok(why),
                Some(_) => {}
            }
            sleep(STEP_EVERY).await;
        }
    }

    /// Adds the time that the blue/green comparison spends scanning tables to the deployment's record, by sampling. Returns only on
    /// an error.
    async fn count_scans(&self, sides: &BlueGreenComparison<'_>) -> CatalogError {
        let mut ticks = tokio::time::interval(Duration::from_millis(SCAN_SAMPLE_MS));
        loop {
            ticks.tick().await;
            if sides.is_scanning.load(Ordering::Relaxed)
                && let Err(error) = self
                    .change(|pair| pair.stored.record.scan_ms += SCAN_SAMPLE_MS)
                    .await
            {
                return error;
            }
        }
    }

    async fn hand_over(
        &self,
        blue: &BlueGreenDatabase,
        sides: &BlueGreenComparison<'_>,
    ) -> Result<Option<String>, ReconcileError> {
        while !sides.blue.exclude_clients().await? {
            sleep(POLL_EVERY).await;
        }
        let (obstacles, sequences, caught_up) = tokio::join!(
            sides.blue.obstacles(blue.master().0),
            sides.blue.sequences(),
            sides.catch_up()
        );
        let Some(pair) = self.pair()? else {
            return Ok(None);
        };
        if let Some(why) = summary(obstacles?).or(pair.mismatch(self.host.catalog.view())?) {
            return Ok(Some(why));
        }
        caught_up?;
        sides.carry_over(blue).await?;
        self.host
            .ask_writer(sides.green, CutoverRequest::Complete(sequences?))
            .await?;
        // A writer that has restarted since may lack what it had applied but not flushed.
        sides.catch_up().await?;
        self.host
            .ask_writer(sides.green, CutoverRequest::Complete(Vec::new()))
            .await?;
        self.change(|pair| {
            if pair.green.as_ref().and_then(BlueGreenDatabase::writer) == sides.green.writer() {
                pair.enter(BlueGreenStage::Opening);
            } else {
                pair.cancel("The green side lost its writer.");
            }
        })
        .await?;
        Ok(None)
    }

    async fn step_green(
        &self,
        server: &dyn CutoverOperations,
        deployment: &BlueGreenDeployment,
        blue: &BlueGreenDatabase,
        green: &BlueGreenDatabase,
    ) -> Result<Option<String>, ReconcileError> {
        match &self.duty.stage {
            BlueGreenStage::Copying(kept_from) if green.is_settled() => {
                let streams = self
                    .host
                    .running_server(&self.writer.member)?
                    .is_streaming()
                    .await?;
                if streams
                    && server
                        .excess(kept_from, &server.position().await?)?
                        .is_none()
                {
                    self.change(|pair| {
                        pair.green.iter_mut().for_each(BlueGreenDatabase::promote);
                        pair.enter(BlueGreenStage::Detaching(kept_from.clone()));
                    })
                    .await?;
                }
            }
            BlueGreenStage::Detaching(kept_from) if green.is_settled() && !green.is_replica() => {
                let fork = server.fork().await?;
                if server.excess(kept_from, &fork)?.is_some() {
                    return self.enter(BlueGreenStage::Invalid(String::from("The green side restarted during its promotion. Create the deployment again."))).await;
                }
                self.change(|pair| {
                    pair.stored.record.fork = fork.clone();
                    pair.green
                        .iter_mut()
                        .for_each(|it| it.upgrade(deployment.target.clone()));
                    pair.enter(BlueGreenStage::Upgrading);
                })
                .await?;
            }
            BlueGreenStage::Subscribing
            | BlueGreenStage::Following
            | BlueGreenStage::Comparing(_) => {
                let Some(source) = blue.writer() else {
                    return Ok(Some(String::from("The blue side has no running writer.")));
                };
                let trouble = server
                    .subscribe(&BlueGreenReplicationSettings {
                        source: source.address,
                        fork: &deployment.fork,
                        owner: green.resource_id(),
                        has_standby: green.has_standby(),
                    })
                    .await?;
                if self.duty.stage != BlueGreenStage::Subscribing
                    || trouble.is_some()
                    || !green.is_complete(self.host.catalog.view())?
                {
                    return Ok(trouble);
                }
                self.change(|pair| {
                    self.state(pair).trouble = None;
                    pair.enter(BlueGreenStage::Following);
                })
                .await?;
            }
            _ => {}
        }
        Ok(None)
    }
}
