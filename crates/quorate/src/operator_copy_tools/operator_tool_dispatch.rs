//! Finds the resource that the operator names, and hands each tool to its kind.

use anyhow::{Context, bail, ensure};

use quorate_base::{NodeId, UnixMillis};
use quorate_disposal::{CopyOwner, PurgeJustification, RetiredCopy};
use quorate_recovery::SCRUB_METHOD;

use super::instance::InstanceCopies;
use super::node_client::{ANSWER_WAIT, CopyRepairRegionContext, READ_WAIT};
use super::operator_cache_copies::CacheCopies;
use super::output_rows::{CopyRow, ScrubRow, SuggestedSnapshotRestoreCall};
use super::quorum_resource_copies::{QuorumResourceCopies, refilled_store};
use crate::store_scrub::{NodeStoreReport, STORE_METHOD, StoreMaintenanceRequest};

/// The longest name that every service takes.
const NAME_CHARS_MAX: usize = 40;

/// A resource with copies.
pub(crate) struct ReplicatedResource {
    nodes: CopyRepairRegionContext,
    name: String,
    copies: CopyRepairTarget,
}

enum CopyRepairTarget {
    Instance(Box<InstanceCopies>),
    Cache(Box<CacheCopies>),
    Stored(Box<QuorumResourceCopies>),
}

impl ReplicatedResource {
    /// Takes `NAME`, or `KIND/NAME` where resources of several kinds share it.
    pub(crate) async fn find(
        regions: &[CopyRepairRegionContext],
        wanted: &str,
    ) -> anyhow::Result<ReplicatedResource> {
        let (kind, name) = wanted.split_once('/').unwrap_or(("", wanted));
        let mut found = Vec::new();
        for nodes in regions {
            let lower = name.to_lowercase();
            let instances = InstanceCopies::all(nodes)?
                .into_iter()
                .filter(|it| it.name() == lower);
            let mut all =
                Vec::from_iter(instances.map(|it| CopyRepairTarget::Instance(Box::new(it))));
            all.extend(
                QuorumResourceCopies::all_named(nodes, name)
                    .await?
                    .into_iter()
                    .map(|it| CopyRepairTarget::Stored(Box::new(it))),
            );
            let caches = CacheCopies::all(nodes)?
                .into_iter()
                .filter(|it| it.name() == lower);
            all.extend(caches.map(|it| CopyRepairTarget::Cache(Box::new(it))));
            found.extend(all.into_iter().map(|copies| ReplicatedResource {
                nodes: nodes.clone(),
                name: name.to_owned(),
                copies,
            }));
        }
        found.retain(|it| kind.is_empty() || it.kind() == kind);
        if found.len() > 1 {
            let names = Vec::from_iter(found.iter().map(|it| format!("{}/{name}", it.kind())));
            bail!(
                "several resources have that name: {}. Name one so, or choose with --region",
                names.join(", ")
            );
        }
        found
            .pop()
            .with_context(|| format!("there is no DB instance, cluster, table or cache {wanted}"))
    }

    pub(crate) fn region(&self) -> &quorate_base::RegionName {
        self.nodes.region.name()
    }

