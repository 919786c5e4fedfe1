//! DynamoDB's tables. Billing, throughput and indexes depend on each other, so a `.toml` type definition cannot describe their
//! changes.

use serde_json::{Value, json};

use super::api_request_builder::{ResourceApiIdentifiers, ResourceApiRequest};
use super::deployment_steps::ResourceApiCallStep;
use crate::error::{Result, bail};
use crate::json_values::{
    children_mut, differing, fields, is_off, is_same, is_true, items, merge, set, take, text,
};

const INDEXES: &str = "GlobalSecondaryIndexes";
const DEFINITIONS: &str = "AttributeDefinitions";
const THROUGHPUT: &str = "ProvisionedThroughput";
/// The DynamoDB table settings that [`next_step`] applies.
pub(super) const SETTINGS: [&str; 4] = [INDEXES, DEFINITIONS, THROUGHPUT, "BillingMode"];

fn indexes_mut(table: &mut Value) -> Vec<&mut Value> {
    table.get_mut(INDEXES).map(children_mut).unwrap_or_default()
}

fn find<'v>(list: &'v Value, key: &str, like: &Value) -> Option<&'v Value> {
    items(list)
        .iter()
        .find(|item| is_same(&item[key], &like[key]))
}

pub(super) fn reshape(table: &mut Value) -> Result<()> {
    let is_on_demand = table["BillingMode"] == "PAY_PER_REQUEST";
    if table["BillingMode"].is_null() {
        table["BillingMode"] = json!("PROVISIONED");
    }
    if let Some(stream) = table.get_mut("StreamSpecification") {
        set(stream, "StreamEnabled", json!(true));
    }
    if let Some(encryption) = table.get_mut("SSESpecification") {
        let enabled = take(encryption, "SSEEnabled");
        set(encryption, "Enabled", enabled);
        if !is_off(&encryption["KMSMasterKeyId"]) {
            set(encryption, "SSEType", json!("KMS"));
        }
    }
    if let Some(policy) = table.get_mut("ResourcePolicy") {
        *policy = take(policy, "PolicyDocument");
    }
    for name in [
        "SSESpecification",
        "TimeToLiveSpecification",
        INDEXES,
        "LocalSecondaryIndexes",
    ] {
        if is_off(&table[name]) {
            take(table, name);
        }
    }
    if !is_true(&table["PointInTimeRecoverySpecification"]["PointInTimeRecoveryEnabled"]) {
        take(table, "PointInTimeRecoverySpecification");
    }
    let mut insights = Vec::new();
    let mut tidy = |part: &mut Value| {
        if !part.is_object() {
            bail!("An index must be an object.");
        }
        let requested = take(part, "ContributorInsightsSpecification");
        if is_true(&requested["Enabled"]) {
            insights.push(json!({ "Id": ["index", part["IndexName"]], "IndexName": part["IndexName"], "Mode": requested["Mode"] }));
        }
        if is_on_demand && fields(&part[THROUGHPUT]).all(|(_, units)| text(units) == "0") {
            take(part, THROUGHPUT);
        }
        Ok(())
    };
    if table.get(INDEXES).is_some_and(|all| !all.is_array()) {
        bail!("{INDEXES} must be a list.");
    }
    indexes_mut(table).into_iter().try_for_each(&mut tidy)?;
    tidy(table)?;
    if !insights.is_empty() {
        table["ContributorInsights"] = json!(insights);
    }
    Ok(())
}

/// Rewrites a global table's properties as a plain table in the stack's region, plus further replicas and auto scaling.
pub(super) fn reshape_global(table: &mut Value, name: &str, region: &str) -> Result<()> {
    let (own, mut others): (Vec<_>, Vec<_>) = items(&take(table, "Replicas"))
        .iter()
        .cloned()
        .partition(|replica| replica["Region"] == region);
    let Some(mut own) = own.into_iter().next() else {
        bail!("Replicas must include the stack's region, {region}.")
    };
    for replica in &mut others {
        // A global table's new replica inherits these settings from the table that it is created from.
        for name in [
            "ReadProvisionedThroughputSettings",
            "ReadOnDemandThroughputSettings",
            INDEXES,
        ] {
            if is_same(&replica[name], &own[name]) {
                take(replica, name);
            }
        }
    }
    let own_indexes = take(&mut own, INDEXES);
    if let Some(encryption) = table.get_mut("SSESpecification") {
        merge(encryption, &take(&mut own, "SSESpecification"));
    }
    take(&mut own, "Region");
    merge(table, &own);
    let mut scaling = Vec::new();
    for index in indexes_mut(table) {
        if let Some(own) = find(&own_indexes, "IndexName", index) {
            merge(index, own);
        }
        scaling.extend(capacity(
            index,
            &format!("table/{name}/index/{}", text(&index["IndexName"])),
            "index",
        ));
    }
    scaling.extend(capacity(table, &format!("table/{name}"), "table"));
    table["ScalableTargets"] = json!(scaling);
    table["ScalingPolicies"] = json!(scaling);
    reshape_replicas(table, others)?;
    reshape(table)
}

