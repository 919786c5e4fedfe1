//! The groups that run on a host.

use std::collections::HashMap;
use std::sync::{Arc, RwLock};
use std::time::Duration;

use crate::host::openraft_type_config::GroupId;
use crate::host::replica::GroupReplica;
use crate::single_group_types::VoterId;

/// Delay between the heartbeats that successive groups send to a restarted peer.
const GREETING_PAUSE: Duration = Duration::from_millis(1);

/// The replicas of Raft groups that run on this host, by group number.
#[derive(Default)]
pub(crate) struct GroupRegistry {
    cells: RwLock<HashMap<GroupId, Arc<GroupReplica>>>,
}

impl GroupRegistry {
    pub(crate) fn get(&self, id: GroupId) -> Option<Arc<GroupReplica>> {
        let cells = self.cells.read().expect("no holder panics");
        cells.get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<GroupReplica>> {
        let cells = self.cells.read().expect("no holder panics");
        cells.values().cloned().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.cells.read().expect("no holder panics").len()
    }

    pub(crate) fn insert(&self, cell: Arc<GroupReplica>) {
        let mut cells = self.cells.write().expect("no holder panics");
        cells.insert(cell.id, cell);
    }

    pub(crate) fn remove(&self, id: GroupId) -> Option<Arc<GroupReplica>> {
        let mut cells = self.cells.write().expect("no holder panics");
        cells.remove(&id)
    }

    /// After a peer has restarted, sends it a heartbeat from each group that this host leads, one at a time.
    pub(crate) fn heartbeat_restarted_peer(&self, peer: VoterId) {
        let led: Vec<_> = self
            .all()
            .into_iter()
            .filter(|cell| cell.leads_with(peer))
            .collect();
        if led.is_empty() {
            return;
        }
        tokio::spawn(async move {
            for cell in led {
                cell.notify_followers().await;
                tokio::time::sleep(GREETING_PAUSE).await;
            }
        });
    }
}
