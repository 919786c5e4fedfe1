//! Counts the ElastiCache Processing Units (ECPUs) of a serverless cache, and delays commands above its limit.
//!
//! The unit here is a byte: an ECPU pays for one kibibyte. The budget fills at the limit's rate and holds one second's worth.
//! A reply's size is known only afterwards, so the budget can go into debt, which later commands wait out.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The bytes that one ECPU pays for. No command costs less.
pub(crate) const ECPU_BYTES: u64 = 1_024;
/// Cap on the ECPU debt, in seconds of budget, so that one huge value cannot stall a cache for minutes.
const DEBT_SECONDS_MAX: i64 = 10;
/// A waiting command notices a raised limit after this time.
const WAIT_MAX: Duration = Duration::from_millis(100);
const MICROS: i128 = 1_000_000;

/// A front proxy's ECPU and throttling totals since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EcpuUsage {
    /// ECPUs used by the clients of this cache node.
    pub ecpus: u64,
    /// The number of commands that the serverless cache's ECPU limit has delayed.
    pub throttled_commands: u64,
}

/// The ECPU cost of a batch of requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct EcpuCost {
    pub(crate) commands: u64,
    pub(crate) bytes: u64,
}

/// Counts and rate-limits ElastiCache Processing Units (ECPUs) in one node of a serverless cache.
#[derive(Debug, Default)]
pub struct EcpuMeter {
    account: Mutex<EcpuMeterState>,
    /// A fair queue for connections that wait for ECPU budget, so that a busy one cannot starve the others.
    queue: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct EcpuMeterState {
    budget: Option<EcpuBudget>,
    spent: u64,
    throttled_commands: u64,
}

#[derive(Debug)]
struct EcpuBudget {
    per_second: i64,
    balance: i64,
    filled_at: Instant,
}

impl EcpuBudget {
    fn add(&mut self, bytes: i128) {
        let now = Instant::now();
        let micros = (now - self.filled_at).as_micros().cast_signed();
        let rate = i128::from(self.per_second);
        let filled = (i128::from(self.balance) + micros * rate / MICROS).min(rate);
        let balance = (filled + bytes).clamp(-rate * i128::from(DEBT_SECONDS_MAX), rate);
        self.balance = i64::try_from(balance).expect("clamped to seconds of a 32-bit rate");
        self.filled_at = now;
    }
}

impl EcpuMeter {
    /// The ECPUs used and the commands throttled on this cache node so far.
    #[must_use]
    pub fn usage(&self) -> EcpuUsage {
        let account = self.account();
        EcpuUsage {
            ecpus: account.spent / ECPU_BYTES,
            throttled_commands: account.throttled_commands,
        }
    }

    /// On a replica, adopts the ECPU balance that the primary returned for [`SETTLE_COMMAND`](crate::SETTLE_COMMAND).
    pub fn adopt_balance(&self, balance: i64) {
        if let Some(budget) = &mut self.account().budget {
            (budget.balance, budget.filled_at) = (balance, Instant::now());
        }
    }

    /// Deducts the ECPUs that a replica's clients used, and returns the balance.
    pub(crate) fn settle(&self, ecpus: u64) -> i64 {
        self.account().budget.as_mut().map_or(0, |budget| {
            budget.add(-i128::from(ecpus) * i128::from(ECPU_BYTES));
            budget.balance
        })
    }

    pub(crate) fn set_limit(&self, ecpus_per_second: Option<u32>) {
        let rate = ecpus_per_second.map(|ecpus| i64::from(ecpus.max(1)) * ECPU_BYTES.cast_signed());
        let mut account = self.account();
        if account.budget.as_ref().map(|budget| budget.per_second) != rate {
            account.budget = rate.map(|per_second| EcpuBudget {
                per_second,
                balance: per_second,
                filled_at: Instant::now(),
            });
        }
    }

    /// Waits until the ECPU balance is no longer negative, and charges the requests.
    pub(crate) async fn admit(&self, cost: EcpuCost) {
        if cost.commands == 0 {
            return self.charge(cost.bytes);
        }
        let free = self.queue.try_lock();
        if free.is_err() || self.debt().is_some() {
            self.account().throttled_commands += cost.commands;
        }
        let _turn = match free {
            Ok(turn) => turn,
            Err(_) => self.queue.lock().await,
        };
        while let Some(wait) = self.debt() {
            sleep(wait.min(WAIT_MAX)).await;
        }
        self.charge(cost.bytes);
    }

    pub(crate) fn charge(&self, bytes: u64) {
        let mut account = self.account();
        account.spent = account.spent.saturating_add(bytes);
        if let Some(budget) = &mut account.budget {
            budget.add(-i128::from(bytes));
        }
    }

    /// The time until a negative ECPU balance has refilled to zero; none if it is not negative.
    fn debt(&self) -> Option<Duration> {
        let mut account = self.account();
        let budget = account.budget.as_mut()?;
        budget.add(0);
        let millis = budget.balance.unsigned_abs() * 1_000 / budget.per_second.unsigned_abs();
        (budget.balance < 0).then(|| Duration::from_millis(millis + 1))
    }

    fn account(&self) -> MutexGuard<'_, EcpuMeterState> {
        self.account.lock().expect("no holder of the lock panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The whole seconds that the rate limiter takes to admit this many small commands.
    async fn seconds_for(meter: &EcpuMeter, commands: u64) -> u64 {
        let began = Instant::now();
        for _ in 0..commands {
            meter
                .admit(EcpuCost {
                    commands: 1,
                    bytes: ECPU_BYTES,
                })
                .await;
        }
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn commands_above_the_limit_wait_and_are_counted() {
        let meter = EcpuMeter::default();
        assert_eq!(seconds_for(&meter, 5_000).await, 0);
        meter.set_limit(Some(1_000));
        assert_eq!(seconds_for(&meter, 1_000).await, 0);
        assert_eq!(
            meter.usage(),
            EcpuUsage {
                ecpus: 6_000,
                throttled_commands: 0
            }
        );
        assert_eq!(seconds_for(&meter, 3_100).await, 3);
        assert!(meter.usage().throttled_commands > 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_spends_the_budget_of_its_primary_and_debt_is_bounded() {
        let primary = EcpuMeter::default();
        let replica = EcpuMeter::default();
        primary.set_limit(Some(1_000));
        replica.set_limit(Some(1_000));
        replica.adopt_balance(primary.settle(3_000));
        assert_eq!(primary.usage().ecpus, 0);
        assert_eq!(
            tokio::join!(seconds_for(&primary, 1), seconds_for(&replica, 1)),
            (2, 2)
        );
        primary.charge(u64::MAX);
        assert_eq!(seconds_for(&primary, 1).await, 10);
    }
}
