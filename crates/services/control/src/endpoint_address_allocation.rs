//! Allocates IP addresses and ports to endpoints, so that no two endpoints have the same pair.
//!
//! Invariant: the transaction that gives an endpoint an address also writes a claim, on condition that none was written since the
//! endpoints were read. Of two concurrent claims, one must retry.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::catalog::Catalog;
use crate::endpoint::Endpoint;
use crate::endpoint_address::EndpointAddress;
use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::Record;
use crate::table_cache::DecodedTableCache;
use crate::txn::Txn;

/// The last endpoint that was given an address. Id in the catalog: the port, or address and port. The claim outlives the
/// endpoint, whose own record says which address it holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortClaim {
    /// The id of the endpoint that last claimed this address.
    pub endpoint: String,
}

impl Record for PortClaim {
    const TABLE: &'static str = "endpoint-port";
    const VERSION: u32 = 1;
}

/// A snapshot of the addresses of a region's endpoints.
#[derive(Debug, Clone)]
pub struct EndpointAddressTable {
    claims: Arc<DecodedTableCache<PortClaim>>,
    endpoints: Arc<DecodedTableCache<Endpoint>>,
}

impl EndpointAddressTable {
    /// Reads the endpoints' addresses from the newest committed catalog.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub async fn read(catalog: &Catalog) -> Result<EndpointAddressTable, CatalogError> {
        EndpointAddressTable::seen(catalog.current_view().await?)
    }

    /// Reads the endpoints' addresses from a possibly stale view.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn seen(view: &View) -> Result<EndpointAddressTable, CatalogError> {
        // Read the port claims before the endpoints: an endpoint created in between has a newer claim, so a stale table's write
        // conflicts.
        Ok(EndpointAddressTable {
            claims: view.table()?,
            endpoints: view.table()?,
        })
    }

    /// Adds to a transaction that it gives this address to this endpoint. None when another endpoint has it.
    #[must_use]
    pub fn claim(&self, txn: Txn, at: EndpointAddress, endpoint: &str) -> Option<Txn> {
        match self.endpoints.iter().find(|stored| stored.record.at == at) {
            Some(owner) if owner.id == endpoint => return Some(txn),
            Some(_) => return None,
            None => {}
        }
        let id = at.to_string();
        let claim = PortClaim {
            endpoint: endpoint.to_owned(),
        };
        Some(match self.claims.get(&id) {
            Some(stored) => txn.replace(stored, &claim),
            None => txn.insert(&id, &claim),
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use crate::endpoint::RelayedProtocol;

    /// A transaction that creates an endpoint with this port, based on the possibly stale `table`.
    fn endpoint(table: &EndpointAddressTable, id: &str, port: u16) -> Option<Txn> {
        let endpoint = Endpoint {
            at: port.into(),
            targets: Vec::new(),
            epoch: Epoch::FIRST,
            protocol: RelayedProtocol::Opaque,
            cluster: None,
            draining: Vec::new(),
            direct: false,
        };
        table.claim(Txn::new().insert(id, &endpoint), port.into(), id)
    }

    #[tokio::test]
    async fn of_two_that_choose_a_port_at_the_same_time_one_gets_it() {
        let catalog = Catalog::in_memory();
        let seen = EndpointAddressTable::read(&catalog).await.unwrap();
        let one = endpoint(&seen, "rds:one", 5432).unwrap();
        let two = endpoint(&seen, "rds:two", 5432).unwrap();
        let other = endpoint(&seen, "rds:three", 5433).unwrap();
        catalog.commit(one).await.unwrap();
        let second = catalog.commit(two).await;
        assert!(matches!(second, Err(CatalogError::Conflict { .. })));
        catalog.commit(other).await.unwrap();
        let seen = EndpointAddressTable::seen(catalog.view()).unwrap();
        assert!(endpoint(&seen, "rds:two", 5432).is_none());
        // The port is free again once its endpoint is deleted.
        let gone = Txn::new().discard::<Endpoint>("rds:one");
        catalog.commit(gone).await.unwrap();
        let seen = EndpointAddressTable::read(&catalog).await.unwrap();
        let two = endpoint(&seen, "rds:two", 5432).unwrap();
        catalog.commit(two).await.unwrap();
    }
}
