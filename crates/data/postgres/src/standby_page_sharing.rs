//! The files that a running standby may share with its primary. Pure.
//!
//! As in a base backup, a later copy of a logged page is as good as the standby's own, once it has replayed that far.
//! The offsets are those of `pg_control.h` and `bufpage.h`, which are alike in versions 15 to 18.

use std::ops::Range;

use quorate_engines::TimelineId;

use crate::wal_record_reader::number;
use crate::wal_segment_ranges::history_file;

/// The control file.
pub const CONTROL_FILE: &str = "global/pg_control";
/// The byte range of `pg_control` that holds the last checkpoint's position.
pub const CHECKPOINT_BYTES: Range<usize> = 32..40;
/// The folder of replication slots. A server reads it only when it starts.
pub const SLOTS_FOLDER: &str = "pg_replslot";

/// Whether a file is a segment of the write-ahead log, or a timeline's history.
#[must_use]
pub fn is_log(path: &str) -> bool {
    path.strip_prefix("pg_wal/")
        .is_some_and(|name| is_hex(name.trim_end_matches(".history")))
}

/// Whether a file's pages have an LSN that rises with each change, which holds for a relation's main fork.
#[must_use]
pub fn has_versions(path: &str) -> bool {
    fork_of(path) == Some("")
}

/// Whether WAL replay maintains a file whose pages have no usable LSN, such as the commit log or a visibility map.
#[must_use]
pub fn is_replayed(path: &str) -> bool {
    let folders = [
        "pg_xact/",
        "pg_commit_ts/",
        "pg_multixact/members/",
        "pg_multixact/offsets/",
    ];
    matches!(fork_of(path), Some("vm" | "fsm" | "init"))
        || folders
            .iter()
            .any(|folder| path.strip_prefix(folder).is_some_and(is_hex))
}

/// The relation fork in a file name such as `base/5/16384_vm.1`; empty for the main fork.
fn fork_of(path: &str) -> Option<&str> {
    let ((top, _), (_, name)) = (path.split_once('/')?, path.rsplit_once('/')?);
    let stem = name.split('.').next()?;
    let (relation, fork) = stem.split_once('_').unwrap_or((stem, ""));
    let is_relation = matches!(top, "base" | "global" | "pg_tblspc") && !path.contains("pgsql_tmp");
    (is_relation && relation.parse::<u32>().is_ok()).then_some(fork)
}

fn is_hex(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The LSN of a relation's page; none if no record has changed it.
#[must_use]
pub fn page_version(page: &[u8]) -> Option<u64> {
    Some(number(page, 0, 4)? << 32 | number(page, 4, 4)?).filter(|lsn| *lsn > 0)
}

/// Whether the primary's files have the standby's system identifier, and none of their pages is older than it once was.
///
/// Recovery and promotion may write older pages over newer ones. The first checkpoint after either puts that right.
#[must_use]
pub fn is_settled(
    standby_control: &[u8],
    primary_control: &[u8],
    primary_has: impl Fn(&str) -> bool,
) -> bool {
    const SHUT_DOWN: u64 = 1;
    const IN_PRODUCTION: u64 = 6;
    let next_timeline =
        number(primary_control, 48, 4).and_then(|timeline| u32::try_from(timeline + 1).ok());
    number(standby_control, 0, 8) == number(primary_control, 0, 8)
        && matches!(
            number(primary_control, 16, 4),
            Some(SHUT_DOWN | IN_PRODUCTION)
        )
        && next_timeline
            .is_some_and(|next| !primary_has(&format!("pg_wal/{}", history_file(TimelineId(next)))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_replay_keeps_equal_are_shared() {
        let kinds = |path| (is_log(path), has_versions(path), is_replayed(path));
        for path in ["pg_wal/00000001000000000000000A", "pg_wal/00000002.history"] {
            assert_eq!(kinds(path), (true, false, false), "{path}");
        }
        for path in [
            "base/5/1259",
            "base/5/16384.12",
            "global/1262",
            "pg_tblspc/9/PG_18_1/5/77",
        ] {
            assert_eq!(kinds(path), (false, true, false), "{path}");
        }
        for path in [
            "base/5/1259_vm",
            "base/5/7_fsm.1",
            "pg_xact/000A",
            "pg_multixact/members/0000",
        ] {
            assert_eq!(kinds(path), (false, false, true), "{path}");
        }
        for path in [
            CONTROL_FILE,
            "base/5/t3_16400",
            "base/5/pg_filenode.map",
            "base/pgsql_tmp/pgsql_tmp7.0.fileset/0.0",
            "pg_wal/xlogtemp.7",
            "pg_subtrans/0000",
            "pg_twophase/00000300",
        ] {
            assert_eq!(kinds(path), (false, false, false), "{path}");
        }
    }

    #[test]
    fn files_are_settled_only_after_a_checkpoint_of_their_last_writer() {
        let control = |system: u64, state: u32| {
            [
                &system.to_ne_bytes()[..],
                &[0; 8],
                &state.to_ne_bytes(),
                &[0; 28],
                &2_u32.to_ne_bytes(),
            ]
            .concat()
        };
        let standby = control(7, 5);
        let settled: Vec<u32> = (0..7)
            .filter(|state| is_settled(&standby, &control(7, *state), |_| false))
            .collect();
        assert_eq!(settled, [1, 6]);
        assert!(!is_settled(&standby, &control(8, 6), |_| false));
        assert!(!is_settled(&standby, &control(7, 6), |path| path
            == "pg_wal/00000003.history"));
        assert!(!is_settled(&[], &[], |_| false));
    }
}
