//! One node's tenure of one address, from the catalog's decision until the next. Pure.
//!
//! ```text
//!            nobody answers              no lease, or no link
//! Probing ──────────────────► Holding ───────────────────────► Suspended
//!    ▲                           ▲───────── the lease is back ─────┤
//!    └─────────────────────────────── pinned, and the link is back ┘
//! ```

use std::time::Duration;

use tokio::time::Instant;

use crate::frames::MacAddress;

/// An address counts as free after this many probes without an answer. RFC 5227 waits for seconds, which a failover lacks.
pub(crate) const PROBES: u32 = 3;
pub(crate) const PROBE_EVERY: Duration = Duration::from_millis(40);
/// The time for which another machine may be a former holder whose address is about to expire. Later ones are probed seldom.
const RIVAL_AFTER: Duration = Duration::from_secs(3);
const PROBE_RIVAL_EVERY: Duration = Duration::from_secs(1);
/// The pauses between announcements, in milliseconds. The last is repeated, for neighbours that were cut off.
const ANNOUNCE_AFTER_MS: [u64; 5] = [200, 800, 2_000, 5_000, 10_000];
/// The least time between two announcements that answer a rival.
const DEFEND_AFTER: Duration = Duration::from_secs(1);
/// How long a rival that claimed a held address is reported.
const CONFLICT_LASTS: Duration = Duration::from_secs(25);

/// The conditions under which a node may answer at an address that the catalog gives it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TenureConditions {
    pub(crate) has_lease: bool,
    pub(crate) has_link: bool,
    pub(crate) is_pinned: bool,
    /// Whether the node is to hand the address to a successor.
    pub(crate) is_releasing: bool,
}

/// A step for the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressTenureAction {
    Probe,
    /// Adds the address, announces it, and tickles the former holder's clients.
    Take,
    Announce,
    /// Announces the address, and probes for a machine that has taken it in silence.
    Check,
    /// Removes the address. Its connections stay, as it may come back.
    Remove,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TenurePhase {
    Probing { unanswered: u32, since: Instant },
    Holding { announced: usize },
    Suspended { is_ours: bool },
}

#[derive(Debug, Clone)]
pub(crate) struct AddressOwnershipStateMachine {
    phase: TenurePhase,
    due: Instant,
    announced_at: Instant,
    /// The last other machine that claimed the address, and when.
    rival: Option<(MacAddress, Instant)>,
    /// Whether another machine has asked for the address since the lease ended. The catalog may have chosen it meanwhile.
    has_yielded: bool,
}

impl AddressOwnershipStateMachine {
    /// `is_handed_over` says that the former holder answered at the address until now, so that no probe is needed.
    pub(crate) fn begin(now: Instant, is_handed_over: bool) -> AddressOwnershipStateMachine {
        AddressOwnershipStateMachine {
            phase: TenurePhase::Suspended {
                is_ours: is_handed_over,
            },
            due: now,
            announced_at: now,
            rival: None,
            has_yielded: false,
        }
    }

    pub(crate) fn is_holding(&self) -> bool {
        matches!(self.phase, TenurePhase::Holding { .. })
    }

    /// Whether the address was last this node's, as far as probes have shown.
    pub(crate) fn is_ours(&self) -> bool {
        self.is_holding() || self.phase == TenurePhase::Suspended { is_ours: true }
    }

    /// When [`AddressOwnershipStateMachine::step`] has something to do, if nothing changes.
    pub(crate) fn due(&self) -> Option<Instant> {
        (!matches!(self.phase, TenurePhase::Suspended { .. })).then_some(self.due)
    }

    /// The machine to warn the operator of.
    pub(crate) fn rival(&self, now: Instant) -> Option<MacAddress> {
        let (mac, at) = self.rival?;
        let matters = match self.phase {
            TenurePhase::Probing { since, .. } => now >= since + RIVAL_AFTER,
            TenurePhase::Holding { .. } => now < at + CONFLICT_LASTS,
            TenurePhase::Suspended { .. } => false,
        };
        matters.then_some(mac)
    }

