//! Cluster helpers for the API test fixture.

use quorate_base::Epoch;
use quorate_control::{StoredRecord, Txn};
use quorate_rds::clusters::fixture;
use quorate_rds::clusters::model::{Cluster, ClusterStatus, VolumeRecord};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{InstanceMemberLifecycle, InstanceStatus};

use crate::tests::fixture::ApiFixture;

pub(super) const CREATE: &str = "Action=CreateDBCluster&Engine=aurora-postgresql\
     &MasterUsername=app&MasterUserPassword=secret99&DBClusterIdentifier=";
pub(super) const MEMBER: &str = "Action=CreateDBInstance&Engine=aurora-postgresql\
     &DBInstanceClass=db.r6g.large&DBClusterIdentifier=";

impl ApiFixture {
    pub(super) async fn cluster(&self, id: &str) -> StoredRecord<Cluster> {
        self.catalog.read(id).await.unwrap().unwrap()
    }

    pub(super) async fn change_cluster(&self, id: &str, change: impl FnOnce(&mut Cluster)) {
        let stored = self.cluster(id).await;
        let mut record = stored.record.clone();
        change(&mut record);
        let txn = record_changes::change(&stored, &record);
        self.catalog.commit(txn).await.unwrap();
    }

    /// Simulates the controller: gives the cluster a volume.
    pub(super) async fn with_volume(&self, id: &str) {
        let volume = VolumeRecord {
            page_bytes: 8_192,
            pages_per_group: 32,
            larger_from: None,
            groups: Vec::new(),
            wanted_groups: 1,
            origin: None,
        };
        let resource_id = self.cluster(id).await.record.resource_id;
        let txn = Txn::new().insert(&resource_id, &volume);
        self.catalog.commit(txn).await.unwrap();
    }

    /// Creates a cluster with members and does what controller and agents would: all run, the first one writes.
    pub(super) async fn cluster_with(&self, id: &str, members: &[&str]) {
        self.ok(&format!("{CREATE}{id}&EngineVersion=15")).await;
        for member in members {
            self.ok(&format!("{MEMBER}{id}&DBInstanceIdentifier={member}"))
                .await;
        }
        self.change_cluster(id, |cluster| {
            cluster.status = ClusterStatus::Available;
            cluster.writer = members.first().map(|m| (*m).to_owned());
            cluster.serving = Some(Epoch::FIRST);
            cluster.created = true;
            for (number, (member, letter)) in
                (1..).zip(cluster.members.values_mut().zip("abc".chars()))
            {
                member.node = Some(fixture::node(letter));
                member.state = InstanceMemberLifecycle::Running;
                member.status = InstanceStatus::Available;
                member.following = Some(Epoch::FIRST);
                member.address = Some(fixture::address(number));
            }
        })
        .await;
    }
}
