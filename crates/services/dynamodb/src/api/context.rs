//! A handler's context: the region and the caller.

use std::sync::OnceLock;

use quorate_base::{AccountId, Arn};
use quorate_control::{Catalog, CatalogError, ConflictAwareError, StoredRecord};
use quorate_wire::call_permissions::AllowedResources;
use quorate_wire::service::AuthenticatedApiCall;

use crate::api::error::ApiError;
use crate::api::region::DynamoDbRegion;
use crate::model::{TableNumber, TableRecord};

/// The context of one API request: its region, account and operation.
#[derive(Clone, Copy)]
pub(crate) struct RequestContext<'a> {
    pub(crate) region: &'a DynamoDbRegion,
    pub(crate) account: &'a AccountId,
    /// The operation's name, as in `PutItem`.
    pub(crate) operation: &'a str,
    /// The HTTP call, with its headers and its access key.
    pub(crate) call: &'a AuthenticatedApiCall,
    /// The S3 objects that the caller may import; none if it may import all.
    pub(crate) scope: Option<&'a AllowedResources>,
    /// The first table whose items the request accesses, for metrics.
    pub(crate) first_table: &'a OnceLock<TableNumber>,
}

impl RequestContext<'_> {
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.region.catalog
    }

    /// The host and port that the caller called.
    pub(crate) fn host(&self) -> &str {
        self.call
            .headers
            .get(http::header::HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or("localhost")
    }

    /// Whether the caller is another service of this gateway. Such a call has neither an access key nor a `Host` header.
    pub(crate) fn is_internal(&self) -> bool {
        self.call.access_key.is_empty() && !self.call.headers.contains_key(http::header::HOST)
    }

    /// The ARN of a table.
    pub(crate) fn table_arn(&self, name: &str) -> String {
        self.arn("dynamodb", format!("table/{name}"))
    }

    /// The ARN of a backup.
    pub(crate) fn backup_arn(&self, table: &str, id: &str) -> String {
        format!("{}/backup/{id}", self.table_arn(table))
    }

    /// The ARN of a resource in the caller's account and this region.
    pub(crate) fn arn(&self, service: &str, resource: String) -> String {
        Arn {
            service: service.to_owned(),
            region: self.region.name.clone(),
            account: self.account.clone(),
            resource,
        }
        .to_string()
    }

    /// The error for a resource of another account.
    pub(crate) fn access_denied(&self, arn: &str) -> ApiError {
        let account = self.account;
        let operation = self.operation;
        ApiError::access_denied(format!(
            "User: arn:aws:iam::{account}:root is not authorized to perform: dynamodb:{operation} on resource: {arn}"
        ))
    }

    /// Reads a table's latest committed catalog record.
    ///
    /// # Errors
    /// `ResourceNotFoundException` with the message that table operations use.
    pub(crate) async fn table(&self, name: &str) -> Result<StoredRecord<TableRecord>, ApiError> {
        let read = self.catalog().read(name).await?;
        read.ok_or_else(|| ApiError::table_not_found(name))
    }
}

/// Why an attempt to change the catalog failed.
pub(crate) enum CatalogUpdateError {
    /// A write conflict, which is retried.
    Conflict(String),
    /// An error to return to the caller.
    Failed(ApiError),
}

impl From<ApiError> for CatalogUpdateError {
    fn from(error: ApiError) -> CatalogUpdateError {
        CatalogUpdateError::Failed(error)
    }
}

impl From<CatalogError> for CatalogUpdateError {
    fn from(error: CatalogError) -> CatalogUpdateError {
        match error {
            CatalogError::Conflict { key } => CatalogUpdateError::Conflict(key),
            other => CatalogUpdateError::Failed(other.into()),
        }
    }
}

impl ConflictAwareError for CatalogUpdateError {
    fn is_conflict(&self) -> bool {
        matches!(self, CatalogUpdateError::Conflict(_))
    }
}

impl From<CatalogUpdateError> for ApiError {
    fn from(attempt: CatalogUpdateError) -> ApiError {
        match attempt {
            CatalogUpdateError::Conflict(key) => CatalogError::Conflict { key }.into(),
            CatalogUpdateError::Failed(error) => error,
        }
    }
}
