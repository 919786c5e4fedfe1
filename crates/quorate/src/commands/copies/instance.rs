//! The DB instance that a command names, and its nodes' answers about their copies.

use std::time::Duration;

use anyhow::Context;

use quorate_base::{AccountId, NodeId};
use quorate_control::{NodeRecord, Stored};
use quorate_installation::host::load_config;
use quorate_installation::reach::GatewayRegion;
use quorate_rds::agent::{COPY_METHOD, CopyOrder, CopyState};
use quorate_rds::model::{Instance, reported_name};

use crate::cli::ShowArgs;

/// A node verifies the log of a copy that does not run, or writes a checkpoint, which may take a while.
const ANSWER_WAIT: Duration = Duration::from_secs(600);

/// A DB instance or a Multi-AZ DB cluster, with its region.
pub(super) struct NamedInstance {
    pub(super) region: GatewayRegion,
    pub(super) stored: Stored<Instance>,
    pub(super) account: AccountId,
    /// The region's nodes that hold their leases.
    pub(super) alive: Vec<NodeId>,
}

impl NamedInstance {
    pub(super) async fn all_named(
        show: &ShowArgs,
        region: &GatewayRegion,
        name: &str,
    ) -> anyhow::Result<Vec<NamedInstance>> {
        let account = load_config(&show.data.layout()?, None)?.account_id;
        let sessions = region.remote.sessions().await?.sessions.into_iter();
        let alive = Vec::from_iter(sessions.filter(|it| it.alive).map(|it| it.node));
        let instances = region
            .remote
            .catalog()
            .list::<Instance>()
            .await?
            .into_iter();
        let named = instances.filter(|it| reported_name(&it.id).eq_ignore_ascii_case(name));
        Ok(Vec::from_iter(named.map(|stored| NamedInstance {
            region: region.clone(),
            stored,
            account: account.clone(),
            alive: alive.clone(),
        })))
    }

    pub(super) fn name(&self) -> &str {
        reported_name(&self.stored.id)
    }

    /// Gives a node an order for its copy, and returns the copy's state.
    pub(super) async fn ask(&self, node: &NodeId, order: CopyOrder) -> anyhow::Result<CopyState> {
        let known = self
            .region
            .remote
            .catalog()
            .view()
            .read::<NodeRecord>(node.as_str())?;
        let known = known.filter(|_| self.alive.contains(node));
        let address = known
            .with_context(|| format!("the node {node} is down"))?
            .record
            .address;
        let question = (&self.stored.record.resource_id, order);
        let answer = self
            .region
            .caller
            .call(node, address, COPY_METHOD, &question, ANSWER_WAIT);
        answer
            .await
            .with_context(|| format!("the node {node} does not answer"))
    }

    /// Whether positions are bytes of WAL, and not numbers of transactions.
    pub(super) fn counts_bytes(&self) -> bool {
        self.stored.record.program().traits().replicates_pages
    }
}
