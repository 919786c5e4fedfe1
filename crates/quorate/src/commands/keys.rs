//! `keys`: access keys of the API.

use anyhow::{Context, ensure};
use serde::Serialize;

use quorate_base::{AccountId, RegionName, UnixMillis};
use quorate_cloudtrail::{AllRegionsAuditTrail, AuditEventBuilder};
use quorate_control::{Catalog, Txn};
use quorate_iam::{AdminAccessKeyRecord, IamDirectory, IamUserAccessKey, LimitedKeyScope};
use quorate_installation::access_key_generation;
use quorate_installation::layout::{DataFolder, InitialAccessKey};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use crate::cli::{CreateKeyArgs, KeysArgs, KeysCommand, RegionOutputArgs};
use crate::output::{print_json, print_table, say};

#[derive(Serialize)]
struct AccessKeyRow {
    access_key_id: String,
    account: String,
    created_at: UnixMillis,
    /// The IAM user that owns the key; none for an administrator's key.
    user: Option<String>,
}

/// Makes, lists or deletes access keys.
pub(crate) async fn keys(args: KeysArgs) -> anyhow::Result<()> {
    match args.command {
        KeysCommand::Create(args) => create(args).await,
        KeysCommand::List(show) => list(&show).await,
        KeysCommand::Delete { id, show } => delete(&id, &show).await,
    }
}

fn directory(regions: &[GatewayInternalRpcClients]) -> IamDirectory {
    IamDirectory::new(
        regions
            .iter()
            .map(|region| region.remote.catalog())
            .collect(),
    )
}

fn credentials_of(key: IamUserAccessKey) -> InitialAccessKey {
    InitialAccessKey {
        access_key_id: key.id,
        secret_access_key: key.secret,
    }
}

async fn user_keys(regions: &[GatewayInternalRpcClients]) -> anyhow::Result<Vec<IamUserAccessKey>> {
    Ok(directory(regions)
        .change(|account| Ok(account.user_keys()))
        .await?)
}

/// Reads the credentials of the IAM user's access key with this id.
pub(super) async fn of_user(
    layout: &DataFolder,
    region: &RegionName,
    id: &str,
) -> anyhow::Result<InitialAccessKey> {
    let keys = user_keys(&[GatewayInternalRpcClients::follow(layout, region)?]).await?;
    keys.into_iter()
        .find(|key| key.id == id)
        .map(credentials_of)
        .with_context(|| format!("no user has the access key {id}"))
}

/// The account for a new access key: that of the existing keys.
async fn account_of(region: &GatewayInternalRpcClients) -> anyhow::Result<AccountId> {
    let known = region
        .remote
        .catalog()
        .list::<AdminAccessKeyRecord>()
        .await?;
    Ok(known
        .into_iter()
        .next()
        .map(|key| key.record.account)
        .unwrap_or_default())
}

/// These commands bypass the gateway, so they write their own audit record.
async fn record(
    region: &GatewayInternalRpcClients,
    operation: &str,
    id: &str,
) -> anyhow::Result<()> {
    let trail = AllRegionsAuditTrail::start([(region.name().clone(), region.remote.catalog())]);
    let mut event =
        AuditEventBuilder::of_command("iam", operation, region.name(), &account_of(region).await?);
    event.remark("accessKeyId", id);
    trail.keep(&event).await;
    Ok(())
}

async fn create(args: CreateKeyArgs) -> anyhow::Result<()> {
    let show = &args.show;
    let regions = args.show.follow_regions()?;
    let credentials = if args.read_only || !args.service.is_empty() || !args.table.is_empty() {
        let limits = LimitedKeyScope {
            is_read_only: args.read_only,
            services: args.service,
            tables: args.table,
        };
        let id = account_of(&regions[0]).await?;
        credentials_of(
            directory(&regions)
                .change(|account| account.add_limited_key(&id, args.user.as_deref(), &limits))
                .await?,
        )
    } else {
        let credentials = access_key_generation::generate();
        let layout = show.data.layout()?;
        for region in &regions {
            access_key_generation::store(
                &region.remote.catalog(),
                &credentials,
                &account_of(region).await?,
            )
            .await?;
        }
        if layout.credentials().is_err() {
            layout.save_credentials(&credentials)?;
        }
        credentials
    };
    record(&regions[0], "CreateAccessKey", &credentials.access_key_id).await?;
    if show.json {
        return print_json(&credentials);
    }
    say(&format!(
        "AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}",
        credentials.access_key_id, credentials.secret_access_key
    ));
    Ok(())
}

async fn list(show: &RegionOutputArgs) -> anyhow::Result<()> {
    let mut rows: Vec<AccessKeyRow> = Vec::new();
    let regions = show.follow_regions()?;
    for region in &regions {
        for stored in region
            .remote
            .catalog()
            .list::<AdminAccessKeyRecord>()
            .await?
        {
            if !rows.iter().any(|row| row.access_key_id == stored.id) {
                rows.push(AccessKeyRow {
                    access_key_id: stored.id,
                    account: stored.record.account.to_string(),
                    created_at: stored.record.created_at,
                    user: None,
                });
            }
        }
    }
    rows.extend(
        user_keys(&regions)
            .await?
            .into_iter()
            .map(|key| AccessKeyRow {
                access_key_id: key.id,
                account: key.account,
                created_at: key.created_at,
                user: Some(key.user),
            }),
    );
    if show.json {
        return print_json(&rows);
    }
    let rows = rows.into_iter().map(|r| {
        [
            r.access_key_id,
            r.account,
            r.created_at.to_string(),
            r.user.unwrap_or_else(|| "(administrator)".into()),
        ]
    });
    print_table(["ACCESS KEY", "ACCOUNT", "CREATED", "USER"], rows.collect());
    Ok(())
}

async fn delete(id: &str, show: &RegionOutputArgs) -> anyhow::Result<()> {
    let mut found = false;
    let regions = show.follow_regions()?;
    for region in &regions {
        let catalog: Catalog = region.remote.catalog();
        let Some(stored) = catalog.read::<AdminAccessKeyRecord>(id).await? else {
            continue;
        };
        catalog
            .commit(Txn::new().remove(&stored))
            .await
            .context("the key was not deleted")?;
        found = true;
    }
    let found = found
        || directory(&regions)
            .change(|account| Ok(account.remove_key(id)))
            .await?;
    ensure!(found, "there is no access key {id}");
    record(&regions[0], "DeleteAccessKey", id).await
}
