//! The services whose resources have endpoints, taken as one.

use quorate_control::{
    CatalogError, Endpoint, EndpointAddressRemapping, ResourceNetworkExposure,
    ServiceEndpointSource, Txn, View, readdress_table,
};

/// All services whose resources have endpoints.
#[derive(Clone, Copy, Default)]
pub struct ServicesWithEndpoints(pub &'static [&'static dyn ServiceEndpointSource]);

impl ServicesWithEndpoints {
    /// The catalog keys that the exposures depend on.
    #[must_use]
    pub fn keys(self) -> Vec<String> {
        self.0.iter().flat_map(|service| service.keys()).collect()
    }

    /// The exposures of all resources.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn exposures(self, view: &View) -> Result<Vec<ResourceNetworkExposure>, CatalogError> {
        let mut all = Vec::new();
        for service in self.0 {
            all.extend(service.exposures(view)?);
        }
        Ok(all)
    }

    /// A transaction that changes these addresses in the resources' records and in the endpoint table.
    pub(crate) fn readdress(
        self,
        view: &View,
        changes: &EndpointAddressRemapping,
    ) -> Result<Txn, CatalogError> {
        let txn = readdress_table(view, Txn::new(), changes, |it: &mut Endpoint| {
            vec![&mut it.at]
        })?;
        let mut services = self.0.iter();
        services.try_fold(txn, |txn, service| service.readdress(view, txn, changes))
    }
}
