//! A gateway's side of DynamoDB throttling: the capacity units that it has drawn from tables' token buckets, and not yet used.
//!
//! A request is admitted while such units are left, and charged when its cost is known. Any overdraft is paid at the next draw. If
//! the token bucket does not respond, requests are admitted: a throughput limit must not cause an outage.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::messages::{PartitionResponse, PartitionRpcOperation};
use crate::model::{IndexNumber, TableNumber};
use crate::routing::{PartitionClient, TableHashPosition};
use crate::throttle::{
    CapacityGrant, ThroughputKind, ThroughputRateAndBurst, TokenBucketRequest, UNIT,
};

/// A gateway asks the token bucket for 1/N of a second's capacity at a time. The share is small, because capacity that an idle
/// gateway holds is lost to the other gateways.
const DRAWS_A_SECOND: u64 = 4;
/// Longest wait for the bucket's answer.
const DRAW_TIMEOUT: Duration = Duration::from_millis(300);
/// The most throughput limits that a gateway tracks before it evicts unused ones.
const ACCOUNTS_MAX: usize = 4_096;

/// Identifies one throughput limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ThroughputLimitKey {
    pub(crate) table: TableNumber,
    pub(crate) index: IndexNumber,
    pub(crate) side: ThroughputKind,
}

/// The throughput capacity that a gateway has obtained from the tables' token buckets in one region, and not yet used.
#[derive(Default)]
pub struct GatewayPrefetchedCapacity {
    accounts: Mutex<HashMap<ThroughputLimitKey, Arc<GatewayCapacityAllotment>>>,
}

#[derive(Default)]
struct GatewayCapacityAllotment {
    state: Mutex<AllotmentBalance>,
    /// Held while capacity is requested from the token bucket, so that other requests wait for the result.
    drawing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct AllotmentBalance {
    /// The gateway's unused capacity, in thousandths of a unit. Negative when requests cost more than the token bucket granted.
    left: i64,
    /// After the token bucket refused capacity: the limit that applied, and the earliest time to retry under that limit.
    refused: Option<(ThroughputRateAndBurst, Instant)>,
}

impl AllotmentBalance {
    /// Whether the request is admitted; none if more capacity must first be requested from the token bucket.
    fn try_take(
        &mut self,
        limit: ThroughputRateAndBurst,
        estimate: u64,
        now: Instant,
    ) -> Option<bool> {
        if self.left > 0 {
            self.left = self.left.saturating_sub_unsigned(estimate);
            return Some(true);
        }
        let (under, until) = self.refused?;
        (under == limit && now < until).then_some(false)
    }

    fn next_draw(&self, limit: ThroughputRateAndBurst, estimate: u64) -> TokenBucketRequest {
        let share = limit.rate.saturating_mul(UNIT) / DRAWS_A_SECOND;
        TokenBucketRequest {
            limit,
            owed: self.left.min(0).unsigned_abs(),
            want: share.max(estimate).max(UNIT),
        }
    }

    fn take_in(&mut self, draw: TokenBucketRequest, drawn: CapacityGrant, now: Instant) {
        self.left = self
            .left
            .saturating_add_unsigned(draw.owed)
            .saturating_add_unsigned(drawn.granted);
        let wait = Duration::from_millis(drawn.wait_ms);
        self.refused = (drawn.granted == 0).then(|| (draw.limit, now + wait));
    }
}

impl GatewayPrefetchedCapacity {
    /// Whether a request is admitted under this throughput limit. `estimate` is its expected cost, in thousandths of a capacity
    /// unit. That is deducted at once, so that concurrent requests cannot all spend the same units.
    pub(crate) async fn admit(
        &self,
        calls: &PartitionClient,
        table: &str,
        key: ThroughputLimitKey,
        limit: ThroughputRateAndBurst,
        estimate: u64,
    ) -> bool {
        let account = self.account(key);
        if let Some(admitted) = account.try_take(limit, estimate) {
            return admitted;
        }
        let _drawing = account.drawing.lock().await;
        if let Some(admitted) = account.try_take(limit, estimate) {
            return admitted;
        }
        let draw = account.lock().next_draw(limit, estimate);
        let drawn = ask(calls, table, key, draw).await;
        account.lock().take_in(draw, drawn, Instant::now());
        account.try_take(limit, estimate).unwrap_or(false)
    }

