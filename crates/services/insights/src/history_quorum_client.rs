//! Reads and writes a region's Performance Insights history, which the catalog's voter nodes store. Each call goes to all of them,
//! and waits for a majority.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::RegionName;
use quorate_control::Catalog;
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_region::NodeContactInfo;
use quorate_region::transport::RpcClient;
use quorate_wire::framework::ApiHandlerError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use crate::session_counts::{LoadTimeSeries, QueryTimeRange};

pub(crate) const WRITE: &str = "insights.write";
pub(crate) const READ: &str = "insights.read";
pub(crate) const TEXT: &str = "insights.text";
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The parts of one region that the service needs.
#[derive(Clone)]
#[allow(missing_docs, reason = "the fields have their types' names")]
pub struct InsightsRegionDependencies {
    pub name: RegionName,
    pub catalog: Catalog,
    pub voters: Vec<NodeContactInfo>,
    pub caller: Arc<RpcClient>,
}

impl InsightsRegionDependencies {
    /// The DB instance with this identifier or resource id, if it has Performance Insights.
    pub async fn instance(&self, id: &str) -> Result<InsightsOrLogExportInstance, ApiHandlerError> {
        let mut all =
            InsightsOrLogExportInstance::all(self.catalog.current_view().await?)?.into_iter();
        all.find(|it| it.insights_days.is_some() && (it.resource_id == id || it.name == id))
            .ok_or_else(|| {
                ApiHandlerError::NotFound(format!(
                    "{id:.100} is no DB instance with Performance Insights enabled."
                ))
            })
    }

    pub(crate) async fn store(self, resource: String, load: LoadTimeSeries) {
        if let Err(error) = self.ask::<_, ()>(WRITE, &resource, load).await {
            tracing::debug!(resource, %error, "samples are in one zone at most, until the zones compare");
        }
    }

    pub(crate) async fn read(
        &self,
        resource: &str,
        span: QueryTimeRange,
    ) -> Result<LoadTimeSeries, ApiHandlerError> {
        let mut all = LoadTimeSeries::default();
        for answer in self
            .ask::<_, Option<LoadTimeSeries>>(READ, resource, span)
            .await?
        {
            all.merge(answer.ok_or_else(|| {
                ApiHandlerError::Invalid(String::from(
                    "That time has too many different sessions or keys. Ask for a shorter one.",
                ))
            })?);
        }
        Ok(all)
    }

    pub(crate) async fn text(
        &self,
        resource: &str,
        id: u64,
    ) -> Result<Option<String>, ApiHandlerError> {
        Ok(self
            .ask::<_, Option<String>>(TEXT, resource, id)
            .await?
            .into_iter()
            .flatten()
            .next())
    }

    /// Sends an RPC to all voters, and returns once a majority has replied. The remaining calls continue.
    async fn ask<Q: Serialize + Send + Sync + 'static, A: DeserializeOwned + Send + 'static>(
        &self,
        method: &'static str,
        resource: &str,
        question: Q,
    ) -> Result<Vec<A>, ApiHandlerError> {
        let question = Arc::new((resource.to_owned(), question));
        let mut calls = JoinSet::from_iter(self.voters.iter().cloned().map(|voter| {
            let caller = self.caller.clone();
            let question = question.clone();
            async move {
                caller
                    .call(&voter.id, voter.address, method, &*question, CALL_TIMEOUT)
                    .await
                    .map_err(|error| error.to_string())
            }
        }));
        let mut answers = Vec::new();
        let mut why = String::new();
        while let Some(ended) = calls.join_next().await {
            match ended.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(answer) => answers.push(answer),
                Err(error) => why = error,
            }
            if answers.len() > self.voters.len() / 2 {
                calls.detach_all();
                return Ok(answers);
            }
        }
        Err(ApiHandlerError::Unavailable(format!(
            "The history of Performance Insights is unavailable: {why}"
        )))
    }
}
