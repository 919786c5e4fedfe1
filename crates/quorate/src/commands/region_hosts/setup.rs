//! `region create` and `region token`: the commands that need no running server.

use std::path::Path;

use anyhow::ensure;

use quorate_base::RegionName;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_setup::{create_region, make_open_folder, parse_node};
use quorate_region::{InitialRegionLayout, ProcessTlsIdentity};

use crate::cli::{RegionAndFolderOptions, TokenRecipientOption};
use crate::commands::region_hosts::admin_folder::{RegionAdminFolder, write_token_file};
use crate::output::say;

/// Creates a region's certificate authority and its list of nodes.
pub(super) fn create(
    layout: &DataFolder,
    region: RegionName,
    nodes: &[String],
) -> anyhow::Result<()> {
    ensure!(
        !layout.region_map(&region).exists(),
        "{region} already exists in {}",
        layout.root().display()
    );
    let nodes = nodes
        .iter()
        .map(|n| parse_node(&region, n))
        .collect::<Result<_, _>>()?;
    let map = InitialRegionLayout {
        region: region.clone(),
        nodes,
    };
    make_open_folder(layout.root())?;
    create_region(layout, &map)?;
    say(&format!(
        "{region} is laid out in {}. Make a token for each node with `quorate region token`.",
        layout.root().display()
    ));
    Ok(())
}

/// Writes a join token of the process's current generation.
pub(super) async fn token(
    options: &RegionAndFolderOptions,
    of: TokenRecipientOption,
    out: &Path,
) -> anyhow::Result<()> {
    let admin = RegionAdminFolder::open(options)?;
    let role = admin.role(of)?;
    let generation = admin.directory()?.generations(&role.certificate_name());
    let identity =
        ProcessTlsIdentity::issue(&admin.ca().await?, &admin.map, role, generation.issued)?;
    write_token_file(&identity, out)
}