    /// Records that another machine says it has the address.
    pub(crate) fn note_claim(&mut self, mac: MacAddress, now: Instant, has_lease: bool) {
        self.rival = Some((mac, now));
        match &mut self.phase {
            TenurePhase::Probing { unanswered, since } => {
                *unanswered = 0;
                if now >= *since + RIVAL_AFTER {
                    self.due = now + PROBE_RIVAL_EVERY;
                }
            }
            // The neighbours have heard the claim too, and must be set right.
            TenurePhase::Holding { announced } => {
                *announced = (*announced).min(2);
                self.due = self.due.min(self.announced_at + DEFEND_AFTER);
            }
            TenurePhase::Suspended { is_ours } => *is_ours = false,
        }
        self.note_probe(has_lease);
    }

    /// Records that another machine wants to take the address.
    pub(crate) fn note_probe(&mut self, has_lease: bool) {
        self.has_yielded |= !has_lease && self.is_holding();
    }

    pub(crate) fn step(
        &mut self,
        now: Instant,
        conditions: TenureConditions,
    ) -> Option<AddressTenureAction> {
        self.has_yielded &= !conditions.has_lease;
        let is_entitled = conditions.has_lease || (conditions.is_pinned && !self.has_yielded);
        if !is_entitled || !conditions.has_link || conditions.is_releasing {
            let was_holding = self.is_holding();
            self.phase = TenurePhase::Suspended {
                is_ours: self.is_ours(),
            };
            return was_holding.then_some(AddressTenureAction::Remove);
        }
        match self.phase {
            // A lease shows that the record is current, and so that no other node has had the address meanwhile.
            TenurePhase::Suspended { is_ours: true } if conditions.has_lease => {
                Some(self.take(now))
            }
            TenurePhase::Suspended { .. } => Some(self.probe(now, 0, now)),
            _ if now < self.due => None,
            TenurePhase::Probing {
                unanswered: PROBES..,
                ..
            } => Some(self.take(now)),
            TenurePhase::Probing { unanswered, since } => Some(self.probe(now, unanswered, since)),
            TenurePhase::Holding { announced } => {
                self.hold(now, announced + 1);
                Some(if announced + 1 < ANNOUNCE_AFTER_MS.len() {
                    AddressTenureAction::Announce
                } else {
                    AddressTenureAction::Check
                })
            }
        }
    }

    fn probe(&mut self, now: Instant, unanswered: u32, since: Instant) -> AddressTenureAction {
        self.phase = TenurePhase::Probing {
            unanswered: unanswered + 1,
            since,
        };
        self.due = now + PROBE_EVERY;
        AddressTenureAction::Probe
    }

    fn take(&mut self, now: Instant) -> AddressTenureAction {
        self.rival = None;
        self.hold(now, 0);
        AddressTenureAction::Take
    }

