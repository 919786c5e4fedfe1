//! An instance, cluster or snapshot, as IAM policies see it. The local catalog view suffices, so nodes can answer other regions'
//! lookups.

use quorate_base::{Arn, RegionName};
use quorate_control::{CatalogError, View};
use quorate_kms::CallingService;
use quorate_rds::clusters::model::{Cluster, ClusterSettings, ClusterSnapshot};
use quorate_rds::model::{
    Instance, InstanceContinuousBackup, InstanceSettings, Snapshot, cluster_named, id_of_cluster,
};
use quorate_wire::call_permissions::{OwnerDataToFetch, RequiredPermission};
use quorate_wire::tags::Tag;

use super::condition_keys::RdsConditionKeys;
use super::rules::ArnResourceKind;

pub(super) const VIA: CallingService<'static> = CallingService {
    service: "rds",
    context: &[],
};

pub(super) struct IamResourceAttributes {
    pub(super) tags: Vec<Tag>,
    pub(super) facts: RdsConditionKeys,
    /// The id of the secret that has its master password.
    pub(super) secret: Option<String>,
    key: Option<String>,
}

impl IamResourceAttributes {
    fn of_instance(settings: &InstanceSettings, tags: Vec<Tag>) -> IamResourceAttributes {
        IamResourceAttributes {
            tags,
            facts: RdsConditionKeys::of_instance(settings),
            secret: settings.master_secret.clone(),
            key: settings.recorded.key.clone(),
        }
    }

    fn of_cluster(settings: &ClusterSettings, tags: Vec<Tag>) -> IamResourceAttributes {
        IamResourceAttributes {
            tags,
            facts: RdsConditionKeys::of_cluster(settings),
            secret: settings.master_secret.clone(),
            key: settings.recorded.key.clone(),
        }
    }

    /// Finds a resource in the view. A Multi-AZ DB cluster and its snapshots are kept as those of an instance.
    pub(super) fn find(
        view: &View,
        kind: ArnResourceKind,
        id: &str,
    ) -> Result<Option<IamResourceAttributes>, CatalogError> {
        let of_instance = |it: Instance| IamResourceAttributes::of_instance(&it.settings, it.tags);
        let instance = |id: &str| {
            view.read(id)
                .map(|found| found.map(|it| of_instance(it.record)))
        };
        let snapshot = |id: &str| {
            view.read::<Snapshot>(id).map(|found| {
                found.map(|it| {
                    IamResourceAttributes::of_instance(&it.record.settings, it.record.tags)
                })
            })
        };
        Ok(match kind {
            ArnResourceKind::Db => {
                let of_aurora = view
                    .find(|it: &Cluster| it.members.contains_key(id))?
                    .map(|it| {
                        let settings = &it.record.settings;
                        let member = &it.record.members[id];
                        IamResourceAttributes {
                            facts: RdsConditionKeys::of_member(settings, member),
                            ..IamResourceAttributes::of_cluster(settings, member.tags.clone())
                        }
                    });
                let of_multi_az = view.find(|it: &Instance| {
                    it.cluster
                        .as_ref()
                        .is_some_and(|form| form.zone_of(id).is_some())
                })?;
                of_aurora
                    .or(of_multi_az.map(|it| of_instance(it.record)))
                    .or(instance(id)?)
            }
            ArnResourceKind::Cluster => view
                .read::<Cluster>(id)?
                .map(|it| IamResourceAttributes::of_cluster(&it.record.settings, it.record.tags))
                .or(instance(&id_of_cluster(id))?),
            ArnResourceKind::Snapshot => snapshot(id)?,
            ArnResourceKind::ClusterSnapshot => view
                .read::<ClusterSnapshot>(id)?
                .map(|it| IamResourceAttributes::of_cluster(&it.record.settings, it.record.tags))
                .or(snapshot(&id_of_cluster(id))?),
            _ => None,
        })
    }

    /// The KMS permissions needed to restore, copy or replicate this resource.
    pub(super) fn key_needs(&self, view: &View) -> Result<Vec<RequiredPermission>, CatalogError> {
        VIA.source_needs(view, self.key.as_deref(), CallingService::ATTACH)
    }
}

