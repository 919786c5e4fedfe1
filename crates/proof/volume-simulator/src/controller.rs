//! The simulated controller: starts a volume writer when there is none, and replaces segment copies.

use quorate_volume::protocol::GroupIndex;

use crate::message::SegmentAddress;
use crate::simulation::Simulation;

impl Simulation {
    pub(crate) fn control(&mut self) {
        let changes = self.breaks && !self.stage.is_quiet;
        let stage = &mut self.stage;
        let is_led = self.hosts.iter().any(|host| host.is_last(stage));
        if !is_led || (changes && stage.chance.percent(4)) {
            let chosen = stage.chance.below(self.hosts.len());
            self.hosts[chosen].open(stage);
            let from = self.host_endpoint(chosen);
            self.flush(from);
        }
        let may_grow = changes && self.stage.groups < self.groups_max;
        if may_grow && self.stage.chance.percent(self.grow_percent) {
            self.stage.groups += 1;
            let group = self.stage.catalog.grow();
            self.stage.trace(|| format!("group {group} is added"));
            self.place_group(group);
        }
        for group in self.stage.group_indices() {
            if !self.stage.is_quiet && self.stage.chance.percent(50) {
                continue;
            }
            let sets = self.stage.catalog.groups.get(&group).map(|m| m.sets.len());
            let doubles = changes && self.stage.chance.percent(self.double_percent);
            match sets {
                Some(1) if doubles => self.double(group),
                Some(2) => self.settle(group),
                _ => {}
            }
        }
    }

    fn double(&mut self, group: GroupIndex) {
        let stage = &mut self.stage;
        let Some(membership) = stage.catalog.groups.get(&group) else {
            return;
        };
        let all: Vec<u32> = membership.copies().into_iter().collect();
        let is_lost = |copy: &u32| stage.lost.contains(&SegmentAddress { group, copy: *copy });
        let lost: Vec<u32> = all.iter().copied().filter(is_lost).collect();
        let suspects = if lost.is_empty() { all } else { lost };
        let Some(suspect) = stage.chance.pick(&suspects) else {
            return;
        };
        let Some(copy) = stage.catalog.begin_replacement(group, suspect) else {
            return;
        };
        stage.counts.doubled += 1;
        stage.trace(|| format!("group {group}: {copy} beside {suspect}"));
        let node = stage.chance.below(self.nodes.len());
        let place = SegmentAddress { group, copy };
        stage.places.insert(place, node);
        self.nodes[node].place(place);
    }

    fn settle(&mut self, group: GroupIndex) {
        let stage = &mut self.stage;
        let Some(before) = stage.catalog.groups.get(&group).cloned() else {
            return;
        };
        let now = stage.now;
        let awake = self.hosts.iter().filter(|host| host.paused_until <= now);
        let mut kept = false;
        for host in awake {
            kept = kept || host.allows_segment_drop(group, stage);
        }
        if kept {
            stage.counts.replaced += 1;
        } else if stage.chance.percent(if stage.is_quiet { 20 } else { 6 })
            && stage.catalog.roll_back_replacement(group)
        {
            stage.counts.taken_back += 1;
        } else {
            return;
        }
        let Some(after) = stage.catalog.groups.get(&group) else {
            return;
        };
        let before = before.copies();
        let after = after.copies();
        stage.trace(|| format!("group {group}: {after:?}"));
        for copy in before.difference(&after) {
            let place = SegmentAddress { group, copy: *copy };
            stage.damaged.remove(&place);
            // Some replaced segments linger on their node, and keep running as if they were still in their protection group.
            if stage.chance.percent(70)
                && let Some(node) = stage.places.remove(&place)
            {
                self.nodes[node].remove(place);
            }
        }
    }
}
