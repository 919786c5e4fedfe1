//! Fills a new table from a backup.

use quorate_dynamo_store::{Change, WriteOp};

use crate::backups::error::JobError;
use crate::backups::loader::Loader;
use crate::backups::reader::BackupReader;
use crate::backups::site::Site;
use crate::model::{BackupMoment, Filling, TableRecord};

/// Lets the table become active, or notes why it cannot.
pub(super) async fn restore(site: &Site, name: &str) -> Result<(), JobError> {
    let table = site
        .catalog
        .read::<TableRecord>(name)
        .await?
        .map(|stored| stored.record);
    let Some(
        table @ TableRecord {
            filling: Some(Filling::Restore { from, .. }),
            ..
        },
    ) = &table
    else {
        return Ok(());
    };
    let filled = fill(site, name, table, from).await;
    let note = |now: &mut TableRecord| {
        match (&filled, &mut now.filling) {
            (Ok(()), filling) => *filling = None,
            (Err(error), Some(Filling::Restore { trouble, .. })) => {
                *trouble = Some(error.to_string())
            }
            (Err(_), _) => return false,
        }
        now.number == table.number
    };
    site.catalog.update(name, note).await?;
    filled
}

async fn fill(
    site: &Site,
    name: &str,
    table: &TableRecord,
    from: &BackupMoment,
) -> Result<(), JobError> {
    let mut loader = Loader::new(site, name, table);
    let put = async |change: Change| match change.new {
        Some(image) => {
            loader
                .add(
                    (),
                    WriteOp::Restore {
                        item: image.item()?,
                    },
                )
                .await
        }
        None => Ok(()),
    };
    BackupReader::open(site, from).await?.items(put).await?;
    loader.finish().await?;
    loader
        .refused
        .pop()
        .map_or(Ok(()), |((), why)| Err(JobError::Refused(why)))
}
