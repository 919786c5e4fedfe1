//! Adds and replaces hosts, and renews their tokens, while the region runs.
//!
//! Each command may be given again after it was cut short: a token that was not handed out is replaced by the next one.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, ensure};

use quorate_base::NodeId;
use quorate_dynamodb::model::{DataFolderId, DynamoDbNodeRecord};
use quorate_installation::region_setup::parse_node;
use quorate_region::{AddressAndRevocationRecord, ProcessRole};

use crate::cli::{RegionAndFolderOptions, TokenRecipientOption};
use crate::commands::region_hosts::admin_folder::{NodeSessionStatuses, RegionAdminFolder};
use crate::node::GENERATION_KEY;
use crate::output::say;

/// Adds a node to a zone.
pub(super) async fn add(
    options: &RegionAndFolderOptions,
    node: &str,
    out: &Path,
) -> anyhow::Result<()> {
    let (mut admin, region) = RegionAdminFolder::connect(options).await?;
    let info = parse_node(&admin.map.region, node)?;
    ensure!(
        admin.map.zones().contains(&info.id.zone()),
        "{} is in none of the region's zones",
        info.id
    );

    let heard = NodeSessionStatuses::from(&region).await?;
    ensure!(
        heard.session(&info.id).is_none(),
        "{} already exists and is running",
        info.id
    );
    match admin.map.node(&info.id) {
        // The node is already listed: an earlier attempt was interrupted, or its join token was never used.
        Some(known) => ensure!(
            known.address == info.address,
            "{} already exists, at {}: `quorate region replace` moves it",
            info.id,
            known.address
        ),
        None => admin.map.nodes.push(info.clone()),
    }
    admin.place(&info, out).await
}

/// Moves a node from a permanently lost host to a new one.
pub(super) async fn replace(
    options: &RegionAndFolderOptions,
    node: &NodeId,
    address: Option<SocketAddr>,
    out: &Path,
) -> anyhow::Result<()> {
    let (mut admin, region) = RegionAdminFolder::connect(options).await?;

    let heard = NodeSessionStatuses::from(&region).await?;
    ensure!(
        heard.session(node).is_none(),
        "{node} is alive. Stop it before you replace its host. To keep the host and get a new token, use `quorate region renew`"
    );
    let map = admin.map.clone();
    let known = admin.map.nodes.iter_mut().find(|known| known.id == *node);
    let known = known.with_context(|| format!("{} has no node {node}", map.region))?;
    // After `quorate region survive` has reduced the region to one zone, a lost node has no Raft vote. Replacing it then does not
    // require the other voters to be up.
    let home = region
        .remote
        .catalog()
        .read::<DynamoDbNodeRecord>(node.as_str())
        .await?;
    if known.voter && home.is_none_or(|home| home.record.home != DataFolderId::LOST) {
        heard.ensure_other_voters(&map, node)?;
    }
    known.address = address.unwrap_or(known.address);
    let moved = known.clone();
    admin.place(&moved, out).await?;
    let address = moved.address;
    say(&format!(
        "The old host is refused from now on. Start the new host at {address} with this token. The data of {node} is rebuilt there."
    ));
    Ok(())
}

/// Issues a new token; older ones stay valid until they are revoked.
pub(super) async fn renew(
    options: &RegionAndFolderOptions,
    of: TokenRecipientOption,
    out: &Path,
) -> anyhow::Result<()> {
    let (admin, region) = RegionAdminFolder::connect(options).await?;
    let role = admin.role(of)?;

    let issue = |directory: &mut AddressAndRevocationRecord| {
        for role in admin.with_gateway(&role) {
            directory
                .processes
                .entry(role.certificate_name())
                .or_default()
                .issued += 1;
        }
        directory.clone()
    };
    let next = match role {
        ProcessRole::Neighbour(_) => "Run `quorate region link` with this token in that region",
        _ => "Restart the process with --join and this token",
    };
    let ca = admin.ca().await?;
    let directory = admin.change(&region, issue).await?;
    admin.write_token(&ca, &directory, role, out)?;
    say(&format!(
        "{next}, then refuse the older ones with `quorate region revoke`."
    ));
    Ok(())
}

/// Refuses all tokens of a process but the newest.
pub(super) async fn revoke(
    options: &RegionAndFolderOptions,
    of: TokenRecipientOption,
) -> anyhow::Result<()> {
    let (admin, region) = RegionAdminFolder::connect(options).await?;
    let role = admin.role(of)?;

    let newest = region.remote.catalog();
    let newest = newest
        .read::<AddressAndRevocationRecord>(quorate_control::DIRECTORY_ID)
        .await?;
    let name = role.certificate_name();
    let newest = newest.map_or(0, |stored| stored.record.generations(&name).issued);
    ensure!(
        newest > 0,
        "there is only one token: make another one with `quorate region renew` first"
    );
    if let ProcessRole::Node(node) = &role
        && let Some(session) = NodeSessionStatuses::from(&region).await?.session(node)
    {
        let runs_with = session.observed.get(GENERATION_KEY);
        ensure!(
            runs_with.is_some_and(|generation| generation[..] == newest.to_be_bytes()),
            "{node} runs with an older token and would be cut off: restart it with --join and the newest token first"
        );
    }
    let refuse = |directory: &mut AddressAndRevocationRecord| {
        for role in admin.with_gateway(&role) {
            let generations = directory
                .processes
                .entry(role.certificate_name())
                .or_default();
            generations.accepted = generations.issued;
        }
    };
    admin.change(&region, refuse).await?;
    say("Only the newest token is valid from now on.");
    Ok(())
}
