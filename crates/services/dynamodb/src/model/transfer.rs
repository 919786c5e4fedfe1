//! Exports of tables to buckets, and imports from them.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;
use quorate_dynamo_files::{Compression, Encoding, Format};

use crate::model::{BackupPoint, TableRecord};

/// A location in an S3 bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BucketPlace {
    pub(crate) bucket: String,
    pub(crate) owner: Option<String>,
    pub(crate) prefix: Option<String>,
}

/// The result of an export or an import.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    /// The number of invalid items that were skipped.
    pub(crate) skipped: u64,
    /// AWS's `FailureCode` and `FailureMessage`.
    pub(crate) failure: Option<(String, String)>,
}

/// An export or an import. Id in the catalog: the last part of its ARN.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) table_arn: String,
    pub(crate) table_id: String,
    /// The `ClientToken`, and a digest of the request that came with it.
    pub(crate) token: Option<(String, String)>,
    pub(crate) place: BucketPlace,
    pub(crate) began_at: UnixMillis,
    pub(crate) ended: Option<(UnixMillis, Tally)>,
    pub(crate) way: TransferKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransferKind {
    Export(Export),
    Import(Box<Import>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Export {
    /// The backup from which the table is exported, and the point in time. An incremental export has the changes before that time.
    pub(crate) of: BackupPoint,
    pub(crate) increment: Option<Increment>,
    pub(crate) encoding: Encoding,
    pub(crate) sse_algorithm: String,
    pub(crate) sse_key: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Increment {
    pub(crate) from: UnixMillis,
    pub(crate) old_images: bool,
}

impl Increment {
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
pub(crate) struct Import {
    pub(crate) table_name: String,
    /// The table's definition, as the import request gave it.
    pub(crate) table: TableRecord,
    pub(crate) format: Format,
    pub(crate) compression: Compression,
    /// The S3 objects that the import's caller may read; none for an administrator, who may read all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scope: Option<quorate_wire::access::Scope>,
}

impl Transfer {
    pub(crate) fn word(&self) -> &'static str {
        match self.way {
            TransferKind::Export(_) => "export",
            TransferKind::Import(_) => "import",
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

impl Record for Transfer {
    const TABLE: &'static str = "dynamodb/transfer";
    const VERSION: u32 = 1;
}
