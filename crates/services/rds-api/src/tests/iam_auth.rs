//! `EnableIAMDatabaseAuthentication`: when it is in force, and where it is refused.

use quorate_control::Txn;
use quorate_rds::model::HostEngineList;

use super::fixture::{ApiFixture, CREATE};

const FIELD: &str = "IAMDatabaseAuthenticationEnabled";
const SWITCH: &str = "EnableIAMDatabaseAuthentication";

#[tokio::test]
async fn an_instance_is_made_with_it_and_a_change_waits() {
    let world = ApiFixture::new().await;
    let made = world.ok(&format!("{CREATE}two&{SWITCH}=true")).await;
    assert_eq!(made.text(FIELD), Some("true"));
    world.available("one", "").await;
    let modify = "Action=ModifyDBInstance&DBInstanceIdentifier=one";
    let waits = world.ok(&format!("{modify}&{SWITCH}=true")).await;
    assert_eq!(waits.text(FIELD), Some("false"));
    let pending = format!("PendingModifiedValues/{FIELD}");
    assert_eq!(waits.text(&pending), Some("true"));
    let taken_back = world.ok(&format!("{modify}&{SWITCH}=false")).await;
    assert_eq!(taken_back.text(&pending), None);
}

#[tokio::test]
async fn a_host_that_cannot_check_tokens_is_named() {
    let world = ApiFixture::new().await;
    let orderable = "Action=DescribeOrderableDBInstanceOptions&Engine=postgres&EngineVersion=15.18\
                     &DBInstanceClass=db.t3.micro";
    let supports = async || {
        let reported = world.ok(orderable).await;
        let reported =
            reported.texts("OrderableDBInstanceOption/SupportsIAMDatabaseAuthentication");
        assert!(!reported.is_empty());
        reported.iter().all(|supports| *supports == "true")
    };
    assert!(supports().await);
    let node = "us-east-1b-1";
    let stored = world
        .catalog
        .read::<HostEngineList>(node)
        .await
        .unwrap()
        .unwrap();
    let mut host = stored.record.clone();
    let why = String::from("it was built without LDAP");
    host.without_tokens.insert(String::from("15.18"), why);
    let txn = Txn::new().replace(&stored, &host);
    world.catalog.commit(txn).await.unwrap();
    assert!(!supports().await);
    let create = format!("{CREATE}one&EngineVersion=15.18");
    let (_, code, message) = world.refused(&format!("{create}&{SWITCH}=true")).await;
    assert_eq!(code, "InvalidParameterCombination");
    assert!(
        message.contains(node) && message.contains("without LDAP"),
        "{message}"
    );
    world.ok(&format!("{create}&{SWITCH}=false")).await;
}
