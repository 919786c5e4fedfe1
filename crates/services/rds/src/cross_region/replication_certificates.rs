//! The client certificates that may replicate from an instance or cluster: its own, and those of its replicas.
//!
//! Nodes of an earlier release know only one replication certificate for the whole region. While such a node exists, engines
//! present that certificate. Afterwards no engine has it.

use std::collections::BTreeSet;
use std::io;

use quorate_control::endpoint_name;
use quorate_control::{Catalog, CatalogError, NamedRegionSecret, NodeRecord, View};
use quorate_postgres::REPLICATION_ROLE;
use quorate_region::{EngineCertificateIssuer, IssuedCertificate, ReplicationCa};

use crate::blue_green::BlueGreenDeployment;
use crate::clusters::model::Cluster;
use crate::clusters::record_changes::global_endpoint_id;
use crate::global::GlobalCluster;
use crate::model::Instance;

/// The name of the region's secret that holds the key of the replication CAs.
const SECRET: &str = "replication";

/// The inputs from which the TLS certificates of a DB instance's or cluster's engines are issued.
#[derive(Clone, PartialEq, Eq)]
pub struct EngineCertificateInputs {
    resource_id: String,
    replicas: BTreeSet<String>,
    /// The DNS names of the cluster's global writer endpoints, in all regions.
    global_names: Vec<String>,
    /// The region's secret key for its databases' replication CAs. None only until the first node whose release supports them has
    /// registered.
    key: Option<String>,
    has_earlier_nodes: bool,
}

impl EngineCertificateInputs {
    /// Creates the key of the region's replication CAs, if there is none.
    pub async fn begin(catalog: &Catalog) -> Result<(), CatalogError> {
        let fresh = ReplicationCa::make_key().expect("the system has random numbers");
        NamedRegionSecret::agree(catalog, SECRET, fresh)
            .await
            .map(drop)
    }

    /// Reads the inputs for the certificates of a DB instance or an Aurora cluster.
    pub fn of(view: &View, resource_id: &str) -> Result<EngineCertificateInputs, CatalogError> {
        let mut name = None;
        let mut replicas = BTreeSet::new();
        view.visit(|id, _, instance: &Instance| {
            if instance.resource_id == resource_id {
                name = Some(id.to_owned());
            }
        })?;
        view.visit(|_, _, instance: &Instance| {
            if name.is_some() && instance.source == name {
                replicas.insert(instance.resource_id.clone());
            }
        })?;
        view.visit(|_, _, cluster: &Cluster| {
            if cluster
                .replicates
                .as_ref()
                .is_some_and(|source| source.resource_id == resource_id)
            {
                replicas.insert(cluster.resource_id.clone());
            }
        })?;
        let deployments = view.lookup(resource_id, |it: &BlueGreenDeployment| {
            it.blue.resource_id == resource_id && !it.stage.is_over()
        })?;
        replicas.extend(
            deployments
                .into_iter()
                .map(|it| it.record.green.resource_id),
        );
        Ok(EngineCertificateInputs {
            global_names: global_names(view, resource_id)?,
            resource_id: resource_id.to_owned(),
            replicas,
            key: view
                .read::<NamedRegionSecret>(SECRET)?
                .map(|secret| secret.record.text),
            has_earlier_nodes: !view
                .select(|node: &NodeRecord| !node.separates_replication)?
                .is_empty(),
        })
    }

    /// Issues an engine's server certificate. Its CA list has the region's root, and the CAs whose replication clients the server
    /// accepts.
    pub fn server(
        &self,
        issuer: &EngineCertificateIssuer,
        names: Vec<String>,
    ) -> io::Result<IssuedCertificate> {
        let mut issued = issuer
            .server([names, self.global_names.clone()].concat())
            .map_err(io::Error::other)?;
        let Some(key) = &self.key else {
            return Ok(issued);
        };
        // Add the server certificate's issuer to the CA list: MySQL reloads its certificate only if that list has all of its
        // issuers.
        let last = issued.chain_pem.rfind("-----BEGIN").unwrap_or(0);
        issued.root_pem += &issued.chain_pem[last..];
        for resource_id in self.replicas.iter().chain([&self.resource_id]) {
            let authority = ReplicationCa::of(key, resource_id).map_err(io::Error::other)?;
            issued.root_pem += authority.certificate_pem();
        }
        Ok(issued)
    }

    /// Whether the replication client certificate issued under these trust settings is still valid under the `later` ones.
    pub fn has_same_client(&self, later: &EngineCertificateInputs) -> bool {
        (&self.key, self.has_earlier_nodes) == (&later.key, later.has_earlier_nodes)
    }

    /// Issues the TLS client certificate with which this database's engines connect to a primary for replication.
    pub fn client(&self, issuer: &EngineCertificateIssuer) -> io::Result<IssuedCertificate> {
        let issued = match self.key.as_ref().filter(|_| !self.has_earlier_nodes) {
            Some(key) => ReplicationCa::of(key, &self.resource_id)
                .and_then(|own| own.client(REPLICATION_ROLE, issuer)),
            None => issuer.client(REPLICATION_ROLE),
        };
        issued.map_err(io::Error::other)
    }
}

fn global_names(view: &View, resource_id: &str) -> Result<Vec<String>, CatalogError> {
    let own = view
        .lookup(resource_id, |it: &Cluster| it.global.is_some())?
        .pop()
        .and_then(|it| it.record.global);
    let Some(global) = own
        .map(|own| view.read::<GlobalCluster>(&own.global))
        .transpose()?
        .flatten()
    else {
        return Ok(Vec::new());
    };
    Ok(global
        .record
        .members
        .keys()
        .filter_map(|region| endpoint_name(region, &global_endpoint_id(&global.record.name)))
        .collect())
}
