//! The controller's decisions about a deployment that the API has created.

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{Endpoint, Txn};
use quorate_rds::blue_green::{Deployment, DeploymentController, Pair, Stage};
use quorate_rds::clusters::records::member_endpoint_id;
use quorate_rds::events::ResourceOwner;
use quorate_rds::model::Access::{self, Closed, Open, ReadOnly};
use quorate_rds::model::{Desired, Instance};
use quorate_rds::parameters::WantedParameters;
use quorate_rds::proxies::Drain;

use super::world::World;

const NOW: UnixMillis = UnixMillis(1_000);
const LATER: UnixMillis = UnixMillis(2_000);

struct Scene {
    world: World,
    green: String,
}

fn owner() -> ResourceOwner {
    ResourceOwner {
        region: "us-east-1".parse().unwrap(),
        account: Default::default(),
    }
}

impl Scene {
    /// A blue/green deployment at this stage, in which both sides run and the green side is promoted.
    async fn at(stage: Stage) -> Scene {
        let world = World::new().await;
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
        let scene = Scene { world, green };
        scene.change(|pair| pair.enter(stage)).await;
        scene
    }

    fn pair(&self) -> Option<Pair> {
        let view = self.world.catalog.view();
        let stored = view.list::<Deployment>().unwrap().pop()?;
        Some(Pair::read(view, stored).unwrap())
    }

    fn edit(&self, edit: impl FnOnce(&mut Pair)) -> Txn {
        let pair = self.pair().unwrap();
        let mut next = pair.clone();
        edit(&mut next);
        pair.write(self.world.catalog.view(), &owner(), Txn::new(), &next)
            .unwrap()
    }

    async fn change(&self, edit: impl FnOnce(&mut Pair)) {
        self.world.catalog.commit(self.edit(edit)).await.unwrap();
    }

    /// Runs the blue/green controller once, and returns the deployment's stage; none if the deployment is gone.
    async fn decide(&self, now: UnixMillis) -> Option<Stage> {
        let catalog = &self.world.catalog;
        let decided = DeploymentController::new(owner()).decide(catalog.view(), &self.pair()?, now);
        if let Some(txn) = decided.unwrap() {
            catalog.commit(txn).await.unwrap();
        }
        Some(self.pair()?.stage().clone())
    }

    async fn access(&self, name: &str) -> Access {
        self.world.instance(name).await.access
    }

    async fn accesses(&self) -> [Access; 2] {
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
        (Stage::Comparing(LATER), Open),
        (Stage::Closed(LATER, Epoch::FIRST), Closed),
    ] {
        let scene = Scene::at(stage.clone()).await;
        let catalog = &scene.world.catalog;
        let drain = Drain {
            interruption: scene.pair().unwrap().blue.unwrap().interruption(),
            since: NOW,
        };
        catalog
            .commit(Txn::new().put(&drain.interruption.database, &drain))
            .await
            .unwrap();
        assert_eq!(scene.decide(NOW).await, Some(stage));
        assert_eq!(scene.accesses().await, [blue, Closed]);
        assert_eq!(scene.decide(LATER).await, Some(Stage::Following));
        assert_eq!(scene.accesses().await, [Open, ReadOnly]);
        assert!(catalog.view().list::<Drain>().unwrap().is_empty());
    }
}

#[tokio::test]
async fn scans_do_not_count_against_the_timeout() {
    let scene = Scene::at(Stage::Comparing(NOW)).await;
    let scan = |pair: &mut Pair| pair.stored.record.scan_ms = LATER.0 - NOW.0;
    scene.change(scan).await;
    assert_eq!(scene.decide(NOW).await, Some(Stage::Comparing(NOW)));
    assert_eq!(scene.decide(LATER).await, Some(Stage::Following));
    assert_eq!(scene.pair().unwrap().stored.record.scan_ms, 0);
}

#[tokio::test]
async fn a_replaced_blue_writer_cannot_open_the_green_side() {
    let scene = Scene::at(Stage::Closed(LATER, Epoch::FIRST)).await;
    let late = scene.edit(|pair| pair.enter(Stage::Opening));
    let fail_over = |it: &mut Instance| {
        it.topology.epoch = it.topology.epoch.next();
        it.topology.serving = Some(it.topology.epoch);
    };
    scene.world.change("shop", fail_over).await;
    assert!(scene.world.catalog.commit(late).await.is_err());
    assert_eq!(scene.served_by(), None);
    assert_eq!(scene.decide(NOW).await, Some(Stage::Following));
    assert_eq!(scene.served_by(), Some(1));
}

#[tokio::test]
async fn names_move_once_the_green_engine_is_open() {
    let scene = Scene::at(Stage::Opening).await;
    scene.world.available("shop-old1", "").await;
    assert_eq!(scene.decide(LATER).await, Some(Stage::Opening));
    let open = |it: &mut Instance| {
        it.parameters_applied.digest = WantedParameters::of(it, None).unwrap().digest()
    };
    scene.world.change(&scene.green, open).await;
    assert_eq!(scene.decide(LATER).await, Some(Stage::Completed));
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
    for stage in [Stage::Closed(LATER, Epoch::FIRST), Stage::Opening] {
        let scene = Scene::at(stage).await;
        scene
            .world
            .change(&scene.green, |it| it.desired = Desired::Deleted)
            .await;
        assert!(matches!(scene.decide(NOW).await, Some(Stage::Invalid(_))));
        assert_eq!(scene.served_by(), Some(1));
    }
}

#[tokio::test]
async fn a_promotion_by_hand_or_a_failed_upgrade_ends_a_deployment() {
    for (stage, words) in [
        (Stage::Publishing, "promoted"),
        (Stage::Upgrading, "upgraded"),
    ] {
        let decided = Scene::at(stage).await.decide(NOW).await;
        assert!(matches!(decided, Some(Stage::Invalid(why)) if why.contains(words)));
    }
}

#[tokio::test]
async fn the_blue_side_opens_after_a_disaster() {
    for stage in [
        Stage::Following,
        Stage::Closed(LATER, Epoch::FIRST),
        Stage::Opening,
    ] {
        let scene = Scene::at(stage).await;
        scene.change(|pair| pair.stored.record.abandon()).await;
        assert!(matches!(scene.decide(NOW).await, Some(Stage::Invalid(_))));
        assert_eq!(scene.accesses().await, [Open, ReadOnly]);
    }
}

#[tokio::test]
async fn both_sides_open_only_when_neither_replicates() {
    let scene = Scene::at(Stage::Deleting).await;
    scene
        .change(|pair| pair.stored.record.blue.is_unlinked = true)
        .await;
    assert_eq!(scene.decide(NOW).await, Some(Stage::Deleting));
    assert_eq!(scene.accesses().await, [Open, ReadOnly]);
    scene
        .change(|pair| pair.stored.record.green.is_unlinked = true)
        .await;
    assert_eq!(scene.decide(NOW).await, None);
    assert_eq!(scene.accesses().await, [Open, Open]);
}
