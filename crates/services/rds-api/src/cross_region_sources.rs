//! Resolves source databases and snapshots that an RDS request names in another region, by their ARNs.

use serde::de::DeserializeOwned;

use quorate_base::{Arn, RegionName};
use quorate_control::CatalogError;
use quorate_kms::KeyUseError;
use quorate_neighbours::{CrossRegionCallError, NeighbourRegion};
use quorate_rds::cross_region::{CrossRegionLookupRequest, FIND, RemoteInstance};
use quorate_rds::model::{
    CrossRegionInstanceSource, InstanceStatus, ReplicaOrBackupReplication, SourceRegionContact,
};

use crate::{RdsError, RequestContext, Result};

/// An RDS resource in another region: that region, and the resource's identifier there.
pub(crate) struct CrossRegionResource {
    pub(crate) region: RegionName,
    pub(crate) id: String,
}

impl CrossRegionResource {
    /// Parses `name` as the ARN of this account's RDS resource in another region; none if it is anything else. `prefix` is the
    /// required resource type, as in `db:`.
    pub(crate) fn of(
        context: &RequestContext<'_>,
        prefix: &str,
        name: &str,
    ) -> Option<CrossRegionResource> {
        let arn = name.parse::<Arn>().ok()?;
        let id = arn.resource.strip_prefix(prefix)?.to_ascii_lowercase();
        let is_far = arn.service == "rds"
            && arn.region != context.region.name
            && arn.account == *context.account;
        is_far.then_some(CrossRegionResource {
            region: arn.region,
            id,
        })
    }

    pub(crate) async fn find<R: DeserializeOwned>(
        &self,
        context: &RequestContext<'_>,
        kind: fn(String) -> CrossRegionLookupRequest,
    ) -> Result<Option<R>> {
        let neighbour = NeighbourRegion::new(&context.region.links, &self.region);
        neighbour
            .ask(FIND, &kind(self.id.clone()))
            .await
            .map_err(|error| {
                if let CrossRegionCallError::Failed(why) = &error
                    && KeyUseError::is_lock(why)
                {
                    return RdsError::KeyNotAccessible(why.clone());
                }
                let why = format!(
                    "The source's region {} cannot be reached: {error}.",
                    self.region
                );
                if error.is_final() {
                    RdsError::InvalidValue(why)
                } else {
                    CatalogError::Unavailable(why).into()
                }
            })
    }

    /// Builds the record for replicating from another region's instance. Also returns that instance's number of replicas.
    pub(crate) async fn follow(
        self,
        context: &RequestContext<'_>,
        purpose: ReplicaOrBackupReplication,
    ) -> Result<(CrossRegionInstanceSource, usize)> {
        let found = self
            .find(context, CrossRegionLookupRequest::Instance)
            .await?;
        let RemoteInstance { instance, replicas } =
            found.ok_or_else(|| RdsError::InstanceNotFound(self.id.clone()))?;
        let refusal = match (instance.status, instance.settings.backup_retention_days) {
            (InstanceStatus::Available, 0) => {
                "has no automated backups. Set its backup retention period to a non-zero value"
            }
            (InstanceStatus::Available, _) => {
                let following = CrossRegionInstanceSource {
                    region: self.region,
                    name: self.id,
                    source: instance,
                    purpose,
                    contact: SourceRegionContact::Pending,
                };
                return Ok((following, replicas));
            }
            _ => "is not in available state",
        };
        Err(RdsError::InvalidInstanceState(format!(
            "Instance {} {refusal}.",
            self.id
        )))
    }
}

/// The KMS key of a cross-region copy. Keys belong to one region, so the copy of an encrypted source from another region must
/// name its own.
pub(crate) fn key(context: &RequestContext<'_>, needs_one: bool) -> Result<Option<String>> {
    let key = context.storage_key()?;
    if key.is_none() && needs_one {
        let why =
            "The source is encrypted and in another region: specify a KmsKeyId of this region.";
        return Err(RdsError::KeyNotAccessible(why.to_owned()));
    }
    Ok(key)
}
