//! The permissions that a caller needs on tables' KMS keys.

use quorate_base::Arn;
use quorate_control::{CatalogError, View};
use quorate_kms::CallingService;
use quorate_wire::call_permissions::RequiredPermission;

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::model::TableRecord;

/// A table as KMS's encryption context names it.
pub(super) struct TableEncryptionContext<'a>([(&'a str, &'a str); 2]);

impl<'a> TableEncryptionContext<'a> {
    pub(super) fn new(table: &'a str, account: &'a str) -> TableEncryptionContext<'a> {
        TableEncryptionContext([
            ("aws:dynamodb:tableName", table),
            ("aws:dynamodb:subscriberId", account),
        ])
    }

    pub(super) fn via(&self) -> CallingService<'_> {
        CallingService {
            service: "dynamodb",
            context: &self.0,
        }
    }

    /// The permissions needed to decrypt with a table's KMS key. The key's own region evaluates them, also for a replica.
    pub(super) fn decrypt(
        &self,
        view: &View,
        table: &TableRecord,
    ) -> Result<Vec<RequiredPermission>, CatalogError> {
        let own = self
            .via()
            .needs(view, table.sse_key_arn.as_deref(), &["Decrypt"])?;
        let key = table
            .sse_key_arn
            .as_ref()
            .filter(|_| own.is_empty())
            .and_then(|arn| arn.parse::<Arn>().ok());
        let Some(key) = key.filter(|key| key.resource.starts_with("key/")) else {
            return Ok(own);
        };
        let others = table
            .key_regions()
            .into_iter()
            .filter(|region| *region != key.region);
        let arns = others.map(|region| Arn {
            region,
            ..key.clone()
        });
        Ok(arns
            .map(|arn| self.via().foreign_need(&arn.to_string(), "Decrypt"))
            .collect())
    }
}

/// Adds `kms:Decrypt` for each table that the required permissions name.
pub(super) fn with_item_needs(
    context: &RequestContext<'_>,
    mut needs: Vec<RequiredPermission>,
) -> Result<Vec<RequiredPermission>, ApiError> {
    let mut added = Vec::new();
    let mut last = None;
    for name in needs
        .iter()
        .filter_map(|need| need.resource.split('/').nth(1))
    {
        if last.replace(name) != Some(name)
            && let Some(route) = context.region.calls.table(name)?
            && route.table.record.sse_key_arn.is_some()
        {
            added.extend(
                TableEncryptionContext::new(name, context.account.as_str())
                    .decrypt(context.catalog().view(), &route.table.record)?,
            );
        }
    }
    needs.append(&mut added);
    Ok(needs)
}
