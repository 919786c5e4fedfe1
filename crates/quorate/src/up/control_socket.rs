//! The control socket of a running `up`: zone commands, one JSON line each way.

use nix::sys::signal::Signal;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use quorate_console::NodeOperation;
use quorate_installation::control_socket::{LINE_BYTES_MAX, ZoneAction, ZoneAnswer, ZoneRow};
use quorate_installation::processes::{engines_below, mounts_below};

use crate::up::children::{NodeSelector, NodeSupervisor};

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
    let answer = match serde_json::from_str::<ZoneAction>(&line) {
        Err(e) => ZoneAnswer::Failed(format!("not understood: {e}")),
        Ok(action) => match act(&action, children).await {
            Ok(rows) => ZoneAnswer::Done(rows),
            Err(e) => ZoneAnswer::Failed(e.to_string()),
        },
    };
    write.write_all(&serde_json::to_vec(&answer)?).await?;
    Ok(write.write_all(b"\n").await?)
}

async fn act(action: &ZoneAction, children: &NodeSupervisor) -> anyhow::Result<Vec<ZoneRow>> {
    let (nodes, verb) = match action.clone() {
        ZoneAction::States => return Ok(children.states().await),
        ZoneAction::List => return Ok(with_engines(children.states().await)),
        ZoneAction::Kill(zone) => (NodeSelector::Zone(zone), NodeOperation::Kill),
        ZoneAction::Start(zone) => (NodeSelector::Zone(zone), NodeOperation::Start),
        ZoneAction::Pause(zone) => (NodeSelector::Zone(zone), NodeOperation::Pause),
        ZoneAction::Resume(zone) => (NodeSelector::Zone(zone), NodeOperation::Resume),
        ZoneAction::Node(node, verb) => (NodeSelector::One(node), verb),
    };
    match verb {
        NodeOperation::Kill => children.kill(&nodes).await?,
        NodeOperation::Start => children.start(&nodes).await?,
        NodeOperation::Pause => children.signal(&nodes, Signal::SIGSTOP).await?,
        NodeOperation::Resume => children.signal(&nodes, Signal::SIGCONT).await?,
    }
    tracing::info!(?action, "zone");
    let mut rows = children.states().await;
    rows.retain(|row| nodes.has(&row.node));
    Ok(with_engines(rows))
}

fn with_engines(mut rows: Vec<ZoneRow>) -> Vec<ZoneRow> {
    for row in &mut rows {
        row.engines = row.pid.map(engines_below).unwrap_or_default();
        row.mounts = row.pid.map(mounts_below).unwrap_or_default();
    }
    rows
}
