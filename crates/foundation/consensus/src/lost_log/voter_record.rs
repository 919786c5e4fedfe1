//! A voter's record of its log's identity, and the decisions based on it. Pure.
//!
//! Each log has a **birth**, a random number that is made with its folder: a voter that lost its log has another one after.
//!
//! Invariants
//! - A voter takes part only after all others said that they know of no other log id (birth) for it, or after the group removed
//!   it.
//! - A voter persists the other voters' log ids (births) before it takes part. So it can tell when one of them returns with a
//!   different log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::single_group_types::VoterId;

/// A random id for one incarnation of a voter's log. A voter that loses its log gets a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LogInstanceId(pub(crate) u64);

/// Whether a voter may take part in its Raft group, given that it may have lost an earlier log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum VoterAdmissionStatus {
    /// The voter's log is empty, and it does not know yet whether it had an earlier one.
    Unsure,
    /// The voter bootstrapped the Raft group together with the others. Holds the random ids of their logs.
    Founder(BTreeMap<VoterId, LogInstanceId>),
    /// The voter lost its log, and the group has removed it. It rejoins as a new voter.
    Removed,
    /// The voter's group was formed before its current log existed, or before log ids were recorded.
    Member,
}

/// A Raft voter's persistent record of its log's random id, and of whether it may take part in the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogIdentityRecord {
    pub(crate) birth: LogInstanceId,
    pub(crate) standing: VoterAdmissionStatus,
}

/// The reply to a Raft voter with an empty log, which asks whether the group knows an earlier log of it. Each log has a random id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LostLogCheckReply {
    /// No earlier Raft log of the asking voter is known. Holds the random id of the replying voter's own log.
    NoOther(LogInstanceId),
    /// The group knows the requesting voter under another log id, so that voter has lost its log.
    Another,
}

/// The conclusion that a voter with an empty log draws from all others' answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EmptyLogVerdict {
    /// The voter cannot decide yet whether it has lost a log, because some other voters have not answered.
    Wait,
    /// This voter never had an earlier Raft log, so it bootstraps the group with the others. Holds the random ids of their logs.
    Founder(BTreeMap<VoterId, LogInstanceId>),
    /// This voter has lost an earlier log.
    Forgot,
}

impl LogIdentityRecord {
    /// Creates a voter's record for a Raft log that has none yet. `birth` is the log's random id, and `empty` says that the log
    /// holds nothing.
    pub(crate) fn first(birth: LogInstanceId, empty: bool) -> LogIdentityRecord {
        let standing = if empty {
            VoterAdmissionStatus::Unsure
        } else {
            VoterAdmissionStatus::Member
        };
        LogIdentityRecord { birth, standing }
    }

    /// Whether this voter may vote and acknowledge entries.
    pub(crate) fn takes_part(&self) -> bool {
        self.standing != VoterAdmissionStatus::Unsure
    }

    /// Whether this voter knows an earlier Raft log of `voter`, that is, one whose random id differs from `birth`.
    pub(crate) fn recognize(&self, voter: VoterId, birth: LogInstanceId) -> LostLogCheckReply {
        match &self.standing {
            VoterAdmissionStatus::Unsure => LostLogCheckReply::NoOther(self.birth),
            VoterAdmissionStatus::Founder(births) if births.get(&voter) == Some(&birth) => {
                LostLogCheckReply::NoOther(self.birth)
            }
            VoterAdmissionStatus::Founder(_)
            | VoterAdmissionStatus::Removed
            | VoterAdmissionStatus::Member => LostLogCheckReply::Another,
        }
    }
}

