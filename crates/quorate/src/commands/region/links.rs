//! `region link` and `region unlink`.

use std::path::Path;

use quorate_base::RegionName;
use quorate_installation::region_links;
use quorate_region::ProcessIdentity;

use crate::cli::RegionAdminOptions;
use crate::commands::region::admin::RegionAdminFolder;
use crate::output::say;

pub(super) async fn link(options: &RegionAdminOptions, token: &Path) -> anyhow::Result<()> {
    let region = RegionAdminFolder::open(options)?.reach()?;
    let identity = ProcessIdentity::load(token)?;
    region_links::link(&region, &identity).await?;
    say(&format!(
        "{} can call {}. Global tables need the other direction, too.",
        region.name(),
        identity.map.region
    ));
    Ok(())
}

pub(super) async fn unlink(
    options: &RegionAdminOptions,
    neighbour: &RegionName,
) -> anyhow::Result<()> {
    let region = RegionAdminFolder::open(options)?.reach()?;
    region_links::change(&region, neighbour, |link| link.token = None).await?;
    say(&format!(
        "The global tables of {} continue without {neighbour}.",
        region.name()
    ));
    Ok(())
}