    /// Replaces a request's estimated cost with its actual cost.
    pub(crate) fn settle(&self, key: ThroughputLimitKey, estimate: u64, cost: u64) {
        let account = self.account(key);
        let mut state = account.lock();
        state.left = state
            .left
            .saturating_add_unsigned(estimate)
            .saturating_sub_unsigned(cost);
    }

    fn account(&self, key: ThroughputLimitKey) -> Arc<GatewayCapacityAllotment> {
        let mut accounts = self.accounts.lock().expect("no holder panics");
        if accounts.len() >= ACCOUNTS_MAX && !accounts.contains_key(&key) {
            accounts.retain(|_, account| Arc::strong_count(account) > 1);
        }
        accounts.entry(key).or_default().clone()
    }
}

impl GatewayCapacityAllotment {
    fn lock(&self) -> std::sync::MutexGuard<'_, AllotmentBalance> {
        self.state.lock().expect("no holder panics")
    }

    fn try_take(&self, limit: ThroughputRateAndBurst, estimate: u64) -> Option<bool> {
        self.lock().try_take(limit, estimate, Instant::now())
    }
}

/// Requests capacity from the table's token bucket. If that does not answer, the whole request is granted.
async fn ask(
    calls: &PartitionClient,
    table: &str,
    key: ThroughputLimitKey,
    draw: TokenBucketRequest,
) -> CapacityGrant {
    // The table's first partition keeps its token buckets. Hash position 0 always belongs to that partition, even after a split.
    let to = TableHashPosition {
        table: table.to_owned(),
        index: IndexNumber::TABLE,
        position: 0,
    };
    let op = PartitionRpcOperation::Draw {
        index: key.index,
        side: key.side,
        draw,
    };
    let answer = tokio::time::timeout(DRAW_TIMEOUT, calls.send_idempotent(&to.into(), op)).await;
    match answer {
        Ok(Ok(PartitionResponse::Drawn(drawn))) => drawn,
        _ => CapacityGrant {
            granted: draw.want,
            wait_ms: 0,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: ThroughputRateAndBurst = ThroughputRateAndBurst {
        rate: 8,
        burst_s: 300,
    };

    #[test]
    fn what_was_drawn_is_used_before_more_is_asked_for() {
        let now = Instant::now();
        let mut state = AllotmentBalance::default();
        assert_eq!(state.try_take(LIMIT, UNIT, now), None);
        let draw = state.next_draw(LIMIT, UNIT);
        assert_eq!((draw.owed, draw.want), (0, 2 * UNIT));
        let drawn = CapacityGrant {
            granted: 2 * UNIT,
            wait_ms: 0,
        };
        state.take_in(draw, drawn, now);
        assert_eq!(state.try_take(LIMIT, UNIT, now), Some(true));
        assert_eq!(state.try_take(LIMIT, 3 * UNIT, now), Some(true));
        assert_eq!(state.try_take(LIMIT, UNIT, now), None);
        assert_eq!(state.next_draw(LIMIT, UNIT).owed, 2 * UNIT);
    }

    #[test]
    fn a_refusal_holds_for_its_time_and_its_limit() {
        let now = Instant::now();
        let mut state = AllotmentBalance::default();
        let draw = state.next_draw(LIMIT, UNIT);
        let drawn = CapacityGrant {
            granted: 0,
            wait_ms: 100,
        };
        state.take_in(draw, drawn, now);
        assert_eq!(state.try_take(LIMIT, UNIT, now), Some(false));
        let more = ThroughputRateAndBurst { rate: 9, ..LIMIT };
        assert_eq!(state.try_take(more, UNIT, now), None);
        let later = now + Duration::from_millis(100);
        assert_eq!(state.try_take(LIMIT, UNIT, later), None);
    }
}
