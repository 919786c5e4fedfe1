//! Steps shared by restores into a later engine version, and restores of an instance's data into Aurora.

use quorate_rds::model::HostEngineList;
use quorate_rds::offerings::matches_version;

use crate::engines::AvailableEngines;
use crate::error::refused;
use crate::instance::upgrade_preconditions::{ResolvedUpgradeVersion, target};
use crate::{RequestContext, Result};

/// A node of an earlier release, if any, which would drop the record fields of a restore into a later version or into Aurora.
pub(crate) async fn earlier_node(context: &RequestContext<'_>) -> Result<Option<String>> {
    let mut hosts = context.list::<HostEngineList>().await?.into_iter();
    Ok(hosts
        .find(|host| !host.record.knows_migrations)
        .map(|host| host.id))
}

pub(crate) async fn require_current_nodes(context: &RequestContext<'_>) -> Result<()> {
    earlier_node(context).await?.map_or(Ok(()), |node| refused(format!("Node {node} runs a release that restores only into the same engine and version. Upgrade it first.")))
}

/// The requested engine version, if it is later than the data's `current` one; none if they are the same.
pub(crate) async fn later_version(
    context: &RequestContext<'_>,
    engine: &str,
    (current, reported): (&str, &str),
    requested: Option<&str>,
) -> Result<Option<ResolvedUpgradeVersion>> {
    let Some(requested) = requested
        .filter(|requested| !matches_version(current, requested) && *requested != reported)
    else {
        return Ok(None);
    };
    let engines = AvailableEngines::read(context).await?;
    let later = target(&engines, engine, (current, reported), requested, true)?;
    // Hosts need the source's version too, because it opens the restored data before the upgrade.
    engines.check_capacity(context, current, None, false)?;
    require_current_nodes(context).await?;
    Ok(Some(later))
}

pub(crate) async fn require_switchovers(context: &RequestContext<'_>) -> Result<()> {
    match context
        .list::<HostEngineList>()
        .await?
        .iter()
        .find(|host| !host.record.knows_switchovers)
    {
        Some(host) => refused(format!(
            "Node {} runs a release without blue/green deployments and global clusters. Upgrade it first.",
            host.id
        )),
        None => Ok(()),
    }
}
