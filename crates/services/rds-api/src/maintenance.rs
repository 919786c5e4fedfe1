//! `DescribePendingMaintenanceActions`, `ApplyPendingMaintenanceAction`: newer minor versions that hosts have.

use quorate_base::Arn;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::decide::minor_upgrade_target::newer_version;
use quorate_rds::model::{HostEngineList, Instance};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::instance::RegionDatabaseRecords;
use crate::instance::preloaded_records::id_of;
use crate::{HandlerResult, RdsError, RequestContext};

/// AWS's name for the pending maintenance action that upgrades to a newer minor version.
const UPGRADE: &str = "db-upgrade";

/// A pending minor version upgrade: a newer version that a DB instance's hosts have installed.
struct PendingMinorUpgrade {
    version: String,
    /// When the user chose to apply the upgrade: `immediate` or `next-maintenance`. None if the user has not opted in.
    opted: Option<&'static str>,
}

fn offered(
    instance: &Instance,
    hosts: &[StoredRecord<HostEngineList>],
) -> Option<PendingMinorUpgrade> {
    let of = |node: &quorate_base::NodeId| hosts.iter().find(|host| host.id == node.as_str());
    let members = instance.topology.members.keys();
    let own: Option<Vec<&HostEngineList>> = members.map(|node| Some(&of(node)?.record)).collect();
    let version = newer_version(instance, &own?)?;
    let waits = instance.pending.engine_version.is_some();
    let opted = match instance.pending.apply_now {
        true => "immediate",
        false => "next-maintenance",
    };
    Some(PendingMinorUpgrade {
        version,
        opted: waits.then_some(opted),
    })
}

fn element(context: &RequestContext<'_>, id: &str, offered: &PendingMinorUpgrade) -> XmlElement {
    let action = XmlElement::new("PendingMaintenanceAction")
        .field("Action", UPGRADE)
        .field_if("OptInStatus", offered.opted)
        .field(
            "Description",
            format!("Upgrade to minor version {}", offered.version),
        );
    XmlElement::new("ResourcePendingMaintenanceActions")
        .field("ResourceIdentifier", context.arn("db", id))
        .with(XmlElement::new("PendingMaintenanceActionDetails").with(action))
}

/// `DescribePendingMaintenanceActions`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(params, &["db-cluster-id", "db-instance-id"])?;
    let resource = params
        .text("ResourceIdentifier")
        .map(|arn| id_of(context, arn));
    let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
    let fleet = RegionDatabaseRecords::read(context).await?;
    let view = fleet.instances.iter().filter(|instance| {
        resource.as_ref().is_none_or(|id| *id == instance.id)
            && filters.pass(|name, value| {
                name == "db-instance-id" && instance.id == id_of(context, value)
            })
    });
    let view = view.filter_map(|i| Some((i.id.clone(), offered(&i.record, &hosts)?)));
    let page = page.cut(view.collect(), |(id, _)| id.clone());
    Ok(
        page.into_result("PendingMaintenanceActions", |(id, offered)| {
            element(context, &id, &offered)
        }),
    )
}

/// `ApplyPendingMaintenanceAction`.
pub(crate) async fn apply(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let resource = params.required("ResourceIdentifier")?;
    let action = params.required("ApplyAction")?;
    let opts = params.required("OptInType")?;
    let wrong = |value: &str, name: &str| {
        RdsError::InvalidValue(format!("Invalid value '{value}' for {name}."))
    };
    if action != UPGRADE {
        return Err(wrong(action, "ApplyAction"));
    }
    let missing = || RdsError::ResourceNotFound(resource.to_owned());
    if resource.parse::<Arn>().is_err() {
        return Err(missing());
    }
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
        let id = id_of(context, resource);
        let stored = fleet
            .instances
            .iter()
            .find(|instance| instance.id == id)
            .ok_or_else(missing)?;
        let found = offered(&stored.record, &hosts).ok_or_else(missing)?;
        let mut instance = stored.record.clone();
        let pending = &mut instance.pending;
        match opts {
            "immediate" | "next-maintenance" => {
                pending.engine_version = Some(found.version.clone());
                pending.apply_now |= opts == "immediate";
            }
            "undo-opt-in" => pending.engine_version = None,
            other => return Err(wrong(other, "OptInType")),
        }
        context
            .commit(Txn::new().replace(stored, &instance))
            .await?;
        let reported = offered(&instance, &hosts).unwrap_or(found);
        Ok(vec![element(context, &stored.id, &reported)])
    })
    .await
}
