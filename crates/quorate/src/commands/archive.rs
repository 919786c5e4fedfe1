//! `backups --archive`: lists, verifies and fetches the backups of an archive, which is only read.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use serde::Serialize;

use quorate_archive::{Archive, ArchiveBucketConfig, ArchiveConfig, ArchiveError};
use quorate_base::{RegionName, UnixMillis};
use quorate_cipher::EncryptionKey;
use quorate_installation::config::InstallationConfig;
use quorate_installation::host_invitation::load_config;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::model::reported_name;
use quorate_recovery::{
    CatalogBackup, ListedResourceBackup, fetch_backup, flush, keys_of_copies, read_key,
    verify_backup,
};

use crate::cli::BackupsArgs;
use crate::output::{print_json, print_table, say};

#[derive(Serialize)]
struct ArchivedRegionHistoryRow {
    region: RegionName,
    history: String,
    since: UnixMillis,
    written_at: UnixMillis,
    backups: Vec<ArchivedBackupRow>,
}

#[derive(Serialize)]
struct ArchivedBackupRow {
    #[serde(flatten)]
    listed: ListedResourceBackup,
    /// The first fault that `--verify` found.
    damage: Option<String>,
}

pub(super) async fn read_archive(place: &Path, args: &BackupsArgs) -> anyhow::Result<()> {
    let archive = Archive::open_to_read(&config_of(place)?)?;
    let mut copies = CatalogBackup::newest(&archive).await?;
    if let Some(target) = &args.copy_to {
        let target = Archive::open(&config_of(target)?)?;
        target.check().await?;
        let copied = archive.mirror_to(&target).await?;
        say(&format!("Objects copied to {target}: {copied}."));
        return Ok(());
    }
    copies.retain(|copy| args.history.as_ref().is_none_or(|id| *id == copy.history));
    copies.sort_by_key(|copy| (copy.region.clone(), copy.written_at));
    let (archive, key) = unlock(archive, &copies, args)?;
    if let Some(name) = &args.fetch {
        return fetch(&archive, &copies, key.as_ref(), name, args).await;
    }
    copies.retain(|copy| {
        args.show
            .region
            .as_ref()
            .is_none_or(|region| *region == copy.region)
    });
    ensure!(
        !copies.is_empty(),
        "{archive} has no such region or history"
    );
    let mut views = Vec::new();
    for copy in copies {
        let mut backups = Vec::new();
        for listed in copy.list()? {
            let verified = if args.verify {
                verify_backup(&archive, &listed).await
            } else {
                Ok(())
            };
            if let Err(why) = &verified
                && let Some(ArchiveError::NoKey { .. }) = why.downcast_ref()
            {
                bail!(
                    "{why}: name the archive.key of history {} with --key, or choose another with --history",
                    copy.history
                );
            }
            backups.push(ArchivedBackupRow {
                listed,
                damage: verified.err().map(|why| why.to_string()),
            });
        }
        let CatalogBackup {
            region,
            history,
            since,
            written_at,
            ..
        } = copy;
        views.push(ArchivedRegionHistoryRow {
            region,
            history,
            since,
            written_at,
            backups,
        });
    }
    if args.show.json {
        print_json(&views)?;
    } else {
        views
            .iter()
            .for_each(|view| print_history(view, args.verify));
    }
    let damaged = views
        .iter()
        .flat_map(|view| &view.backups)
        .filter(|backup| backup.damage.is_some());
    match damaged.count() {
        0 => Ok(()),
        count => bail!("damaged backups: {count}"),
    }
}

/// Unlocks the archive's encryption keys with the operator's key.
fn unlock(
    archive: Archive,
    copies: &[CatalogBackup],
    args: &BackupsArgs,
) -> anyhow::Result<(Archive, Option<EncryptionKey>)> {
    let own = args.show.data.layout()?.archive_key();
    let reads_objects = args.verify || args.fetch.is_some();
    let Some(file) = args
        .key
        .as_ref()
        .or((reads_objects && own.exists()).then_some(&own))
    else {
        return Ok((archive, None));
    };
    let key = read_key(file)?;
    let keys = keys_of_copies(copies, &key)?;
    ensure!(
        args.key.is_none() || !keys.is_empty(),
        "the key opens no region in {archive}"
    );
    Ok((archive.with_keys(keys), Some(key)))
}

