//! Resolves source databases and snapshots that an RDS request names in another region, by their ARNs.

use serde::de::DeserializeOwned;

use quorate_base::{Arn, RegionName};
use quorate_control::CatalogError;
use quorate_kms::KeyError;
use quorate_neighbours::{Neighbour, NeighbourError};
use quorate_rds::model::{Contact, Following, Purpose, Status};
use quorate_rds::regions::{FIND, Found, Wanted};

use crate::{Context, RdsError, Result};

/// An RDS resource in another region: that region, and the resource's identifier there.
pub(crate) struct Far {
    pub(crate) region: RegionName,
    pub(crate) id: String,
}

impl Far {
    /// Parses `name` as the ARN of this account's RDS resource in another region; none if it is anything else. `prefix` is the
    /// required resource type, as in `db:`.
    pub(crate) fn of(context: &Context<'_>, prefix: &str, name: &str) -> Option<Far> {
        let arn = name.parse::<Arn>().ok()?;
        let id = arn.resource.strip_prefix(prefix)?.to_ascii_lowercase();
        let is_far = arn.service == "rds"
            && arn.region != context.region.name
            && arn.account == *context.account;
        is_far.then_some(Far {
            region: arn.region,
            id,
        })
    }

    pub(crate) async fn find<R: DeserializeOwned>(
        &self,
        context: &Context<'_>,
        kind: fn(String) -> Wanted,
    ) -> Result<Option<R>> {
        let neighbour = Neighbour::new(&context.region.links, &self.region);
        neighbour
            .ask(FIND, &kind(self.id.clone()))
            .await
            .map_err(|error| {
                if let NeighbourError::Failed(why) = &error
                    && KeyError::is_lock(why)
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
        context: &Context<'_>,
        purpose: Purpose,
    ) -> Result<(Following, usize)> {
        let found = self.find(context, Wanted::Instance).await?;
        let Found { instance, replicas } =
            found.ok_or_else(|| RdsError::InstanceNotFound(self.id.clone()))?;
        let refusal = match (instance.status, instance.settings.backup_retention_days) {
            (Status::Available, 0) => {
                "has no automated backups. Set its backup retention period to a non-zero value"
            }
            (Status::Available, _) => {
                let following = Following {
                    region: self.region,
                    name: self.id,
                    source: instance,
                    purpose,
                    contact: Contact::Pending,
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
pub(crate) fn key(context: &Context<'_>, needs_one: bool) -> Result<Option<String>> {
    let key = context.storage_key()?;
    if key.is_none() && needs_one {
        let why =
            "The source is encrypted and in another region: specify a KmsKeyId of this region.";
        return Err(RdsError::KeyNotAccessible(why.to_owned()));
    }
    Ok(key)
}
