//! Tests of pending minor version upgrades: listing, opting in and opting out.

use super::fixture::ApiFixture;

const DESCRIBE: &str = "Action=DescribePendingMaintenanceActions";
const APPLY: &str = "Action=ApplyPendingMaintenanceAction&ApplyAction=db-upgrade\
     &ResourceIdentifier=arn:aws:rds:us-east-1:123456789012:db:old&OptInType=";

#[tokio::test]
async fn a_newer_minor_version_is_offered_until_it_is_taken() {
    let world = ApiFixture::new().await;
    world.available("old", "&EngineVersion=15.17").await;
    world.available("new", "&EngineVersion=15.18").await;
    let found = world.ok(DESCRIBE).await;
    let actions = found.all("PendingMaintenanceActions/ResourcePendingMaintenanceActions");
    assert_eq!(actions.len(), 1, "{found:?}");
    assert_eq!(
        actions[0]
            .text("ResourceIdentifier")
            .map(|arn| arn.ends_with(":db:old")),
        Some(true)
    );
    let description = "PendingMaintenanceActionDetails/PendingMaintenanceAction/Description";
    assert_eq!(found.texts(description), ["Upgrade to minor version 15.18"]);

    world.ok(&format!("{APPLY}next-maintenance")).await;
    let pending = world.instance("old").await.pending;
    assert_eq!(
        (pending.engine_version.as_deref(), pending.apply_now),
        (Some("15.18"), false)
    );
    world.ok(&format!("{APPLY}undo-opt-in")).await;
    assert!(world.instance("old").await.pending.is_empty());
    world.ok(&format!("{APPLY}immediate")).await;
    assert!(world.instance("old").await.pending.apply_now);
    world
        .change("old", |instance| {
            instance.settings.engine_version = String::from("15.18")
        })
        .await;
    let (status, code, _) = world.refused(&format!("{APPLY}immediate")).await;
    assert_eq!((status, code.as_str()), (404, "ResourceNotFoundFault"));
}
