//! The permissions that operations on tables, backups and streams need.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, PolicyKind, RequiredPermission,
};
use quorate_wire::model::OperationEnum;
use serde_json::Value;

use quorate_base::Arn;
use quorate_kms::CallingService;
use quorate_wire::call_permissions::with_tagging;

use super::kms::{TableEncryptionContext, with_item_needs};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::request_bodies::read;
use crate::api::model::{Op, member as m};
use crate::api::streams::iterated_stream;

const BODY_BYTES_MAX: usize = 1 << 20;
/// The operations that a caller must be allowed on a new replica or restored table, because AWS fills it with them.
const FILLING: [Op; 7] = [
    Op::Scan,
    Op::Query,
    Op::GetItem,
    Op::PutItem,
    Op::UpdateItem,
    Op::DeleteItem,
    Op::BatchWriteItem,
];
/// The request parameters that can name an operation's resource; the first one present wins. Without one the resource is
/// `table/*`.
const RESOURCES: [&str; 10] = [
    m::TableName,
    m::ResourceArn,
    m::BackupArn,
    m::SourceTableName,
    m::SourceTableArn,
    m::TableArn,
    m::ExportArn,
    m::ImportArn,
    m::GlobalTableName,
    m::StreamArn,
];

pub(super) fn needs(
    context: &RequestContext<'_>,
    operation: Op,
    body: &[u8],
) -> Result<Vec<RequiredPermission>, ApiError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::too_large());
    }
    let body: Value = read(body)?;
    let mut members = RESOURCES
        .into_iter()
        .filter(|member| operation.signature().has(member));
    let named = members
        .find_map(|member| body[member].as_str())
        .unwrap_or("*");
    let own = on(context, operation, named);
    Ok(match operation {
        Op::ListBackups => {
            let backups = RequiredPermission::new(own.action, own.resource + "/backup/*");
            vec![
                on(context, operation, "*"),
                backups.demanding(CallerAllowRequirement::Sufficient),
            ]
        }
        Op::ListStreams => vec![RequiredPermission::new(
            own.action,
            own.resource + "/stream/*",
        )],
        Op::GetRecords => {
            let stream = iterated_stream(context, text(&body[m::ShardIterator]))?;
            with_item_needs(context, vec![on(context, operation, &stream)])?
        }
        Op::CreateGlobalTable | Op::DescribeGlobalTable => {
            let name = own.resource.rsplit('/').next().unwrap_or_default();
            let arn = format!("arn:aws:dynamodb::{}:global-table/{name}", context.account);
            let demand = match operation {
                Op::CreateGlobalTable => CallerAllowRequirement::AllowIfStrict,
                _ => CallerAllowRequirement::Sufficient,
            };
            let global = RequiredPermission::new(&own.action, arn).demanding(demand);
            vec![own, global]
        }
        Op::TagResource | Op::UntagResource => settings(own, &body),
        Op::PutResourcePolicy => vec![own.bringing(body[m::Policy].as_str(), PolicyKind::Resource)],
        Op::EnableKinesisStreamingDestination => {
            let mut needs = with_item_needs(context, vec![own])?;
            needs.push(RequiredPermission::new(
                "kinesis:PutRecords",
                text(&body[m::StreamArn]),
            ));
            needs
        }
        Op::DescribeContributorInsights | Op::UpdateContributorInsights => {
            let own = body[m::IndexName].as_str().map_or(own, |index| {
                on(context, operation, &format!("{named}/index/{index}"))
            });
            // Contributor Insights reports reveal the table's keys, so this call needs the same KMS permission as reading items.
            if operation == Op::UpdateContributorInsights {
                with_item_needs(context, vec![own])?
            } else {
                vec![own]
            }
        }
        Op::CreateTable => creation(context, operation, &body)?,
        Op::ImportTable => {
            let source = &body[m::S3BucketSource];
            let objects = objects(
                "s3:GetObject",
                &format!(
                    "{}/{}",
                    text(&source[m::S3Bucket]),
                    text(&source["S3KeyPrefix"])
                ),
            );
            [
                creation(context, operation, &body[m::TableCreationParameters])?,
                vec![objects.for_each_object()],
            ]
            .concat()
        }
        Op::ExportTableToPointInTime => {
            let folder = format!("{}/{}", text(&body[m::S3Bucket]), text(&body[m::S3Prefix]));
            let written = objects(
                "s3:PutObject",
                &format!("{}/AWSDynamoDB/", folder.trim_end_matches('/')),
            );
            [with_item_needs(context, vec![own])?, vec![written]].concat()
        }
        Op::RestoreTableFromBackup | Op::RestoreTableToPointInTime => {
            let target = on(
                context,
                Op::PutItem,
                body[m::TargetTableName].as_str().unwrap_or("*"),
            );
            let is_live_here = operation == Op::RestoreTableToPointInTime && own.region.is_none();
            let mut needs = if is_live_here {
                with_item_needs(context, vec![own])?
            } else {
                vec![own.looked_up(OwnerDataToFetch::Data)]
            };
            needs.push(target.clone());
            if operation == Op::RestoreTableFromBackup {
                let own = target.for_action("dynamodb:RestoreTableFromBackup");
                // AWS's reference lists the table, but SAM's policy for restores does without it.
                needs.push(own.demanding(CallerAllowRequirement::NoDeny));
            }
            needs.extend(FILLING.map(|action| step(&target, action)));
            needs.extend(attaching(
                context,
                &target,
                &body[m::SSESpecificationOverride],
            )?);
            needs
        }
        Op::UpdateTable => {
            let mut needs = vec![own.clone()];
            if !body[m::SSESpecification].is_null() {
                needs = with_item_needs(context, needs)?;
            }
            needs.extend(attaching(context, &own, &body[m::SSESpecification])?);
            needs.extend(replicas(context, &own, &body)?);
            needs
        }
        _ => vec![own],
    })
}