/// Converts a global table's replica settings. The pseudo parameter `CallRegion` routes a call to a replica's region.
fn reshape_replicas(table: &mut Value, replicas: Vec<Value>) -> Result<()> {
    let mut created = Vec::new();
    let mut recovery = Vec::new();
    let mut protection = Vec::new();
    let mut tags = Vec::new();
    for mut replica in replicas {
        let region = take(&mut replica, "Region");
        created.push(json!({
            "RegionName": region,
            "KMSMasterKeyId": take(&mut replica, "SSESpecification")["KMSMasterKeyId"],
            "TableClassOverride": take(&mut replica, "TableClass"),
        }));
        let mut each = |name| {
            items(&take(&mut replica, name)).iter().map(|value| json!({ "Id": [region, value["Key"]], "Region": region, "Value": value })).collect::<Vec<_>>()
        };
        recovery.extend(each("PointInTimeRecoverySpecification"));
        protection.extend(
            each("DeletionProtectionEnabled")
                .into_iter()
                .filter(|it| is_true(&it["Value"])),
        );
        tags.extend(each("Tags"));
        let indexes = take(&mut replica, INDEXES);
        let mut rest = fields(&replica).chain(items(&indexes).iter().flat_map(fields));
        if let Some((name, _)) = rest.find(|(name, value)| *name != "IndexName" && !is_off(value)) {
            bail!("Quorate sets {name} only for the replica in the stack's region.");
        }
    }
    if take(table, "MultiRegionConsistency") == "STRONG" {
        let creating =
            |all: &[Value]| Vec::from_iter(all.iter().map(|one| json!({ "Create": one })));
        let witnesses = Vec::from_iter(
            items(&take(table, "GlobalTableWitnesses"))
                .iter()
                .map(|witness| json!({ "RegionName": witness["Region"] })),
        );
        let deleting = |all: &[Value]| {
            Vec::from_iter(
                all.iter()
                    .map(|one| json!({ "Delete": { "RegionName": one["RegionName"] } })),
            )
        };
        let updates = |of: &dyn Fn(&[Value]) -> Vec<Value>| json!({ "ReplicaUpdates": of(&created), "GlobalTableWitnessUpdates": (!witnesses.is_empty()).then(|| of(&witnesses)) });
        table["StrongReplicas"] =
            json!({ "Create": updates(&creating), "Delete": updates(&deleting) });
    } else {
        table["Replicas"] = json!(created);
    }
    table["ReplicaRecovery"] = json!(recovery);
    table["ReplicaProtection"] = json!(protection);
    table["ReplicaTags"] = json!(tags);
    Ok(())
}

/// Converts the throughput settings of a global table or its index to a plain table's form. Returns its auto scaling targets.
fn capacity(part: &mut Value, resource: &str, kind: &str) -> Vec<Value> {
    let mut on_demand = json!({});
    let mut provisioned = json!({});
    let mut scaling = Vec::new();
    for way in ["Read", "Write"] {
        merge(
            &mut on_demand,
            &take(part, &format!("{way}OnDemandThroughputSettings")),
        );
        let requested = take(part, &format!("{way}ProvisionedThroughputSettings"));
        let units = format!("{way}CapacityUnits");
        let scaled = &requested[format!("{way}CapacityAutoScalingSettings")];
        set(
            &mut provisioned,
            &units,
            requested
                .get(&units)
                .unwrap_or(&scaled["MinCapacity"])
                .clone(),
        );
        if !scaled.is_null() {
            scaling.push(json!({
                "Key": { "ServiceNamespace": "dynamodb", "ResourceId": resource, "ScalableDimension": format!("dynamodb:{kind}:{units}") },
                "Metric": format!("DynamoDB{way}CapacityUtilization"),
                "Settings": scaled,
            }));
        }
    }
    for (name, value) in [("OnDemandThroughput", on_demand), (THROUGHPUT, provisioned)] {
        if !is_off(&value) {
            set(part, name, value);
        }
    }
    scaling
}

/// Whether an attribute of the table's key, or of a local index's, has another type in `new`.
pub(super) fn is_key_retyped(old: &Value, new: &Value) -> bool {
    retyped_key(
        items(&old["LocalSecondaryIndexes"]).iter().chain([old]),
        old,
        new,
    )
    .is_some()
}

fn retyped_key<'v>(
    parts: impl Iterator<Item = &'v Value>,
    old: &Value,
    new: &Value,
) -> Option<&'v Value> {
    parts
        .flat_map(|part| items(&part["KeySchema"]))
        .find(|key| {
            let types = [old, new].map(|table| find(&table[DEFINITIONS], "AttributeName", key));
            matches!(types, [Some(old), Some(new)] if !is_same(old, new))
        })
}

