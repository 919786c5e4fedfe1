//! `region`: laying out a region over several hosts, and changing its hosts while it runs.

mod add_replace_hosts;
mod admin_folder;
mod decommission_blockers;
mod drain;
mod links;
mod recovery;
mod setup;

use quorate_installation::host_invitation::load_config;

use crate::cli::{RegionCommand, RegionSubcommandArgs};

/// Does what the subcommand says, in the folder that holds the region's certificate authority.
pub(crate) async fn region(args: RegionSubcommandArgs) -> anyhow::Result<()> {
    match args.command {
        RegionCommand::Create {
            data,
            region,
            nodes,
        } => setup::create(&data.layout()?, region, &nodes),
        RegionCommand::Token {
            admin,
            process,
            out,
        } => setup::token(&admin, process, &out).await,
        RegionCommand::Link { admin, token } => links::link(&admin, &token).await,
        RegionCommand::Unlink { admin, neighbour } => links::unlink(&admin, &neighbour).await,
        RegionCommand::Add { admin, node, out } => {
            add_replace_hosts::add(&admin, &node, &out).await
        }
        RegionCommand::Replace {
            admin,
            node,
            address,
            out,
        } => add_replace_hosts::replace(&admin, &node, address, &out).await,
        RegionCommand::Drain { admin, node, undo } if undo => {
            drain::cancel_drain(&admin, &node).await
        }
        RegionCommand::Drain { admin, node, .. } => drain::drain(&admin, &node).await,
        RegionCommand::Survive {
            data,
            config,
            zone,
            yes,
        } => {
            recovery::survive(
                &data.layout()?,
                &load_config(&data.layout()?, config.as_deref())?,
                &zone,
                yes,
            )
            .await
        }
        RegionCommand::ArchiveKey { admin } => recovery::archive_key(&admin).await,
        RegionCommand::AdoptArchive { admin } => recovery::adopt_archive(&admin).await,
        RegionCommand::Remove { admin, node } => drain::remove(&admin, &node).await,
        RegionCommand::Renew {
            admin,
            process,
            out,
        } => add_replace_hosts::renew(&admin, process, &out).await,
        RegionCommand::Revoke { admin, process } => {
            add_replace_hosts::revoke(&admin, process).await
        }
    }
}
