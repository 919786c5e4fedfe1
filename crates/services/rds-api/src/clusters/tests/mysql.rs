//! Clusters of `aurora-mysql`, which hosts run with MySQL or MariaDB.

use quorate_control::{Endpoint, RelayedProtocol, StoredRecord, Txn};
use quorate_rds::clusters::model::ClusterStatus;
use quorate_rds::model::{HostEngineList, InstalledEngineVersion};

use crate::tests::fixture::ApiFixture;

const VERSION: &str = "8.0.mysql_aurora.3.mariadb.10.11.19";
const CREATE: &str = "Action=CreateDBCluster&Engine=aurora-mysql&MasterUsername=admin&MasterUserPassword=secret99\
     &DBClusterIdentifier=";
const MEMBER: &str =
    "Action=CreateDBInstance&DBInstanceClass=db.r6g.large&DBClusterIdentifier=c&Engine=";

/// Registers an engine version on the given number of hosts.
async fn install(world: &ApiFixture, engine: &str, version: &str, hosts: usize) {
    let all = world.catalog.list::<HostEngineList>().await.unwrap();
    for stored in all.into_iter().take(hosts) {
        let mut host = stored.record.clone();
        host.engines.push(InstalledEngineVersion {
            engine: engine.into(),
            version: version.into(),
        });
        world
            .catalog
            .commit(Txn::new().replace(&stored, &host))
            .await
            .unwrap();
    }
}

/// A test region whose hosts have MariaDB installed, as well as PostgreSQL.
async fn world() -> ApiFixture {
    let world = ApiFixture::new().await;
    install(&world, "mariadb", "10.11.19", usize::MAX).await;
    world
}

#[tokio::test]
async fn a_cluster_is_made_of_what_aws_calls_its_versions() {
    let world = world().await;
    let of_aws = "8.0.mysql_aurora.3.08.0";
    for (id, requested, reported) in [
        ("a", "", VERSION),
        ("b", "&EngineVersion=8.0", VERSION),
        ("c", &format!("&EngineVersion={of_aws}"), of_aws),
        ("d", &format!("&EngineVersion={VERSION}"), VERSION),
    ] {
        let answer = world.ok(&format!("{CREATE}{id}{requested}")).await;
        let version = answer.text("DBCluster/EngineVersion");
        assert_eq!(version, Some(reported), "{requested}");
        assert_eq!(
            world.cluster(id).await.record.settings.engine_version,
            VERSION
        );
        let group = answer.text("DBCluster/DBClusterParameterGroup");
        assert_eq!(group, Some("default.aurora-mysql8.0"));
    }
    let cluster = world.cluster("a").await.record;
    assert_eq!(cluster.settings.port_asked, 3306);
    assert!(cluster.settings.master_verifier.expose().starts_with('*'));
    let endpoint: Option<StoredRecord<Endpoint>> =
        world.catalog.read("rds-cluster:a").await.unwrap();
    assert_eq!(endpoint.unwrap().record.protocol, RelayedProtocol::Opaque);
    world
        .change_cluster("a", |cluster| cluster.status = ClusterStatus::Available)
        .await;
    let modify = "Action=ModifyDBCluster&DBClusterIdentifier=a&MasterUserPassword=another99";
    world.ok(modify).await;
    let pending = world
        .cluster("a")
        .await
        .record
        .pending
        .master_verifier
        .unwrap();
    assert!(pending.expose().starts_with('*'));
    for wrong in ["5.7.mysql_aurora.2.11.1", "15.18"] {
        let requested = format!("{CREATE}x&EngineVersion={wrong}");
        assert_eq!(
            world.refused(&requested).await.1,
            "InvalidParameterCombination"
        );
    }
}

#[tokio::test]
async fn a_cluster_is_mysqls_where_as_many_zones_have_that() {
    let world = world().await;
    let own = "8.0.mysql_aurora.3.mysql.8.4.2";
    let version = async |id: &str| world.cluster(id).await.record.settings.engine_version;
    install(&world, "mysql", "8.4.2", 1).await;
    world.ok(&format!("{CREATE}a")).await;
    assert_eq!(version("a").await, VERSION);
    world.ok(&format!("{CREATE}b&EngineVersion={own}")).await;
    assert_eq!(version("b").await, own);
    install(&world, "mysql", "8.4.2", usize::MAX).await;
    install(&world, "mysql", "9.7.4", usize::MAX).await;
    for (id, requested, runs) in [
        ("c", "", own),
        ("d", "&EngineVersion=8.0.mysql_aurora.3.08.0", own),
        ("e", &format!("&EngineVersion={VERSION}"), VERSION),
    ] {
        world.ok(&format!("{CREATE}{id}{requested}")).await;
        assert_eq!(version(id).await, runs, "{requested}");
    }
    let verifier = world.cluster("c").await.record.settings.master_verifier;
    assert!(verifier.expose().starts_with("$A$"), "it is MySQL's");
}

#[tokio::test]
async fn a_member_is_of_its_clusters_engine() {
    let world = world().await;
    world.ok(&format!("{CREATE}c")).await;
    let answer = world
        .ok(&format!("{MEMBER}aurora-mysql&DBInstanceIdentifier=c-1"))
        .await;
    assert_eq!(answer.text("DBInstance/EngineVersion"), Some(VERSION));
    assert_eq!(
        answer.text("DBInstance/LicenseModel"),
        Some("general-public-license")
    );
    assert_eq!(
        answer.text("OptionGroupMembership/OptionGroupName"),
        Some("default:aurora-mysql-8-0")
    );
    let other = format!("{MEMBER}aurora-postgresql&DBInstanceIdentifier=c-2");
    assert_eq!(world.refused(&other).await.1, "InvalidParameterCombination");
}

#[tokio::test]
async fn a_region_without_mariadb_names_the_package() {
    let world = ApiFixture::new().await;
    let (_, code, message) = world.refused(&format!("{CREATE}c")).await;
    assert_eq!(code, "InsufficientDBInstanceCapacity");
    assert!(
        message.contains("apt-get install mariadb-server"),
        "{message}"
    );
}

#[tokio::test]
async fn versions_and_options_are_offered_where_hosts_have_them() {
    let world = world().await;
    let answer = world
        .ok("Action=DescribeDBEngineVersions&Engine=aurora-mysql")
        .await;
    assert_eq!(answer.texts("DBEngineVersion/EngineVersion"), [VERSION]);
    assert_eq!(answer.texts("DBEngineVersion/MajorEngineVersion"), ["8.0"]);
    let answer = world
        .ok("Action=DescribeOrderableDBInstanceOptions&Engine=aurora-mysql&DBInstanceClass=db.r6g.large")
        .await;
    assert_eq!(
        answer.texts("OrderableDBInstanceOption/EngineVersion"),
        [VERSION]
    );
    assert_eq!(
        answer.texts("OrderableDBInstanceOption/StorageType"),
        ["aurora"]
    );
}
