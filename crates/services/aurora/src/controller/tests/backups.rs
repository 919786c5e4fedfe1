//! Tests of automated backups: one node archives the log, base snapshots are taken, and expired ones are removed.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_rds::clusters::model::{
    AutoPauseState, CapacityInHalfAcus, ClusterContinuousBackup, ClusterSnapshot, SERVERLESS_CLASS,
    ServerlessScaling, SnapshotArchiveLayout, VolumeCopyAttempt, VolumeCopyAttemptId,
    VolumeLogChain, VolumeLogFileSeries,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::SnapshotStatus;
use quorate_rds::model::{DesiredInstanceState, InstanceMemberLifecycle};
use quorate_volume::protocol::Lsn;

use super::region::TestRegion;
use crate::decide::trial_restore::{TrialRestoreOutcome, apply_outcome};

const ID: &str = "cluster-TEST";
const DAY_MS: u64 = 86_400_000;

impl TestRegion {
    async fn backup(&self) -> StoredRecord<ClusterContinuousBackup> {
        self.catalog.read(ID).await.unwrap().unwrap()
    }

    fn bases(&self) -> Vec<StoredRecord<ClusterSnapshot>> {
        self.catalog.view().list().unwrap()
    }

    async fn change_backup(&self, change: impl Fn(&mut ClusterContinuousBackup)) {
        let change = |backup: &mut ClusterContinuousBackup| {
            change(backup);
            true
        };
        self.catalog.update(ID, change).await.unwrap();
    }

    async fn archiver(&self) -> VolumeCopyAttempt {
        self.backup().await.record.archiver.unwrap()
    }

    /// A region whose cluster is backed up, and whose archiver has begun to archive its log.
    async fn backed_up() -> TestRegion {
        let mut region = TestRegion::running(1).await;
        region.backs_up = true;
        region.decide().await;
        region
            .change_backup(|backup| backup.chains.push(chain(0)))
            .await;
        region
    }

    /// A test region with a running trial restore of the first base snapshot, which is three days old.
    async fn on_trial() -> TestRegion {
        let mut region = TestRegion::backed_up().await;
        region.decide().await;
        region.take(&region.bases()[0].id, 50, 3).await;
        let due = |backup: &mut ClusterContinuousBackup| backup.trials.began = Some(ago(2));
        region.change_backup(due).await;
        region.trial_every_ms = DAY_MS;
        region.decide().await;
        assert!(region.backup().await.record.trials.running.is_some());
        region
    }

    /// Completes a snapshot as an agent would: at this LSN, `days_ago` days ago.
    async fn take(&self, id: &str, lsn: u64, days_ago: u64) {
        let change = |snapshot: &mut ClusterSnapshot| {
            snapshot.status = SnapshotStatus::Available;
            snapshot.created_at = ago(days_ago);
            snapshot.image = Some(SnapshotArchiveLayout {
                folder: snapshot.folder(),
                manifest: "m".into(),
                page_bytes: 8_192,
                pages_per_group: 64,
                size_bytes: 1,
                lsn: Some(Lsn(lsn)),
                complete_at: Some(ago(days_ago)),
            });
            true
        };
        self.catalog.update(id, change).await.unwrap();
    }
}

fn ago(days: u64) -> UnixMillis {
    UnixMillis(UnixMillis::now().0 - days * DAY_MS)
}

fn chain(days_ago: u64) -> VolumeLogChain {
    let run = |folder: &str, after: u64, end: u64| VolumeLogFileSeries {
        folder: folder.into(),
        after: Lsn(after),
        end: Lsn(end),
        files: 1,
    };
    VolumeLogChain {
        since: ago(days_ago),
        until: UnixMillis::now(),
        groups: 1,
        runs: vec![run("x", 0, 100), run("y", 100, 200)],
        ended: None,
    }
}

