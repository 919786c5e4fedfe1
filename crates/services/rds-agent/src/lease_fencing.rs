//! Forwards the node's lease to the supervisor process (guard) that fences a replaceable primary.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use quorate_engines::LeaseDeadline;
use quorate_rds::model::Instance;

use crate::agent_context::NodeAgentContext;
use crate::engine_traits::ServerHandle;

/// The deadline at which the supervisor process (guard) fences the engine, for a lease that ends at `until`.
pub(crate) fn deadline(until: Option<Instant>) -> LeaseDeadline {
    let left = until.map_or(Duration::ZERO, |until| {
        until.saturating_duration_since(Instant::now())
    });
    LeaseDeadline::after(left)
}

/// Sends each lease renewal to the engine's supervisor process (guard), in a task of its own: a slow step must not let the lease
/// run out.
pub(crate) async fn forward_lease(
    host: Arc<NodeAgentContext>,
    resource_id: String,
    server: ServerHandle,
    mut fenced: watch::Receiver<bool>,
) {
    let mut until = host.lease.watch();
    let mut given: Option<Instant> = None;
    loop {
        let is_fenced = *fenced.borrow_and_update();
        let end = *until.borrow_and_update();
        // If the last deadline has passed, the supervisor process (guard) has frozen the engine. A lease renewal updates the
        // catalog view, so a failover in the meantime is visible here.
        if given.is_some_and(|given| given <= Instant::now()) {
            if !is_primary(&host, &resource_id) {
                server.process().kill().await;
                return;
            }
            tracing::warn!(resource = %resource_id, "the lease had lapsed: the primary was frozen meanwhile");
        }
        given = end.filter(|_| is_fenced);
        server.process().set_lease(is_fenced.then(|| deadline(end)));
        tokio::select! {
            changed = until.changed(), if is_fenced => if changed.is_err() { return },
            changed = fenced.changed() => if changed.is_err() { return },
            _ = server.process().exited() => return,
        }
    }
}

fn is_primary(host: &NodeAgentContext, resource_id: &str) -> bool {
    let leads_here = |instance: &Instance| {
        instance.resource_id == resource_id
            && instance.topology.primary.as_ref() == Some(&host.config.node)
    };
    matches!(host.catalog.view().find(leads_here), Ok(Some(_)))
}
