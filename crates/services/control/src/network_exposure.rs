//! The places at which a resource can be reached, as its service describes them to the code that guards and moves addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::NodeId;

use crate::endpoint_address::EndpointAddress;
use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::Record;
use crate::txn::Txn;

/// One resource's endpoints and listening servers, with the security groups that it names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceNetworkExposure {
    /// `KIND/NAME`, as in `instance/shop`.
    pub resource: String,
    /// The ids of the resource's security groups.
    pub groups: Vec<String>,
    /// The groups that count if none of `groups` is defined. A proxy has its database's here.
    pub fallback_groups: Vec<String>,
    /// The resource's endpoints, the main one first.
    pub endpoints: Vec<EndpointWithServingNodes>,
    /// The engines' own ports. Several resources may list one, as caches do a Sentinel.
    pub servers: Vec<SocketAddr>,
    /// Whether all endpoints must have the same IP address.
    pub has_one_host: bool,
    /// Whether a change of port is pending, for which an address is reserved.
    pub is_changing_port: bool,
}

/// One endpoint of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointWithServingNodes {
    /// Where clients connect.
    pub at: EndpointAddress,
    /// The port that the user asked for.
    pub port_asked: u16,
    /// The node of the endpoint's one server, followed by those that would take over. Empty if it spreads its connections.
    pub nodes: Vec<NodeId>,
    /// Whether no failover can replace that server, which therefore serves without a lease.
    pub is_irreplaceable: bool,
}

impl EndpointWithServingNodes {
    /// An endpoint whose server can be replaced.
    pub fn new(
        at: EndpointAddress,
        port_asked: u16,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> EndpointWithServingNodes {
        EndpointWithServingNodes {
            at,
            port_asked,
            nodes: nodes.into_iter().collect(),
            is_irreplaceable: false,
        }
    }
}

/// New addresses of endpoints, by their old ones.
pub type EndpointAddressRemapping = BTreeMap<EndpointAddress, EndpointAddress>;

/// A service whose resources have endpoints.
pub trait ServiceEndpointSource: Sync {
    /// The catalog keys that the exposures depend on, as for [`View::watch`].
    fn keys(&self) -> Vec<String>;

    /// The exposures of all of the service's resources.
    ///
    /// # Errors
    /// The catalog cannot be read.
    fn exposures(&self, view: &View) -> Result<Vec<ResourceNetworkExposure>, CatalogError>;

    /// Adds the writes to `txn` that give the service's resources these addresses.
    ///
    /// # Errors
    /// The catalog cannot be read.
    fn readdress(
        &self,
        view: &View,
        txn: Txn,
        changes: &EndpointAddressRemapping,
    ) -> Result<Txn, CatalogError>;
}

/// Adds a write to `txn` for each record of a table that has one of the old addresses. `addresses` lists a record's.
///
/// # Errors
/// The catalog cannot be read.
pub fn readdress_table<R: Record>(
    view: &View,
    mut txn: Txn,
    changes: &EndpointAddressRemapping,
    addresses: fn(&mut R) -> Vec<&mut EndpointAddress>,
) -> Result<Txn, CatalogError> {
    for mut stored in view.list::<R>()? {
        let mut has_changed = false;
        for at in addresses(&mut stored.record) {
            if let Some(new) = changes.get(at) {
                (*at, has_changed) = (*new, true);
            }
        }
        if has_changed {
            txn = txn.replace(&stored, &stored.record);
        }
    }
    Ok(txn)
}
