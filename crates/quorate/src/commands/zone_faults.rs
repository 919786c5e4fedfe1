//! `zone`: what can be done to the zones of a running `up`.

use quorate_installation::control_socket_client::{
    ControlSocketCommand, NodeListingRow, ask_control,
};

use crate::cli::{ZoneArgs, ZoneCommand};
use crate::output::{print_json, print_table};

/// Lists the zones of a running `quorate up`, or kills, pauses, resumes or starts one.
pub(crate) async fn zone(args: ZoneArgs) -> anyhow::Result<()> {
    let (data, json, action) = match args.command {
        ZoneCommand::List(list) => (list.data, list.json, ControlSocketCommand::List),
        ZoneCommand::Kill(zone) => (zone.data, zone.json, ControlSocketCommand::Kill(zone.zone)),
        ZoneCommand::Start(zone) => (zone.data, zone.json, ControlSocketCommand::Start(zone.zone)),
        ZoneCommand::Pause(zone) => (zone.data, zone.json, ControlSocketCommand::Pause(zone.zone)),
        ZoneCommand::Resume(zone) => (
            zone.data,
            zone.json,
            ControlSocketCommand::Resume(zone.zone),
        ),
    };
    let rows = ask_control(&data.layout()?, &action).await?;
    if json {
        return print_json(&rows);
    }
    print_table(
        ["ZONE", "NODE", "STATE", "PID", "ENGINES", "MOUNTS"],
        rows.iter().map(row).collect(),
    );
    Ok(())
}

fn row(row: &NodeListingRow) -> [String; 6] {
    [
        row.zone.to_string(),
        row.node.to_string(),
        row.state.clone(),
        row.pid
            .map_or_else(|| String::from("-"), |pid| pid.to_string()),
        row.engines.len().to_string(),
        row.mounts.len().to_string(),
    ]
}
