//! The results of the tools, as the command line prints them and the console draws them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use quorate_base::{NodeId, UnixMillis};
use quorate_disposal::RetiredCopy;
use quorate_recovery::ArchiveScrubResult;

/// One copy of a resource.
#[derive(Serialize)]
pub(crate) struct CopyRow {
    pub(crate) node: NodeId,
    pub(crate) role: String,
    pub(crate) position: Option<String>,
    pub(crate) scrubbed_at: Option<UnixMillis>,
    pub(crate) health: String,
    /// Of a retired copy: its number, which is the time of its retirement.
    pub(crate) id: Option<u64>,
    /// Of a retired copy: where its files are on its node.
    pub(crate) files: Option<PathBuf>,
}

impl CopyRow {
    pub(super) fn live(
        node: &NodeId,
        role: String,
        position: Option<String>,
        scrubbed_at: Option<UnixMillis>,
        health: String,
    ) -> CopyRow {
        CopyRow {
            node: node.clone(),
            role,
            position,
            scrubbed_at,
            health,
            id: None,
            files: None,
        }
    }

    pub(super) fn retired(node: &NodeId, copy: RetiredCopy) -> CopyRow {
        let health = format!("retired at {}, because {}", copy.at, copy.why);
        CopyRow {
            id: Some(copy.at.0),
            files: Some(copy.files),
            ..CopyRow::live(node, String::from("retired"), None, None, health)
        }
    }
}

/// The scrub of one copy.
#[derive(Serialize)]
pub(crate) struct ScrubRow {
    /// A node, or the archive.
    pub(crate) place: String,
    pub(crate) is_intact: bool,
    pub(crate) result: String,
}

impl ScrubRow {
    /// `finding` is the damage, if the copy was read.
    pub(super) fn of(place: &impl ToString, finding: anyhow::Result<Option<String>>) -> ScrubRow {
        ScrubRow {
            place: place.to_string(),
            is_intact: matches!(finding, Ok(None)),
            result: match finding {
                Ok(None) => String::from("intact"),
                Ok(Some(damage)) => format!("damaged: {damage}"),
                Err(error) => format!("not read: {error}"),
            },
        }
    }

    /// None for a resource without backups.
    pub(super) fn of_archive(findings: anyhow::Result<ArchiveScrubResult>) -> Option<ScrubRow> {
        let findings = match findings {
            Ok(findings) => findings,
            Err(error) => return Some(ScrubRow::of(&"archive", Err(error))),
        };
        let mut row = ScrubRow::of(&"archive", Ok(findings.damaged.first().cloned()));
        if let Some(old) = findings.superseded.first().filter(|_| row.is_intact) {
            row.result = format!("no new damage. Newer backups do without this: {old}");
        }
        (findings.backups > 0).then_some(row)
    }
}

/// The call of AWS's API that makes a new resource from a snapshot.
#[derive(Serialize)]
pub(crate) struct SuggestedSnapshotRestoreCall {
    pub(crate) service: &'static str,
    pub(crate) action: &'static str,
    pub(crate) parameters: BTreeMap<&'static str, String>,
}
