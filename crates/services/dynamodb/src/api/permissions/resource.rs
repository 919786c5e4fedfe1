//! A table or its subresource, as IAM policies see it. This needs only the local catalog view, so nodes can answer other regions.

use std::sync::Arc;

use quorate_base::Arn;
use quorate_control::{CatalogError, View};
use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, RequiredPermission,
};
use quorate_wire::call_permissions::{Policy, PolicyKind};

use super::kms::TableEncryptionContext;
use crate::model::{TableBackupRecord, TableRecord};

/// Adds the IAM policy context of one of this region's tables or backups to a required permission. A table's resource policy covers
/// only the table itself.
///
/// # Errors
/// When records cannot be read.
pub fn complete(
    view: &View,
    arn: &Arn,
    need: RequiredPermission,
    lookup: OwnerDataToFetch,
) -> Result<Vec<RequiredPermission>, CatalogError> {
    let path = arn.resource.strip_prefix("table/").unwrap_or_default();
    let (name, below) = path.split_once('/').unwrap_or((path, ""));
    let table = view.read::<TableRecord>(name)?.map(|stored| stored.record);
    let backup = below
        .strip_prefix("backup/")
        .map(|id| view.read::<TableBackupRecord>(id))
        .transpose()?
        .flatten()
        .map(|stored| stored.record.table);
    // A backup outlives its table, whose name a new table may take.
    let table = table.filter(|table| {
        backup
            .as_ref()
            .is_none_or(|kept| kept.table_id == table.table_id)
    });
    let Some(tagged) = table.as_ref().or(backup.as_ref()) else {
        return Ok(vec![need]);
    };
    let policy = tagged.resource_policy.as_ref().filter(|_| below.is_empty());
    let policy = policy.map(|text| Arc::new(Policy::stored(text, PolicyKind::Resource)));
    let mut needs = vec![need.resource_tags(&tagged.tags).under(policy)];
    if lookup == OwnerDataToFetch::Data {
        let on_key = TableEncryptionContext::new(name, arn.account.as_str())
            .decrypt(view, backup.as_ref().unwrap_or(tagged))?;
        needs.extend(
            on_key
                .into_iter()
                .map(|need| need.demanding(CallerAllowRequirement::AllowIfStrict)),
        );
    }
    Ok(needs)
}
