//! RPCs to another region. They travel as JSON, so that records in them may gain fields between releases.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use quorate_base::RegionName;
use quorate_control::{CrossRegionCaller, RegionLinkError};
use quorate_region::transport::RpcRouter;

/// Another region, as this process reaches it.
#[derive(Clone)]
pub struct NeighbourRegion {
    /// The other region's name.
    pub region: RegionName,
    /// The links to all other connected regions.
    pub links: Arc<CrossRegionCaller>,
}

/// Why a request to another region failed.
#[derive(Debug, thiserror::Error)]
pub enum CrossRegionCallError {
    /// The other region does not answer.
    #[error(transparent)]
    Link(#[from] RegionLinkError),
    /// The other region cannot serve the request now.
    #[error("the other region cannot answer: {0}")]
    Failed(String),
    /// An object is missing or damaged in the other region's archive.
    #[error("in the other region, {0}")]
    Lost(String),
    /// The other region's reply cannot be parsed, as from an incompatible release.
    #[error("the other region's answer cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// Local I/O failed, on a file or a connection of this node.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl CrossRegionCallError {
    /// Whether the error is permanent, so that a retry would fail too.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            CrossRegionCallError::Lost(_)
                | CrossRegionCallError::Link(
                    RegionLinkError::Missing(_) | RegionLinkError::GivenUp(_)
                )
        )
    }
}

impl NeighbourRegion {
    /// Creates a client for the region with this name.
    #[must_use]
    pub fn new(links: &Arc<CrossRegionCaller>, region: &RegionName) -> NeighbourRegion {
        NeighbourRegion {
            region: region.clone(),
            links: links.clone(),
        }
    }

    /// Calls an RPC method that the other region has registered with [`offer`].
    ///
    /// # Errors
    /// After `Link` the request may have been executed.
    pub async fn ask<A: DeserializeOwned>(
        &self,
        method: &'static str,
        question: &impl Serialize,
    ) -> Result<A, CrossRegionCallError> {
        let answer: Result<String, String> = self
            .links
            .call(&self.region, method, &serde_json::to_string(question)?)
            .await?;
        Ok(serde_json::from_str(
            &answer.map_err(CrossRegionCallError::Failed)?,
        )?)
    }
}

/// Registers an RPC handler for other regions.
pub fn offer<Q, A, E, Fut>(
    links: &Arc<CrossRegionCaller>,
    router: &mut RpcRouter,
    method: &'static str,
    handle: impl Fn(RegionName, Q) -> Fut + Send + Sync + 'static,
) where
    Q: DeserializeOwned,
    A: Serialize,
    E: ToString,
    Fut: Future<Output = Result<A, E>> + Send + 'static,
{
    links.offer(router, method, move |from, question: String| {
        let answering = serde_json::from_str(&question).map(|question| handle(from, question));
        async move {
            let answer = answering.map_err(|error| error.to_string())?.await;
            serde_json::to_string(&answer.map_err(|error| error.to_string())?)
                .map_err(|error| error.to_string())
        }
    });
}
