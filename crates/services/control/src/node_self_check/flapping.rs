//! Flap damping: a host whose link fails again and again stays out until the link is steady.
//!
//! Each outage may be too short for a failover, and each return too short for a write.

/// The number of consecutive health checks that some peer must answer before this host's earlier link outages are forgotten.
const STEADY_ROUNDS: u32 = 6;

/// The other voters' state in one round of the health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherVotersStability {
    /// No other voter of the catalog answered this round of the health check.
    Silent,
    /// The catalog's other voters have a quorum without this node, and had no outage.
    Steady,
    /// In this round of the health check, the catalog's other voters may need this node for a quorum.
    Unsteady,
}

/// The health check's verdict on this host's network link to the other hosts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LinkStabilityVerdict {
    #[default]
    Usable,
    /// The health check cannot tell whether this host's network link is down again, or the other hosts are down.
    Suspect,
    /// This host's network link is flapping: the catalog's other voters have confirmed that the repeated outages were this host's.
    Flapping,
}

#[derive(Debug, Default)]
pub(super) struct FlapDamper {
    outages: u32,
    answered_rounds: u32,
    link: LinkStabilityVerdict,
}

impl FlapDamper {
    /// Records a health check round, and returns the verdict on the link.
    pub(super) fn note(&mut self, peers: OtherVotersStability) -> LinkStabilityVerdict {
        if peers == OtherVotersStability::Silent {
            self.outages += u32::from(self.answered_rounds > 0);
            self.answered_rounds = 0;
        } else if self.answered_rounds < STEADY_ROUNDS {
            self.answered_rounds += 1;
        } else {
            self.outages = 0;
        }
        self.link = match (peers, self.link) {
            _ if self.outages < 2 => LinkStabilityVerdict::Usable,
            (OtherVotersStability::Unsteady, _)
            | (OtherVotersStability::Steady, LinkStabilityVerdict::Usable) => {
                LinkStabilityVerdict::Usable
            }
            (OtherVotersStability::Steady, _)
            | (OtherVotersStability::Silent, LinkStabilityVerdict::Flapping) => {
                LinkStabilityVerdict::Flapping
            }
            (OtherVotersStability::Silent, _) => LinkStabilityVerdict::Suspect,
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
        let mut watch = FlapDamper::default();
        let peers = rounds.chars().map(|round| match round {
            '.' => OtherVotersStability::Silent,
            's' => OtherVotersStability::Steady,
            _ => OtherVotersStability::Unsteady,
        });
        peers
            .map(|peers| match watch.note(peers) {
                LinkStabilityVerdict::Usable => '-',
                LinkStabilityVerdict::Suspect => '?',
                LinkStabilityVerdict::Flapping => 'F',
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
