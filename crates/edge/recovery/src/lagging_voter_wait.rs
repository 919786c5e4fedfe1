//! Keeps two voters that are both behind from forming a quorum without the third (`docs/design/damage.md`).
//!
//! A node notes the number of the newest copy of the catalog that it knows of. If the archive has a much later one at its start, the
//! node was away or its disk went back. The others have then gone on without it, and may have writes that it lacks.

use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use quorate_archive::{Archive, ObjectName};
use quorate_base::RegionName;
use quorate_consensus::VoterNodeAddress;
use quorate_control::{View, answers, next_tick};
use quorate_region::transport::RpcClient;

use crate::catalog_backup::folder_of;
use crate::catalog_timeline::CatalogTimeline;

pub(crate) const FILE: &str = "archive-seen";
const FORMAT: u32 = 1;
/// The file is overwritten in place, within one sector: that is atomic, and works on a full disk.
const FILE_BYTES: usize = 256;
const NOTE_EVERY: Duration = Duration::from_secs(2);
/// A node that is up to date may not have noted this many copies yet.
const UNNOTED_COPIES_MAX: u64 = 2;
/// A voter that waits answers each connection with this.
const BEHIND: &[u8; 16] = b"quorate: behind\n";
const ARCHIVE_WAIT: Duration = Duration::from_secs(3);
const VOTER_WAIT: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(100);
const WARN_AFTER: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct VoterStalenessMarker {
    format: u32,
    /// The archive's folder with the copies of the catalog.
    folder: String,
    copy: u64,
}

/// A note that is missing or damaged proves nothing.
fn read(node: &Path) -> Option<VoterStalenessMarker> {
    let note: VoterStalenessMarker =
        serde_json::from_slice(&std::fs::read(node.join(FILE)).ok()?).ok()?;
    (note.format == FORMAT).then_some(note)
}

fn write(node: &Path, note: &VoterStalenessMarker) -> io::Result<()> {
    let mut bytes = serde_json::to_vec(note)?;
    bytes.resize(FILE_BYTES, b' ');
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(node.join(FILE))?;
    file.write_all(&bytes)?;
    file.sync_data()
}

/// Keeps the note in a voter's folder current, until the future is dropped.
pub(crate) async fn keep_progress(node: PathBuf, region: &RegionName, view: &View) {
    let note = async || {
        let Some(history) = view.read::<CatalogTimeline>(CatalogTimeline::ID)? else {
            return anyhow::Ok(());
        };
        let (folder, copy) = (
            folder_of(region, &history.record)?.to_string(),
            history.record.copy,
        );
        let node = node.clone();
        // The view passes through earlier states while the log is replayed.
        let write_news = move || match read(&node) {
            Some(noted) if noted.folder == folder && noted.copy >= copy => Ok(()),
            _ => write(
                &node,
                &VoterStalenessMarker {
                    format: FORMAT,
                    folder,
                    copy,
                },
            ),
        };
        Ok(tokio::task::spawn_blocking(write_news).await??)
    };
    loop {
        if let Err(error) = note().await {
            tracing::debug!(%error, "this node may wait for the others at its next start");
        }
        next_tick(NOTE_EVERY).await;
    }
}

impl VoterStalenessMarker {
    /// An archive that does not answer proves nothing.
    async fn is_behind(&self, archive: &Archive) -> bool {
        let newest = async {
            let folder: ObjectName = self.folder.parse().ok()?;
            let copies = timeout(ARCHIVE_WAIT, archive.list(Some(&folder)))
                .await
                .ok()?
                .ok()?;
            copies
                .last()?
                .as_str()
                .rsplit('/')
                .next()?
                .parse::<u64>()
                .ok()
        };
        newest
            .await
            .is_some_and(|newest| newest > self.copy + UNNOTED_COPIES_MAX)
    }
}

/// Returns once a voter may take part in elections: it is not behind the archive, or another voter serves, or all are behind.
///
/// # Errors
/// If the voter's port cannot be opened.
pub async fn await_current_voter(
    node: &Path,
    archive: &Archive,
    address: SocketAddr,
    others: &[VoterNodeAddress],
    caller: &RpcClient,
) -> io::Result<()> {
    let Some(note) = read(node) else {
        return Ok(());
    };
    let one_serves = async {
        let ask = || {
            join_all(
                others
                    .iter()
                    .map(|it| answers(caller, &it.node, it.address, VOTER_WAIT)),
            )
        };
        while !ask().await.contains(&true) {
            sleep(POLL_EVERY).await;
        }
    };
    let wait = async {
        if !note.is_behind(archive).await {
            return Ok(());
        }
        let listener = TcpListener::bind(address).await?;
        tokio::select! {
            failed = say_behind(listener) => failed,
            () = await_all_behind(node, others) => Ok(()),
        }
    };
    tokio::select! {
        waited = wait => waited,
        () = one_serves => Ok(()),
    }
}

async fn say_behind(listener: TcpListener) -> io::Result<()> {
    loop {
        let (mut peer, _) = listener.accept().await?;
        if let Err(error) = peer.write_all(BEHIND).await {
            tracing::debug!(%error, "a caller has gone");
        }
    }
}

/// Also returns once the operator has removed the note.
async fn await_all_behind(node: &Path, others: &[VoterNodeAddress]) {
    let says_behind = |address| async move {
        let mut said = [0; BEHIND.len()];
        let read = async {
            TcpStream::connect::<SocketAddr>(address)
                .await?
                .read_exact(&mut said)
                .await
        };
        matches!(timeout(VOTER_WAIT, read).await, Ok(Ok(_))) && said == *BEHIND
    };
    let (file, mut warn_at) = (node.join(FILE), Some(Instant::now() + WARN_AFTER));
    while file.exists()
        && join_all(others.iter().map(|it| says_behind(it.address)))
            .await
            .contains(&false)
    {
        if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
            tracing::warn!(
                "the region has gone on without this node, which waits for one that is up to date. If that is lost for good, remove \
                 {} and accept the loss of the last writes",
                file.display()
            );
        }
        sleep(POLL_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_backup::tests::{NAME, RELEASED, archive_with};

    #[tokio::test]
    async fn a_node_is_behind_once_the_archive_has_three_later_copies() {
        let (node, archive) = archive_with(RELEASED).await;
        let (folder, _) = NAME.rsplit_once('/').unwrap();
        // The archive has copy 9.
        for (copy, is_behind) in [(10, false), (7, false), (6, true)] {
            let text = format!(r#"{{"format":1,"folder":"{folder}","copy":{copy}}}  "#);
            std::fs::write(node.path().join(FILE), text).unwrap();
            assert_eq!(
                read(node.path()).unwrap().is_behind(&archive).await,
                is_behind
            );
        }
    }
}
