//! `copies`: a table of a resource's copies.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::bail;
use serde::Serialize;

use quorate_base::{NodeId, UnixMillis};
use quorate_disposal::RetiredCopy;
use quorate_engines::WalPosition;
use quorate_rds::agent::{CopyOrder, CopyState};
use quorate_rds::model::Role;

use super::change::{continue_from, rebuild};
use super::instance::NamedInstance;
use super::resource::NamedResource;
use crate::cli::CopiesArgs;
use crate::table::{print_json, print_table};

#[derive(Serialize)]
pub(super) struct CopyRow {
    pub(super) node: NodeId,
    pub(super) role: String,
    pub(super) position: Option<String>,
    pub(super) scrubbed_at: Option<UnixMillis>,
    pub(super) health: String,
    /// Of a retired copy: where its files are on its node.
    pub(super) files: Option<PathBuf>,
}

impl CopyRow {
    pub(super) fn retired(node: &NodeId, health: String, files: PathBuf) -> CopyRow {
        CopyRow {
            node: node.clone(),
            role: String::from("retired"),
            position: None,
            scrubbed_at: None,
            health,
            files: Some(files),
        }
    }

    pub(super) fn of_retired(node: &NodeId, copy: RetiredCopy) -> CopyRow {
        CopyRow::retired(
            node,
            format!("retired at {}, because {}", copy.at, copy.why),
            copy.files,
        )
    }
}

/// Shows the copies, or carries out the change that is asked for.
pub(crate) async fn copies(args: CopiesArgs) -> anyhow::Result<()> {
    let resource = NamedResource::find(&args.show, &args.resource).await?;
    let mut rows = match (&resource, &args.rebuild, &args.continue_from) {
        (NamedResource::Instance(it), Some(node), _) => return rebuild(it, node).await,
        (NamedResource::Instance(it), _, Some(node)) => {
            return continue_from(it, node, args.accept_loss).await;
        }
        (NamedResource::Instance(it), ..) => rows_of(it).await,
        (NamedResource::Replicated(it), Some(node), _) => return it.rebuild(node).await,
        (NamedResource::Replicated(_), _, Some(_)) => {
            bail!(
                "only a DB instance goes on from a named copy. For the others, see `quorate region survive`"
            )
        }
        (NamedResource::Replicated(it), ..) => it.rows().await,
    };
    rows.sort_by_key(|row| row.files.is_some());
    if args.show.json {
        return print_json(&rows);
    }
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| String::from("-"));
    let cells = rows.into_iter().map(|row| {
        let files = row.files.map(|files| format!(": {}", files.display()));
        [
            row.node.to_string(),
            row.role,
            or_dash(row.position),
            or_dash(row.scrubbed_at.map(|at| at.to_string())),
            row.health + &files.unwrap_or_default(),
        ]
    });
    print_table(
        ["NODE", "ROLE", "POSITION", "LAST SCRUB", "HEALTH"],
        cells.collect(),
    );
    Ok(())
}

async fn rows_of(instance: &NamedInstance) -> Vec<CopyRow> {
    let members = instance.stored.record.topology.members.keys();
    let mut rows = Vec::new();
    for node in BTreeSet::from_iter(members.chain(&instance.alive)) {
        let state = instance.ask(node, CopyOrder::Describe).await;
        rows.extend(row_of(instance, node, &state));
        let retired = state.into_iter().flat_map(|state| state.retired);
        rows.extend(retired.map(|copy| CopyRow::of_retired(node, copy)));
    }
    rows
}

/// The row of a node's member; none if it has none.
fn row_of(
    instance: &NamedInstance,
    node: &NodeId,
    state: &anyhow::Result<CopyState>,
) -> Option<CopyRow> {
    let record = &instance.stored.record;
    let role = match record.topology.role_of(node)? {
        Role::Primary if record.source.is_some() => "replica",
        Role::Primary => "primary",
        Role::Standby => "standby",
    };
    let known = state.as_ref().ok();
    let position = known.and_then(|state| state.position);
    Some(CopyRow {
        node: node.clone(),
        role: role.to_owned(),
        position: position.map(|at| match instance.counts_bytes() {
            true => WalPosition(at).to_string(),
            false => format!("transaction {at}"),
        }),
        scrubbed_at: known.and_then(|state| Some(state.scrub.as_ref()?.began_at)),
        health: match state {
            Ok(state) => health_of(instance, node, state),
            Err(error) => format!("unknown: {error}"),
        },
        files: None,
    })
}

fn health_of(instance: &NamedInstance, node: &NodeId, state: &CopyState) -> String {
    let topology = &instance.stored.record.topology;
    if let Some(bad) = state
        .scrub
        .as_ref()
        .and_then(|scrub| scrub.report.bad.first())
    {
        return format!("damaged: {bad}");
    }
    String::from(if !state.holds_data {
        "no data"
    } else if state.is_rebuild_wanted {
        "being rebuilt"
    } else if topology.is_behind(node) {
        "damaged, or behind what it had acknowledged"
    } else if !state.runs {
        "not running"
    } else if topology.role_of(node) == Some(Role::Primary) {
        "running"
    } else if topology.is_promotable(node) {
        "in sync"
    } else {
        "not in sync"
    })
}