/// The permission needed on a table, or on one of its subresources.
fn on(context: &RequestContext<'_>, operation: Op, named: &str) -> RequiredPermission {
    let action = format!("dynamodb:{}", operation.name());
    let need = match named.parse::<Arn>() {
        Ok(arn) if arn.region != context.region.name => {
            RequiredPermission::new(action, named).in_resource_region()
        }
        _ => RequiredPermission::new(
            action,
            context.table_arn(named.split_once(":table/").map_or(named, |(_, path)| path)),
        ),
    };
    need.looked_up(OwnerDataToFetch::Resource)
}

/// The permission for an operation on a table that the call creates, and that has neither tags nor a policy yet.
fn step(table: &RequiredPermission, operation: Op) -> RequiredPermission {
    RequiredPermission::new(format!("dynamodb:{}", operation.name()), &table.resource)
        .in_resource_region()
        .via("dynamodb")
        .demanding(CallerAllowRequirement::AllowIfStrict)
}

fn objects(action: &str, prefix: &str) -> RequiredPermission {
    RequiredPermission::new(action, format!("arn:aws:s3:::{prefix}*"))
        .via("dynamodb")
        .with_unknown_service_keys()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Adds the permissions for a request's tags and resource policy, which are needed also when a table is created with them.
fn settings(own: RequiredPermission, body: &Value) -> Vec<RequiredPermission> {
    let text = |value: &Value| text(value).to_owned();
    let added = BTreeMap::from_iter(
        list(&body[m::Tags]).map(|tag| (text(&tag["Key"]), text(&tag["Value"]))),
    );
    let mut needs = with_tagging(
        own,
        &added,
        &Vec::from_iter(list(&body[m::TagKeys]).map(text)),
    );
    if !body[m::ResourcePolicy].is_null() {
        let need = needs[0].for_action("dynamodb:PutResourcePolicy");
        needs.push(need.bringing(body[m::ResourcePolicy].as_str(), PolicyKind::Resource));
    }
    needs
}

fn creation(
    context: &RequestContext<'_>,
    operation: Op,
    table: &Value,
) -> Result<Vec<RequiredPermission>, ApiError> {
    let own = on(
        context,
        operation,
        table[m::TableName].as_str().unwrap_or("*"),
    );
    let key = attaching(context, &own, &table[m::SSESpecification])?;
    Ok([settings(own, table), key].concat())
}

fn encrypted<'a>(
    context: &RequestContext<'a>,
    table: &'a RequiredPermission,
) -> TableEncryptionContext<'a> {
    TableEncryptionContext::new(
        table.resource.split('/').nth(1).unwrap_or_default(),
        context.account.as_str(),
    )
}

