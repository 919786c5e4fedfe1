//! A node's retired copies: data that was replaced without the user's wish, and stays for a day.
//!
//! ```text
//!   NODE/retired/MILLIS/note.json    {"format":1, …}: whose files these are, and why they were replaced
//!   NODE/retired/MILLIS/files/       the folder as it was, moved here by a rename, so encrypted as before
//!   NODE/retired/MILLIS/gave-way     there if the files were removed early, until that is reported
//! ```

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::DisposalReason;

/// How long a retired copy stays.
const RETENTION_MS: u64 = 24 * 3_600_000;

const FORMAT: u32 = 1;
const NOTE: &str = "note.json";
const FILES: &str = "files";
/// A store is retired beside its own folder, as `STORE.damaged-MILLIS`. Operators' scripts know that name.
const STORE_MARK: &str = ".damaged-";
const GAVE_WAY: &str = "gave-way";

/// The resource that a copy belongs to, by its resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyOwner {
    /// A DB instance or a Multi-AZ DB cluster.
    Instance(String),
    /// A cache.
    Cache(String),
    /// One of the node's stores, which holds many resources, by the name of its folder.
    Store(String),
}

/// One retired copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredCopy {
    /// The resource that the files belong to.
    pub owner: CopyOwner,
    /// The name of the folder that the files came from.
    pub member: String,
    /// The reason why the copy was replaced.
    pub why: String,
    /// When it was retired.
    pub at: UnixMillis,
    /// The folder with its files.
    pub files: PathBuf,
}

/// The reason why a retired copy may go for good, once its day is over. A status in the catalog is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PurgeJustification {
    /// The catalog's quorum no longer has its resource.
    ResourceGone,
    /// Another copy serves, and a scrub that began at this time has read it whole and found it intact.
    SuccessorRead(UnixMillis),
}

