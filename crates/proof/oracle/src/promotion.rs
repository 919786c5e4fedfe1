//! Checks promotions: a standby may become the primary only if it is promotable.
//!
//! A member is promotable while it holds every write acknowledged so far. The catalog's word for this, "in sync", must not be
//! given for a member that is not.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::WriteId;

/// The cluster's state when a standby's promotion was decided or carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromotionSnapshot {
    /// The time of the promotion.
    pub at: u64,
    /// The failover epoch that the promotion begins.
    pub epoch: u64,
    /// The promoted node.
    pub node: String,
    /// Whether the cluster catalog recorded the promoted standby as in sync.
    pub in_sync: bool,
    /// Every write acknowledged so far, by anybody.
    pub acknowledged: BTreeSet<WriteId>,
    /// Every write that the promoted member holds.
    pub holds: BTreeSet<WriteId>,
}

/// The reason why a standby's promotion was unsafe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PromotionViolation {
    /// The cluster catalog did not record the promoted standby as in sync.
    NotInSync,
    /// The promoted standby lacks acknowledged writes.
    Lacks {
        /// The number of missing writes.
        count: usize,
        /// The lowest id among the acknowledged writes that the promoted standby lacks.
        first: WriteId,
    },
}

/// Checks that a promoted standby had every acknowledged write, and was recorded as in sync. Returns the violation, if any.
#[must_use]
pub fn check_promotion(promotion: &PromotionSnapshot) -> Option<PromotionViolation> {
    let mut lacks = promotion.acknowledged.difference(&promotion.holds);
    if let Some(first) = lacks.next() {
        return Some(PromotionViolation::Lacks {
            count: lacks.count() + 1,
            first: *first,
        });
    }
    (!promotion.in_sync).then_some(PromotionViolation::NotInSync)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn promotion(in_sync: bool, acknowledged: &[u64], holds: &[u64]) -> PromotionSnapshot {
        let set = |ids: &[u64]| ids.iter().copied().map(WriteId).collect();
        PromotionSnapshot {
            at: 1,
            epoch: 2,
            node: String::from("b"),
            in_sync,
            acknowledged: set(acknowledged),
            holds: set(holds),
        }
    }

    #[test]
    fn a_member_that_holds_everything_may_lead() {
        assert_eq!(check_promotion(&promotion(true, &[1, 2], &[1, 2, 3])), None);
    }

    #[test]
    fn a_member_that_lacks_an_acknowledged_write_may_not() {
        assert_eq!(
            check_promotion(&promotion(true, &[1, 2, 3], &[1])),
            Some(PromotionViolation::Lacks {
                count: 2,
                first: WriteId(2)
            })
        );
    }

    #[test]
    fn a_member_that_the_catalog_does_not_call_in_sync_may_not() {
        assert_eq!(
            check_promotion(&promotion(false, &[1], &[1])),
            Some(PromotionViolation::NotInSync)
        );
    }
}