#[tokio::test]
async fn a_node_beside_the_writers_archives_and_another_one_when_it_is_lost() {
    let mut region = TestRegion::backed_up().await;
    let first = region.archiver().await;
    let writer = region.cluster().await.record.members["m1"].node.clone();
    assert_eq!((first.number, first.run), (1, None));
    assert_ne!(Some(&first.node), writer.as_ref());
    region
        .change_backup(|backup| {
            let attempt = backup.archiver.clone().unwrap();
            backup.archiver = Some(attempt.claimed_by(7, UnixMillis::now()));
        })
        .await;
    region.lose(&first.node.as_str()["us-east-1".len()..], 1);
    region.decide().await;
    let second = region.archiver().await;
    assert_eq!((second.number, second.is_open()), (2, true));
    assert_ne!(second.node, first.node);
    let late = VolumeCopyAttemptId { number: 1, run: 7 };
    let backup = region.backup().await.record;
    assert_eq!(
        record_changes::log_idle(&backup, late, UnixMillis::now()),
        None
    );
}

#[tokio::test]
async fn a_base_is_taken_once_log_is_archived_and_the_cluster_stays_available() {
    let region = TestRegion::backed_up().await;
    region.decide().await;
    let bases = region.bases();
    let [base] = bases.as_slice() else {
        panic!("{bases:?}");
    };
    assert!(base.id.starts_with("rds:c-") && base.record.automated);
    assert!(
        base.record
            .folder()
            .starts_with("rds/cluster-backup/cluster-TEST/")
    );
    let cluster = region.cluster().await.record;
    assert_eq!(cluster.status.to_string(), "available");
    region.take(&base.id, 50, 0).await;
    assert_eq!(region.decide().await, [] as [String; 0]);
}

#[tokio::test]
async fn old_bases_and_their_log_go_by_the_clusters_retention() {
    let region = TestRegion::backed_up().await;
    region.decide().await;
    let first = region.bases().remove(0);
    region
        .change_backup(|backup| backup.chains = vec![chain(3)])
        .await;
    region.take(&first.id, 50, 3).await;
    let second = ClusterSnapshot {
        resource_id: "dbcluster-snapshot-SECOND".into(),
        ..first.record.clone()
    };
    region
        .catalog
        .commit(Txn::new().insert("second", &second))
        .await
        .unwrap();
    region.take("second", 120, 2).await;
    let third = Txn::new().insert("third", &second);
    region.catalog.commit(third).await.unwrap();
    region.take("third", 180, 0).await;
    region.decide().await;
    let status = |id: &str| {
        let bases = region.bases();
        bases
            .into_iter()
            .find(|base| base.id == id)
            .unwrap()
            .record
            .status
    };
    assert_eq!(status(&first.id), SnapshotStatus::Deleting);
    assert_eq!(
        status("second"),
        SnapshotStatus::Available,
        "a day ago needs it"
    );
    let backup = region.backup().await.record;
    assert_eq!(backup.going.into_iter().collect::<Vec<_>>(), ["x"]);
    assert_eq!(backup.chains[0].after(), Lsn(100));
}

#[tokio::test]
async fn automated_backups_go_when_their_cluster_is_gone() {
    let region = TestRegion::backed_up().await;
    region.decide().await;
    region
        .change(|cluster| {
            cluster.desired = DesiredInstanceState::Deleted;
            cluster.members.clear();
        })
        .await;
    region.decide().await;
    assert!(region.events().contains(&"DB cluster deleted".to_owned()));
    region.decide_removals().await;
    let backup = region.backup().await;
    assert_eq!(backup.record.archiver, None);
    assert_eq!(backup.record.going.len(), 2);
    let bases = region.bases();
    assert_eq!(bases[0].record.status, SnapshotStatus::Deleting);
    // Remove the base snapshot's catalog record, as the archive's garbage collection would.
    let txn = Txn::new().remove(&bases[0]);
    region.catalog.commit(txn).await.unwrap();
    region.change_backup(|backup| backup.going.clear()).await;
    region.decide_removals().await;
    let left: Vec<StoredRecord<ClusterContinuousBackup>> = region.catalog.view().list().unwrap();
    assert!(left.is_empty());
}

