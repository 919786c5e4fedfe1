//! Exports of tables to buckets, and imports from them.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;
use quorate_dynamo_files::{Compression, FileFormat, TypedItemEncoding};

use crate::model::{BackupRestorePoint, TableRecord};

/// A location in an S3 bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct S3Location {
    pub(crate) bucket: String,
    pub(crate) owner: Option<String>,
    pub(crate) prefix: Option<String>,
}

/// The result of an export or an import.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExportImportResult {
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    /// The number of invalid items that were skipped.
    pub(crate) skipped: u64,
    /// AWS's `FailureCode` and `FailureMessage`.
    pub(crate) failure: Option<(String, String)>,
}

/// An export or an import. Id in the catalog: the last part of its ARN.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExportImportRecord {
    pub(crate) table_arn: String,
    pub(crate) table_id: String,
    /// The `ClientToken`, and a digest of the request that came with it.
    pub(crate) token: Option<(String, String)>,
    pub(crate) place: S3Location,
    pub(crate) began_at: UnixMillis,
    pub(crate) ended: Option<(UnixMillis, ExportImportResult)>,
    pub(crate) way: ExportOrImport,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ExportOrImport {
    Export(ExportSettings),
    Import(Box<ImportSettings>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExportSettings {
    /// The backup from which the table is exported, and the point in time. An incremental export has the changes before that time.
    pub(crate) of: BackupRestorePoint,
    pub(crate) increment: Option<IncrementalExport>,
    pub(crate) encoding: TypedItemEncoding,
    pub(crate) sse_algorithm: String,
    pub(crate) sse_key: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IncrementalExport {
    pub(crate) from: UnixMillis,
    pub(crate) old_images: bool,
}

impl IncrementalExport {
    /// AWS's `ExportViewType`.
    pub(crate) fn view(self) -> &'static str {
        if self.old_images {
            "NEW_AND_OLD_IMAGES"
        } else {
            "NEW_IMAGE"
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportSettings {
    pub(crate) table_name: String,
    /// The table's definition, as the import request gave it.
    pub(crate) table: TableRecord,
    pub(crate) format: FileFormat,
    pub(crate) compression: Compression,
    /// The S3 objects that the import's caller may read; none for an administrator, who may read all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scope: Option<quorate_wire::call_permissions::AllowedResources>,
}

impl ExportImportRecord {
    pub(crate) fn word(&self) -> &'static str {
        match self.way {
            ExportOrImport::Export(_) => "export",
            ExportOrImport::Import(_) => "import",
        }
    }

    pub(crate) fn arn(&self, id: &str) -> String {
        format!("{}/{}/{id}", self.table_arn, self.word())
    }

    /// The S3 object key for one of an export's files.
    pub(crate) fn key(&self, file: &str) -> String {
        match self
            .place
            .prefix
            .as_deref()
            .unwrap_or_default()
            .trim_matches('/')
        {
            "" => format!("AWSDynamoDB/{file}"),
            prefix => format!("{prefix}/AWSDynamoDB/{file}"),
        }
    }
}

impl Record for ExportImportRecord {
    const TABLE: &'static str = "dynamodb/transfer";
    const VERSION: u32 = 1;
}
