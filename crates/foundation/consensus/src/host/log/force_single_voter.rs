//! Makes a stopped host the only voter of its Raft groups, after the other voters are lost for good.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;

use openraft::EntryPayload;

use quorate_cipher::Cipher;

use super::codec::{MetadataRowKind, decode, encode, entry_key, meta_key};
use super::disk::{LogKeyspace, SharedLogDisk};
use crate::host::openraft_type_config::{GroupId, LeaderId, LogId, OpenraftLogEntry, Vote};
use crate::offline::{membership_of, unavailable};
use crate::single_group_types::VoterNodeAddress;
use crate::single_group_voter::GroupError;

/// Appends a membership with `own` as the only voter to each group of the host in `folder`. At its next start the host commits
/// all that its log has. The caller must fence the other voters permanently. Blocks.
///
/// # Errors
/// When the log cannot be read or written, or its host runs.
pub fn force_single_voter(
    folder: &Path,
    cipher: &Cipher,
    own: &VoterNodeAddress,
) -> Result<(), GroupError> {
    append_memberships(folder, cipher, own).map_err(unavailable)
}

fn append_memberships(
    folder: &Path,
    cipher: &Cipher,
    own: &VoterNodeAddress,
) -> Result<(), Box<dyn Error>> {
    let disk = SharedLogDisk::open(&folder.join("log"), cipher)?;
    let keys = disk.meta_keys()?;
    let groups: BTreeSet<_> = keys.iter().filter_map(|key| key.first_chunk()).collect();
    let mut batch = disk.batch();
    for group in groups
        .into_iter()
        .map(|key| GroupId(u64::from_be_bytes(*key)))
    {
        let purged = disk.meta(&meta_key(group, MetadataRowKind::Purged))?;
        let purged: Option<LogId> = purged.map(|bytes| decode(&bytes)).transpose()?;
        let last: Option<OpenraftLogEntry> = disk
            .last_entry(group)?
            .map(|bytes| decode(&bytes))
            .transpose()?;
        // Skip a replica with an empty log: as the only voter, it would serve an empty partition.
        let Some(last) = last.map(|entry| entry.log_id).max(purged) else {
            continue;
        };
        let vote_key = meta_key(group, MetadataRowKind::Vote);
        let vote: Option<Vote> = disk
            .meta(&vote_key)?
            .map(|bytes| decode(&bytes))
            .transpose()?;
        let term = vote
            .unwrap_or_default()
            .leader_id
            .term
            .max(last.leader_id.term)
            + 1;
        let entry = OpenraftLogEntry {
            log_id: LogId::new(LeaderId::new(term, own.id()), last.index + 1),
            payload: EntryPayload::Membership(membership_of(std::slice::from_ref(own))),
        };
        let key = entry_key(group, entry.log_id.index);
        disk.insert(&mut batch, LogKeyspace::Entries, &key, encode(&entry));
        disk.insert(
            &mut batch,
            LogKeyspace::Meta,
            &vote_key,
            encode(&Vote::new(term, own.id())),
        );
    }
    Ok(disk.commit(batch, true)?)
}
