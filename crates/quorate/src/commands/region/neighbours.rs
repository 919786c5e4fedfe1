//! `region link` and `region unlink`.

use std::path::Path;

use quorate_base::RegionName;
use quorate_installation::links;
use quorate_region::Identity;

use crate::cli::AdminOptions;
use crate::commands::region::admin::AdminFolder;
use crate::table::say;

pub(super) async fn link(options: &AdminOptions, token: &Path) -> anyhow::Result<()> {
    let region = AdminFolder::open(options)?.reach()?;
    let identity = Identity::load(token)?;
    links::link(&region, &identity).await?;
    say(&format!(
        "{} can call {}. Global tables need the other direction, too.",
        region.name(),
        identity.map.region
    ));
    Ok(())
}

pub(super) async fn unlink(options: &AdminOptions, neighbour: &RegionName) -> anyhow::Result<()> {
    let region = AdminFolder::open(options)?.reach()?;
    links::change(&region, neighbour, |link| link.token = None).await?;
    say(&format!(
        "The global tables of {} continue without {neighbour}.",
        region.name()
    ));
    Ok(())
}
