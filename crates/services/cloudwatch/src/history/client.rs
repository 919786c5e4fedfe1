//! The client of the metric history. Writes and reads go to all voters and wait for a majority, so a read sees every write.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use quorate_wire::framework::ApiHandlerError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_metrics::{MetricBatch, MetricIdentity, MetricRecorder, SampleSummary};
use quorate_region::NodeContactInfo;
use quorate_region::transport::RpcClient;

use crate::errors::invalid_combination;
use crate::history::replica::{CALL_TIMEOUT, NEWEST, READ, WRITE};

/// The metric history of one region.
pub struct MetricHistoryClient {
    /// The recorder of the services' own samples, which [`MetricHistoryClient::send_samples`] sends to the voters.
    pub recorder: MetricRecorder,
    /// The recorder of users' custom metrics. The lock ensures that each reply from the voters belongs to one caller.
    users: Mutex<MetricRecorder>,
    voters: Vec<NodeContactInfo>,
    caller: Arc<RpcClient>,
}

impl MetricHistoryClient {
    /// Creates a client for the metric history that these voters store.
    #[must_use]
    pub fn new(
        recorder: MetricRecorder,
        voters: Vec<NodeContactInfo>,
        caller: Arc<RpcClient>,
    ) -> Arc<MetricHistoryClient> {
        Arc::new(MetricHistoryClient {
            recorder,
            users: Mutex::default(),
            voters,
            caller,
        })
    }

    /// The number of seconds after a metric's period ends by which its samples are normally stored in the history.
    #[must_use]
    pub fn delay_s(&self) -> u64 {
        2 + self.recorder.minute_s() / 20
    }

    /// Sends the recorder's samples until the future is dropped.
    pub async fn send_samples(self: Arc<Self>) {
        let mut has_failed = false;
        loop {
            tokio::time::sleep(Duration::from_secs(self.delay_s()) / 3).await;
            let sent = self.send(&self.recorder).await;
            if let (Err(error), false) = (&sent, has_failed) {
                tracing::warn!(%error, "metrics wait in memory");
            }
            has_failed = sent.is_err();
        }
    }

    /// Sends a recorder's samples to the voters, and returns the metrics that they refused.
    async fn send(
        &self,
        recorder: &MetricRecorder,
    ) -> Result<BTreeSet<MetricIdentity>, ApiHandlerError> {
        let batch = Arc::new(recorder.unstored());
        if batch.0.is_empty() {
            return Ok(BTreeSet::new());
        }
        let refused: Vec<BTreeSet<MetricIdentity>> = self.ask(WRITE, batch.clone()).await?;
        recorder.note_stored(&batch, UnixMillis::now().seconds());
        Ok(refused.into_iter().flatten().collect())
    }

    /// Stores a user's samples, each with its unit and the start of its period.
    pub(crate) async fn put(
        &self,
        samples: Vec<(MetricIdentity, &'static str, u64, SampleSummary)>,
    ) -> Result<(), ApiHandlerError> {
        let mut held = self.users.lock().await;
        // Take the shared recorder, and put it back only on success. After a failure the API's client resends its samples, so the
        // recorder must not resend them too.
        let recorder = std::mem::take(&mut *held);
        for (metric, unit, at_s, summary) in samples {
            recorder.add(metric, unit, at_s, &summary);
        }
        if let Some(metric) = self.send(&recorder).await?.first() {
            return Err(ApiHandlerError::Quota(format!(
                "The metric {} was not stored: the region has too many metrics, or too many points in that hour.",
                metric.name
            )));
        }
        *held = recorder;
        Ok(())
    }

    pub(crate) async fn read(
        &self,
        metrics: BTreeSet<MetricIdentity>,
        span_s: Range<u64>,
    ) -> Result<MetricBatch, ApiHandlerError> {
        let mut all = MetricBatch::default();
        for answer in self
            .ask::<_, Option<MetricBatch>>(READ, Arc::new((metrics, span_s)))
            .await?
        {
            all.merge(answer.ok_or_else(|| {
                invalid_combination(
                    "The query covers too many stored points. Ask for a shorter time.".into(),
                )
            })?);
        }
        Ok(all)
    }

    /// The newest period of each metric that has a point since `since_s`, in the namespaces that begin with `prefix`.
    ///
    /// # Errors
    /// When most voters do not answer.
    pub async fn newest(&self, prefix: &str, since_s: u64) -> Result<MetricBatch, ApiHandlerError> {
        let mut all = MetricBatch::default();
        self.ask(NEWEST, Arc::new((prefix.to_owned(), since_s)))
            .await?
            .into_iter()
            .for_each(|answer| all.merge(answer));
        all.0
            .values_mut()
            .for_each(|series| *series = series.newest());
        Ok(all)
    }

    /// Sends an RPC to all voters, and returns once a majority has replied. The remaining calls continue.
    async fn ask<Q, A>(
        &self,
        method: &'static str,
        question: Arc<Q>,
    ) -> Result<Vec<A>, ApiHandlerError>
    where
        Q: Serialize + Send + Sync + 'static,
        A: DeserializeOwned + Send + 'static,
    {
        let mut calls = JoinSet::new();
        for voter in self.voters.iter().cloned() {
            let caller = self.caller.clone();
            let question = question.clone();
            calls.spawn(async move {
                caller
                    .call(&voter.id, voter.address, method, &*question, CALL_TIMEOUT)
                    .await
            });
        }
        let mut answers = Vec::new();
        let mut why = String::new();
        while let Some(answer) = calls.join_next().await {
            match answer {
                Ok(Ok(answer)) => answers.push(answer),
                Ok(Err(error)) => why = error.to_string(),
                Err(error) => why = error.to_string(),
            }
            if answers.len() > self.voters.len() / 2 {
                calls.detach_all();
                return Ok(answers);
            }
        }
        Err(ApiHandlerError::Unavailable(format!(
            "The history of metrics is unavailable: {why}"
        )))
    }
}
