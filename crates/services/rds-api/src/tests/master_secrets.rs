//! Master passwords that RDS makes: given to engines, read by applications, rotated, and gone with what they belong to.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method};
use quorate_base::UnixMillis;
use quorate_rds::master_secret_owners::MasterSecretOwners;
use quorate_rds::model::{Instance, MasterUserSecret};
use quorate_secrets::{SecretsController, SecretsService};
use serde_json::{Value, json};

use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::tests::fixture::ApiFixture;

const CREATE: &str = "Action=CreateDBInstance&DBInstanceClass=db.t3.micro&Engine=postgres&MasterUsername=app\
                      &AllocatedStorage=20&DBInstanceIdentifier=one&ManageMasterUserPassword=true";
const SHOW: &str = "Action=DescribeDBInstances&DBInstanceIdentifier=one";
const MODIFY: &str = "Action=ModifyDBInstance&DBInstanceIdentifier=one";
const ARN: &str = "DBInstance/MasterUserSecret/SecretArn";

async fn call(world: &ApiFixture, operation: &str, body: Value) -> (u16, Value) {
    let service = SecretsService::new(
        [("us-east-1".parse().unwrap(), world.catalog.clone())],
        &MasterSecretOwners,
        false,
    );
    let target = HeaderValue::try_from(format!("secretsmanager.{operation}")).unwrap();
    let call = AuthenticatedApiCall {
        region: "us-east-1".parse().unwrap(),
        account: quorate_base::AccountId::default(),
        access_key: "AKIATEST".into(),
        request_id: "request-1".into(),
        method: Method::POST,
        target: "/".into(),
        headers: HeaderMap::from_iter([("x-amz-target".parse().unwrap(), target)]),
        body: Bytes::from(body.to_string()),
        decoded: Default::default(),
    };
    let response = service.call(call).await;
    let answer = serde_json::from_slice(response.body()).unwrap();
    (response.status().as_u16(), answer)
}

async fn password(world: &ApiFixture, secret: &str) -> String {
    let (status, answer) = call(world, "GetSecretValue", json!({ "SecretId": secret })).await;
    assert_eq!(status, 200, "{answer}");
    let value: Value = serde_json::from_str(answer["SecretString"].as_str().unwrap()).unwrap();
    assert_eq!(value["username"], "app");
    value["password"].as_str().unwrap().to_owned()
}

/// Applies the pending password, as the controller and the agent would.
async fn give_to_engine(world: &ApiFixture) {
    let take = |instance: &mut Instance| {
        let verifier = instance.pending.master_verifier.take().unwrap();
        assert!(verifier != instance.settings.master_verifier);
        instance.credentials_applied = Some(verifier.fingerprint());
        instance.settings.master_verifier = verifier;
        true
    };
    world.catalog.update("one", take).await.unwrap();
}

#[tokio::test]
async fn a_password_that_rds_makes_is_read_rotated_and_taken_back() {
    let world = ApiFixture::new().await;
    world.ok(CREATE).await;
    world.settle("one").await;
    let answer = world.ok(SHOW).await;
    let arn = answer.text(ARN).unwrap().to_owned();
    assert!(
        arn.starts_with("arn:aws:secretsmanager:us-east-1:") && arn.contains(":secret:rds!db-")
    );
    let first = password(&world, &arn).await;
    let name = arn.rsplit_once(':').unwrap().1;
    let name = &name[..name.len() - 7];
    assert_eq!(password(&world, name).await, first);
    assert_eq!(password(&world, &arn[..arn.len() - 7]).await, first);

    let (_, described) = call(&world, "DescribeSecret", json!({ "SecretId": arn })).await;
    assert_eq!(
        (&described["Name"], &described["OwningService"]),
        (&json!(name), &json!("rds"))
    );
    let owner = "arn:aws:rds:us-east-1:123456789012:db:one";
    assert_eq!(
        described["Tags"][1],
        json!({ "Key": "aws:rds:primaryDBInstanceArn", "Value": owner })
    );
    let (_, listed) = call(&world, "ListSecrets", json!({})).await;
    assert_eq!(listed["SecretList"][0]["ARN"], json!(arn));
    assert!(!listed.to_string().contains(&first));

    let (status, _) = call(&world, "RotateSecret", json!({ "SecretId": arn })).await;
    assert_eq!(status, 200);
    assert_eq!(
        password(&world, &arn).await,
        first,
        "the engine has no other"
    );
    let pending = json!({ "SecretId": arn, "VersionStage": "AWSPENDING" });
    let (_, pending) = call(&world, "GetSecretValue", pending).await;
    give_to_engine(&world).await;
    let second = password(&world, &arn).await;
    assert!(second != first && pending["SecretString"].as_str().unwrap().contains(&second));
    let previous = json!({ "SecretId": arn, "VersionStage": "AWSPREVIOUS" });
    let (_, previous) = call(&world, "GetSecretValue", previous).await;
    assert!(previous["SecretString"].as_str().unwrap().contains(&first));
    // Mimic Terraform creating and destroying an `aws_secretsmanager_secret_rotation`.
    let rules = json!({ "ScheduleExpression": "rate(15 days)" });
    let order = json!({ "SecretId": arn, "RotateImmediately": false, "RotationRules": rules });
    assert_eq!(call(&world, "RotateSecret", order).await.0, 200);
    let (_, described) = call(&world, "DescribeSecret", json!({ "SecretId": arn })).await;
    assert_eq!(described["RotationRules"], rules);
    assert_eq!(
        call(&world, "CancelRotateSecret", json!({ "SecretId": arn }))
            .await
            .0,
        200
    );
    let (_, described) = call(&world, "DescribeSecret", json!({ "SecretId": arn })).await;
    assert_eq!(
        described["RotationRules"],
        json!({ "AutomaticallyAfterDays": 7 })
    );
    assert_eq!(password(&world, &arn).await, second);

    world
        .ok(&format!("{MODIFY}&RotateMasterUserPassword=true"))
        .await;
    give_to_engine(&world).await;
    assert_ne!(password(&world, &arn).await, second);

    let (_, code, _) = world
        .refused(&format!("{MODIFY}&MasterUserPassword=secret99"))
        .await;
    assert_eq!(code, "InvalidParameterCombination");
    let own = "&ManageMasterUserPassword=false&MasterUserPassword=secret99";
    world.ok(&format!("{MODIFY}{own}")).await;
    assert_eq!(world.ok(SHOW).await.text(ARN), None);
    let secrets = world.catalog.list::<MasterUserSecret>().await.unwrap();
    assert!(secrets.is_empty());
    let (status, gone) = call(&world, "GetSecretValue", json!({ "SecretId": arn })).await;
    assert_eq!(
        (status, &gone["__type"]),
        (400, &json!("ResourceNotFoundException"))
    );
}

