//! Replicates the automated backups of another region's instance. Here they are kept like those of a deleted instance.

use futures_util::{StreamExt, TryStreamExt, stream};

use quorate_backup::{ArchivedLogRun, LogChain, end_chain};
use quorate_control::{StoredRecord, Txn};
use quorate_neighbours::NeighbourRegion;

use super::messages::{
    PolledSourceInstance, SourcePollRequest, SourcePollResponse, arn_in, for_this_region,
};
use super::poller::{CrossRegionPollError, CrossRegionPoller};
use super::snapshot_copy::{folder_of_copies, pending_copy};
use crate::decide::backup::automated_of;
use crate::model::{
    ArchivedLogOffset, CrossRegionInstanceSource, InstanceContinuousBackup,
    RemoteFollowerRegistration, Snapshot, SourceRegionContact,
};

const FILES_AT_ONCE: usize = 2;

type InstanceLogChain = LogChain<ArchivedLogOffset>;

/// Appends the source region's archived log, from the offset `first` on, to the local chains in `own`, under `folder`. Returns
/// the source's names of the files to copy.
fn decide_log(
    own: &mut Vec<InstanceLogChain>,
    source: &[InstanceLogChain],
    first: ArchivedLogOffset,
    folder: &str,
) -> Vec<String> {
    let mut files = Vec::new();
    for chain in source {
        for run in &chain.runs {
            let copy = ArchivedLogRun {
                folder: format!("{folder}{}", run.folder),
                ..run.clone()
            };
            let mut known = own.iter_mut().flat_map(|chain| &mut chain.runs);
            if let Some(known) = known.find(|known| known.folder == copy.folder) {
                if known.files < run.files {
                    files.extend((known.files..run.files).map(|number| run.file(number)));
                    *known = copy;
                }
                continue;
            }
            match own.last_mut() {
                // Skip this folder of archived log: it has expired here, or is older than the first snapshot.
                Some(last) if run.after < last.end() => continue,
                None if run.end < first => continue,
                Some(last) if last.since == chain.since && last.end() == run.after => {
                    last.runs.push(copy)
                }
                _ => {
                    let _was_open = end_chain(own, "the source's log has a gap");
                    own.push(InstanceLogChain {
                        runs: vec![copy],
                        ..chain.clone()
                    });
                }
            }
            files.extend(run.names());
        }
        if let Some(last) = own
            .last_mut()
            .filter(|last| last.since == chain.since && last.end() == chain.end())
        {
            // Do not copy the source's end marker: this stretch of log stays open until the next one begins, as its base snapshot
            // may still be in transit.
            (last.until, last.ended) = (chain.until, None);
        }
    }
    files
}

impl CrossRegionPoller {
    pub(super) async fn follow_backups(
        &self,
        following: &StoredRecord<CrossRegionInstanceSource>,
        days: u32,
    ) -> Result<(), CrossRegionPollError> {
        let backup = self
            .catalog
            .view()
            .read::<InstanceContinuousBackup>(&following.id)?;
        let Some(backup) =
            backup.filter(|_| following.record.contact != SourceRegionContact::Ended)
        else {
            return self.leave(&following.record.region, following).await;
        };
        let visit = SourcePollRequest {
            global: None,
            id: following.id.clone(),
            follower: RemoteFollowerRegistration {
                region: self.owner.region.clone(),
                source: following.id.clone(),
                replica: None,
                engine_version: None,
                arn: arn_in(
                    &self.owner.region,
                    &self.owner.account,
                    InstanceContinuousBackup::resource(&following.id),
                ),
            },
            // Backup replication can always register anew: a source that was rolled back starts its next log chain above all
            // offsets copied here.
            may_begin: true,
            seed: None,
        };
        let SourcePollResponse::There(source) = self.visit(&following.record, &visit).await? else {
            let message = "Replication of automated backups has ended: the source is gone, or its region was unlinked";
            let ended = CrossRegionInstanceSource {
                contact: SourceRegionContact::Ended,
                ..following.record.clone()
            };
            return self
                .commit(self.event(&ended.name, message).replace(following, &ended))
                .await;
        };
        let (mut txn, first) = self.new_snapshots(&following.record, &source)?;
        let mut record = backup.record.clone();
        let folder = folder_of_copies(&self.owner.region);
        let files =
            first.map(|first| decide_log(&mut record.chains, &source.chains, first, &folder));
        let from = &NeighbourRegion::new(&self.links, &following.record.region);
        let copies = stream::iter(files.unwrap_or_default())
            .map(|file| async move { self.copy_object(from, &file).await });
        copies.buffered(FILES_AT_ONCE).try_collect::<()>().await?;
        if let Some(retained) = &mut record.retained {
            let recorded = std::mem::take(&mut retained.settings.recorded);
            retained.instance.clone_from(&source.name);
            retained.settings = for_this_region(&source.instance.settings);
            (
                retained.settings.recorded,
                retained.settings.backup_retention_days,
            ) = (recorded, days);
        }
        if record != backup.record {
            txn = txn.replace(&backup, &record);
        }
        let txn = match following.record.after_contact(source.name, source.instance) {
            Some(met) => txn.replace(following, &met),
            None => txn.require(following),
        };
        self.commit(txn).await
    }