fn attaching(
    context: &RequestContext<'_>,
    table: &RequiredPermission,
    specification: &Value,
) -> Result<Vec<RequiredPermission>, ApiError> {
    let (encrypted, key) = (
        encrypted(context, table),
        specification["KMSMasterKeyId"].as_str(),
    );
    let via = encrypted.via();
    let mut needs = via.needs(context.catalog().view(), key, CallingService::ATTACH)?;
    if specification["Enabled"] == true {
        let (region, account) = (context.region.name.as_str(), context.account.as_str());
        needs.extend(via.default_key_needs(region, account, key, CallingService::ATTACH));
    }
    Ok(needs)
}

/// The permissions needed on replicas, which are tables of other regions. Source: "Using IAM with global tables" in the developer
/// guide.
fn replicas(
    context: &RequestContext<'_>,
    own: &RequiredPermission,
    body: &Value,
) -> Result<Vec<RequiredPermission>, ApiError> {
    let there = |action: &str, region: &str| {
        let arn =
            format!("{:.512}", own.resource).replacen(context.region.name.as_str(), region, 1);
        RequiredPermission::new(format!("dynamodb:{action}"), arn).in_resource_region()
    };
    let requested = |member: &str, verb: &str| {
        let actions = list(&body[member]).filter_map(|update| {
            Some((
                update[verb]["RegionName"].as_str()?,
                update[verb]["KMSMasterKeyId"].as_str(),
            ))
        });
        Some(BTreeSet::from_iter(actions))
            .filter(|all| all.len() <= 100)
            .ok_or_else(ApiError::too_large)
    };
    let mut needs = Vec::new();
    let created = requested(m::ReplicaUpdates, "Create")?;
    let updated = requested(m::ReplicaUpdates, "Update")?;
    for (region, _) in &created {
        let replica = there("CreateTableReplica", region);
        needs.extend([
            own.for_action("dynamodb:Scan")
                .looked_up(OwnerDataToFetch::Data),
            replica.clone(),
            step(&replica, Op::CreateTable),
        ]);
        needs.extend(FILLING.map(|action| step(&replica, action)));
    }
    for (region, key) in &updated {
        needs.push(
            there("UpdateTable", region)
                .looked_up(key.map_or(OwnerDataToFetch::Resource, |_| OwnerDataToFetch::Data)),
        );
    }
    for (region, key) in created
        .iter()
        .chain(&updated)
        .filter_map(|(region, key)| Some((region, (*key)?)))
    {
        let name = key.rsplit(':').next().unwrap_or_default();
        let arn = format!(
            "arn:aws:kms:{region}:{}:{}{name}",
            context.account,
            if name.contains('/') { "" } else { "key/" }
        );
        needs.extend(
            CallingService::ATTACH
                .iter()
                .map(|operation| encrypted(context, own).via().foreign_need(&arn, operation)),
        );
    }
    for (region, _) in requested(m::ReplicaUpdates, "Delete")? {
        let replica = there("DeleteTableReplica", region);
        needs.extend(
            [replica.clone(), step(&replica, Op::DeleteTable)]
                .map(|need| need.looked_up(OwnerDataToFetch::Resource)),
        );
    }
    for verb in ["Create", "Delete"] {
        for (region, _) in requested(m::GlobalTableWitnessUpdates, verb)? {
            needs.push(
                there(&format!("{verb}GlobalTableWitness"), region)
                    .demanding(CallerAllowRequirement::AllowIfStrict),
            );
        }
    }
    Ok(needs)
}
