//! Mends a stopped member's WAL with the archived WAL, which has the same bytes at the same positions.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use quorate_backup::{ArchivedLogRun, LogPieceReader, LogPieceSourceRange};
use quorate_engines::{EngineError, EngineOsAccount, blocking, durable_files};
use quorate_postgres::segment_start;
use quorate_rds::model::ArchivedLogOffset;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;

const PAGE_BYTES: u64 = 8_192;

impl LocalMember {
    /// Overwrites the WAL from the page with the position `from` on, as far as the archive reaches. The files as they were are retired.
    /// False if the archive has nothing of that.
    pub(super) async fn mend_wal(
        &self,
        assignment: &MemberAssignment,
        archived: &[ArchivedLogRun<ArchivedLogOffset>],
        from: u64,
    ) -> Result<bool, ReconcileError> {
        let segment_bytes = self.tools(assignment)?.controldata().await?.segment_bytes;
        let scratch = self
            .paths
            .prepare_streamed_image(&self.host.account)?
            .root()
            .to_owned();
        let from = from - from % PAGE_BYTES;
        let fetched = self
            .fetch_wal(archived, from, segment_bytes, &scratch)
            .await;
        let slices = fetched.map_err(|error| {
            ReconcileError::Configuration(format!("its damaged log was not mended: {error}"))
        })?;
        let is_mended = !slices.is_empty();
        let (wal, home) = (
            self.paths.data().join("pg_wal"),
            self.paths.root().to_owned(),
        );
        let old = self.replaced(format!(
            "its log was mended from the archive, from byte {from} on"
        ));
        let account = self.host.account.clone();
        let mend = move || {
            let mut files = Vec::from_iter(slices.iter().map(|slice| wal.join(&slice.file)));
            files.sort();
            files.dedup();
            files.retain(|file: &PathBuf| file.exists());
            old.keep_before_overwrite(&home, &files)?;
            slices
                .iter()
                .try_for_each(|slice| overwrite(slice, &scratch, &wal, segment_bytes, &account))
        };
        blocking(mend)
            .await
            .map_err(EngineError::io("mend the log"))?;
        self.paths.discard_image()?;
        Ok(is_mended)
    }

    /// Lays the archived WAL down in `scratch`, the newest first, back to the position `from`. Returns its ranges from there on.
    async fn fetch_wal(
        &self,
        archived: &[ArchivedLogRun<ArchivedLogOffset>],
        from: u64,
        segment_bytes: u64,
        scratch: &Path,
    ) -> Result<Vec<LogPieceSourceRange>, SnapshotError> {
        let (archive, file) = (self.archive()?, scratch.join("piece"));
        let names = Vec::from_iter(archived.iter().flat_map(ArchivedLogRun::names));
        let (mut slices, mut is_covered) = (Vec::new(), false);
        for name in names.iter().rev() {
            archive.fetch_file(&name.parse()?, &file, None).await?;
            let (piece, folder) = (LogPieceReader::open(&file)?, scratch.to_owned());
            std::fs::remove_file(&file).map_err(EngineError::io("remove a piece of the log"))?;
            for slice in tokio::task::spawn_blocking(move || piece.extract_into(&folder))
                .await??
                .slices
            {
                let Some(start) = segment_start(&slice.file, segment_bytes) else {
                    continue;
                };
                is_covered |= start.0 + slice.at <= from;
                let (at, end) = (
                    slice.at.max(from.saturating_sub(start.0)),
                    slice.at + slice.bytes,
                );
                slices.extend((at < end).then(|| LogPieceSourceRange {
                    file: slice.file,
                    at,
                    bytes: end - at,
                }));
            }
            if is_covered {
                break;
            }
        }
        Ok(slices)
    }
}

fn overwrite(
    slice: &LogPieceSourceRange,
    from: &Path,
    to: &Path,
    segment_bytes: u64,
    account: &EngineOsAccount,
) -> io::Result<()> {
    let path = to.join(&slice.file);
    let mut source = File::open(from.join(&slice.file))?;
    let mut options = File::options();
    options.write(true).create(true).mode(0o600);
    let mut target = options.custom_flags(nix::libc::O_NOFOLLOW).open(&path)?;
    account.chown(&path)?;
    // The server refuses a segment of another size.
    target.set_len(segment_bytes)?;
    source.seek(SeekFrom::Start(slice.at))?;
    target.seek(SeekFrom::Start(slice.at))?;
    io::copy(&mut source.take(slice.bytes), &mut target)?;
    target.sync_all()?;
    durable_files::sync_parent(&path)
}
