//! The controller's decisions about a deployment that the API has created.

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{Endpoint, Txn};
use quorate_rds::blue_green::{
    BlueGreenController, BlueGreenDeployment, BlueGreenStage, LoadedBlueGreenDeployment,
};
use quorate_rds::clusters::record_changes::member_endpoint_id;
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::events::RegionAccount;
use quorate_rds::model::ClientAccessLevel::{self, Closed, Open, ReadOnly};
use quorate_rds::model::{DesiredInstanceState, Instance};
use quorate_rds::proxies::ProxyDrainRequest;

use super::fixture::ApiFixture;

const NOW: UnixMillis = UnixMillis(1_000);
const LATER: UnixMillis = UnixMillis(2_000);

struct BlueGreenFixture {
    world: ApiFixture,
    green: String,
}

fn owner() -> RegionAccount {
    RegionAccount {
        region: "us-east-1".parse().unwrap(),
        account: Default::default(),
    }
}

impl BlueGreenFixture {
    /// A blue/green deployment at this stage, in which both sides run and the green side is promoted.
    async fn at(stage: BlueGreenStage) -> BlueGreenFixture {
        let world = ApiFixture::new().await;
        world
            .available("shop", "&BackupRetentionPeriod=1&EngineVersion=15.18")
            .await;
        let source = format!("arn:aws:rds:us-east-1:{}:db:shop", owner().account);
        let made = world.ok(&format!("Action=CreateBlueGreenDeployment&BlueGreenDeploymentName=next&TargetEngineVersion=16.9&Source={source}")).await;
        let green = made
            .text("Target")
            .unwrap()
            .rsplit(':')
            .next()
            .unwrap()
            .to_owned();
        world.settle(&green).await;
        for (name, port) in [("shop", 1), (green.as_str(), 2)] {
            let run = |it: &mut Instance| {
                it.source = None;
                it.credentials_applied = Some(it.settings.master_verifier.fingerprint());
                for member in it.topology.members.values_mut() {
                    member.address = Some(([127, 0, 0, 1], port).into());
                }
            };
            world.change(name, run).await;
        }
        let scene = BlueGreenFixture { world, green };
        scene.change(|pair| pair.enter(stage)).await;
        scene
    }

    fn pair(&self) -> Option<LoadedBlueGreenDeployment> {
        let view = self.world.catalog.view();
        let stored = view.list::<BlueGreenDeployment>().unwrap().pop()?;
        Some(LoadedBlueGreenDeployment::read(view, stored).unwrap())
    }

    fn edit(&self, edit: impl FnOnce(&mut LoadedBlueGreenDeployment)) -> Txn {
        let pair = self.pair().unwrap();
        let mut next = pair.clone();
        edit(&mut next);
        pair.write(self.world.catalog.view(), &owner(), Txn::new(), &next)
            .unwrap()
    }

    async fn change(&self, edit: impl FnOnce(&mut LoadedBlueGreenDeployment)) {
        self.world.catalog.commit(self.edit(edit)).await.unwrap();
    }

    /// Runs the blue/green controller once, and returns the deployment's stage; none if the deployment is gone.
    async fn decide(&self, now: UnixMillis) -> Option<BlueGreenStage> {
        let catalog = &self.world.catalog;
        let decided = BlueGreenController::new(owner()).decide(catalog.view(), &self.pair()?, now);
        if let Some(txn) = decided.unwrap() {
            catalog.commit(txn).await.unwrap();
        }
        Some(self.pair()?.stage().clone())
    }

    async fn access(&self, name: &str) -> ClientAccessLevel {
        self.world.instance(name).await.access
    }

    async fn accesses(&self) -> [ClientAccessLevel; 2] {
        [self.access("shop").await, self.access(&self.green).await]
    }

    /// The port of the database server to which the endpoint of the test instance `shop` routes.
    fn served_by(&self) -> Option<u16> {
        let endpoint = self
            .world
            .catalog
            .view()
            .read::<Endpoint>(&member_endpoint_id("shop"));
        Some(endpoint.unwrap().unwrap().record.targets.first()?.port())
    }
}

#[tokio::test]
async fn a_late_switchover_is_canceled_and_ends_its_drain() {
    for (stage, blue) in [
        (BlueGreenStage::Comparing(LATER), Open),
        (BlueGreenStage::Closed(LATER, Epoch::FIRST), Closed),
    ] {
        let scene = BlueGreenFixture::at(stage.clone()).await;
        let catalog = &scene.world.catalog;
        let drain = ProxyDrainRequest {
            interruption: scene.pair().unwrap().blue.unwrap().interruption(),
            since: NOW,
        };
        catalog
            .commit(Txn::new().put(&drain.interruption.database, &drain))
            .await
            .unwrap();
        assert_eq!(scene.decide(NOW).await, Some(stage));
        assert_eq!(scene.accesses().await, [blue, Closed]);
        assert_eq!(scene.decide(LATER).await, Some(BlueGreenStage::Following));
        assert_eq!(scene.accesses().await, [Open, ReadOnly]);
        assert!(
            catalog
                .view()
                .list::<ProxyDrainRequest>()
                .unwrap()
                .is_empty()
        );
    }
}

