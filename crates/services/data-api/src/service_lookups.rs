//! The lookups that the Data API needs from other services: clusters, secrets and permissions.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;

pub use quorate_sql_lexer::Dialect;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::AuthenticatedApiCall;

use crate::error::DataApiError;

/// The connection details of a cluster's writer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriterConnectionInfo {
    /// The address of the cluster's writer endpoint.
    pub address: SocketAddr,
    /// The cluster's wire protocol and SQL dialect.
    pub dialect: Dialect,
    /// The authority that has signed the engine's certificate, as PEM.
    pub authority: Arc<str>,
}

/// The Data API's lookups of clusters and secrets, in the region of each call.
#[async_trait]
pub trait DataApiLookups: Send + Sync {
    /// Whether these lookups serve the console's query page. That page reaches every SQL database, and can log in without a secret.
    fn is_for_console(&self) -> bool;

    /// The writer of the cluster with this ARN, if the cluster has the Data API.
    async fn writer(
        &self,
        call: &AuthenticatedApiCall,
        arn: &str,
    ) -> Result<WriterConnectionInfo, DataApiError>;

    /// The permissions needed for `action` on a cluster, and to read a secret's value.
    async fn needs(
        &self,
        call: &AuthenticatedApiCall,
        action: String,
        cluster: &str,
        secret: &str,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection>;

    /// The current text of the secret with this ARN.
    async fn secret(&self, call: &AuthenticatedApiCall, arn: &str) -> Result<String, DataApiError>;
}
