//! The control socket of a running `up`: zone commands, one JSON line each way.

use nix::sys::signal::Signal;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use quorate_console::NodeFaultOperation;
use quorate_installation::control_socket_client::{
    ControlSocketCommand, ControlSocketReply, LINE_BYTES_MAX, NodeListingRow,
};
use quorate_installation::process_tree::{engines_below, mounts_below};

use crate::up::node_supervisor::{NodeSupervisor, ZoneCommandScope};

/// Serves zone commands on the control socket of `quorate up`, until the future is dropped.
pub(crate) async fn serve_control(listener: UnixListener, children: NodeSupervisor) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            continue;
        };
        let children = children.clone();
        tokio::spawn(async move {
            if let Err(e) = answer(stream, &children).await {
                tracing::debug!(error = %e, "a control connection ended");
            }
        });
    }
}

async fn answer(stream: UnixStream, children: &NodeSupervisor) -> anyhow::Result<()> {
    let (read, mut write) = stream.into_split();
    let mut line = String::new();
    BufReader::new(read.take(LINE_BYTES_MAX))
        .read_line(&mut line)
        .await?;
    let answer = match serde_json::from_str::<ControlSocketCommand>(&line) {
        Err(e) => ControlSocketReply::Failed(format!("not understood: {e}")),
        Ok(action) => match act(&action, children).await {
            Ok(rows) => ControlSocketReply::Done(rows),
            Err(e) => ControlSocketReply::Failed(e.to_string()),
        },
    };
    write.write_all(&serde_json::to_vec(&answer)?).await?;
    Ok(write.write_all(b"\n").await?)
}

async fn act(
    action: &ControlSocketCommand,
    children: &NodeSupervisor,
) -> anyhow::Result<Vec<NodeListingRow>> {
    let (nodes, verb) = match action.clone() {
        ControlSocketCommand::States => return Ok(children.states().await),
        ControlSocketCommand::List => return Ok(with_engines(children.states().await)),
        ControlSocketCommand::Kill(zone) => {
            (ZoneCommandScope::Zone(zone), NodeFaultOperation::Kill)
        }
        ControlSocketCommand::Start(zone) => {
            (ZoneCommandScope::Zone(zone), NodeFaultOperation::Start)
        }
        ControlSocketCommand::Pause(zone) => {
            (ZoneCommandScope::Zone(zone), NodeFaultOperation::Pause)
        }
        ControlSocketCommand::Resume(zone) => {
            (ZoneCommandScope::Zone(zone), NodeFaultOperation::Resume)
        }
        ControlSocketCommand::Node(node, verb) => (ZoneCommandScope::One(node), verb),
    };
    match verb {
        NodeFaultOperation::Kill => children.kill(&nodes).await?,
        NodeFaultOperation::Start => children.start(&nodes).await?,
        NodeFaultOperation::Pause => children.signal(&nodes, Signal::SIGSTOP).await?,
        NodeFaultOperation::Resume => children.signal(&nodes, Signal::SIGCONT).await?,
    }
    tracing::info!(?action, "zone");
    let mut rows = children.states().await;
    rows.retain(|row| nodes.has(&row.node));
    Ok(with_engines(rows))
}

fn with_engines(mut rows: Vec<NodeListingRow>) -> Vec<NodeListingRow> {
    for row in &mut rows {
        row.engines = row.pid.map(engines_below).unwrap_or_default();
        row.mounts = row.pid.map(mounts_below).unwrap_or_default();
    }
    rows
}