#[tokio::test]
async fn scans_do_not_count_against_the_timeout() {
    let scene = BlueGreenFixture::at(BlueGreenStage::Comparing(NOW)).await;
    let scan = |pair: &mut LoadedBlueGreenDeployment| pair.stored.record.scan_ms = LATER.0 - NOW.0;
    scene.change(scan).await;
    assert_eq!(
        scene.decide(NOW).await,
        Some(BlueGreenStage::Comparing(NOW))
    );
    assert_eq!(scene.decide(LATER).await, Some(BlueGreenStage::Following));
    assert_eq!(scene.pair().unwrap().stored.record.scan_ms, 0);
}

#[tokio::test]
async fn a_replaced_blue_writer_cannot_open_the_green_side() {
    let scene = BlueGreenFixture::at(BlueGreenStage::Closed(LATER, Epoch::FIRST)).await;
    let late = scene.edit(|pair| pair.enter(BlueGreenStage::Opening));
    let fail_over = |it: &mut Instance| {
        it.topology.epoch = it.topology.epoch.next();
        it.topology.serving = Some(it.topology.epoch);
    };
    scene.world.change("shop", fail_over).await;
    assert!(scene.world.catalog.commit(late).await.is_err());
    assert_eq!(scene.served_by(), None);
    assert_eq!(scene.decide(NOW).await, Some(BlueGreenStage::Following));
    assert_eq!(scene.served_by(), Some(1));
}

#[tokio::test]
async fn names_move_once_the_green_engine_is_open() {
    let scene = BlueGreenFixture::at(BlueGreenStage::Opening).await;
    scene.world.available("shop-old1", "").await;
    assert_eq!(scene.decide(LATER).await, Some(BlueGreenStage::Opening));
    let open = |it: &mut Instance| {
        it.parameters_applied.digest = DesiredParameters::of(it, None).unwrap().digest()
    };
    scene.world.change(&scene.green, open).await;
    assert_eq!(scene.decide(LATER).await, Some(BlueGreenStage::Completed));
    assert_eq!(scene.served_by(), Some(2));
    for (is_unlinked, access) in [(false, Closed), (true, ReadOnly)] {
        scene
            .change(|pair| pair.stored.record.green.is_unlinked = is_unlinked)
            .await;
        scene.decide(LATER).await;
        assert_eq!(scene.access("shop-old2").await, access);
    }
}

#[tokio::test]
async fn the_blue_side_opens_if_the_green_one_is_deleted() {
    for stage in [
        BlueGreenStage::Closed(LATER, Epoch::FIRST),
        BlueGreenStage::Opening,
    ] {
        let scene = BlueGreenFixture::at(stage).await;
        scene
            .world
            .change(&scene.green, |it| {
                it.desired = DesiredInstanceState::Deleted
            })
            .await;
        assert!(matches!(
            scene.decide(NOW).await,
            Some(BlueGreenStage::Invalid(_))
        ));
        assert_eq!(scene.served_by(), Some(1));
    }
}

#[tokio::test]
async fn a_promotion_by_hand_or_a_failed_upgrade_ends_a_deployment() {
    for (stage, words) in [
        (BlueGreenStage::Publishing, "promoted"),
        (BlueGreenStage::Upgrading, "upgraded"),
    ] {
        let decided = BlueGreenFixture::at(stage).await.decide(NOW).await;
        assert!(matches!(decided, Some(BlueGreenStage::Invalid(why)) if why.contains(words)));
    }
}

#[tokio::test]
async fn the_blue_side_opens_after_a_disaster() {
    for stage in [
        BlueGreenStage::Following,
        BlueGreenStage::Closed(LATER, Epoch::FIRST),
        BlueGreenStage::Opening,
    ] {
        let scene = BlueGreenFixture::at(stage).await;
        scene.change(|pair| pair.stored.record.abandon()).await;
        assert!(matches!(
            scene.decide(NOW).await,
            Some(BlueGreenStage::Invalid(_))
        ));
        assert_eq!(scene.accesses().await, [Open, ReadOnly]);
    }
}

#[tokio::test]
async fn both_sides_open_only_when_neither_replicates() {
    let scene = BlueGreenFixture::at(BlueGreenStage::Deleting).await;
    scene
        .change(|pair| pair.stored.record.blue.is_unlinked = true)
        .await;
    assert_eq!(scene.decide(NOW).await, Some(BlueGreenStage::Deleting));
    assert_eq!(scene.accesses().await, [Open, ReadOnly]);
    scene
        .change(|pair| pair.stored.record.green.is_unlinked = true)
        .await;
    assert_eq!(scene.decide(NOW).await, None);
    assert_eq!(scene.accesses().await, [Open, Open]);
}