#[tokio::test]
async fn a_users_secret_has_versions_and_a_recovery_window() {
    let world = ApiFixture::new().await;
    let first = json!({ "Name": "app/db-login", "SecretString": "one", "ClientRequestToken": "1" });
    let made = call(&world, "CreateSecret", first.clone()).await;
    assert_eq!(call(&world, "CreateSecret", first).await, made);
    for (operation, mut body, member, expected) in [
        (
            "PutSecretValue",
            json!({"SecretString": "two", "ClientRequestToken": "1"}),
            "__type",
            "ResourceExistsException",
        ),
        (
            "PutSecretValue",
            json!({"SecretString": "two", "ClientRequestToken": "2"}),
            "VersionId",
            "2",
        ),
        (
            "GetSecretValue",
            json!({"VersionStage": "AWSPREVIOUS"}),
            "SecretString",
            "one",
        ),
        (
            "UpdateSecret",
            json!({"SecretString": "x".repeat(65_537)}),
            "__type",
            "InvalidParameterException",
        ),
        ("DeleteSecret", json!({}), "Name", "app/db-login"),
        (
            "GetSecretValue",
            json!({}),
            "__type",
            "InvalidRequestException",
        ),
        ("RestoreSecret", json!({}), "Name", "app/db-login"),
        ("GetSecretValue", json!({}), "SecretString", "two"),
        (
            "UpdateSecretVersionStage",
            json!({"VersionStage": "AWSCURRENT", "RemoveFromVersionId": "2", "MoveToVersionId": "1"}),
            "Name",
            "app/db-login",
        ),
        ("GetSecretValue", json!({}), "SecretString", "one"),
        (
            "DeleteSecret",
            json!({"ForceDeleteWithoutRecovery": true}),
            "Name",
            "app/db-login",
        ),
        (
            "RestoreSecret",
            json!({}),
            "__type",
            "ResourceNotFoundException",
        ),
    ] {
        body["SecretId"] = made.1["ARN"].clone();
        assert_eq!(
            call(&world, operation, body).await.1[member],
            expected,
            "{operation}"
        );
    }
}

const DAY_MS: u64 = 24 * 3_600_000;

#[tokio::test]
async fn a_password_is_changed_after_seven_days_once_its_owner_is_available() {
    let world = ApiFixture::new().await;
    world
        .ok(
            "Action=CreateDBInstance&DBInstanceClass=db.t3.micro&Engine=postgres&MasterUsername=app\
                 &AllocatedStorage=20&DBInstanceIdentifier=one&ManageMasterUserPassword=true",
        )
        .await;
    let view = world.catalog.view();
    let made = view.list::<MasterUserSecret>().unwrap()[0].record.clone();
    let after = |days: u64| UnixMillis(made.changed_at.0 + days * DAY_MS);
    assert!(
        SecretsController(&MasterSecretOwners)
            .due(view, after(8))
            .unwrap()
            .is_empty(),
        "it is being made"
    );
    world.settle("one").await;
    assert!(
        SecretsController(&MasterSecretOwners)
            .due(view, after(6))
            .unwrap()
            .is_empty()
    );
    for plan in SecretsController(&MasterSecretOwners)
        .due(view, after(7))
        .unwrap()
    {
        world.catalog.commit(plan.txn).await.unwrap();
    }
    let rotated = &view.list::<MasterUserSecret>().unwrap()[0].record;
    assert_eq!(rotated.previous.as_ref(), Some(&made.current));
    let instance = world.instance("one").await;
    assert!(instance.pending.master_verifier.is_some() && instance.pending.apply_now);
}
