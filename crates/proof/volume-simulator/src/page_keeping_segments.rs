//! Simulates the choice of which segments on a node keep pages. `decide_pages` makes it, from the protection group memberships that
//! the node last heard of.

use quorate_volume::protocol::{
    PageStorageCandidate, SegmentPageCompleteness, SegmentPageSourceDecision, decide_pages,
};

use crate::injected_bugs::InjectedBugs;
use crate::message::SegmentAddress;
use crate::node::SimulatedStorageNode;

impl SimulatedStorageNode {
    pub(crate) fn duty(&self, place: SegmentAddress) -> SegmentPageSourceDecision {
        let sibling = |copy| {
            let live = self.copies.get(&SegmentAddress { copy, ..place })?;
            let pages = if live.is_log_only {
                SegmentPageCompleteness::Absent
            } else {
                SegmentPageCompleteness::Whole
            };
            Some(PageStorageCandidate {
                copy,
                base: live.base,
                pages,
            })
        };
        let Some(own) = sibling(place.copy) else {
            return SegmentPageSourceDecision::Wait;
        };
        match self
            .memberships
            .get(&place.group)
            .filter(|known| known.copies().contains(&place.copy))
        {
            Some(known) => {
                let siblings: Vec<PageStorageCandidate> =
                    known.copies().into_iter().filter_map(sibling).collect();
                decide_pages(own, &siblings, |copy| known.keeps(copy))
            }
            None => decide_pages(own, &[own], |_| false),
        }
    }

    /// The copy that serves page reads for this one: itself, or the node's page-holding copy if this one keeps only log.
    pub(crate) fn page_holder(&self, place: SegmentAddress) -> SegmentAddress {
        match self.duty(place) {
            SegmentPageSourceDecision::RelyOn(page_holder) if self.copies[&place].is_log_only => {
                SegmentAddress {
                    copy: page_holder.copy,
                    ..place
                }
            }
            _ => place,
        }
    }

    /// Applies a segment's log records to its pages, where no reader needs the older versions. False if there were none.
    pub(crate) fn coalesce(&mut self, place: SegmentAddress, rules: InjectedBugs) -> bool {
        let entries = match self.duty(place) {
            SegmentPageSourceDecision::Coalesce => Vec::from_iter(
                self.copies
                    .get_mut(&place)
                    .and_then(|own| own.coalesce(rules)),
            ),
            SegmentPageSourceDecision::RelyOn(PageStorageCandidate { copy, base, .. }) => {
                let page_holder = self.copies[&SegmentAddress { copy, ..place }]
                    .segment
                    .state()
                    .clone();
                let own = self.copies.get_mut(&place).expect("it has a duty");
                own.rely_on(base, &page_holder, rules)
            }
            SegmentPageSourceDecision::Fetch | SegmentPageSourceDecision::Wait => Vec::new(),
        };
        let has_changed = !entries.is_empty();
        self.hand(place, entries);
        has_changed
    }
}