/// The automated backups of one instance or cluster.
pub(super) struct AutomatedBackupIamAttributes {
    /// The last part of the automated backups' own ARN, as opposed to that of their source database.
    pub(super) own: String,
    /// The kind and name of the backups' source instance or cluster, which may be deleted.
    pub(super) source: (ArnResourceKind, String),
    /// The region that the backups were replicated from, if any.
    pub(super) region: Option<RegionName>,
    pub(super) is_retained: bool,
    pub(super) resource: IamResourceAttributes,
}

impl AutomatedBackupIamAttributes {
    /// Finds automated backups by their ARN, or by their source's resource id.
    pub(super) fn find(
        view: &View,
        name: &str,
    ) -> Result<Option<AutomatedBackupIamAttributes>, CatalogError> {
        let is_meant = |id: &str| {
            id.eq_ignore_ascii_case(name) || name.ends_with(&InstanceContinuousBackup::resource(id))
        };
        let source_of = |id: &str| {
            cluster_named(id).map_or((ArnResourceKind::Db, id.to_owned()), |name| {
                (ArnResourceKind::Cluster, name.to_owned())
            })
        };
        let live = |id: &str, source, resource| AutomatedBackupIamAttributes {
            own: InstanceContinuousBackup::resource(id),
            source,
            region: None,
            is_retained: false,
            resource,
        };
        if let Some(it) = view.find(|it: &Instance| is_meant(&it.resource_id))? {
            let resource = IamResourceAttributes::of_instance(&it.record.settings, it.record.tags);
            return Ok(Some(live(
                &it.record.resource_id,
                source_of(&it.id),
                resource,
            )));
        }
        if let Some(it) = view.find(|it: &Cluster| is_meant(it.public_id()))? {
            let resource = IamResourceAttributes::of_cluster(&it.record.settings, it.record.tags);
            return Ok(Some(live(
                &it.record.resource_id,
                (ArnResourceKind::Cluster, it.id),
                resource,
            )));
        }
        let stored = view
            .list::<InstanceContinuousBackup>()?
            .into_iter()
            .find(|it| is_meant(&it.id));
        Ok(stored.and_then(|it| {
            let kept = it.record.retained?;
            let resource = IamResourceAttributes::of_instance(
                &kept.settings,
                kept.settings.recorded.backup_tags.clone(),
            );
            Some(AutomatedBackupIamAttributes {
                region: kept.region,
                is_retained: true,
                ..live(&it.id, source_of(&kept.instance), resource)
            })
        }))
    }
}

pub(super) fn with_tags(
    need: RequiredPermission,
    kind: ArnResourceKind,
    tags: &[Tag],
) -> RequiredPermission {
    let pairs = || tags.iter().map(|tag| (&tag.key, &tag.value));
    kind.tag_prefix()
        .into_iter()
        .fold(need.resource_tags(pairs()), |need, prefix| {
            need.tags(prefix, pairs())
        })
}

pub(super) fn kind_and_id(arn: &Arn) -> Option<(ArnResourceKind, &str)> {
    let (word, id) = arn.resource.split_once(':')?;
    Some((ArnResourceKind::parse(word)?, id))
}

/// Completes a required permission by looking up one of this region's instances, clusters or snapshots.
///
/// # Errors
/// When records cannot be read.
pub fn complete(
    view: &View,
    arn: &Arn,
    need: RequiredPermission,
    lookup: OwnerDataToFetch,
) -> Result<Vec<RequiredPermission>, CatalogError> {
    let Some((kind, id)) = kind_and_id(arn) else {
        return Ok(vec![need]);
    };
    let Some(resource) = IamResourceAttributes::find(view, kind, id)? else {
        return Ok(vec![need]);
    };
    let mut needs = vec![resource.facts.add_to(with_tags(need, kind, &resource.tags))];
    if lookup == OwnerDataToFetch::Data {
        needs.extend(resource.key_needs(view)?);
    }
    Ok(needs)
}
