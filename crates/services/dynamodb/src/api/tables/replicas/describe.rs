//! The fields of `TableDescription` that describe a global table.

use serde_json::{Map, Value, json};

use quorate_base::Arn;
use quorate_dynamo_global::{RegionalMembershipEntry, ReplicaLifecycle};

use crate::api::context::RequestContext;
use crate::api::response_format::present;
use crate::api::tables::describe::class_name;
use crate::model::{ReadThroughputOverrides, ReplicaOverrides, TableRecord, TableStatus};

pub(in crate::api::tables) fn describe(
    context: &RequestContext<'_>,
    name: &str,
    table: &TableRecord,
    view: &mut Map<String, Value>,
) {
    let Some(global) = &table.global else { return };
    let group = &global.group;
    let mut put = |member: &str, value: Value| view.insert(member.to_owned(), value);
    let (witnesses, replicas): (Vec<_>, Vec<_>) =
        group.others().partition(|(_, member)| member.is_witness);
    if table.status == TableStatus::Active && group.is_changing() {
        put("TableStatus", json!("UPDATING"));
    }
    put("GlobalTableVersion", json!("2019.11.21"));
    put(
        "Replicas",
        replicas
            .iter()
            .map(|(id, member)| replica(context, name, table, member, &global.overrides(*id)))
            .collect(),
    );
    if !witnesses.is_empty() {
        let one = |member: &RegionalMembershipEntry| json!({ "RegionName": member.region, "WitnessStatus": status(member) });
        put(
            "GlobalTableWitnesses",
            witnesses.iter().map(|(_, member)| one(member)).collect(),
        );
    }
    if group.is_strong {
        put("MultiRegionConsistency", json!("STRONG"));
    } else {
        put(
            "DisassociationProtectionEnabled",
            json!(global.is_protected),
        );
    }
}

fn status(member: &RegionalMembershipEntry) -> &'static str {
    match member.state {
        ReplicaLifecycle::Creating => "CREATING",
        ReplicaLifecycle::Active => "ACTIVE",
        ReplicaLifecycle::Failed => "CREATION_FAILED",
        ReplicaLifecycle::Leaving if !member.deletes => "UPDATING",
        ReplicaLifecycle::Leaving | ReplicaLifecycle::Gone => "DELETING",
    }
}

fn replica(
    context: &RequestContext<'_>,
    name: &str,
    table: &TableRecord,
    member: &RegionalMembershipEntry,
    overrides: &ReplicaOverrides,
) -> Value {
    let arn = Arn {
        service: String::from("dynamodb"),
        region: member.region.clone(),
        account: context.account.clone(),
        resource: format!("table/{name}"),
    };
    let index = |name: &String| {
        with_reads(
            json!({ "IndexName": name }),
            overrides.indexes.get(name).copied().unwrap_or_default(),
        )
    };
    let indexes: Vec<Value> = table
        .global_indexes
        .iter()
        .map(|own| index(&own.name))
        .collect();
    let view = json!({
        "RegionName": member.region,
        "ReplicaArn": arn.to_string(),
        "ReplicaStatus": status(member),
        "ReplicaStatusDescription": (member.state == ReplicaLifecycle::Failed).then_some("The region has another table of this name."),
        "KMSMasterKeyId": overrides.key,
        "ReplicaTableClassSummary": overrides.class.map(|class| json!({ "TableClass": class_name(class) })),
        "GlobalSecondaryIndexes": (!indexes.is_empty()).then_some(indexes),
    });
    with_reads(view, overrides.reads)
}

fn with_reads(mut view: Value, reads: ReadThroughputOverrides) -> Value {
    view["ProvisionedThroughputOverride"] = reads
        .provisioned
        .map(|units| json!({ "ReadCapacityUnits": units }))
        .into();
    view["OnDemandThroughputOverride"] = reads
        .on_demand_max
        .map(|units| json!({ "MaxReadRequestUnits": units }))
        .into();
    present(view)
}