    fn kind(&self) -> &'static str {
        match &self.copies {
            CopyRepairTarget::Instance(it) if it.is_cluster() => "cluster",
            CopyRepairTarget::Instance(_) => "instance",
            CopyRepairTarget::Cache(_) => "cache",
            CopyRepairTarget::Stored(it) => it.kind,
        }
    }

    /// The retired copies on the nodes that answer.
    async fn retired(&self) -> Vec<(&NodeId, RetiredCopy)> {
        let owner = match &self.copies {
            CopyRepairTarget::Instance(it) => it.owner(),
            CopyRepairTarget::Cache(it) => it.owner(),
            CopyRepairTarget::Stored(it) => it.store.owner(),
        };
        let mut retired = Vec::new();
        for node in &self.nodes.alive {
            let answer = self.nodes.call::<_, NodeStoreReport>(
                node,
                STORE_METHOD,
                &StoreMaintenanceRequest::Describe,
                ANSWER_WAIT,
            );
            let copies = answer.await.into_iter().flat_map(|it| it.retired);
            retired.extend(
                copies
                    .filter(|copy| copy.owner == owner)
                    .map(|copy| (node, copy)),
            );
        }
        retired
    }

    /// All copies, the retired ones last.
    pub(crate) async fn rows(&self) -> anyhow::Result<Vec<CopyRow>> {
        let mut rows = match &self.copies {
            CopyRepairTarget::Instance(it) => it.rows().await,
            CopyRepairTarget::Cache(it) => it.rows().await?,
            CopyRepairTarget::Stored(it) => it.rows().await,
        };
        rows.extend(
            self.retired()
                .await
                .into_iter()
                .map(|(node, copy)| CopyRow::retired(node, copy)),
        );
        Ok(rows)
    }

    /// Has all copies verified, and then the backups.
    pub(crate) async fn scrub(&self) -> Vec<ScrubRow> {
        let (mut rows, kind, names) = match &self.copies {
            CopyRepairTarget::Instance(it) => (it.scrub().await, "instance", it.names_of_backups()),
            CopyRepairTarget::Cache(it) => (it.scrub().await, "cache", vec![it.name().to_owned()]),
            CopyRepairTarget::Stored(it) => (it.scrub().await, it.kind, it.names_of_backups()),
        };
        for (node, name) in self.nodes.alive.first().into_iter().cycle().zip(names) {
            let findings = self
                .nodes
                .call(node, SCRUB_METHOD, &(kind, name), READ_WAIT)
                .await;
            rows.extend(ScrubRow::of_archive(findings));
        }
        rows
    }

    /// Has a node's copy replaced by a fresh one. Returns a sentence for the operator.
    pub(crate) async fn rebuild(&self, node: &NodeId) -> anyhow::Result<String> {
        match &self.copies {
            CopyRepairTarget::Instance(it) => it.rebuild(node).await?,
            CopyRepairTarget::Cache(it) => it.rebuild(node).await?,
            CopyRepairTarget::Stored(it) => return it.rebuild(node).await,
        }
        Ok(format!(
            "The copy on {node} is rebuilt. The old one stays for a day. `quorate wait` returns when the new one is in sync."
        ))
    }

    /// Says what would be lost if a node's copy led as it is, and with `accepts_loss` makes it lead.
    pub(crate) async fn continue_from(
        &self,
        node: &NodeId,
        accepts_loss: bool,
    ) -> anyhow::Result<Vec<String>> {
        let mut sentences = match &self.copies {
            CopyRepairTarget::Instance(it) => it.continue_from(node, accepts_loss).await?,
            CopyRepairTarget::Cache(it) => it.continue_from(node, accepts_loss).await?,
            CopyRepairTarget::Stored(_) => bail!(
                "the copies of {} share their stores with other resources, and go on from one zone together. Stop the region, and run \
                 `quorate region survive --zone {}`: it shows what would be lost",
                self.name,
                node.zone()
            ),
        };
        sentences.extend(accepts_loss.then(|| format!("{} continues from {node}.", self.name)));
        Ok(sentences)
    }

    /// Has a retired copy stored as a manual snapshot. Returns the call that makes a resource of the same name from that.
    pub(crate) async fn snapshot_retired(
        &self,
        id: u64,
        name: &str,
    ) -> anyhow::Result<SuggestedSnapshotRestoreCall> {
        let is_word = |word: &str| {
            !word.is_empty()
                && word
                    .chars()
                    .all(|it| it.is_ascii_lowercase() || it.is_ascii_digit())
        };
        ensure!(
            name.len() <= NAME_CHARS_MAX
                && name.starts_with(char::is_alphabetic)
                && name.split('-').all(is_word),
            "the new name must begin with a letter, and have up to {NAME_CHARS_MAX} small letters, digits and single hyphens"
        );
        let retired = self
            .retired()
            .await
            .into_iter()
            .find(|(_, copy)| copy.at.0 == id);
        let (node, _) = retired.with_context(|| {
            format!(
                "no node that answers has a retired copy {id} of {}",
                self.name
            )
        })?;
        match &self.copies {
            CopyRepairTarget::Instance(it) => it.snapshot_retired(node, UnixMillis(id), name).await,
            CopyRepairTarget::Cache(it) => it.snapshot_retired(node, UnixMillis(id), name).await,
            CopyRepairTarget::Stored(_) => bail!(
                "that is a node's whole store, which cannot be opened beside its successor. Restore a backup instead"
            ),
        }
    }
}

/// The reason why a copy that is retired on `node` is no longer needed; none while no other copy is known to be intact.
pub(crate) async fn evidence_for(
    nodes: &CopyRepairRegionContext,
    node: &NodeId,
    copy: &RetiredCopy,
) -> anyhow::Result<Option<PurgeJustification>> {
    let read_at = match &copy.owner {
        CopyOwner::Instance(_) => match InstanceCopies::all(nodes)?
            .iter()
            .find(|it| it.owner() == copy.owner)
        {
            Some(instance) => instance.last_intact().await,
            None => return Ok(Some(PurgeJustification::ResourceGone)),
        },
        CopyOwner::Cache(_) => match CacheCopies::all(nodes)?
            .iter()
            .find(|it| it.owner() == copy.owner)
        {
            Some(cache) => cache.last_intact().await,
            None => return Ok(Some(PurgeJustification::ResourceGone)),
        },
        CopyOwner::Store(_) => refilled_store(nodes, node, &copy.owner).await?,
    };
    Ok(read_at.map(PurgeJustification::SuccessorRead))
}
