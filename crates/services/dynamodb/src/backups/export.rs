//! Writes a backup's items or changes to a bucket, in AWS's layout. Source: "DynamoDB table export output format".
//!
//! Another attempt writes the same files again. The summary comes last.

use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::write::GzEncoder;
use md5::{Digest, Md5};
use serde_json::{Value, json};

use quorate_archive::UserBucket;
use quorate_base::UnixMillis;
use quorate_dynamo_lang::{AttributeValue, Item, KeySchema, Number, item_bytes};
use quorate_dynamo_store::ItemChange;

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::reader::BackupReader;
use crate::model::{ExportImportRecord, ExportImportResult, ExportSettings};

/// The size limit of one export file, whose lines are held in memory.
const FILE_BYTES_MAX: usize = 32 << 20;

pub(super) async fn export(
    site: &BackupJobContext,
    id: &str,
    transfer: &ExportImportRecord,
    export: &ExportSettings,
) -> Result<ExportImportResult, BackupJobError> {
    let bucket = site.archive()?.bucket(&transfer.place.bucket)?;
    bucket
        .put(&transfer.key(&format!("{id}/_started")), Vec::new())
        .await?;
    let reader = BackupReader::open(site, &export.of).await?;
    let schema = reader.backup.table.schema();
    let mut files = ExportFileWriter {
        bucket,
        id,
        transfer,
        export,
        schema,
        lines: Vec::new(),
        count: 0,
        listed: Vec::new(),
        tally: ExportImportResult::default(),
    };
    let add = async |change: ItemChange| files.add(&change).await;
    match export.increment {
        Some(increment) => reader.changes(increment.from, add).await?,
        None => reader.items(add).await?,
    }
    files.end_file().await?;
    files
        .put_manifest("manifest-files", files.listed.concat())
        .await?;
    files
        .put_manifest("manifest-summary", files.summary().to_string())
        .await?;
    Ok(files.tally)
}

struct ExportFileWriter<'a> {
    bucket: UserBucket,
    id: &'a str,
    transfer: &'a ExportImportRecord,
    export: &'a ExportSettings,
    schema: KeySchema,
    /// The buffered lines of the export file being written. The next field counts them.
    lines: Vec<u8>,
    count: u64,
    /// The manifest line of each file that has already been written.
    listed: Vec<String>,
    tally: ExportImportResult,
}

impl ExportFileWriter<'_> {
    async fn add(&mut self, change: &ItemChange) -> Result<(), BackupJobError> {
        if self.lines.len() >= FILE_BYTES_MAX {
            self.end_file().await?;
        }
        let mut parts = Vec::new();
        let images = match self.export.increment {
            None => vec![("Item", change.new.as_ref())],
            Some(increment) => {
                let micros = Number::from_parts(change.stamp_ms.into(), 3)
                    .expect("a time has fewer than 38 digits");
                parts.push((
                    "Metadata",
                    Item::from([(
                        String::from("WriteTimestampMicros"),
                        AttributeValue::N(micros),
                    )]),
                ));
                parts.push(("Keys", change.keys(&self.schema)?));
                vec![
                    (
                        "OldImage",
                        change.old.as_ref().filter(|_| increment.old_images),
                    ),
                    ("NewImage", change.new.as_ref()),
                ]
            }
        };
        for (name, image) in images
            .into_iter()
            .filter_map(|(name, image)| Some((name, image?)))
        {
            let item = image.item()?;
            self.tally.bytes += item_bytes(&item) as u64;
            parts.push((name, item));
        }
        self.export.encoding.write_line(&parts, &mut self.lines);
        self.count += 1;
        Ok(())
    }

    async fn end_file(&mut self) -> Result<(), BackupJobError> {
        let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(&self.lines)?;
        let packed = packed.finish()?;
        let name = hex::encode(&Md5::digest(format!("{}/{}", self.id, self.listed.len()))[..13]);
        let file = format!("data/{name}.{}.gz", self.export.encoding.extension());
        // All incremental exports share one data folder, while each full export has its own.
        let key = self.transfer.key(&if self.export.increment.is_some() {
            file
        } else {
            format!("{}/{file}", self.id)
        });
        let sum = Md5::digest(&packed);
        self.bucket.put(&key, packed).await?;
        let listed = json!({ "itemCount": self.count, "md5Checksum": STANDARD.encode(sum), "etag": hex::encode(sum), "dataFileS3Key": key });
        self.listed.push(format!("{listed}\n"));
        self.tally.items += std::mem::take(&mut self.count);
        self.lines.clear();
        Ok(())
    }

    async fn put_manifest(&self, name: &str, text: String) -> Result<(), BackupJobError> {
        for (ending, text) in [("md5", STANDARD.encode(Md5::digest(&text))), ("json", text)] {
            self.bucket
                .put(
                    &self.transfer.key(&format!("{}/{name}.{ending}", self.id)),
                    text.into(),
                )
                .await?;
        }
        Ok(())
    }

    fn summary(&self) -> Value {
        let transfer = self.transfer;
        let export = self.export;
        let mut summary = json!({
            "version": "2020-06-30",
            "exportArn": transfer.arn(self.id),
            "startTime": transfer.began_at.to_iso8601(),
            "endTime": UnixMillis::now().to_iso8601(),
            "tableArn": transfer.table_arn,
            "tableId": transfer.table_id,
            "s3Bucket": transfer.place.bucket,
            "s3Prefix": transfer.place.prefix,
            "s3SseAlgorithm": export.sse_algorithm,
            "s3SseKmsKeyId": export.sse_key,
            "manifestFilesS3Key": transfer.key(&format!("{}/manifest-files.json", self.id)),
            "billedSizeBytes": self.tally.bytes,
            "itemCount": self.tally.items,
            "outputFormat": export.encoding.name(),
        });
        let point_in_time = json!(export.of.point_in_time.to_iso8601());
        if let Some(increment) = export.increment {
            summary["exportType"] = json!("INCREMENTAL_EXPORT");
            summary["exportFromTime"] = json!(increment.from.to_iso8601());
            summary["exportToTime"] = point_in_time;
            summary["outputView"] = json!(increment.view());
        } else {
            summary["exportTime"] = point_in_time;
        }
        summary
    }
}
