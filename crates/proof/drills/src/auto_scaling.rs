//! The drill of auto scaling: a table's load rises and falls, a zone dies meanwhile, and its capacity must follow.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::task::JoinSet;

use quorate_oracle::WriteId;

use crate::dynamodb::{CallOutcome, DrillTable};
use crate::fault::{DrillFaultInjector, DrillFaultKind};
use crate::verdict::{EXIT_BROKEN, EXIT_KEPT};

/// The load profile: each phase's length in seconds, and its writes per second.
const PHASES: [(usize, u32); 4] = [(3, 4), (9, 12), (12, 30), (28, 4)];
const KILL_AT_S: usize = 14;

/// The writes and the provisioned capacity in one second of the auto scaling drill. Auto scaling is sped up to treat a second as a
/// minute.
#[derive(Debug, Serialize)]
struct AutoScalingSample {
    writes: usize,
    capacity: usize,
}

/// The outcome of the DynamoDB auto scaling drill.
#[derive(Debug, Serialize)]
pub struct AutoScalingVerdict {
    seconds: Vec<AutoScalingSample>,
    acknowledged: usize,
    lost: usize,
    /// Whether the table's provisioned capacity rose above the highest load, and later fell below it again.
    has_followed: bool,
}

/// Runs the drill on a table that scales. `capacity` reads its write units.
///
/// # Errors
/// When the drill cannot be run.
pub async fn run_scaling(
    table: Arc<dyn DrillTable>,
    capacity: impl AsyncFn() -> anyhow::Result<usize>,
    faults: &dyn DrillFaultInjector,
    on_progress: &(dyn Fn(u64, &str) + Send + Sync),
) -> anyhow::Result<AutoScalingVerdict> {
    let mut seconds = Vec::new();
    let mut acknowledged = BTreeSet::new();
    let rates = PHASES
        .into_iter()
        .flat_map(|(seconds, rate)| std::iter::repeat_n(rate, seconds));
    on_progress(
        0,
        "a second stands for a minute; # is a write, and | the table's write capacity",
    );
    for (second, rate) in rates.enumerate() {
        let mut writes = JoinSet::new();
        let ms = 1_000 * second as u64;
        for client in 0..rate {
            let table = table.clone();
            let id = WriteId(ms + u64::from(client));
            writes.spawn(async move {
                tokio::time::sleep(Duration::from_secs(1) * (client + 1) / rate).await;
                (table.append(client, id).await == CallOutcome::Done).then_some(id)
            });
        }
        if second == KILL_AT_S {
            let zone = table.leader_zone().await?;
            faults.inject(DrillFaultKind::KillZone, &zone, "").await?;
            on_progress(ms, &format!("killed {zone}"));
        }
        let capacity = capacity().await?;
        let done = Vec::from_iter(writes.join_all().await.into_iter().flatten());
        let column = |at| {
            if at == capacity {
                '|'
            } else if at <= done.len() {
                '#'
            } else {
                ' '
            }
        };
        on_progress(
            ms,
            &format!(
                "{:>3} of {capacity:>3}  {}",
                done.len(),
                String::from_iter((1..=capacity.max(done.len())).map(column))
            ),
        );
        seconds.push(AutoScalingSample {
            writes: done.len(),
            capacity,
        });
        acknowledged.extend(done);
    }
    let found = BTreeSet::from_iter(table.ledger().await?);
    let peak = PHASES[2].1 as usize;
    let has_followed = seconds.iter().any(|it| it.capacity >= peak)
        && seconds.last().is_some_and(|it| it.capacity < peak);
    Ok(AutoScalingVerdict {
        seconds,
        acknowledged: acknowledged.len(),
        lost: acknowledged.difference(&found).count(),
        has_followed,
    })
}

impl AutoScalingVerdict {
    /// 0 if no acknowledged write was lost and capacity followed the load, else 1.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        if self.lost == 0 && self.has_followed {
            EXIT_KEPT
        } else {
            EXIT_BROKEN
        }
    }
}

impl fmt::Display for AutoScalingVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_followed {
            "followed"
        } else {
            "did not follow"
        };
        write!(
            f,
            "Capacity {verb} the load. {} of {} acknowledged writes were lost.",
            self.lost, self.acknowledged
        )
    }
}
