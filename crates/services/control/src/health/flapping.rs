//! Flap damping: a host whose link fails again and again stays out until the link is steady.
//!
//! Each outage may be too short for a failover, and each return too short for a write.

/// The number of consecutive health checks that some peer must answer before this host's earlier link outages are forgotten.
const STEADY_ROUNDS: u32 = 6;

/// The other voters' state in one round of the health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peers {
    /// No other voter answered.
    Silent,
    /// The other voters have a quorum of their own, and had no outage.
    Steady,
    /// The other voters may need this node for a quorum.
    Unsteady,
}

/// The verdict on a host's link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Link {
    #[default]
    Usable,
    /// This host's link is down again, or the other hosts are down.
    Suspect,
    /// The other voters have confirmed that the repeated link outages were this host's.
    Flapping,
}

#[derive(Debug, Default)]
pub(super) struct FlapWatch {
    outages: u32,
    answered_rounds: u32,
    link: Link,
}

impl FlapWatch {
    /// Records a health check round, and returns the verdict on the link.
    pub(super) fn note(&mut self, peers: Peers) -> Link {
        if peers == Peers::Silent {
            self.outages += u32::from(self.answered_rounds > 0);
            self.answered_rounds = 0;
        } else if self.answered_rounds < STEADY_ROUNDS {
            self.answered_rounds += 1;
        } else {
            self.outages = 0;
        }
        self.link = match (peers, self.link) {
            _ if self.outages < 2 => Link::Usable,
            (Peers::Unsteady, _) | (Peers::Steady, Link::Usable) => Link::Usable,
            (Peers::Steady, _) | (Peers::Silent, Link::Flapping) => Link::Flapping,
            (Peers::Silent, _) => Link::Suspect,
        };
        self.link
    }

    pub(super) fn had_outage(&self) -> bool {
        self.outages > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs health check rounds in which the peers are `.` silent, `s` steady or `u` unsteady. Returns the link's verdicts: `-`
    /// usable, `?` suspect, `F` flapping.
    fn verdicts(rounds: &str) -> String {
        let mut watch = FlapWatch::default();
        let peers = rounds.chars().map(|round| match round {
            '.' => Peers::Silent,
            's' => Peers::Steady,
            _ => Peers::Unsteady,
        });
        peers
            .map(|peers| match watch.note(peers) {
                Link::Usable => '-',
                Link::Suspect => '?',
                Link::Flapping => 'F',
            })
            .collect()
    }

    #[test]
    fn a_second_outage_keeps_a_host_out_until_its_link_is_steady() {
        assert_eq!(verdicts("s..s..s..sssssss"), "----??FFFFFFFFF-");
    }

    #[test]
    fn outages_that_are_far_apart_do_not_count() {
        assert_eq!(verdicts("..s..sssssss..s"), "---------------");
    }

    #[test]
    fn a_host_that_the_others_need_returns_at_once() {
        assert_eq!(verdicts("s.u.us"), "---?--");
        assert_eq!(verdicts("s.s.su"), "---?F-");
    }
}