#[tokio::test]
async fn nothing_is_archived_where_it_is_switched_off() {
    let mut region = TestRegion::backed_up().await;
    region.backs_up = false;
    region.decide().await;
    assert!(!region.archiver().await.is_open());
    assert_eq!(region.bases(), []);
}

#[tokio::test]
async fn retention_waits_for_a_trial_until_its_node_is_lost() {
    let mut region = TestRegion::on_trial().await;
    let trial = region.backup().await.record.trials.running.unwrap();
    let newer = region.bases().into_iter().find(|b| b.id != trial.base);
    region.take(&newer.unwrap().id, 120, 2).await;
    let status = |region: &TestRegion| {
        let tried = region.bases().into_iter().find(|b| b.id == trial.base);
        tried.unwrap().record.status
    };
    region.decide().await;
    assert_eq!(status(&region), SnapshotStatus::Available);
    assert!(region.backup().await.record.going.is_empty());

    region.lose(&trial.node.as_str()["us-east-1".len()..], 1);
    region.decide().await;
    assert_eq!(status(&region), SnapshotStatus::Deleting);
    let trials = region.backup().await.record.trials;
    assert_eq!((trials.running, trials.failure), (None, None));
    assert!(region.events().iter().any(|t| t.contains("was abandoned")));
}

#[tokio::test]
async fn a_failed_trial_is_followed_by_a_base_even_if_nothing_was_written() {
    let mut region = TestRegion::backed_up().await;
    region.decide().await;
    region.take(&region.bases()[0].id, 0, 0).await;
    let due = |backup: &mut ClusterContinuousBackup| backup.trials.began = Some(ago(2));
    region.change_backup(due).await;
    region.trial_every_ms = DAY_MS;
    region.decide().await;
    assert_eq!(region.bases().len(), 1);
    let fail = |backup: &mut ClusterContinuousBackup| {
        let trial = backup.trials.running.clone().unwrap();
        let failed = TrialRestoreOutcome::Failed("damaged".into());
        let end = apply_outcome(backup, &trial, &failed, UnixMillis::now());
        *backup = end.unwrap().backup;
        // Begin a log chain, as the archiver would next.
        backup.chains.push(chain(0));
    };
    region.change_backup(fail).await;
    region.decide().await;
    assert_eq!(region.bases().len(), 2);
}

#[tokio::test]
async fn a_trial_ends_without_an_event_before_the_backups_of_its_cluster_go() {
    let region = TestRegion::on_trial().await;
    region
        .change(|cluster| {
            cluster.desired = DesiredInstanceState::Deleted;
            cluster.members.clear();
        })
        .await;
    region.decide().await;
    region.decide_removals().await;
    let backup = region.backup().await.record;
    assert!(!backup.going.is_empty() && backup.trials.running.is_none());
    assert!(
        !region
            .events()
            .iter()
            .any(|events| events.contains("trial"))
    );
}

#[tokio::test]
async fn a_paused_writer_resumes_only_if_its_last_records_never_reach_the_archive() {
    for (archived_until, resumes) in [(ago(0), false), (ago(2), true)] {
        let region = TestRegion::backed_up().await;
        region.decide().await;
        region.take(&region.bases()[0].id, 50, 0).await;
        region
            .change_backup(|backup| backup.chains[0].until = archived_until)
            .await;
        region
            .change(|cluster| {
                cluster.settings.scaling = Some(ServerlessScaling {
                    min: CapacityInHalfAcus(0),
                    max: CapacityInHalfAcus::STEP,
                    pause_after_s: 300,
                });
                let writer = cluster.members.get_mut("m1").unwrap();
                writer.class = SERVERLESS_CLASS.into();
                (writer.pause, writer.state, writer.since) = (
                    Some(AutoPauseState::Paused),
                    InstanceMemberLifecycle::Stopped,
                    ago(1),
                );
            })
            .await;
        region.decide().await;
        assert_eq!(
            region.cluster().await.record.asleep_since().is_none(),
            resumes
        );
    }
}
