//! `DescribeDBInstances`.

use std::borrow::Cow;

use quorate_rds::model::Instance;
use quorate_wire::marker_pagination::MarkerPageRequest;

use crate::automated_backups::InstanceBackupRecords;
use crate::clusters::cluster;
use crate::clusters::member::{as_instance, with_membership};
use crate::clusters::multi_az;
use crate::filter::DescribeFilters;
use crate::instance::preloaded_records::{RegionDatabaseRecords, id_of};
use crate::instance::xml;
use crate::{HandlerResult, RdsError, RequestContext};

const FILTERS: [&str; 5] = [
    "db-cluster-id",
    "db-instance-id",
    "dbi-resource-id",
    "domain",
    "engine",
];

/// `DescribeDBInstances`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    let filters = DescribeFilters::read(&context.params, &FILTERS)?;
    let fleet = RegionDatabaseRecords::read(context).await?;
    let backups = InstanceBackupRecords::from_view(context)?;
    let mut listed = all(&fleet);
    if let Some(name) = context.params.text("DBInstanceIdentifier") {
        let id = id_of(context, name);
        listed.retain(|instance| instance.id == id);
        if listed.is_empty() {
            return Err(RdsError::InstanceNotFound(name.to_owned()));
        }
    }
    listed.retain(|instance| {
        filters.pass(|name, value| match name {
            "db-cluster-id" => instance.cluster() == Some(&cluster::id_of(context, value)),
            "db-instance-id" => instance.id == id_of(context, value),
            "dbi-resource-id" => instance.record.resource_id.eq_ignore_ascii_case(value),
            "engine" => instance.record.settings.engine == value,
            // The remaining filter, by Directory Service domain, matches nothing: no DB instance belongs to a domain.
            _ => false,
        })
    });
    let page = page.cut(listed, |instance| instance.id.to_owned());
    Ok(page.into_result("DBInstances", |instance| {
        let element = xml::db_instance(context, &fleet, instance.id, &instance.record);
        match instance.member {
            Some((cluster, tier)) => with_membership(element, cluster, tier),
            None => {
                let Instance {
                    resource_id,
                    settings,
                    ..
                } = &*instance.record;
                element.field_if(
                    "LatestRestorableTime",
                    backups.latest(resource_id, settings),
                )
            }
        }
    }))
}

/// A standalone DB instance or a cluster's member, for describing it.
struct InstanceView<'f> {
    id: &'f str,
    record: Cow<'f, Instance>,
    /// For a DB instance of a cluster: the cluster's identifier, and the instance's promotion tier.
    member: Option<(&'f str, u8)>,
}

impl InstanceView<'_> {
    fn cluster(&self) -> Option<&str> {
        self.member.map(|(cluster, _)| cluster)
    }
}

fn all(fleet: &RegionDatabaseRecords) -> Vec<InstanceView<'_>> {
    let of_their_own = fleet
        .instances
        .iter()
        .filter(|i| i.record.cluster.is_none());
    let instances = of_their_own.map(|instance| InstanceView {
        id: &instance.id,
        record: Cow::Borrowed(&instance.record),
        member: None,
    });
    let of_multi_az = fleet.instances.iter().flat_map(multi_az::as_instances);
    let of_multi_az = of_multi_az.map(|its| InstanceView {
        id: its.id,
        record: Cow::Owned(its.record),
        member: Some((its.cluster, multi_az::PROMOTION_TIER)),
    });
    let members = fleet.members().map(|(cluster, id, member)| InstanceView {
        id,
        record: Cow::Owned(as_instance(&cluster.record, member)),
        member: Some((&cluster.id, member.promotion_tier)),
    });
    let mut all: Vec<InstanceView<'_>> = instances.chain(of_multi_az).chain(members).collect();
    all.sort_by_key(|instance| instance.id);
    all
}
