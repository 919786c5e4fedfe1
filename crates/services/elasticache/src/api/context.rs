//! The context of a handler: the region, the caller, the request's parameters.

use quorate_base::{AccountId, Arn, Revision};
use quorate_control::{Catalog, EndpointAddress, Record, StoredRecord, Txn, retry};
use quorate_wire::parameter_tables::QueryActionParams;
use quorate_wire::query::QueryParams;

use crate::api::region::ElastiCacheApiDependencies;
use crate::api::{ElastiCacheError, ErrorResourceKind, Result};
use crate::model::CacheSettings;

/// The context of one ElastiCache request: its region, account, action and parameters.
#[derive(Clone)]
pub(crate) struct RequestContext<'a> {
    pub(crate) region: &'a ElastiCacheApiDependencies,
    pub(crate) account: &'a AccountId,
    /// The request's `Host` header.
    pub(crate) called: Option<&'a str>,
    pub(crate) action: &'a str,
    pub(crate) params: QueryParams<'a>,
}

impl RequestContext<'_> {
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.region.catalog
    }

    /// All records of a table, newest committed state.
    pub(crate) async fn list<R: Record>(&self) -> Result<Vec<StoredRecord<R>>> {
        Ok(self.catalog().list().await?)
    }

    /// One record, newest committed state.
    pub(crate) async fn read<R: Record>(&self, id: &str) -> Result<Option<StoredRecord<R>>> {
        Ok(self.catalog().read(id).await?)
    }

    /// Commits a transaction.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Revision> {
        Ok(self.catalog().commit(txn).await?)
    }

    /// Inserts a new catalog record, and fails if its id is taken. It is only for records that depend on no other record.
    pub(crate) async fn insert<R: Record>(
        &self,
        id: &str,
        record: &R,
        kind: ErrorResourceKind,
    ) -> Result<Revision> {
        retry(|| async {
            if self.read::<R>(id).await?.is_some() {
                return Err(ElastiCacheError::AlreadyExists(kind, id.to_owned()));
            }
            self.commit(Txn::new().insert(id, record)).await
        })
        .await
    }

    /// The record with this name, in any case.
    pub(crate) async fn find<R: Record>(
        &self,
        kind: ErrorResourceKind,
        name: &str,
    ) -> Result<StoredRecord<R>> {
        let read = self.read(&name.to_ascii_lowercase()).await?;
        read.ok_or_else(|| ElastiCacheError::NotFound(kind, name.to_owned()))
    }

    /// The ARN of a resource: `kind` is `replicationgroup`, `cluster`, `parametergroup`, `subnetgroup`, `user`, `usergroup`
    /// or `snapshot`.
    pub(crate) fn arn(&self, kind: &str, id: &str) -> String {
        Arn {
            service: String::from("elasticache"),
            region: self.region.name.clone(),
            account: self.account.clone(),
            resource: format!("{kind}:{id}"),
        }
        .to_string()
    }

    /// The host that clients connect to.
    pub(crate) fn host(&self, endpoint: &str, at: EndpointAddress) -> String {
        let region = &self.region;
        let shared = region.endpoint_address;
        let chosen = region.endpoint_host.choose(at, self.called);
        chosen.unwrap_or_else(|| region.ports.host(&region.name, endpoint, at, shared))
    }

    /// Checks the KMS key of a new cache or snapshot, and resolves it to the name to store.
    pub(crate) fn bind_key(&self, settings: &mut CacheSettings) -> Result<()> {
        if let Some(key) = &mut settings.kms_key {
            *key = quorate_kms::bind(self.catalog().view(), key)?;
        }
        Ok(())
    }

    /// Refuses a cache or a snapshot whose KMS key is not enabled.
    pub(crate) fn require_key(&self, settings: &CacheSettings) -> Result<()> {
        Ok(quorate_kms::require_usable(
            self.catalog().view(),
            settings.kms_key.as_deref(),
        )?)
    }

    /// The action and its parameters, in the form that the shared parameter tables take for validating and storing them.
    pub(crate) fn request(&self) -> QueryActionParams<'_> {
        QueryActionParams {
            action: self.action,
            params: self.params.clone(),
        }
    }
}
