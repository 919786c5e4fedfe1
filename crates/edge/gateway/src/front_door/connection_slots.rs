//! The API listener's connection slots, and eviction when all are taken.
//!
//! The longest-idle connection is evicted for a new one. So silent or unsigned connections cannot lock others out, even if all
//! clients share one address. A connection is refused only while every slot serves a signed request.
//!
//! Invariant: a connection whose signed request is being answered is never evicted.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Time for a client to read its answer before its connection counts as idle.
const READ_WITHIN: Duration = Duration::from_secs(5);

/// The API listener's connection slots, which limit its number of open connections.
pub(crate) struct ConnectionSlots {
    max: usize,
    taken: Mutex<OccupiedSlots>,
}

#[derive(Default)]
struct OccupiedSlots {
    next: u64,
    seats: BTreeMap<u64, SlotHolder>,
}

/// A connection that holds a slot.
#[derive(Debug, Clone)]
struct SlotHolder {
    address: IpAddr,
    /// Whether the connection has sent a request with a valid signature.
    is_known: bool,
    /// The time from which this connection counts as idle and may be evicted; none while a request is being served.
    idle_from: Option<Instant>,
    leave: CancellationToken,
}

/// A connection's slot, released when dropped.
pub(crate) struct ConnectionSlotGuard {
    slots: Arc<ConnectionSlots>,
    number: u64,
    leave: CancellationToken,
}

/// A guard that protects an API connection from eviction while its request is being answered.
pub(crate) struct EvictionProtectionGuard<'s>(&'s ConnectionSlotGuard);

impl ConnectionSlots {
    pub(crate) fn new(max: usize) -> Arc<ConnectionSlots> {
        Arc::new(ConnectionSlots {
            max,
            taken: Mutex::default(),
        })
    }

    fn taken(&self) -> MutexGuard<'_, OccupiedSlots> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a connection a slot, evicting another if needed. None while all are serving requests.
    pub(crate) fn take(
        self: &Arc<ConnectionSlots>,
        address: IpAddr,
    ) -> Option<ConnectionSlotGuard> {
        let now = Instant::now();
        let mut taken = self.taken();
        if taken.seats.len() >= self.max {
            let leaving = decide_eviction(&taken.seats, now)?;
            if let Some(leaving) = taken.seats.remove(&leaving) {
                leaving.leave.cancel();
            }
        }
        let number = taken.next;
        taken.next += 1;
        let leave = CancellationToken::new();
        let holder = SlotHolder {
            address,
            is_known: false,
            idle_from: Some(now),
            leave: leave.clone(),
        };
        taken.seats.insert(number, holder);
        Some(ConnectionSlotGuard {
            slots: Arc::clone(self),
            number,
            leave,
        })
    }
}

/// Chooses the connection to evict: unauthenticated ones first, then one of the address with the most connections, then the one
/// that has been idle for longest. None when all are being answered, or have just been.
fn decide_eviction(seats: &BTreeMap<u64, SlotHolder>, now: Instant) -> Option<u64> {
    let mut of_address: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for holder in seats.values() {
        *of_address.entry(holder.address).or_default() += 1;
    }
    let idle = seats.iter().filter_map(|(number, holder)| {
        let from = holder.idle_from.filter(|from| *from <= now)?;
        let others = usize::MAX - of_address[&holder.address];
        Some((holder.is_known, others, from, *number))
    });
    idle.min().map(|(.., number)| number)
}

impl ConnectionSlotGuard {
    /// Waits until this connection is evicted.
    pub(crate) async fn wait_for_eviction(&self) {
        self.leave.cancelled().await;
    }

    /// Protects the slot from eviction while a signed request is answered, and while the answer is read. None if the connection
    /// was already evicted: the request must not begin then, as nobody would hear its answer.
    pub(crate) fn work(&self) -> Option<EvictionProtectionGuard<'_>> {
        self.set(None).then_some(EvictionProtectionGuard(self))
    }

    /// Sets the idle time, and returns whether the connection still holds its slot.
    fn set(&self, idle_from: Option<Instant>) -> bool {
        let mut taken = self.slots.taken();
        let Some(holder) = taken.seats.get_mut(&self.number) else {
            return false;
        };
        holder.is_known = true;
        holder.idle_from = idle_from;
        true
    }
}

impl Drop for EvictionProtectionGuard<'_> {
    fn drop(&mut self) {
        self.0.set(Some(Instant::now() + READ_WITHIN));
    }
}

impl Drop for ConnectionSlotGuard {
    fn drop(&mut self) {
        self.slots.taken().seats.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test connection: its address's last octet, whether it has authenticated, and its idle seconds.
    type Seated = (u8, bool, Option<i64>);

    /// Returns which of these test connections would be evicted.
    fn leaving(holders: &[Seated]) -> Option<u64> {
        let now = Instant::now() + Duration::from_secs(1_000);
        let timestamp = |ago: i64| match u64::try_from(ago) {
            Ok(ago) => now - Duration::from_secs(ago),
            Err(_) => now + Duration::from_secs(ago.unsigned_abs()),
        };
        let holder = |(address, is_known, idle): &Seated| SlotHolder {
            address: IpAddr::from([127, 0, 0, *address]),
            is_known: *is_known,
            idle_from: idle.map(timestamp),
            leave: CancellationToken::new(),
        };
        let seats = (0..).zip(holders.iter().map(holder)).collect();
        decide_eviction(&seats, now)
    }

    #[test]
    fn who_has_shown_no_key_and_is_silent_for_longest_makes_space() {
        let cases: [(&[Seated], u64); 5] = [
            (&[(1, false, Some(1)), (1, false, Some(9))], 1),
            (&[(1, true, Some(9)), (1, false, Some(0))], 1),
            (
                &[(1, true, Some(3)), (1, true, Some(4)), (1, true, None)],
                1,
            ),
            // The evicted connection belongs to the address with the most connections.
            (
                &[
                    (1, false, Some(9)),
                    (2, false, Some(1)),
                    (2, false, Some(2)),
                ],
                2,
            ),
            (&[(2, true, None), (2, true, None), (1, false, Some(0))], 2),
        ];
        for (holders, expected) in cases {
            assert_eq!(leaving(holders), Some(expected), "{holders:?}");
        }
    }

    #[test]
    fn who_is_answered_or_reads_its_answer_stays() {
        assert_eq!(leaving(&[(1, true, None), (1, true, Some(-4))]), None);
    }

    #[test]
    fn a_request_does_not_begin_on_a_place_that_another_connection_has() {
        let slots = ConnectionSlots::new(1);
        let address = IpAddr::from([127, 0, 0, 1]);
        let first = slots.take(address).unwrap();
        let second = slots.take(address).unwrap();
        assert!(first.leave.is_cancelled());
        assert!(first.work().is_none());
        let working = second.work();
        assert!(working.is_some());
        assert!(slots.take(address).is_none());
    }
}