/// The configuration of the archive at `place`. A bucket's server and region come from the aws command line's environment
/// variables.
fn config_of(place: &Path) -> anyhow::Result<ArchiveConfig> {
    if place.is_file() {
        return InstallationConfig::load(Some(place))?
            .archive
            .with_context(|| format!("{} names no archive", place.display()));
    }
    let Some(path) = place.to_str().and_then(|text| text.strip_prefix("s3://")) else {
        return Ok(ArchiveConfig::Folder(std::path::absolute(place)?));
    };
    let variable = |names: [&str; 2]| names.iter().find_map(|name| std::env::var(name).ok());
    let mut parts = path.trim_end_matches('/').splitn(2, '/');
    Ok(ArchiveConfig::S3(ArchiveBucketConfig {
        bucket: parts.next().unwrap_or_default().to_owned(),
        prefix: parts.next().map(str::parse).transpose()?,
        region: variable(["AWS_REGION", "AWS_DEFAULT_REGION"])
            .unwrap_or_else(|| String::from("us-east-1")),
        endpoint: variable(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]),
        allow_http: true,
        credentials_file: None,
        use_role: false,
        object_lock: false,
    }))
}

fn print_history(view: &ArchivedRegionHistoryRow, is_verified: bool) {
    let ArchivedRegionHistoryRow {
        region,
        history,
        since,
        written_at,
        ..
    } = view;
    say(&format!(
        "{region}, history {history}, from {since} to {written_at}"
    ));
    let row = |ArchivedBackupRow { listed, damage }: &ArchivedBackupRow| {
        let backup = &listed.backup;
        [
            listed.kind.to_owned(),
            backup.resource.clone(),
            backup
                .name
                .as_deref()
                .map_or("(log)", reported_name)
                .to_owned(),
            backup.earliest.to_string(),
            backup.latest.to_string(),
            damage
                .as_deref()
                .unwrap_or(if is_verified { "whole" } else { "-" })
                .to_owned(),
        ]
    };
    let header = [
        "KIND",
        "RESOURCE",
        "BACKUP",
        "RESTORABLE FROM",
        "TO",
        "VERIFIED",
    ];
    print_table(header, view.backups.iter().map(row).collect());
    say("");
}

async fn fetch(
    archive: &Archive,
    copies: &[CatalogBackup],
    key: Option<&EncryptionKey>,
    wanted: &str,
    args: &BackupsArgs,
) -> anyhow::Result<()> {
    let is_wanted = |ListedResourceBackup { kind, backup, .. }: &ListedResourceBackup| {
        let name = backup.name.as_deref().map(reported_name);
        name.is_some_and(|name| {
            backup.id == wanted
                || format!("/{kind}/{}/{name}", backup.resource).ends_with(&format!("/{wanted}"))
        })
    };
    let mut found = Vec::new();
    for copy in copies {
        found.extend(
            copy.list()?
                .into_iter()
                .filter(is_wanted)
                .map(|listed| (copy, listed)),
        );
    }
    let (copy, listed) = match found.as_slice() {
        [one] => one,
        [] => bail!("{archive} has no backup {wanted}"),
        several => bail!(
            "{} backups are named {wanted}. Write KIND/RESOURCE/NAME or the id that --json shows, or add --history",
            several.len()
        ),
    };
    let layout = args.show.data.layout()?;
    let region =
        GatewayInternalRpcClients::follow(&layout, &layout.pick_region(args.show.region.clone())?)?;
    // Back up the catalog first: the archive may have no record of a new region yet.
    flush(&region).await;
    let own = load_config(&layout, args.config.as_deref())?.archive;
    let own = Archive::open(&own.unwrap_or_else(|| ArchiveConfig::Folder(layout.archive())))?;
    let name = fetch_backup(
        archive,
        (copy, listed),
        key,
        &own,
        &region.remote.catalog(),
        layout.root(),
    )
    .await?;
    say(&format!(
        "{} has the backup {}, as of {}.",
        region.name(),
        reported_name(&name),
        listed.backup.latest
    ));
    Ok(())
}
