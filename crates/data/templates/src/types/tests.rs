//! Tests of the properties' rules.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    DriftCheckDescribeResponses, ResourceApiIdentifiers, ResourceLifecycleDefinition,
    RollbackSettingValues,
};

fn of(kind: &str) -> &'static ResourceLifecycleDefinition {
    ResourceLifecycleDefinition::named(&format!("AWS::{kind}")).unwrap()
}

/// The inputs of all calls from one state of the settings to another.
fn calls(
    own: &ResourceLifecycleDefinition,
    mut applied: Value,
    wanted: &Value,
    is_final: bool,
) -> Vec<Value> {
    let mut all = Vec::new();
    while let Some(step) = own
        .next_step(
            &ResourceApiIdentifiers::default(),
            &applied,
            wanted,
            is_final,
        )
        .unwrap()
    {
        all.extend(step.request.map(|it| json!({ it.operation: it.input })));
        applied = step.applied;
    }
    all
}

#[test]
fn each_property_of_a_type_with_data_is_changed_in_place_replaces_or_is_listed_as_refused() {
    #[rustfmt::skip]
    let refused = [
        ("RDS::DBInstance", "AutomaticBackupReplicationKmsKeyId AutomaticBackupReplicationRegion AutomaticBackupReplicationRetentionPeriod"),
        ("RDS::DBCluster", "MasterUsername"),
        ("ElastiCache::CacheCluster", "TransitEncryptionEnabled"),
        ("ElastiCache::ReplicationGroup", "NodeGroupConfiguration"),
        ("ElastiCache::ServerlessCache", "Endpoint ReaderEndpoint"),
        ("DynamoDB::Table", "ContributorInsightsSpecification LocalSecondaryIndexes VectorIndexes"),
    ];
    for (kind, expected) in refused {
        let own = of(kind);
        let is_handled = |property: &str| {
            let renamed = own
                .rename
                .iter()
                .find(|(path, _)| path.split('.').next() == Some(property));
            let setting = renamed.map_or(property, |(_, setting)| setting);
            own.may_replace(property)
                || own.rule(setting).is_origin
                || own.passive.contains(setting)
                || own.schema().attributes.contains(property)
                || own.all_parts().any(|part| part.setting == setting)
                || own
                    .modify
                    .as_ref()
                    .is_some_and(|call| own.parameters(call).contains(setting))
                || (own.api == "dynamodb" && super::dynamodb_tables::SETTINGS.contains(&setting))
        };
        let rest = own
            .schema()
            .properties
            .iter()
            .map(String::as_str)
            .filter(|it| !is_handled(it));
        assert_eq!(
            BTreeSet::from_iter(rest),
            expected.split(' ').collect(),
            "{kind}"
        );
    }
}

#[test]
fn only_the_changes_that_replace_at_aws_do() {
    #[rustfmt::skip]
    let cases = [
        ("RDS::DBInstance", "DBSnapshotIdentifier", json!("a"), json!(null), false),
        ("RDS::DBInstance", "DBSnapshotIdentifier", json!("a"), json!(""), false),
        ("RDS::DBInstance", "DBSnapshotIdentifier", json!(null), json!("a"), true),
        ("RDS::DBInstance", "DBSnapshotIdentifier", json!("a"), json!("b"), true),
        ("RDS::DBInstance", "UseLatestRestorableTime", json!(true), json!("False"), false),
        ("RDS::DBInstance", "SourceDBInstanceIdentifier", json!("a"), json!(null), false),
        ("RDS::DBInstance", "DBInstanceIdentifier", json!("Shop"), json!("shop"), false),
        ("RDS::DBInstance", "Engine", json!("MySQL"), json!("mysql"), false),
        ("RDS::DBInstance", "Engine", json!("mysql"), json!("mariadb"), true),
        ("RDS::DBInstance", "KmsKeyId", json!("1"), json!("arn:aws:kms:r:a:key/1"), false),
        ("RDS::DBInstance", "PerformanceInsightsKMSKeyId", json!(null), json!("1"), false),
        ("RDS::DBInstance", "AvailabilityZone", json!("a"), json!("b"), true),
        ("RDS::DBCluster", "SnapshotIdentifier", json!("a"), json!(null), true),
        ("RDS::DBCluster", "MasterUsername", json!("a"), json!(null), false),
        ("RDS::DBParameterGroup", "Family", json!("MySQL8.0"), json!("mysql8.0"), false),
        ("ElastiCache::ServerlessCache", "SubnetIds", json!(["a", "b"]), json!(["b", "a"]), false),
    ];
    for (kind, property, old, new, expected) in cases {
        let [old, new] = [old, new].map(|value| json!({ property: value }));
        let deployed = crate::DeployedResource {
            properties: old.clone(),
            ..Default::default()
        };
        assert_eq!(
            of(kind).replaces(property, &deployed, &new),
            expected,
            "{kind} {old} {new}"
        );
    }
}

