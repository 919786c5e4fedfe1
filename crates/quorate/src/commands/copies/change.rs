//! `copies --rebuild` and `copies --continue-from`.

use anyhow::{Context, ensure};

use quorate_base::NodeId;
use quorate_control::{Draft, Stored};
use quorate_rds::agent::CopyOrder;
use quorate_rds::events::ResourceOwner;
use quorate_rds::model::{Desired, Instance, Role};

use super::instance::NamedInstance;
use crate::table::say;

fn role_of(instance: &NamedInstance, node: &NodeId) -> anyhow::Result<Role> {
    let role = instance.stored.record.topology.role_of(node);
    role.with_context(|| format!("{} has no copy on {node}", instance.name()))
}

/// Has a standby or a read replica copied afresh.
pub(super) async fn rebuild(instance: &NamedInstance, node: &NodeId) -> anyhow::Result<()> {
    let record = &instance.stored.record;
    let is_replica = record.source.is_some();
    ensure!(
        role_of(instance, node)? == Role::Standby || is_replica,
        "{node} has the primary, which the others are rebuilt from. Fail over first"
    );
    if let Some(primary) = record.topology.primary.as_ref().filter(|_| !is_replica) {
        let source = instance.ask(primary, CopyOrder::Describe).await;
        let source = source.context("the primary cannot be copied, so nothing was changed")?;
        let is_intact = source.scrub.is_none_or(|scrub| scrub.report.bad.is_empty());
        ensure!(
            source.runs && is_intact && record.topology.is_followable(),
            "the primary does not serve, or is damaged, so nothing was changed"
        );
    }
    instance.ask(node, CopyOrder::Rebuild).await?;
    say(&format!(
        "The copy on {node} is rebuilt. The old one stays for a day. `quorate wait` returns when the new one is in sync."
    ));
    Ok(())
}

/// Says what would be lost if a node's copy led as it is, and with `accepts_loss` makes it lead.
pub(super) async fn continue_from(
    instance: &NamedInstance,
    node: &NodeId,
    accepts_loss: bool,
) -> anyhow::Result<()> {
    let (record, name) = (&instance.stored.record, instance.name());
    role_of(instance, node)?;
    ensure!(
        record.source.is_none(),
        "{name} is a read replica: promote it instead"
    );
    ensure!(
        record.desired == Desired::Running,
        "{name} is stopped or being deleted"
    );
    let chosen = instance.ask(node, CopyOrder::Describe).await?;
    ensure!(chosen.holds_data, "{node} has no whole copy of {name}");
    let unit = if instance.counts_bytes() {
        "bytes of log"
    } else {
        "transactions"
    };
    for other in record.topology.members.keys() {
        let state = instance.ask(other, CopyOrder::Describe).await;
        let is_primary = record.topology.primary.as_ref() == Some(other);
        ensure!(
            !(is_primary && state.as_ref().is_ok_and(|state| state.runs)),
            "the primary of {name} runs on {other}. Use a failover, which loses nothing"
        );
        let ahead = state
            .as_ref()
            .ok()
            .and_then(|state| Some(state.position?.saturating_sub(chosen.position?)));
        match ahead {
            _ if other == node => {}
            Some(0) => say(&format!(
                "The copy on {other} can replay no more than this one."
            )),
            Some(more) => say(&format!(
                "The copy on {other} has {more} {unit} more, which would be lost."
            )),
            None if state.is_err() => say(&format!(
                "The copy on {other} does not answer. It may have more, which would be lost. Make sure that its host is off."
            )),
            None => say(&format!(
                "The copy on {other} cannot be compared. It may have more, which would be lost."
            )),
        }
    }
    if record.topology.is_behind(node) {
        say(&format!(
            "The copy on {node} is damaged, or lacks commits that it had acknowledged."
        ));
    }
    say(
        "A restore to a point in time may have more: see `quorate backups`. The other copies would be retired and rebuilt, read replicas too.",
    );
    ensure!(
        accepts_loss,
        "nothing was changed. To go on from {node}, add --accept-loss"
    );
    commit(instance, node).await?;
    say(&format!("{name} continues from {node}."));
    Ok(())
}

async fn commit(instance: &NamedInstance, node: &NodeId) -> anyhow::Result<()> {
    let catalog = instance.region.remote.catalog();
    let before = Draft::of(catalog.current_view().await?);
    let is_as_shown = |now: &Stored<Instance>| {
        let first = &instance.stored;
        now.id == first.id && now.record.topology.epoch == first.record.topology.epoch
    };
    let stored = before.list()?.into_iter().find(is_as_shown);
    let stored = stored.context("the DB instance has changed meanwhile: look again")?;
    let mut after = before.clone();
    let owner = ResourceOwner {
        region: instance.region.name().clone(),
        account: instance.account.clone(),
    };
    quorate_rds::recovery::continue_from(&mut after, &owner, &stored, node)?;
    Ok(catalog
        .commit(after.changes_since(&before))
        .await
        .map(drop)?)
}
