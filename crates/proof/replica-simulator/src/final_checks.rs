//! The checks at the end of a simulation.

use std::collections::BTreeMap;

use quorate_dynamo_lang::AttributeValue;
use quorate_dynamo_store::{HashRange, PageReadOptions, ReadIndexSelector, ScanPageRequest};
use quorate_oracle::linearizability::check_linearizability;

use crate::catalog::PartitionPlacement;
use crate::client::WriteOutcome;
use crate::invariants::{AppliedCommandHash, InvariantViolation};
use crate::node_process::NodeProcess;
use crate::simulation::Simulation;

impl Simulation {
    /// Whether a violation has already been found.
    pub(crate) fn is_broken(&self) -> bool {
        !self.stage.scene().breaches.is_empty()
    }

    fn placements(&self) -> BTreeMap<u64, PartitionPlacement> {
        let catalog = self.catalog.lock().expect("no holder panics");
        catalog.partitions.clone()
    }

    fn site(&self, node: usize) -> Option<&NodeProcess> {
        self.nodes[node]
            .incarnation
            .as_ref()
            .map(|incarnation| &*incarnation.site)
    }

    fn progress(&self, number: u64, node: usize) -> Option<(u64, AppliedCommandHash)> {
        let site = self.site(node)?;
        let applied = site.replica(number)?.group().applied_index();
        Some((applied, site.items.chain(number)))
    }

    /// Whether no split or membership change is in progress, and all replicas have converged.
    pub(crate) fn is_quiet(&self) -> bool {
        if !self.catalog.lock().expect("no holder panics").is_settled() {
            return false;
        }
        self.placements().iter().all(|(number, placement)| {
            let mut all = placement.voters.iter().map(|n| self.progress(*number, *n));
            let first = all.next().flatten();
            let led = placement.voters.iter().any(|node| {
                let replica = self.site(*node).and_then(|site| site.replica(*number));
                let leads = || replica.is_some_and(|replica| replica.group().leadership().own);
                self.nodes[*node]
                    .incarnation
                    .as_ref()
                    .is_some_and(|incarnation| incarnation.clock.within(leads))
            });
            led && first.is_some() && all.all(|progress| progress == first)
        })
    }

    /// Describes the simulated nodes' state, to diagnose a stuck simulation.
    pub(crate) fn state(&self) -> String {
        let mut text = format!("{} clients at work", self.outside.history().at_work);
        for (number, placement) in self.placements() {
            text += &format!("\npartition {number}: {placement:?}");
            for node in &placement.placed {
                let replica = self.site(*node).and_then(|site| site.replica(number));
                let reported = self.nodes[*node].incarnation.as_ref().zip(replica);
                let reported = reported.map(|(incarnation, replica)| {
                    let group = replica.group();
                    let members: Vec<_> = group.members().iter().map(|m| m.id()).collect();
                    let leadership = incarnation.clock.within(|| group.leadership());
                    (leadership, group.progress(), members)
                });
                text += &format!(
                    "\n  {node}: {reported:?} {:?}",
                    self.progress(number, *node).map(|(_, chain)| chain.count)
                );
            }
        }
        text
    }

    /// Runs the final checks on the simulation's recorded operations and its replicas.
    pub(crate) fn verify(&mut self) {
        let verdict = check_linearizability(&self.outside.history().operations);
        let mut breaches: Vec<InvariantViolation> = verdict
            .violations
            .into_iter()
            .map(|operation| InvariantViolation::NotLinearizable(Box::new(operation)))
            .collect();
        breaches.extend(
            verdict
                .undecided
                .into_iter()
                .map(InvariantViolation::Undecided),
        );
        if !self.is_broken() {
            breaches.extend(self.verify_counted());
            breaches.extend(self.verify_places());
            breaches.extend(self.verify_replicas());
        }
        let mut scene = self.stage.scene();
        for breach in breaches {
            scene.breach(breach);
        }
    }

    fn verify_counted(&self) -> Vec<InvariantViolation> {
        let history = self.outside.history();
        let mut breaches = Vec::new();
        for (key, fate) in &history.uniques {
            match (fate, history.found.get(key)) {
                (WriteOutcome::Done, Some(false) | None) => {
                    breaches.push(InvariantViolation::Lost(key.clone()))
                }
                (WriteOutcome::NotDone, Some(true)) => {
                    breaches.push(InvariantViolation::Undead(key.clone()))
                }
                _ => {}
            }
        }
        for (key, (added, unknown)) in &history.added {
            let final_value = history.final_value.get(key).copied().unwrap_or(0);
            let within = (*added, added + unknown);
            if final_value < within.0 || final_value > within.1 {
                let key = key.clone();
                breaches.push(InvariantViolation::Miscounted {
                    key,
                    final_value,
                    within,
                });
            }
        }
        breaches
    }

    /// Checks that each item is in exactly one partition, whose hash range includes it.
    fn verify_places(&self) -> Vec<InvariantViolation> {
        let mut breaches = Vec::new();
        let mut seen = BTreeMap::new();
        for (number, placement) in self.placements() {
            let node = placement.voters.iter().next().copied().unwrap_or(0);
            let Some(replica) = self.site(node).and_then(|site| site.replica(number)) else {
                continue;
            };
            let everything = ScanPageRequest {
                index: ReadIndexSelector::Table,
                range: HashRange::ALL,
                start: None,
                wanted: PageReadOptions::default(),
            };
            let partition = replica.partition();
            let items = match partition.scan(&everything) {
                Ok(page) => page.decode().expect("the store has items").items,
                Err(e) => {
                    breaches.push(InvariantViolation::Stuck(format!(
                        "partition {number}: {e}"
                    )));
                    continue;
                }
            };
            for item in items {
                let Some(AttributeValue::S(key)) = item.get("pk") else {
                    continue;
                };
                let inside = partition
                    .key(&item)
                    .is_ok_and(|key| placement.range.contains(key.position()));
                if !inside || seen.insert(key.to_string(), number).is_some() {
                    breaches.push(InvariantViolation::Misplaced(key.to_string()));
                }
            }
        }
        breaches
    }

    /// Checks that each partition's replicas have identical contents.
    fn verify_replicas(&self) -> Vec<InvariantViolation> {
        let mut breaches = Vec::new();
        for (number, placement) in self.placements() {
            let mut first: Option<(usize, Vec<u8>)> = None;
            for node in &placement.voters {
                let Some(replica) = self.site(*node).and_then(|site| site.replica(number)) else {
                    continue;
                };
                let mut bytes = Vec::new();
                if let Err(e) = replica.partition().write_snapshot(&mut bytes) {
                    breaches.push(InvariantViolation::Stuck(format!(
                        "partition {number}: {e}"
                    )));
                }
                match &first {
                    None => first = Some((*node, bytes)),
                    Some((_, other)) if *other == bytes => {}
                    Some((other, others)) => {
                        let at = others.iter().zip(&bytes).position(|(a, b)| a != b);
                        self.stage.note(format!(
                            "partition {number}: {} and {} bytes, different from {at:?} on",
                            others.len(),
                            bytes.len()
                        ));
                        breaches.push(InvariantViolation::Unequal {
                            partition: number,
                            nodes: (*other, *node),
                        });
                    }
                }
            }
        }
        breaches
    }
}
