//! The drill of a global table: all regions write the same items while the links between them are cut.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use anyhow::ensure;
use futures_util::future::{join_all, try_join_all};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use quorate_oracle::convergence::{
    ConvergenceVerdict, GlobalTableWrite, RegionItems, check_convergence,
};

use crate::dynamodb::CallOutcome;
use crate::verdict::{EXIT_BROKEN, EXIT_KEPT};

/// The number of keys. It is prime, so that each client's stride visits all keys in a different order.
const KEYS: u64 = 101;
/// One in this many of the drill's writes is a delete.
const DELETE_EVERY: u64 = 5;
/// The clock skew that the checker allows. All regions share this machine's clock, but timestamps have millisecond resolution.
const SKEW_US: u64 = 2_000;
const AGREED_WITHIN: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_millis(20);

/// A global table created for one drill. A region is identified by its index in `regions`.
pub trait DrillGlobalTable {
    /// The regions in which the table has replicas.
    fn regions(&self) -> Vec<String>;

    /// Cuts all links between the regions, or restores them.
    fn set_cut(&self, is_cut: bool) -> impl Future<Output = anyhow::Result<()>>;

    /// Writes `value` under `key` in one region of the global table, or deletes the item if it is none. `client` identifies the
    /// connection.
    fn write(
        &self,
        region: usize,
        client: u32,
        key: &str,
        value: Option<u64>,
    ) -> impl Future<Output = CallOutcome>;

    /// All items of a region, by a strong scan.
    fn items(&self, region: usize) -> impl Future<Output = anyhow::Result<RegionItems>>;
}

/// The settings of the global table drill.
#[derive(Debug, Clone, Copy)]
pub struct GlobalTableDrillConfig {
    /// Clients in each region.
    pub clients: u32,
    /// How long the drill keeps the links between regions cut.
    pub cut: Duration,
}

/// The result of the global table drill.
#[derive(Debug, Serialize)]
pub struct GlobalTableVerdict {
    /// Whether every region accepted writes while the links between regions were cut, and all converged on the latest writes
    /// afterwards.
    pub kept: bool,
    /// The number of writes that each region acknowledged while the links between regions were cut.
    pub written: BTreeMap<String, usize>,
    /// The time from restoring the links until all regions held the latest writes; none if they never did.
    pub agreed_after_ms: Option<u64>,
    /// Which writes conflicted, and which won.
    pub convergence: ConvergenceVerdict,
}

impl GlobalTableVerdict {
    /// The exit status of the command.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        if self.kept { EXIT_KEPT } else { EXIT_BROKEN }
    }
}

impl fmt::Display for GlobalTableVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ConvergenceVerdict {
            acknowledged,
            met,
            winners,
            differing,
            outdated,
        } = &self.convergence;
        writeln!(
            f,
            "\n{met} of {acknowledged} writes conflicted with another region's, on {} items",
            winners.len()
        )?;
        for (region, written) in &self.written {
            let won = winners.values().filter(|winner| *winner == region).count();
            writeln!(
                f,
                "{region} acknowledged {written} writes and won {won} items"
            )?;
        }
        match self.agreed_after_ms {
            Some(ms) => writeln!(
                f,
                "all regions agree on the latest writes, {ms} ms after the links were restored"
            )?,
            None => writeln!(
                f,
                "regions differ on {differing:?}; an older write won on {outdated:?}"
            )?,
        }
        write!(
            f,
            "verdict: {}",
            if self.kept {
                "every promise was kept"
            } else {
                "a promise was BROKEN"
            }
        )
    }
}

fn micros_since(began: Instant) -> u64 {
    began.elapsed().as_micros().try_into().unwrap_or(u64::MAX)
}

/// Runs the drill on an empty table. The caller restores the links if it fails.
///
/// # Errors
/// When the links cannot be cut, or the items cannot be read.
pub async fn run_global(
    table: &impl DrillGlobalTable,
    drill: GlobalTableDrillConfig,
    on_progress: &impl Fn(u64, &str),
) -> anyhow::Result<GlobalTableVerdict> {
    let regions = table.regions();
    let all_items = || try_join_all((0..regions.len()).map(|region| table.items(region)));
    table.set_cut(true).await?;
    let began = Instant::now();
    on_progress(
        0,
        &format!(
            "the links between {} are cut; clients write in each",
            regions.join(", ")
        ),
    );
    let places = (0..regions.len()).flat_map(|region| (0..drill.clients).map(move |_| region));
    let history = join_all(
        places
            .zip(1..)
            .map(|(region, client)| write(table, region, client, began, drill.cut)),
    )
    .await
    .concat();
    ensure!(
        all_items().await?.windows(2).any(|pair| pair[0] != pair[1]),
        "the regions have the same items although the links are cut"
    );
    table.set_cut(false).await?;
    let restored = Instant::now();
    on_progress(micros_since(began) / 1_000, "the links are restored");
    let convergence = loop {
        let verdict = check_convergence(&history, &all_items().await?, SKEW_US);
        if verdict.is_kept() || restored.elapsed() > AGREED_WITHIN {
            break verdict;
        }
        sleep(POLL_EVERY).await;
    };
    let count = |region: &String| {
        history
            .iter()
            .filter(|write| write.region == *region && write.end_us.is_some())
            .count()
    };
    Ok(GlobalTableVerdict {
        kept: convergence.is_kept() && regions.iter().all(|region| count(region) > 0),
        written: regions
            .iter()
            .map(|region| (region.clone(), count(region)))
            .collect(),
        agreed_after_ms: convergence
            .is_kept()
            .then(|| micros_since(restored) / 1_000),
        convergence,
    })
}

async fn write(
    table: &impl DrillGlobalTable,
    region: usize,
    client: u32,
    began: Instant,
    lasts: Duration,
) -> Vec<GlobalTableWrite> {
    let name = table.regions().swap_remove(region);
    let mut history = Vec::new();
    for count in (1..).take_while(|_| began.elapsed() < lasts) {
        let key = format!("item-{}", count * u64::from(client) % KEYS);
        let value = (count % DELETE_EVERY > 0).then_some(u64::from(client) << 32 | count);
        let start_us = micros_since(began);
        let end_us = match table.write(region, client, &key, value).await {
            CallOutcome::Done => Some(micros_since(began)),
            CallOutcome::Unknown(_) => None,
            CallOutcome::Failed(_) | CallOutcome::Found(_) => continue,
        };
        history.push(GlobalTableWrite {
            key,
            region: name.clone(),
            value,
            replaced: None,
            start_us,
            end_us,
        });
    }
    history
}
