//! Simulates the choice of which segments on a node keep pages. `decide_pages` makes it, from the protection group memberships that
//! the node last heard of.

use quorate_volume::protocol::{PagesDuty, PagesState, Sibling, decide_pages};

use crate::message::Place;
use crate::node::Node;
use crate::rules::Rules;

impl Node {
    pub(crate) fn duty(&self, place: Place) -> PagesDuty {
        let sibling = |copy| {
            let live = self.copies.get(&Place { copy, ..place })?;
            let pages = if live.is_log_only {
                PagesState::Absent
            } else {
                PagesState::Whole
            };
            Some(Sibling {
                copy,
                base: live.base,
                pages,
            })
        };
        let Some(own) = sibling(place.copy) else {
            return PagesDuty::Wait;
        };
        match self
            .memberships
            .get(&place.group)
            .filter(|known| known.copies().contains(&place.copy))
        {
            Some(known) => {
                let siblings: Vec<Sibling> =
                    known.copies().into_iter().filter_map(sibling).collect();
                decide_pages(own, &siblings, |copy| known.keeps(copy))
            }
            None => decide_pages(own, &[own], |_| false),
        }
    }

    /// The copy that serves page reads for this one: itself, or the node's page-holding copy if this one keeps only log.
    pub(crate) fn page_holder(&self, place: Place) -> Place {
        match self.duty(place) {
            PagesDuty::RelyOn(page_holder) if self.copies[&place].is_log_only => Place {
                copy: page_holder.copy,
                ..place
            },
            _ => place,
        }
    }

    /// Applies a segment's log records to its pages, where no reader needs the older versions. False if there were none.
    pub(crate) fn coalesce(&mut self, place: Place, rules: Rules) -> bool {
        let entries = match self.duty(place) {
            PagesDuty::Coalesce => Vec::from_iter(
                self.copies
                    .get_mut(&place)
                    .and_then(|own| own.coalesce(rules)),
            ),
            PagesDuty::RelyOn(Sibling { copy, base, .. }) => {
                let page_holder = self.copies[&Place { copy, ..place }]
                    .segment
                    .state()
                    .clone();
                let own = self.copies.get_mut(&place).expect("it has a duty");
                own.rely_on(base, &page_holder, rules)
            }
            PagesDuty::Fetch | PagesDuty::Wait => Vec::new(),
        };
        let has_changed = !entries.is_empty();
        self.hand(place, entries);
        has_changed
    }
}
