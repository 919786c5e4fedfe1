//! Injects faults and heals them.

use rand::RngExt;

use crate::shared_state::NetworkFaultRates;
use crate::simulation::Simulation;

impl Simulation {
    /// Injects the next fault when it is due, and heals the faults that have expired.
    pub(crate) fn faults(&mut self, now_us: u64) {
        self.heal_cuts(now_us);
        if let Some((_, last)) = self.power_cut.take_if(|(at_us, _)| *at_us <= now_us) {
            self.stage.note("the power is cut");
            for node in 0..self.nodes.len() {
                self.crash(node, if node == last { 2_500_000 } else { 10_000 });
            }
        }
        if self.weather_until_us <= now_us && self.weather_until_us > 0 {
            self.weather_until_us = 0;
            self.stage.scene().fault_rates = NetworkFaultRates::USUAL;
        }
        if self.slow_until_us <= now_us && self.slow_until_us > 0 {
            self.slow_until_us = 0;
            for node in &self.nodes {
                node.disk.be_slow(false);
            }
        }
        if self.next_fault_us > now_us {
            return;
        }
        let soon = self.rng.random_range(0..3) == 0;
        let pause_us = if soon {
            self.rng.random_range(20_000..400_000)
        } else {
            self.rng.random_range(300_000..3_000_000)
        };
        self.next_fault_us = now_us + pause_us;
        self.break_something(now_us);
    }

    fn heal_cuts(&mut self, now_us: u64) {
        let mut scene = self.stage.scene();
        self.cuts.retain(|(until_us, from, to)| {
            let ended = *until_us <= now_us;
            if ended && let Some(times) = scene.cut.get_mut(&(*from, *to)) {
                *times -= 1;
                if *times == 0 {
                    scene.cut.remove(&(*from, *to));
                }
            }
            !ended
        });
    }

    fn break_something(&mut self, now_us: u64) {
        let node = self.rng.random_range(0..self.nodes.len());
        let short = self.rng.random_range(0..2) == 0;
        let lasts_us = if short {
            self.rng.random_range(30_000..900_000)
        } else {
            self.rng.random_range(900_000..4_000_000)
        };
        if self.rules.clocks_apart {
            return self.isolate(0, now_us + lasts_us);
        }
        match self.rng.random_range(0..18) {
            0..=3 => self.crash(node, lasts_us),
            4..=6 => self.pause(node, now_us, lasts_us),
            7 | 8 => {
                let other = (node + 1) % self.nodes.len();
                self.cut(node, other, now_us + lasts_us);
                if short {
                    self.cut(other, node, now_us + lasts_us);
                }
            }
            9 | 10 => self.isolate(node, now_us + lasts_us),
            11 => {
                self.stage.note("a storm on the network");
                self.stage.scene().fault_rates = NetworkFaultRates::STORM;
                self.weather_until_us = now_us + lasts_us;
            }
            12 => {
                self.stage.note(format!("{node}: syncs are slow"));
                self.nodes[node].disk.be_slow(true);
                self.slow_until_us = now_us + lasts_us;
            }
            13 => {
                self.stage.note(format!("{node}: the next sync fails"));
                self.nodes[node].disk.fail();
            }
            14 => self.flush(node),
            15 | 16 => self.plan_power_cut(self.last_leader().unwrap_or(node), now_us),
            _ => {
                self.stage.note("everything is killed");
                for node in 0..self.nodes.len() {
                    let down_us = self.rng.random_range(10_000..800_000);
                    self.crash(node, down_us);
                }
            }
        }
    }

    /// The node that was seen leading the newest (highest-numbered) partition in its latest Raft term.
    fn last_leader(&self) -> Option<usize> {
        let observed = self.observed.lock().expect("no holder panics");
        observed.leaderships.last().map(|(_, _, node)| *node)
    }

    /// Schedules a power cut. Until then, `node` syncs slowly and reaches only one follower, which restarts last. The other nodes
    /// must still have all acknowledged writes.
    fn plan_power_cut(&mut self, node: usize, now_us: u64) {
        let at_us = now_us + self.rng.random_range(100_000..600_000);
        let follower = (node + 1) % self.nodes.len();
        for other in (0..self.nodes.len()).filter(|other| ![node, follower].contains(other)) {
            self.cut(node, other, at_us);
        }
        self.nodes[node].disk.be_slow(true);
        self.slow_until_us = at_us;
        self.power_cut = Some((at_us, follower));
        self.next_fault_us = self.next_fault_us.max(at_us + 2_500_000);
    }

    /// Simulates a background flush of a node's item store to disk.
    fn flush(&mut self, node: usize) {
        if let Some(incarnation) = &self.nodes[node].incarnation
            && let Err(e) = incarnation.site.items.flush()
        {
            self.stage.note(format!("{node}: {e}"));
        }
    }

    fn pause(&mut self, node: usize, now_us: u64, lasts_us: u64) {
        let state = &mut self.nodes[node];
        if state.incarnation.is_some() && state.paused.is_none() {
            state.paused = Some((now_us, now_us + lasts_us));
            self.stage
                .note(format!("{node}: is stopped for {} ms", lasts_us / 1_000));
        }
    }

    fn cut(&mut self, from: usize, to: usize, until_us: u64) {
        let mut scene = self.stage.scene();
        scene.note(format!("cut {from}>{to} until {until_us}"));
        *scene.cut.entry((from, to)).or_default() += 1;
        self.cuts.push((until_us, from, to));
    }

    fn isolate(&mut self, node: usize, until_us: u64) {
        let inward = self.rng.random_range(0..4) != 0;
        let outward = !inward || self.rng.random_range(0..4) != 0;
        for other in 0..self.nodes.len() {
            if other == node {
                continue;
            }
            if inward {
                self.cut(other, node, until_us);
            }
            if outward {
                self.cut(node, other, until_us);
            }
        }
    }

    /// Heals all active faults.
    pub(crate) fn heal_all(&mut self) {
        self.stage.note("all is mended");
        self.next_fault_us = u64::MAX;
        self.weather_until_us = 0;
        self.slow_until_us = 0;
        self.cuts.clear();
        self.power_cut = None;
        {
            let mut scene = self.stage.scene();
            scene.cut.clear();
            scene.fault_rates = NetworkFaultRates::CALM;
        }
        let now_us = self.now_us();
        for node in &mut self.nodes {
            node.disk.heal();
            node.starts_us = node.starts_us.min(now_us);
            if let Some((since_us, until_us)) = node.paused {
                node.paused = Some((since_us, until_us.min(now_us)));
            }
        }
    }
}