impl RetiredCopy {
    /// Whether its day is over.
    #[must_use]
    pub fn is_due(&self, now: UnixMillis) -> bool {
        now.millis_since(self.at) >= RETENTION_MS
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RetirementRecord {
    format: u32,
    owner: CopyOwner,
    #[serde(default)]
    member: String,
    why: String,
}

impl RetirementRecord {
    pub(crate) fn new(owner: &CopyOwner, member: &str, why: &str) -> RetirementRecord {
        RetirementRecord {
            format: FORMAT,
            owner: owner.clone(),
            member: member.to_owned(),
            why: why.to_owned(),
        }
    }
}

/// The retired copies of one node. All its methods block, and return the file system's errors.
#[derive(Debug, Clone)]
pub struct RetiredCopyStore {
    folder: PathBuf,
}

impl RetiredCopyStore {
    /// The retired copies in a node's folder. Does no I/O.
    #[must_use]
    pub fn of_node(node: &Path) -> RetiredCopyStore {
        RetiredCopyStore {
            folder: node.join("retired"),
        }
    }

    /// The retired copies of the node that keeps one service's members in this folder.
    #[must_use]
    pub fn beside(members: &Path) -> RetiredCopyStore {
        RetiredCopyStore::of_node(members.parent().unwrap_or(members))
    }

    pub(crate) fn retire(&self, folder: &Path, note: &RetirementRecord) -> io::Result<()> {
        let moved = match &note.owner {
            CopyOwner::Store(name) => fs::rename(
                folder,
                self.folder
                    .with_file_name(format!("{name}{STORE_MARK}{}", UnixMillis::now().0)),
            ),
            _ => self.add(note, |entry| fs::rename(folder, entry.join(FILES))),
        };
        match moved {
            // Copying would decrypt the files, and fill a disk that was not meant for them.
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                self.note_no_space(note)?;
                return DisposalReason::Scratch.remove(folder);
            }
            moved => moved?,
        }
        tracing::info!(owner = ?note.owner, why = note.why, "a copy is retired");
        sync_parent(folder)
    }

    /// Records files that could not be kept, as if they had given way at once.
    pub(crate) fn note_no_space(&self, note: &RetirementRecord) -> io::Result<()> {
        self.add(note, |entry| File::create(entry.join(GAVE_WAY)).map(drop))
    }

    /// Makes an entry with a durable note, and then has `fill` complete it.
    fn add(
        &self,
        note: &RetirementRecord,
        fill: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let entry = self.new_entry()?;
        let filled = File::create_new(entry.join(NOTE)).and_then(|mut file| {
            file.write_all(&serde_json::to_vec(note)?)?;
            file.sync_all()?;
            sync_parent(&self.folder)?;
            sync_parent(&entry)?;
            fill(&entry)
        });
        match filled {
            Ok(()) => File::open(&entry)?.sync_all(),
            Err(error) => remove_tree(&entry).and(Err(error)),
        }
    }

    fn new_entry(&self) -> io::Result<PathBuf> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)?;
        let mut millis = UnixMillis::now().0;
        loop {
            let entry = self.folder.join(millis.to_string());
            match fs::create_dir(&entry) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => millis += 1,
                made => return made.map(|()| entry),
            }
        }
    }

    /// The entries and their times, oldest first.
    fn entries(&self) -> io::Result<Vec<(UnixMillis, PathBuf)>> {
        let listing = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            listing => listing?.collect::<io::Result<Vec<_>>>()?,
        };
        let dated = |entry: &fs::DirEntry| {
            let millis = entry.file_name().to_str()?.parse().ok()?;
            Some((UnixMillis(millis), entry.path()))
        };
        let mut entries: Vec<_> = listing.iter().filter_map(dated).collect();
        entries.sort();
        Ok(entries)
    }

    /// The entries that have this part and a readable note. Any other only waits for its expiry.
    fn with_part(&self, part: &str) -> io::Result<Vec<RetiredCopy>> {
        let read = |(at, entry): (UnixMillis, PathBuf)| {
            let note: RetirementRecord =
                serde_json::from_slice(&fs::read(entry.join(NOTE)).ok()?).ok()?;
            entry.join(part).exists().then(|| RetiredCopy {
                owner: note.owner,
                member: note.member,
                why: note.why,
                at,
                files: entry.join(FILES),
            })
        };
        Ok(self.entries()?.into_iter().filter_map(read).collect())
    }

    /// The copies that are there, oldest first.
    pub fn list(&self) -> io::Result<Vec<RetiredCopy>> {
        let mut copies = self.with_part(FILES)?;
        copies.retain(|copy| !copy.files.with_file_name(GAVE_WAY).exists());
        for entry in fs::read_dir(self.folder.parent().unwrap_or(&self.folder))? {
            copies.extend(store_at(entry?.path()));
        }
        copies.sort_by_key(|copy| copy.at);
        Ok(copies)
    }

    /// Deletes a copy if its day is over, and the evidence is from after its retirement.
    pub fn expire(
        &self,
        copy: &RetiredCopy,
        evidence: PurgeJustification,
        now: UnixMillis,
    ) -> io::Result<()> {
        let is_stale = matches!(evidence, PurgeJustification::SuccessorRead(at) if at < copy.at);
        if copy.is_due(now) && !is_stale {
            tracing::info!(owner = ?copy.owner, ?evidence, "a retired copy is removed");
            self.forget(copy)?;
        }
        Ok(())
    }

    /// Deletes the entries without a note, a day after a crash has left them.
    pub fn remove_leftovers(&self, now: UnixMillis) -> io::Result<()> {
        let is_whole = |entry: &Path| {
            entry.join(NOTE).exists() && [FILES, GAVE_WAY].iter().any(|it| entry.join(it).exists())
        };
        let entries = self.entries()?.into_iter();
        entries
            .filter(|(at, entry)| now.millis_since(*at) >= RETENTION_MS && !is_whole(entry))
            .try_for_each(|(_, entry)| remove_entry(&entry))
    }

    /// Deletes the copies of a resource that the user has deleted.
    pub fn delete_all_of(&self, owner: &CopyOwner) -> io::Result<()> {
        let copies = self.list()?.into_iter();
        copies
            .filter(|copy| copy.owner == *owner)
            .try_for_each(|copy| self.forget(&copy))
    }

    /// Deletes copies while the disk `lacks_space`, the oldest first. Each resource's first and last copy go after all others: a
    /// rebuild that repeats must not push out the copy that it began with. Stores stay, and so do the copies that `may_be_last`.
    pub fn evict_for_space(
        &self,
        lacks_space: impl Fn() -> bool,
        may_be_last: impl Fn(&CopyOwner) -> bool,
    ) -> io::Result<()> {
        if !lacks_space() {
            return Ok(());
        }
        let mut all = self.list()?;
        all.retain(|copy| !matches!(copy.owner, CopyOwner::Store(_)) && !may_be_last(&copy.owner));
        let mut in_order = all.clone();
        in_order.sort_by_key(|copy| {
            let mut own = all.iter().filter(|other| other.owner == copy.owner);
            own.next() == Some(copy) || own.next_back() == Some(copy)
        });
        for copy in in_order {
            if !lacks_space() {
                break;
            }
            tracing::warn!(owner = ?copy.owner, "a retired copy gives way to a disk that fills");
            // Mark the entry afterwards: a full disk may have no space for the mark before.
            remove_tree(&copy.files)?;
            File::create(copy.files.with_file_name(GAVE_WAY))?;
        }
        Ok(())
    }

    /// The copies that gave way early. Report each, and then [`RetiredCopyStore::forget`] it.
    pub fn evicted_early(&self) -> io::Result<Vec<RetiredCopy>> {
        self.with_part(GAVE_WAY)
    }

    /// Removes a copy's entry.
    pub fn forget(&self, copy: &RetiredCopy) -> io::Result<()> {
        match copy.owner {
            CopyOwner::Store(_) => DisposalReason::Scratch.remove(&copy.files),
            _ => copy.files.parent().map_or(Ok(()), remove_entry),
        }
    }
}