/// Takes the indexes that somebody has deleted out of the applied settings.
pub(super) fn forget_deleted_indexes(applied: &mut Value, description: &Value) {
    if let Some(Value::Array(all)) = applied.get_mut(INDEXES) {
        all.retain(|index| find(&description[INDEXES], "IndexName", index).is_some());
    }
}

/// Refuses what AWS's handlers refuse in one update of a table.
pub(super) fn check_update(applied: &Value, wanted: &Value) -> Result<()> {
    let changes = |list: &str, key| {
        let lacking = |a: &Value, b: &Value| {
            items(&a[list])
                .iter()
                .filter(|it| find(&b[list], key, it).is_none())
                .count()
        };
        lacking(applied, wanted) + lacking(wanted, applied)
    };
    if changes(INDEXES, "IndexName") > 1 {
        bail!("Cannot perform more than one GSI creation or deletion in a single update");
    }
    if changes("Replicas", "RegionName") > 1 {
        bail!("You can only add or remove a single replica per stack update.");
    }
    if let [Some(old), Some(new)] =
        [applied, wanted].map(|table| table["TimeToLiveSpecification"].get("AttributeName"))
        && !is_same(old, new)
    {
        bail!(
            "Cannot change time-to-live attribute name. To update this property, you must first disable TTL then enable TTL with the new attribute name."
        );
    }
    Ok(())
}

/// The next `UpdateTable` call towards the wanted settings: billing first, then one index at a time.
pub(super) fn next_step(
    identity: &ResourceApiIdentifiers,
    applied: &Value,
    wanted: &Value,
    is_final: bool,
) -> Result<Option<ResourceApiCallStep>> {
    if let Some(key) = retyped_key(
        items(&applied[INDEXES]).iter().chain([applied]),
        applied,
        wanted,
    ) {
        bail!(
            "The type of the key attribute {} cannot be changed.",
            key["AttributeName"]
        );
    }
    let mut after = applied.clone();
    let input = match billing(&mut after, wanted) {
        Some(input) => Some(input),
        None => index(&mut after, wanted, is_final)?,
    };
    Ok(input.map(|mut input| {
        input["TableName"] = json!(identity.name);
        ResourceApiCallStep::new(
            Some(ResourceApiRequest {
                api: "dynamodb".into(),
                operation: "UpdateTable".into(),
                input,
            }),
            after,
        )
    }))
}

fn billing(table: &mut Value, wanted: &Value) -> Option<Value> {
    let mut input: Value = differing(table, wanted)
        .filter(|name| ["BillingMode", THROUGHPUT].contains(name))
        .map(|name| (name, wanted[name].clone()))
        .collect();
    merge(table, &input);
    if !input["BillingMode"].is_null() {
        let mut updates = Vec::new();
        for index in indexes_mut(table) {
            let throughput =
                &find(&wanted[INDEXES], "IndexName", index).unwrap_or(wanted)[THROUGHPUT];
            set(index, THROUGHPUT, throughput.clone());
            if !throughput.is_null() {
                updates.push(json!({ "Update": { "IndexName": index["IndexName"], THROUGHPUT: throughput } }));
            }
        }
        if !updates.is_empty() {
            input["GlobalSecondaryIndexUpdates"] = json!(updates);
        }
    }
    (!is_off(&input)).then_some(input)
}

fn index(table: &mut Value, wanted: &Value, is_final: bool) -> Result<Option<Value>> {
    let all = table[INDEXES].clone();
    let others = |index: &Value| {
        Vec::from_iter(
            items(&all)
                .iter()
                .filter(|other| !is_same(&other["IndexName"], &index["IndexName"]))
                .cloned(),
        )
    };
    for new in items(&wanted[INDEXES])
        .iter()
        .filter_map(|new| find(&wanted[INDEXES], "IndexName", new))
    {
        let input = match find(&all, "IndexName", new) {
            Some(old) if is_same(old, new) => continue,
            Some(old) => {
                let mut update = json!({ "IndexName": new["IndexName"] });
                for name in differing(old, new) {
                    if !name.ends_with("Throughput") {
                        bail!(
                            "Cannot update {name} of the index {}. You can create a new GSI with a different name.",
                            new["IndexName"]
                        );
                    }
                    update[name] = new[name].clone();
                }
                json!({ "GlobalSecondaryIndexUpdates": [{ "Update": update }] })
            }
            None => {
                table[DEFINITIONS] = wanted[DEFINITIONS].clone();
                let used = items(&new["KeySchema"])
                    .iter()
                    .filter_map(|key| find(&wanted[DEFINITIONS], "AttributeName", key));
                json!({ DEFINITIONS: Vec::from_iter(used), "GlobalSecondaryIndexUpdates": [{ "Create": new }] })
            }
        };
        table[INDEXES] = others(new).into_iter().chain([new.clone()]).collect();
        return Ok(Some(input));
    }
    Ok(items(&all).iter().find(|old| is_final && find(&wanted[INDEXES], "IndexName", old).is_none()).map(|old| {
  table[INDEXES] = json!(others(old));
  json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": old["IndexName"] } }] })
 }))
}