/// Decides from the others' replies whether a voter with an empty log is new, or has lost its log. A missing reply is `None`.
pub(crate) fn decide_standing(
    answers: &BTreeMap<VoterId, Option<LostLogCheckReply>>,
) -> EmptyLogVerdict {
    if answers
        .values()
        .any(|a| *a == Some(LostLogCheckReply::Another))
    {
        return EmptyLogVerdict::Forgot;
    }
    answers
        .iter()
        .map(|(voter, answer)| match answer {
            Some(LostLogCheckReply::NoOther(birth)) => Some((*voter, *birth)),
            _ => None,
        })
        .collect::<Option<BTreeMap<_, _>>>()
        .map_or(EmptyLogVerdict::Wait, EmptyLogVerdict::Founder)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const ONE: LogInstanceId = LogInstanceId(11);
    const TWO: LogInstanceId = LogInstanceId(22);

    fn answers(of: [Option<LostLogCheckReply>; 2]) -> BTreeMap<VoterId, Option<LostLogCheckReply>> {
        (2..).zip(of).collect()
    }

    #[test]
    fn a_voter_is_a_founder_only_by_the_word_of_all_others() {
        let none = Some(LostLogCheckReply::NoOther(ONE));
        let another = Some(LostLogCheckReply::Another);
        let founder = EmptyLogVerdict::Founder(BTreeMap::from([(2, ONE), (3, ONE)]));
        for (given, verdict) in [
            ([None, None], EmptyLogVerdict::Wait),
            ([none, None], EmptyLogVerdict::Wait),
            ([None, another], EmptyLogVerdict::Forgot),
            ([none, another], EmptyLogVerdict::Forgot),
            ([none, none], founder),
        ] {
            assert_eq!(decide_standing(&answers(given)), verdict, "{given:?}");
        }
    }

    #[test]
    fn whoever_takes_part_recognizes_a_log_that_was_made_later() {
        let of = |standing| LogIdentityRecord {
            birth: TWO,
            standing,
        };
        let founder = VoterAdmissionStatus::Founder(BTreeMap::from([(3, ONE)]));
        for (standing, birth, recognition) in [
            (
                VoterAdmissionStatus::Unsure,
                ONE,
                LostLogCheckReply::NoOther(TWO),
            ),
            (founder.clone(), ONE, LostLogCheckReply::NoOther(TWO)),
            (founder, TWO, LostLogCheckReply::Another),
            (
                VoterAdmissionStatus::Member,
                ONE,
                LostLogCheckReply::Another,
            ),
            (
                VoterAdmissionStatus::Removed,
                ONE,
                LostLogCheckReply::Another,
            ),
        ] {
            let memory = of(standing);
            assert_eq!(memory.recognize(3, birth), recognition, "{memory:?}");
        }
    }

    #[test]
    fn a_log_from_before_births_were_kept_is_a_members() {
        assert!(LogIdentityRecord::first(ONE, false).takes_part());
        assert!(!LogIdentityRecord::first(ONE, true).takes_part());
    }

    /// A model of three Raft voters that check in any order whether they have lost a log, and that sometimes lose their disks.
    struct LostLogModel {
        random: StdRng,
        voters: BTreeMap<VoterId, LogIdentityRecord>,
        /// For each voter, the other voters' replies about its log id that it has received since its last start.
        heard: BTreeMap<VoterId, BTreeMap<VoterId, Option<LostLogCheckReply>>>,
        /// The pairs of voters' logs that were in the group at the same time, and so may have formed a quorum.
        together: BTreeSet<((VoterId, LogInstanceId), (VoterId, LogInstanceId))>,
    }

    impl LostLogModel {
        fn new(seed: u64) -> LostLogModel {
            let mut world = LostLogModel {
                random: StdRng::seed_from_u64(seed),
                voters: BTreeMap::new(),
                heard: BTreeMap::new(),
                together: BTreeSet::new(),
            };
            (1..=3).for_each(|voter| world.lose_disk(voter));
            world
        }

        fn lose_disk(&mut self, voter: VoterId) {
            let memory = LogIdentityRecord::first(LogInstanceId(self.random.random()), true);
            self.voters.insert(voter, memory);
            let others = (1..=3).filter(|other| *other != voter);
            self.heard
                .insert(voter, others.map(|other| (other, None)).collect());
        }

        fn step(&mut self) {
            let asks = self.random.random_range(1..=3);
            let requested = (asks + self.random.random_range(0..2)) % 3 + 1;
            if self.random.random_ratio(1, 12) {
                return self.lose_disk(asks);
            }
            let birth = self.voters[&asks].birth;
            if self.voters[&asks].takes_part() || asks == requested {
                return;
            }
            let answer = self.voters[&requested].recognize(asks, birth);
            let heard = self.heard.get_mut(&asks).unwrap();
            heard.insert(requested, Some(answer));
            if let EmptyLogVerdict::Founder(births) = decide_standing(heard) {
                self.found(asks, births);
            }
        }

        fn found(&mut self, voter: VoterId, births: BTreeMap<VoterId, LogInstanceId>) {
            let birth = self.voters[&voter].birth;
            for (one, other) in &self.together {
                let other_is_there = self.voters[&other.0].birth == other.1;
                assert!(
                    one.0 != voter || one.1 == birth || !other_is_there,
                    "{voter} has forgotten what it did with {}",
                    other.0
                );
            }
            self.voters.get_mut(&voter).unwrap().standing = VoterAdmissionStatus::Founder(births);
            for (other, memory) in &self.voters {
                if *other != voter && memory.takes_part() {
                    let a = (voter, birth);
                    let b = (*other, memory.birth);
                    self.together.extend([(a, b), (b, a)]);
                }
            }
        }
    }

    #[test]
    fn no_voter_founds_again_what_it_has_forgotten() {
        let mut founded = 0;
        for seed in 0..3_000 {
            let mut world = LostLogModel::new(seed);
            (0..60).for_each(|_| world.step());
            founded += usize::from(!world.together.is_empty());
        }
        assert!(founded > 1_000, "{founded} groups were formed");
    }
}
