//! Asks the service and the region that own a resource for its tags, its policy and its key (`docs/design/security.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use quorate_base::{Arn, RegionName};
use quorate_control::{Catalog, CatalogError, CrossRegionCaller, RegionLink, View};
use quorate_neighbours::{NeighbourRegion, offer};
use quorate_rds::master_secret_owners::MasterSecretOwners;
use quorate_region::transport::RpcRouter;
use quorate_secrets::SecretsService;
use quorate_wire::call_permissions::OwnerDataToFetch;
use quorate_wire::call_permissions::RequiredContextLevel;
use quorate_wire::call_permissions::{
    RequiredPermission, RequiredPermissionsFuture, ResourceIamContextLookup, unavailable,
};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::AuthenticatedApiCall;

/// The RPC that asks a resource's region to complete a required permission (a [`RequiredPermission`]) with the resource's tags,
/// policy and key.
const COMPLETE: &str = "access.complete";
const ABSENT_KEYS_MAX: usize = 10_000;

/// Registers the handler for other regions' authorization lookups. Its answers reflect all changes that this region has
/// acknowledged.
pub(crate) fn route(catalog: Catalog, links: &Arc<CrossRegionCaller>, router: &mut RpcRouter) {
    offer(links, router, COMPLETE, move |from, need| {
        let catalog = catalog.clone();
        async move {
            catalog.read::<RegionLink>(from.as_str()).await?;
            complete_here(catalog.view(), need)
        }
    });
}

fn complete_here(
    view: &View,
    mut need: RequiredPermission,
) -> Result<Vec<RequiredPermission>, CatalogError> {
    let (Some(lookup), Ok(arn)) = (need.lookup.take(), need.resource.parse::<Arn>()) else {
        return Ok(vec![need.with_unknown_keys()]);
    };
    match arn.service.as_str() {
        "cloudwatch" => Ok(vec![quorate_cloudwatch::complete(view, need)?]),
        "dynamodb" => quorate_dynamodb::api::complete(view, &arn, need, lookup),
        "elasticache" => Ok(vec![quorate_elasticache::api::complete(view, &arn, need)?]),
        "kms" if need.action.starts_with("kms:") => quorate_kms::complete(view, need),
        "rds" => quorate_rds_api::complete(view, &arn, need, lookup),
        _ => Ok(vec![need.with_unknown_keys()]),
    }
}

/// Looks up resources' tags, policies and keys for authorization, in this process's regions and in linked ones.
pub(crate) struct AuthorizationResourceLookup {
    regions: BTreeMap<RegionName, (Catalog, Arc<CrossRegionCaller>)>,
    /// The ARNs of KMS keys that their regions do not have. Key ids are random, so these keys will never exist, and are not looked
    /// up again.
    absent_keys: Mutex<BTreeSet<String>>,
}

impl AuthorizationResourceLookup {
    pub(crate) fn new(regions: &[(RegionName, Catalog)]) -> AuthorizationResourceLookup {
        let with_links = |(name, catalog): (_, Catalog)| {
            let links = CrossRegionCaller::new(catalog.view().clone());
            (name, (catalog, links))
        };
        AuthorizationResourceLookup {
            regions: regions.iter().cloned().map(with_links).collect(),
            absent_keys: Mutex::default(),
        }
    }

    async fn ask(
        &self,
        owner: NeighbourRegion,
        mut need: RequiredPermission,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
        let absent_keys = || self.absent_keys.lock().expect("no holder panics");
        let is_on_key = need.action.starts_with("kms:");
        if is_on_key && absent_keys().contains(&need.resource) {
            return Ok(Vec::new());
        }
        match owner.ask::<Vec<RequiredPermission>>(COMPLETE, &need).await {
            Ok(needs) => {
                if needs.is_empty()
                    && need.resource.contains(":key/")
                    && need.resource.len() < 256
                    && absent_keys().len() < ABSENT_KEYS_MAX
                {
                    absent_keys().insert(need.resource);
                }
                Ok(needs)
            }
            // The owning region is not linked, so no data can come from it, and its KMS keys count as external.
            Err(error) if error.is_final() => {
                need.lookup = None;
                Ok(Vec::from_iter(
                    (!is_on_key).then(|| need.with_unknown_keys()),
                ))
            }
            Err(error) => Err(unavailable(format!(
                "{} must authorize the use of {:.600}, and does not answer: {error}.",
                owner.region, need.resource
            ))),
        }
    }
}

impl ResourceIamContextLookup for AuthorizationResourceLookup {
    fn complete<'a>(
        &'a self,
        from: &'a RegionName,
        mut need: RequiredPermission,
    ) -> RequiredPermissionsFuture<'a> {
        Box::pin(async move {
            let (catalog, links) = self
                .regions
                .get(from)
                .ok_or_else(|| unavailable(format!("This gateway does not serve {from}.")))?;
            match need.resource.parse::<Arn>() {
                Ok(arn) if arn.service == "secretsmanager" => {
                    let reading = secret_needs(catalog, from, &arn).await?;
                    if need.lookup == Some(OwnerDataToFetch::Data) {
                        return Ok(reading);
                    }
                    // The first permission is that on the secret itself, with its tags.
                    need.keys
                        .extend(reading.into_iter().take(1).flat_map(|it| it.keys));
                    need.lookup = None;
                    Ok(vec![need])
                }
                Ok(arn) if arn.region != *from => {
                    self.ask(NeighbourRegion::new(links, &arn.region), need)
                        .await
                }
                _ => {
                    if need.lookup == Some(OwnerDataToFetch::Data) {
                        // Bring the catalog view up to date: the handler reads with a quorum, and must not find a backup that
                        // authorization missed.
                        catalog.read::<RegionLink>("").await.map_err(unavailable)?;
                    }
                    complete_here(catalog.view(), need).map_err(unavailable)
                }
            }
        })
    }
}

/// The permissions needed to read a secret, for a caller who hands it to a DB proxy.
async fn secret_needs(
    catalog: &Catalog,
    region: &RegionName,
    secret: &Arn,
) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
    let service = SecretsService::new(
        [(region.clone(), catalog.clone())],
        &MasterSecretOwners,
        false,
    )
    .into_service();
    let blank = AuthenticatedApiCall {
        region: region.clone(),
        account: secret.account.clone(),
        access_key: String::new(),
        request_id: String::new(),
        method: http::Method::POST,
        target: String::new(),
        headers: Default::default(),
        body: Default::default(),
        decoded: Default::default(),
    };
    service
        .needs(
            &crate::data_api_lookup::value_call(&blank, &secret.to_string()),
            RequiredContextLevel::Keys,
        )
        .await
}
