//! The context of an RDS API handler: the region, the caller, and the request's parameters.

use quorate_base::{AccountId, Arn, Revision};
use quorate_control::{Catalog, EndpointAddress, Record, StoredRecord, Txn, retry};
use quorate_rds::events::RegionAccount;
use quorate_rds::model::{Tag, id_of_cluster};
use quorate_wire::parameter_tables::{QueryActionParams, RequestParameterTable};
use quorate_wire::query::QueryParams;
use quorate_wire::tags::read_tags;

use crate::region_dependencies::RdsRegion;
use crate::request_param_tables::{INSTANCES, MULTI_AZ_CLUSTERS};
use crate::{RdsError, Result};

/// The context of one RDS API request: its region, its caller and its parameters.
#[derive(Clone)]
pub(crate) struct RequestContext<'a> {
    pub(crate) region: &'a RdsRegion,
    pub(crate) account: &'a AccountId,
    /// The request's `Host` header.
    pub(crate) called: Option<&'a str>,
    /// The request as the client sent it, which the declarative tables of request parameters validate.
    pub(crate) request: QueryActionParams<'a>,
    /// The request's parameters. Those of a request about a Multi-AZ DB cluster may be translated to the names that DB instances
    /// use.
    pub(crate) params: QueryParams<'a>,
    /// Whether the request is about a Multi-AZ DB cluster, translated into one about DB instances.
    pub(crate) of_cluster: bool,
}

impl RequestContext<'_> {
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.region.catalog
    }

    /// All records of a table, newest committed state.
    pub(crate) async fn list<R: Record>(&self) -> Result<Vec<StoredRecord<R>>> {
        Ok(self.catalog().list().await?)
    }

    /// Reads the newest committed version of one catalog record.
    pub(crate) async fn read<R: Record>(&self, id: &str) -> Result<Option<StoredRecord<R>>> {
        Ok(self.catalog().read(id).await?)
    }

    /// Commits a transaction.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Revision> {
        Ok(self.catalog().commit(txn).await?)
    }

    /// Writes a new record that refers to no other. `taken` builds the error if the id is in use.
    pub(crate) async fn insert<R: Record>(
        &self,
        id: &str,
        record: &R,
        taken: fn(String) -> RdsError,
    ) -> Result<Revision> {
        retry(|| async {
            if self.read::<R>(id).await?.is_some() {
                return Err(taken(id.to_owned()));
            }
            self.commit(Txn::new().insert(id, record)).await
        })
        .await
    }

    /// The ARN of a resource: `kind` is `db`, `pg`, `subgrp`, `cluster`, `cluster-pg`,
    /// `cluster-endpoint` or `cluster-snapshot`.
    pub(crate) fn arn(&self, kind: &str, id: &str) -> String {
        Arn {
            service: String::from("rds"),
            region: self.region.name.clone(),
            account: self.account.clone(),
            resource: format!("{kind}:{id}"),
        }
        .to_string()
    }

    /// The catalog id of a DB instance or DB snapshot with this identifier. In a request about a Multi-AZ DB cluster, it is that of
    /// the cluster or its snapshot.
    pub(crate) fn record_id(&self, identifier: String) -> String {
        if self.of_cluster {
            id_of_cluster(&identifier)
        } else {
            identifier
        }
    }

    /// The table of the request parameters of the instance or Multi-AZ DB cluster that the request is about.
    pub(crate) fn instance_members(&self) -> &'static RequestParameterTable {
        if self.of_cluster {
            &MULTI_AZ_CLUSTERS
        } else {
            &INSTANCES
        }
    }

    /// The resource kind, `db` or `cluster`, in the name of a managed master password's secret.
    pub(crate) fn secret_kind(&self) -> &'static str {
        if self.of_cluster { "cluster" } else { "db" }
    }

    /// The region and account that own the resources, for events.
    pub(crate) fn owner(&self) -> RegionAccount {
        RegionAccount {
            region: self.region.name.clone(),
            account: self.account.clone(),
        }
    }

    /// Reserves a port for an endpoint: the one asked for when it is free, else another one.
    pub(crate) fn reserve_port(&self, requested: u16) -> Result<EndpointAddress> {
        self.region.ports.reserve_new(requested).ok_or_else(|| {
            RdsError::InsufficientCapacity(format!(
                "Port {requested} is in use, and so is every port of the range for endpoints. Delete an instance or widen the range."
            ))
        })
    }

    /// The host name or IP address that the API reports for an endpoint.
    pub(crate) fn host(&self, endpoint: &str, at: EndpointAddress) -> String {
        let region = &self.region;
        let shared = region.endpoint_address;
        let chosen = region.endpoint_host.choose(at, self.called);
        chosen.unwrap_or_else(|| region.ports.host(&region.name, endpoint, at, shared))
    }

    /// The host of an endpoint other than a cluster's own. The response has no port field for it, so a port other than
    /// `cluster_port` is appended.
    pub(crate) fn address(&self, endpoint: &str, at: EndpointAddress, cluster_port: u16) -> String {
        match self.host(endpoint, at) {
            host if at.port == cluster_port => host,
            host => format!("{host}:{}", at.port),
        }
    }

    /// The request's `Tags`.
    pub(crate) fn tags(&self) -> Result<Vec<Tag>> {
        Ok(read_tags(&self.params)?)
    }
}