    /// Requests copies of the source's snapshots that are newer than all local ones; at first only of the newest. Also returns
    /// the newest one's log offset.
    fn new_snapshots(
        &self,
        following: &CrossRegionInstanceSource,
        source: &PolledSourceInstance,
    ) -> Result<(Txn, Option<ArchivedLogOffset>), CrossRegionPollError> {
        let here = self.catalog.view().list::<Snapshot>()?;
        let here = automated_of(&here, &source.instance.resource_id);
        let last = here.iter().map(|(_, snapshot)| snapshot.created_at).max();
        let place = |snapshot: &Snapshot| snapshot.object.as_ref()?.log_from;
        let bases = || {
            source
                .snapshots
                .iter()
                .filter(|(_, snapshot)| place(snapshot).is_some())
        };
        let Some((_, newest)) = bases().max_by_key(|(_, snapshot)| snapshot.created_at) else {
            return Ok((Txn::new(), None));
        };
        let is_new = |snapshot: &Snapshot| {
            last.map_or(snapshot == newest, |last| snapshot.created_at > last)
        };
        let region = &following.region;
        let txn = bases().filter(|(_, snapshot)| is_new(snapshot)).fold(
            Txn::new(),
            |txn, (id, snapshot)| {
                txn.insert(
                    &format!("{id}-{region}"),
                    &pending_copy(&self.owner, region, id, snapshot),
                )
            },
        );
        Ok((txn, place(newest)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::UnixMillis;

    use super::*;

    /// Builds a test chain of archived log from tuples of folder, start offset and end offset, with one file per unit of offset.
    fn chain(runs: &[(&str, u64, u64)]) -> InstanceLogChain {
        let run = |&(folder, after, end): &(&str, u64, u64)| ArchivedLogRun {
            folder: folder.to_owned(),
            after: ArchivedLogOffset(after),
            end: ArchivedLogOffset(end),
            files: end - after,
        };
        let until = UnixMillis(runs.last().unwrap().2);
        InstanceLogChain {
            since: UnixMillis(0),
            until,
            groups: 1,
            runs: runs.iter().map(run).collect(),
            ended: None,
        }
    }

    #[test]
    fn each_file_is_copied_once_and_a_gap_begins_another_chain() {
        let mut own = Vec::new();
        let mut step = |runs: &[(&str, u64, u64)]| {
            decide_log(&mut own, &[chain(runs)], ArchivedLogOffset(2), "c/")
        };
        assert_eq!(step(&[("old", 0, 1), ("a", 1, 2)]), ["a/00000000.log"]);
        let grown = [("old", 0, 1), ("a", 1, 3), ("b", 3, 4)];
        assert_eq!(step(&grown), ["a/00000001.log", "b/00000000.log"]);
        assert!(step(&grown).is_empty());
        assert_eq!(step(&[("late", 8, 9)]), ["late/00000000.log"]);
        assert!(own[0].ended.take().is_some());
        assert_eq!(
            own,
            [
                chain(&[("c/a", 1, 3), ("c/b", 3, 4)]),
                chain(&[("c/late", 8, 9)])
            ]
        );
    }
}
