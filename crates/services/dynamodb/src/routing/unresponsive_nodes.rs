//! Which nodes did not answer lately, so that eventual reads ask the others first.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use quorate_base::NodeId;

use crate::routing::routes::ReplicaAddress;

/// For this long after a node failed to answer, eventually consistent reads try its replicas last. Then one read tries it again.
const SILENT_FOR: Duration = Duration::from_secs(2);

/// The nodes that did not answer, and when.
#[derive(Debug, Default)]
pub(crate) struct UnresponsiveNodes {
    since: Mutex<HashMap<NodeId, Instant>>,
}

impl UnresponsiveNodes {
    /// Records whether a node failed to respond.
    pub(crate) fn note(&self, node: &NodeId, silent: bool) {
        let mut since = self.since.lock().expect("no holder panics");
        if silent {
            since.insert(node.clone(), Instant::now());
        } else if !since.is_empty() {
            since.remove(node);
        }
    }

    /// The replicas in round-robin order from `first`, with those on unresponsive nodes last.
    pub(crate) fn responsive_first<'a>(
        &self,
        replicas: &'a [ReplicaAddress],
        first: usize,
    ) -> Vec<&'a ReplicaAddress> {
        let turn = replicas.iter().cycle().skip(first).take(replicas.len());
        let mut turn: Vec<&ReplicaAddress> = turn.collect();
        let since = self.since.lock().expect("no holder panics");
        if !since.is_empty() {
            let silent = |t: &&ReplicaAddress| {
                let since = since.get(&t.node);
                since.is_some_and(|since| since.elapsed() < SILENT_FOR)
            };
            turn.sort_by_key(silent);
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_node_is_asked_last_until_it_answers() {
        let target = |node: &str| ReplicaAddress {
            node: node.parse().unwrap(),
            address: ([127, 0, 0, 1], 1).into(),
        };
        let replicas = ["us-east-1a-1", "us-east-1b-1", "us-east-1c-1"].map(target);
        let silent = UnresponsiveNodes::default();
        let order = |first| {
            let turn = silent.responsive_first(&replicas, first);
            turn.iter().map(|t| t.node.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(order(1), ["us-east-1b-1", "us-east-1c-1", "us-east-1a-1"]);
        silent.note(&replicas[1].node, true);
        assert_eq!(order(1), ["us-east-1c-1", "us-east-1a-1", "us-east-1b-1"]);
        silent.note(&replicas[1].node, false);
        assert_eq!(order(1), ["us-east-1b-1", "us-east-1c-1", "us-east-1a-1"]);
    }
}
