//! The catalog record of node addresses and certificate revocations (the directory), and how a process keeps its copy current.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_region::{AddressAndRevocationRecord, CachedNodeDirectory};

use crate::endpoint::Endpoint;
use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::{Record, key_of};

/// The catalog id of the one record of node addresses and certificate revocations.
pub const DIRECTORY_ID: &str = "current";

impl Record for AddressAndRevocationRecord {
    const TABLE: &'static str = "region/directory";
    const VERSION: u32 = 1;
}

/// Keeps a process's directory of node addresses and revocations in sync with the catalog, until the future is dropped.
pub async fn follow_directory(view: View, known: CachedNodeDirectory) {
    let mut wakeup = view.watch(&[key_of::<AddressAndRevocationRecord>(DIRECTORY_ID)]);
    loop {
        match view.read::<AddressAndRevocationRecord>(DIRECTORY_ID) {
            Ok(Some(stored)) => {
                if let Err(e) = known.learn(&stored.record) {
                    tracing::error!(error = %e, "the region's directory cannot be saved to disk");
                }
            }
            Ok(None) => {}
            Err(e) => tracing::error!(error = %e, "the region's directory cannot be read"),
        }
        if wakeup.changed().await.is_err() {
            return;
        }
    }
}

/// The names for the certificate of an engine at `own`: [`gateway_names`], and the addresses that endpoints still have although this
/// host no longer lists them.
///
/// # Errors
/// When the catalog cannot be read.
pub fn certificate_names(
    view: &View,
    configured: &[String],
    own: IpAddr,
) -> Result<Vec<String>, CatalogError> {
    let mut names = gateway_names(view, configured, own)?;
    let endpoints = view.table::<Endpoint>()?;
    let used = endpoints
        .iter()
        .filter_map(|it| Some(it.record.at.host?.to_string()));
    let mut further: BTreeSet<String> = used.chain([own.to_string(), "localhost".into()]).collect();
    for name in &names {
        further.remove(name);
    }
    names.extend(further);
    Ok(names)
}

/// The `configured` gateway names, plus the addresses of hosts that have joined since. Those are added only if this node's `own`
/// address is configured, which implies that every host runs a gateway.
///
/// # Errors
/// When the directory cannot be read.
pub fn gateway_names(
    view: &View,
    configured: &[String],
    own: IpAddr,
) -> Result<Vec<String>, CatalogError> {
    let mut names = configured.to_vec();
    if names.contains(&own.to_string())
        && let Some(directory) = view.read::<AddressAndRevocationRecord>(DIRECTORY_ID)?
    {
        let addresses = directory
            .record
            .nodes
            .values()
            .map(|address| address.ip().to_string());
        names.extend(addresses.filter(|address| !configured.contains(address)));
    }
    Ok(names)
}