#[test]
fn a_replica_is_promoted_last_and_gets_its_own_password_after_that() {
    let (own, applied) = (
        of("RDS::DBInstance"),
        json!({ "SourceDBInstanceIdentifier": "old" }),
    );
    let wanted = json!({ "MasterUserPassword": "new" });
    assert_eq!(
        calls(own, applied.clone(), &wanted, false),
        [json!(null); 0]
    );
    let last = calls(own, applied, &wanted, true);
    assert!(
        last[0]["PromoteReadReplica"].is_object()
            && last[1]["ModifyDBInstance"]["MasterUserPassword"] == "new"
    );
}

#[test]
fn a_rollback_keeps_an_upgrade_with_its_parameter_group_and_puts_back_the_rest() {
    let own = of("RDS::DBInstance");
    let stable = json!({ "Engine": "postgres", "EngineVersion": "15" });
    let wanted = json!({ "Engine": "postgres", "EngineVersion": "17", "DBParameterGroupName": "new", "MultiAZ": true });
    let live = json!({ "EngineVersion": "15.4", "DBParameterGroups": [{ "DBParameterGroupName": "default" }], "MultiAZ": false });
    let former = own.read_before_update(
        &mut stable.clone(),
        &wanted,
        DriftCheckDescribeResponses::described(live),
    );
    let target = own.rollback_target(&wanted, &stable, &former);
    assert_eq!(
        Vec::from_iter(target.kept.keys()),
        ["DBParameterGroupName", "EngineVersion"]
    );
    let [call] = &calls(own, wanted, &target.wanted, false)[..] else {
        panic!("one call puts it back")
    };
    assert_eq!(
        call["ModifyDBInstance"],
        json!({ "ApplyImmediately": true, "DBInstanceIdentifier": "", "MultiAZ": false })
    );
    let mut applied = target.wanted.clone();
    own.end_rollback(&mut applied, &target, &stable);
    assert_eq!(applied, stable);
}

#[test]
fn a_change_counts_as_made_only_if_the_resource_shows_it() {
    let own = of("RDS::DBInstance");
    let live =
        |class: &str| DriftCheckDescribeResponses::described(json!({ "DBInstanceClass": class }));
    let [before, after] = ["small", "large"].map(|class| json!({ "DBInstanceClass": class }));
    let former = RollbackSettingValues::from([("DBInstanceClass".into(), json!("small"))]);
    for (class, is_made) in [("small", false), ("large", true)] {
        assert_eq!(own.has_change(&before, &after, &live(class)), is_made);
        assert_eq!(
            own.abandoned_change(&former, &after, &live(class))
                .is_none(),
            is_made
        );
    }
    assert!(!own.has_change(
        &json!({}),
        &json!({ "DBParameterGroupName": "missing" }),
        &live("small")
    ));
}

#[test]
fn a_clusters_upgrade_takes_its_instances_group_along() {
    let own = of("RDS::DBCluster");
    let applied = json!({ "EngineVersion": "15", "DBInstanceParameterGroupName": "new" });
    for (change, expected) in [
        ("EngineVersion", json!("new")),
        ("BackupRetentionPeriod", json!(null)),
    ] {
        let mut wanted = applied.clone();
        wanted[change] = json!("17");
        let input = &calls(own, applied.clone(), &wanted, false)[0]["ModifyDBCluster"];
        assert_eq!(input["DBInstanceParameterGroupName"], expected);
    }
}

#[test]
fn a_tables_last_replica_goes_before_its_stream() {
    let applied = json!({ "StreamSpecification": { "StreamEnabled": true }, "Replicas": [{ "RegionName": "far" }] });
    let all = calls(of("DynamoDB::GlobalTable"), applied, &json!({}), true);
    assert!(all[0]["UpdateTable"]["ReplicaUpdates"].is_array() && all.len() == 2);
}

#[test]
fn a_rollback_takes_a_serverless_caches_first_user_group_away() {
    let (own, applied) = (
        of("ElastiCache::ServerlessCache"),
        json!({ "UserGroupId": "new" }),
    );
    let target = own.rollback_target(&applied, &json!({}), &RollbackSettingValues::new());
    assert_eq!(
        calls(own, applied, &target.wanted, false)[0]["ModifyServerlessCache"]["RemoveUserGroup"],
        true
    );
}

#[test]
fn a_change_that_took_effect_at_once_is_undone_at_once() {
    let (own, applied) = (of("RDS::DBInstance"), json!({ "DBInstanceClass": "large" }));
    let stable = json!({ "DBInstanceClass": "small", "ApplyImmediately": false });
    let target = own.rollback_target(&applied, &stable, &RollbackSettingValues::new());
    assert_eq!(
        calls(own, applied, &target.wanted, false)[0]["ModifyDBInstance"]["ApplyImmediately"],
        true
    );
}