    fn hold(&mut self, now: Instant, announced: usize) {
        let announced = announced.min(ANNOUNCE_AFTER_MS.len() - 1);
        self.phase = TenurePhase::Holding { announced };
        self.announced_at = now;
        self.due = now + Duration::from_millis(ANNOUNCE_AFTER_MS[announced]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use AddressTenureAction::{Announce, Check, Probe, Remove, Take};

    const OTHER: MacAddress = MacAddress([2; 6]);
    const LEASED: TenureConditions = TenureConditions {
        has_lease: true,
        has_link: true,
        is_pinned: false,
        is_releasing: false,
    };
    const LAPSED: TenureConditions = TenureConditions {
        has_lease: false,
        ..LEASED
    };
    const PINNED: TenureConditions = TenureConditions {
        is_pinned: true,
        ..LAPSED
    };

    struct TenureFixture(AddressOwnershipStateMachine, Instant);

    impl TenureFixture {
        fn new(is_handed_over: bool) -> TenureFixture {
            let now = Instant::now();
            TenureFixture(
                AddressOwnershipStateMachine::begin(now, is_handed_over),
                now,
            )
        }

        /// The effects of `ms` milliseconds, in which a rival answers each probe if there is one.
        fn run(
            &mut self,
            ms: u64,
            conditions: TenureConditions,
            rival: Option<MacAddress>,
        ) -> Vec<AddressTenureAction> {
            let mut effects = Vec::new();
            for _ in 0..ms {
                let effect = self.0.step(self.1, conditions);
                if let Some(rival) = rival.filter(|_| effect == Some(Probe)) {
                    self.0.note_claim(rival, self.1, conditions.has_lease);
                }
                effects.extend(effect);
                self.1 += Duration::from_millis(1);
            }
            effects
        }
    }

    #[test]
    fn an_address_is_taken_after_silent_probes_or_at_once_from_its_holder() {
        assert_eq!(
            TenureFixture::new(false).run(400, LEASED, None),
            [Probe, Probe, Probe, Take, Announce]
        );
        assert_eq!(TenureFixture::new(true).run(1, LEASED, None), [Take]);
        assert_eq!(TenureFixture::new(true).run(500, LAPSED, None), []);
    }

    #[test]
    fn an_address_at_which_another_machine_answers_is_not_taken_until_that_stops() {
        let mut bench = TenureFixture::new(false);
        assert!(!bench.run(2_000, LEASED, Some(OTHER)).contains(&Take));
        assert_eq!(bench.0.rival(bench.1), None, "it may be the former holder");
        bench.run(2_000, LEASED, Some(OTHER));
        assert_eq!(bench.run(10_000, LEASED, Some(OTHER)), [Probe; 10]);
        assert_eq!(bench.0.rival(bench.1), Some(OTHER));
        assert!(bench.run(1_200, LEASED, None).contains(&Take));
        assert_eq!(bench.0.rival(bench.1), None);
    }

    #[test]
    fn the_address_goes_with_the_lease_the_link_or_a_successor_and_returns_without_probes() {
        let unplugged = TenureConditions {
            has_link: false,
            ..LEASED
        };
        let releasing = TenureConditions {
            is_releasing: true,
            ..LEASED
        };
        for conditions in [LAPSED, unplugged, releasing] {
            let mut bench = TenureFixture::new(true);
            bench.run(1, LEASED, None);
            assert_eq!(bench.run(5_000, conditions, None), [Remove]);
            assert_eq!(bench.run(1, LEASED, None), [Take]);
        }
    }

    #[test]
    fn a_pinned_address_outlasts_the_lease_until_another_machine_asks_for_it() {
        let mut bench = TenureFixture::new(true);
        bench.run(1, LEASED, None);
        bench.0.note_probe(true);
        assert!(!bench.run(5_000, PINNED, None).contains(&Remove));
        assert_eq!(
            bench.run(
                9,
                TenureConditions {
                    has_link: false,
                    ..PINNED
                },
                None
            ),
            [Remove]
        );
        assert_eq!(bench.run(200, PINNED, None), [Probe, Probe, Probe, Take]);
        bench.0.note_probe(false);
        assert_eq!(bench.run(5_000, PINNED, None), [Remove]);
    }

    #[test]
    fn a_holder_answers_a_rivals_claim_with_announcements() {
        let mut bench = TenureFixture::new(true);
        assert_eq!(bench.run(20_000, LEASED, None).last(), Some(&Check));
        bench.0.note_claim(OTHER, bench.1, true);
        assert_eq!(bench.run(1, LEASED, None), [Announce]);
        bench.0.note_claim(OTHER, bench.1, true);
        assert_eq!(bench.run(900, LEASED, None), []);
        assert_eq!(bench.0.rival(bench.1), Some(OTHER));
    }
}
