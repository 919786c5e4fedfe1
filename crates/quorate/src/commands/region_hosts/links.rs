//! `region link` and `region unlink`.

use std::path::Path;

use quorate_base::RegionName;
use quorate_installation::region_link_setup;
use quorate_region::ProcessTlsIdentity;

use crate::cli::RegionAndFolderOptions;
use crate::commands::region_hosts::admin_folder::RegionAdminFolder;
use crate::output::say;

pub(super) async fn link(options: &RegionAndFolderOptions, token: &Path) -> anyhow::Result<()> {
    let region = RegionAdminFolder::open(options)?.reach()?;
    let identity = ProcessTlsIdentity::load(token)?;
    region_link_setup::link(&region, &identity).await?;
    say(&format!(
        "{} can call {}. Global tables need the other direction, too.",
        region.name(),
        identity.map.region
    ));
    Ok(())
}

pub(super) async fn unlink(
    options: &RegionAndFolderOptions,
    neighbour: &RegionName,
) -> anyhow::Result<()> {
    let region = RegionAdminFolder::open(options)?.reach()?;
    region_link_setup::change(&region, neighbour, |link| link.token = None).await?;
    say(&format!(
        "The global tables of {} continue without {neighbour}.",
        region.name()
    ));
    Ok(())
}