fn store_at(files: PathBuf) -> Option<RetiredCopy> {
    let (name, millis) = files.file_name()?.to_str()?.split_once(STORE_MARK)?;
    Some(RetiredCopy {
        owner: CopyOwner::Store(name.to_owned()),
        member: name.to_owned(),
        why: String::from("it was damaged, or the operator had it rebuilt"),
        at: UnixMillis(millis.parse().ok()?),
        files,
    })
}

fn remove_entry(entry: &Path) -> io::Result<()> {
    // The note goes first, so that half of a copy is never listed.
    match fs::remove_file(entry.join(NOTE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => remove_tree(entry),
    }
}

pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_parent(path)),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent()
        .map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(id: &str) -> CopyOwner {
        CopyOwner::Instance(id.to_owned())
    }

    fn node_with(ids: &[&str]) -> (tempfile::TempDir, RetiredCopyStore) {
        let node = tempfile::tempdir().unwrap();
        let retired = RetiredCopyStore::of_node(node.path());
        for id in ids {
            let data = node.path().join("data");
            fs::create_dir(&data).unwrap();
            retired
                .retire(&data, &RetirementRecord::new(&owner(id), id, "a test"))
                .unwrap();
        }
        (node, retired)
    }

    fn owners(copies: Vec<RetiredCopy>) -> Vec<CopyOwner> {
        copies.into_iter().map(|copy| copy.owner).collect()
    }

    #[test]
    fn a_copy_stays_for_a_day_and_until_another_was_read() {
        let (node, retired) = node_with(&["a"]);
        fs::create_dir(node.path().join("raft")).unwrap();
        let note = RetirementRecord::new(&CopyOwner::Store(String::from("raft")), "raft", "a test");
        retired.retire(&node.path().join("raft"), &note).unwrap();
        let copies = retired.list().unwrap();
        assert_eq!(copies.len(), 2);
        for copy in copies {
            let (at, end) = (copy.at.0, copy.at.0 + RETENTION_MS);
            for (read_at, now, stays) in
                [(at, end - 1, true), (at - 1, end, true), (at, end, false)]
            {
                retired.remove_leftovers(UnixMillis(now)).unwrap();
                retired
                    .expire(
                        &copy,
                        PurgeJustification::SuccessorRead(UnixMillis(read_at)),
                        UnixMillis(now),
                    )
                    .unwrap();
                assert_eq!(copy.files.exists(), stays, "{copy:?} {read_at} {now}");
            }
        }
        assert_eq!(retired.list().unwrap(), []);
    }

    #[test]
    fn a_copy_that_may_be_the_last_does_not_give_way() {
        let (_node, retired) = node_with(&["a", "b"]);
        retired
            .evict_for_space(|| true, |it| *it == owner("a"))
            .unwrap();
        assert_eq!(owners(retired.list().unwrap()), [owner("a")]);
    }

    #[test]
    fn the_oldest_copy_gives_way_first_and_is_reported() {
        let (_node, retired) = node_with(&["a", "b"]);
        retired
            .evict_for_space(|| retired.list().unwrap().len() > 1, |_| false)
            .unwrap();
        assert_eq!(owners(retired.list().unwrap()), [owner("b")]);
        let gone = retired.evicted_early().unwrap();
        retired.forget(&gone[0]).unwrap();
        assert_eq!(owners(gone), [owner("a")]);
        assert_eq!(retired.evicted_early().unwrap(), []);
    }

    #[test]
    fn a_rebuild_that_repeats_leaves_its_first_copy() {
        let (_node, retired) = node_with(&["a", "b", "a", "a", "a"]);
        let before = retired.list().unwrap();
        retired
            .evict_for_space(|| retired.list().unwrap().len() > 3, |_| false)
            .unwrap();
        assert_eq!(
            retired.list().unwrap(),
            [0, 1, 4].map(|at| before[at].clone())
        );
    }

    #[test]
    fn deleting_a_resource_leaves_the_copies_of_others() {
        let (_node, retired) = node_with(&["a", "b", "a"]);
        retired.delete_all_of(&owner("a")).unwrap();
        assert_eq!(owners(retired.list().unwrap()), [owner("b")]);
    }

    #[test]
    fn format_1_is_read() {
        let (node, retired) = node_with(&[]);
        let entry = node.path().join("retired/7");
        fs::create_dir_all(entry.join("files")).unwrap();
        let note = r#"{"format":1,"owner":{"instance":"a"},"why":"a rewind"}"#;
        fs::write(entry.join("note.json"), note).unwrap();
        assert_eq!(owners(retired.list().unwrap()), [owner("a")]);
    }
}
