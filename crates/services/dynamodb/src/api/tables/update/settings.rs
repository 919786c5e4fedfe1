//! The `UpdateTable` changes of a table's encryption, table class, deletion protection and stream.

use crate::api::error::ApiError;
use crate::api::streams::view_of;
use crate::api::tables::request::{SseSpecificationParam, StreamSpecificationRequest};
use crate::api::tables::update::{UpdateTableContext, busy};
use crate::api::tables::validation::{sse, table_class};
use crate::model::TableRecord;

/// The most streams of one table, including disabled ones that are still readable.
const STREAMS_MAX: usize = 100;

impl UpdateTableContext<'_> {
    /// Applies the settings that affect neither throughput nor indexes.
    pub(super) fn change_settings(&self, record: &mut TableRecord) -> Result<(), ApiError> {
        if let Some(request) = &self.request.sse {
            self.change_encryption(request, record)?;
        }
        if let Some(class) = self.request.class {
            let class = table_class(class)?;
            if class != record.class {
                record.class = class;
                record.class_changed_at = Some(self.now);
            }
            busy(record);
        }
        if let Some(protection) = self.request.deletion_protection {
            record.deletion_protection = protection;
        }
        if let Some(protection) = self.request.disassociation_protection {
            let global = record
                .global
                .as_mut()
                .filter(|global| !global.group.is_strong);
            let refused = || {
                ApiError::invalid(
                    "DisassociationProtectionEnabled requires a global table with eventual consistency",
                )
            };
            global.ok_or_else(refused)?.is_protected = protection;
        }
        match &self.request.stream {
            Some(request) => self.change_stream(request, record),
            None => Ok(()),
        }
    }

    fn change_encryption(
        &self,
        request: &SseSpecificationParam<'_>,
        record: &mut TableRecord,
    ) -> Result<(), ApiError> {
        self.context.require_key(record)?;
        let key = sse(self.context, request)?;
        if key.is_none() && record.sse_key_arn.is_none() {
            return Err(ApiError::invalid("Table is already encrypted by default"));
        }
        // As at AWS, an unchanged KMS key is detected only if the request gives its ARN.
        if request.key.is_some() && request.key == record.sse_key_arn.as_deref() {
            return Err(ApiError::invalid(
                "Table is already encrypted with given KMSMasterKeyId. Use KMSMasterKeyId parameter if you want to \
                 change Master Key",
            ));
        }
        record.sse_key_arn = key;
        Ok(())
    }

    fn change_stream(
        &self,
        request: &StreamSpecificationRequest<'_>,
        record: &mut TableRecord,
    ) -> Result<(), ApiError> {
        let refused = |why: &str| {
            Err(ApiError::validation(format!(
                "{why}: TableName: {}",
                self.name
            )))
        };
        match (
            request.enabled.unwrap_or(false),
            request.view,
            record.taps.open_stream(),
        ) {
            (true, None, _) => {
                return Err(ApiError::invalid(
                    "If stream is being enabled then UpdateViewType is required",
                ));
            }
            (false, Some(_), _) => {
                return Err(ApiError::invalid(
                    "If stream is being disabled, then UpdateViewType must not be specified",
                ));
            }
            (true, _, Some(_)) => return refused("Table already has an enabled stream"),
            (false, _, None) => return refused("Table has no stream to disable"),
            (true, _, None) if record.taps.streams().len() >= STREAMS_MAX => {
                let why = format!(
                    "Subscriber limit exceeded: A table can have {STREAMS_MAX} streams within a day"
                );
                return Err(ApiError::dynamodb("LimitExceededException", why));
            }
            (true, Some(view), None) => record.taps.begin_stream(view_of(view), self.now),
            (false, None, Some(_)) => record.taps.end_stream(self.now),
        }
        busy(record);
        Ok(())
    }
}
