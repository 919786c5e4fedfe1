//! Drills that the console starts: `quorate drill` as a child process, one at a time, with its output streamed to the browser.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, bail};
use serde::Serialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use quorate_console::LiveState;
use quorate_drills::{DrillFaultKind, EXIT_BROKEN, EXIT_KEPT};
use quorate_installation::layout::DataFolder;

const KEY: &str = "drill";
const LINES_MAX: usize = 2_000;

/// The state and output of a drill that the web console started.
#[derive(Serialize)]
struct ConsoleDrillState {
    kind: String,
    /// The drill's state: `running`, `kept` (the guarantees held), `broken` or `not-run`.
    state: &'static str,
    lines: Vec<String>,
}

/// Runs the console's fault-injection drills on the regions of one data folder.
pub(super) struct ConsoleDrillRunner {
    layout: DataFolder,
    config: Option<PathBuf>,
    /// Allows one drill at a time: two would kill two zones.
    turn: Arc<Mutex<()>>,
}

impl ConsoleDrillRunner {
    pub(super) fn new(layout: DataFolder, config: Option<PathBuf>) -> ConsoleDrillRunner {
        ConsoleDrillRunner {
            layout,
            config,
            turn: Arc::default(),
        }
    }

    /// Starts a fault-injection drill in the background.
    pub(super) fn start(&self, kind: &str, fault: &str, board: &LiveState) -> anyhow::Result<()> {
        let fault: DrillFaultKind = fault.parse().map_err(anyhow::Error::msg)?;
        let mut command = Command::new("/proc/self/exe");
        command.arg0("quorate").args(["drill", kind, "--data"]);
        command.arg(self.layout.root());
        match kind {
            "multi-az" => {
                command.args(["--fault", fault.as_str()]);
                command.args(
                    self.config
                        .iter()
                        .flat_map(|file| ["--config".as_ref(), file.as_os_str()]),
                );
            }
            "dynamodb" => {
                command.args(["--fault", fault.as_str()]);
            }
            "global" => {}
            _ => bail!("there is no drill `{kind}`: choose multi-az, dynamodb or global"),
        }
        let turn = self.turn.clone().try_lock_owned();
        let turn = turn
            .ok()
            .context("a drill is running: wait for its verdict")?;
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let child = command
            .kill_on_drop(true)
            .spawn()
            .context("the drill cannot start")?;
        let mut run = ConsoleDrillState {
            kind: kind.to_owned(),
            state: "running",
            lines: Vec::new(),
        };
        board.show(KEY, &run);
        let board = board.clone();
        tokio::spawn(async move {
            run.state = follow(child, &mut run, &board)
                .await
                .unwrap_or_else(|error| {
                    run.lines.push(format!("{error:#}"));
                    "not-run"
                });
            drop(turn);
            board.show(KEY, &run);
        });
        Ok(())
    }
}

/// Publishes each line of the drill's output to the console, and returns the drill's final state.
async fn follow(
    mut child: Child,
    run: &mut ConsoleDrillState,
    board: &LiveState,
) -> anyhow::Result<&'static str> {
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let mut errors = child.stderr.take().expect("it is piped");
    let mut complaint = String::new();
    let showing = async {
        while let Some(line) = lines.next_line().await? {
            if run.lines.len() == LINES_MAX {
                run.lines.remove(0);
            }
            run.lines.push(line);
            board.show(KEY, run);
        }
        Ok(())
    };
    tokio::try_join!(showing, errors.read_to_string(&mut complaint))?;
    let code = child.wait().await?.code();
    match code.and_then(|code| u8::try_from(code).ok()) {
        Some(EXIT_KEPT) => Ok("kept"),
        Some(EXIT_BROKEN) => Ok("broken"),
        _ => bail!("{}", complaint.trim()),
    }
}
