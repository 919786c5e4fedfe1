"""A tour that calls every action of RDS with all the members that it takes."""

import datetime

from .aurora import Clusters
from .aws import PASSWORD, client
from .clocks import far_window
from .models import Tour
from .proxies import SUBNETS, credentials
from .switchovers import deployment_in, settled

INSTANCES, MULTI_AZ, AURORA = "DB instances", "Multi-AZ DB clusters", "Aurora DB clusters"
OF_AURORA = "DB instances of an Aurora DB cluster"
NOW = datetime.datetime.now(datetime.UTC)
TAGS = [{"Key": "team", "Value": "shop"}]
ROLE = "arn:aws:iam::123456789012:role/monitor"
TOPIC = "arn:aws:sns:us-east-1:123456789012:pager"
EXTENDED = "open-source-rds-extended-support"

RDS_VALUES = {
    "AllowMajorVersionUpgrade": False,
    "ApplyImmediately": True,
    "AutoMinorVersionUpgrade": False,
    "AvailabilityZones": ["us-east-1a", "us-east-1b"],
    "BackupRetentionPeriod": 3,
    "CACertificateIdentifier": "rds-ca-rsa2048-g1",
    "CertificateRotationRestart": False,
    "CloudwatchLogsExportConfiguration": {"DisableLogTypes": ["postgresql"], "EnableLogTypes": ["iam-db-auth-error"]},
    "CopyOptionGroup": False,
    "CopyTags": True,
    "CopyTagsToSnapshot": True,
    "DBCapacityReservationIdentifier": "reserved",
    "DBClusterGroupUpgradeWave": 1,
    "DBClusterInstanceClass": "db.t3.micro",
    "DBInstanceClass": "db.t3.micro",
    "DBName": "shop",
    "DBSubnetGroupName": "default",
    "DatabaseInsightsMode": "advanced",
    "DatabaseName": "shop",
    "DeleteAutomatedBackups": True,
    "DeleteDBInstances": True,
    "DeletionProtection": False,
    "Description": "some",
    "DetachFromDBCapacityReservation": True,
    "DomainAuthSecretArn": ROLE,
    "DomainOu": "OU=some",
    "EnableCloudwatchLogsExports": ["postgresql"],
    "EnableIAMDatabaseAuthentication": True,
    "EnablePerformanceInsights": True,
    "EnableVPCNetworking": True,
    "EngineLifecycleSupport": EXTENDED,
    "ForceFailover": False,
    "IncludeAll": True,
    "IncludePublic": True,
    "IncludeShared": True,
    "KmsKeyId": "alias/shop",
    "LicenseModel": "postgresql-license",
    "ListSupportedCharacterSets": True,
    "ListSupportedTimezones": True,
    "ManageMasterUserPassword": False,
    "MasterUserPassword": PASSWORD,
    "MasterUsername": "app",
    "MaxAllocatedStorage": 800,
    "MaxRecords": 20,
    "MonitoringInterval": 60,
    "MonitoringRoleArn": ROLE,
    "MultiAZ": False,
    "PerformanceInsightsKMSKeyId": "alias/shop",
    "PerformanceInsightsRetentionPeriod": 31,
    "Port": 5432,
    "PreferredBackupWindow": far_window(2),
    "PreferredMaintenanceWindow": far_window(6, weekly=True),
    "PromotionTier": 3,
    "PubliclyAccessible": True,
    "ResumeFullAutomationModeMinutes": 60,
    "RotateMasterUserPassword": False,
    "SkipFinalSnapshot": True,
    "StorageEncrypted": True,
    "StorageThroughput": 500,
    "TagSpecifications": [{"ResourceType": "auto-backup", "Tags": TAGS}],
    "Tags": TAGS,
    "UpgradeTargetStorageConfig": False,
    "UseDefaultProcessorFeatures": True,
    "UseLatestRestorableTime": True,
    "VpcSecurityGroupIds": ["sg-1"],
}
ROLE = {"RoleArn": "arn:aws:iam::123456789012:role/export", "FeatureName": "s3Export"}
STORAGE = {"AllocatedStorage": 400, "StorageType": "gp3", "Iops": 12_000}


def tour_groups(call, version):
    for kind in ("DB", "DBCluster"):
        group, family = {f"{kind}ParameterGroupName": "own"}, {"DBParameterGroupFamily": f"postgres{version[:2]}"}
        call(f"Create{kind}ParameterGroup", **group, **family)
        setting = [{"ParameterName": "work_mem", "ParameterValue": "8192", "ApplyMethod": "immediate"}]
        call(f"Modify{kind}ParameterGroup", **group, Parameters=setting)
        call(f"Describe{kind}Parameters", **group, Source="user")
        unset = [{"ParameterName": "work_mem", "ApplyMethod": "immediate"}]
        call(f"Reset{kind}ParameterGroup", **group, Parameters=unset, ResetAllParameters=False)
        call(f"Describe{kind}ParameterGroups", **group)
        names = {"Source{}Identifier": "own", "Target{}Identifier": "copy", "Target{}Description": "some"}
        call(f"Copy{kind}ParameterGroup", **{name.format(f"{kind}ParameterGroup"): v for name, v in names.items()})
        call(f"Delete{kind}ParameterGroup", **{f"{kind}ParameterGroupName": "copy"})
        call(f"DescribeEngineDefault{kind[2:]}Parameters", **family)
    subnets = {"DBSubnetGroupName": "own", "DBSubnetGroupDescription": "some", "SubnetIds": ["subnet-a", "subnet-b"]}
    call("CreateDBSubnetGroup", **subnets)
    call("ModifyDBSubnetGroup", **subnets)
    call("DescribeDBSubnetGroups")
    call("DeleteDBSubnetGroup", DBSubnetGroupName="own")
    mariadb = call("DescribeDBEngineVersions", Engine="mariadb", DefaultOnly=True)["DBEngineVersions"][0]
    options, engine = {"OptionGroupName": "own"}, {"EngineName": "mariadb"}
    engine["MajorEngineVersion"] = mariadb["MajorEngineVersion"]
    call("CreateOptionGroup", **options, **engine, OptionGroupDescription="some")
    audit = {"OptionName": "MARIADB_AUDIT_PLUGIN", "OptionSettings": [{"Name": "SERVER_AUDIT_LOGGING", "Value": "ON"}]}
    call("ModifyOptionGroup", **options, OptionsToInclude=[audit], OptionsToRemove=["OTHER"])
    call("DescribeOptionGroups", **options, **engine)
    call("DescribeOptionGroupOptions", **engine)
    call("DeleteOptionGroup", **options)
    name = {"SubscriptionName": "own"}
    topic = {"SnsTopicArn": TOPIC, "SourceType": "db-instance", "EventCategories": ["failover"], "Enabled": True}
    call("CreateEventSubscription", **name, **topic, SourceIds=["one"])
    call("ModifyEventSubscription", **name, **topic)
    call("AddSourceIdentifierToSubscription", **name, SourceIdentifier="two")
    call("RemoveSourceIdentifierFromSubscription", **name, SourceIdentifier="two")
    call("DescribeEventSubscriptions", **name)
    call("DeleteEventSubscription", **name)
    call("DescribeEventCategories", SourceType="db-instance")
    call("DescribeCertificates", CertificateIdentifier="quorate-root-g1")
    offer = {"Engine": "postgres", "EngineVersion": version}
    call("DescribeDBEngineVersions", **offer, **family)
    call("DescribeOrderableDBInstanceOptions", **offer, Vpc=True, AvailabilityZoneGroup="us-east-1")


def tour_instances(call, rds, version):
    one = {"DBInstanceIdentifier": "one"}
    groups = {"DBParameterGroupName": "own", "OptionGroupName": f"default:postgres-{version[:2]}"}
    placed = {**STORAGE, **groups, "AvailabilityZone": "us-east-1a"}
    secret = {"ManageMasterUserPassword": True, "MasterUserSecretKmsKeyId": "alias/shop"}
    engine = {"Engine": "postgres", "EngineVersion": version}
    call("CreateDBInstance", INSTANCES, "MasterUserPassword", **one, **placed, **engine, **secret)
    call("CreateDBInstance", INSTANCES, DBInstanceIdentifier="spare", **placed, **engine)
    shown = rds.wait(
        "one", lambda found: found["DBInstanceStatus"] == "available" and "LatestRestorableTime" in found, "restorable"
    )
    assert (shown["EngineLifecycleSupport"], shown["DBCapacityReservationIdentifier"]) == (EXTENDED, "reserved")
    call("AddRoleToDBInstance", **one, **ROLE)
    assert call("DescribeDBInstances", **one)["DBInstances"][0]["AssociatedRoles"] == [{**ROLE, "Status": "ACTIVE"}]
    call("RemoveRoleFromDBInstance", **one, **ROLE)
    call("CreateDBSnapshot", **one, DBSnapshotIdentifier="first")
    call.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="first", WaiterConfig={"Delay": 1})
    names = {"SourceDBSnapshotIdentifier": "first", "TargetDBSnapshotIdentifier": "second"}
    call("CopyDBSnapshot", **names, OptionGroupName=groups["OptionGroupName"])
    copy = {"DBSnapshotIdentifier": "second"}
    call("DescribeDBSnapshots", **copy, **one, SnapshotType="manual", DbiResourceId=shown["DbiResourceId"])
    accounts = {"AttributeName": "restore", "ValuesToAdd": ["210987654321"], "ValuesToRemove": ["all"]}
    call("ModifyDBSnapshotAttribute", **copy, **accounts)
    call("DescribeDBSnapshotAttributes", **copy)
    call("ModifyDBSnapshot", **copy, EngineVersion=shown["EngineVersion"])
    call("DeleteDBSnapshot", **copy)
    source, restore = {"SourceDBInstanceIdentifier": "one"}, {**placed, "Engine": "postgres"}
    window = far_window(4)
    restore |= {"BackupRetentionPeriod": 9, "PreferredBackupWindow": window, "MasterUserSecretKmsKeyId": "some"}
    for restored in (
        call("RestoreDBInstanceFromDBSnapshot", **restore, DBInstanceIdentifier="two", DBSnapshotIdentifier="first"),
        call("RestoreDBInstanceToPointInTime", **restore, **source, TargetDBInstanceIdentifier="three"),
    ):
        backups = [restored["DBInstance"][name] for name in ("BackupRetentionPeriod", "PreferredBackupWindow")]
        assert backups == [9, window]
    call("CreateDBInstanceReadReplica", **placed, **source, DBInstanceIdentifier="four")
    rds.wait_available("four")
    call("DescribeDBInstances")
    call("PromoteReadReplica", DBInstanceIdentifier="four")
    (backup,) = call("DescribeDBInstanceAutomatedBackups", **one)["DBInstanceAutomatedBackups"]
    assert backup["TagList"] == TAGS
    call(
        "DescribeDBInstanceAutomatedBackups",
        **{n: backup[n] for n in ("DbiResourceId", "DBInstanceAutomatedBackupsArn")},
    )
    logs = call("DescribeDBLogFiles", **one, FilenameContains="log", FileLastWritten=1, FileSize=1)[
        "DescribeDBLogFiles"
    ]
    call("DownloadDBLogFilePortion", **one, LogFileName=logs[0]["LogFileName"], Marker="0", NumberOfLines=1)
    events = {"SourceType": "db-instance", "SourceIdentifier": "one", "EventCategories": ["creation"]}
    call("DescribeEvents", **events, Duration=60)
    call("DescribeEvents", StartTime=NOW, EndTime=NOW + datetime.timedelta(hours=1))
    call("DescribePendingMaintenanceActions", ResourceIdentifier=shown["DBInstanceArn"])
    tour_tags(call, shown["DBInstanceArn"])
    spare = {"DBInstanceIdentifier": "spare"}
    rds.wait_available("spare")
    call("StopDBInstance", **spare, DBSnapshotIdentifier="stopped")
    assert "DBCapacityReservationIdentifier" not in rds.wait("spare", lambda i: i["DBInstanceStatus"] == "stopped", "")
    call("StartDBInstance", **spare)
    rds.wait_available("spare")
    call("RebootDBInstance", INSTANCES, **spare)
    rds.wait_available("spare")
    call("ModifyDBInstance", INSTANCES, **spare, DBPortNumber=5440)
    rds.wait_settled("spare")
    changes = {**STORAGE, **groups, **engine, "NewDBInstanceIdentifier": "other"}
    changes |= {"DBInstanceClass": "db.t3.small", "MultiAZ": True, "AllocatedStorage": 500, "ApplyImmediately": False}
    call("ModifyDBInstance", INSTANCES, "MasterUserPassword", **spare, **changes, **secret)
    rds.wait_available("spare")
    call("ModifyDBInstance", INSTANCES, **spare, EnableIAMDatabaseAuthentication=False, ApplyImmediately=False)
    for name in ("spare", "two", "three"):
        call("DeleteDBInstance", INSTANCES, DBInstanceIdentifier=name)
    rds.wait_available("four")
    last = {"SkipFinalSnapshot": False, "FinalDBSnapshotIdentifier": "last", "DeleteAutomatedBackups": False}
    call("DeleteDBInstance", INSTANCES, **one, **last)
    rds.wait_deleted("one")
    call("DeleteDBInstanceAutomatedBackup", DbiResourceId=shown["DbiResourceId"])
    call("DeleteDBInstance", INSTANCES, DBInstanceIdentifier="four")


def tour_tags(call, arn):
    call("AddTagsToResource", ResourceName=arn)
    call("ListTagsForResource", ResourceName=arn)
    call("RemoveTagsFromResource", ResourceName=arn, TagKeys=["team"])


def tour_attachments(call, of, own, stream):
    def shown():
        cluster = call("DescribeDBClusters", of, **own)["DBClusters"][0]
        return len(cluster["AssociatedRoles"]), cluster["ActivityStreamStatus"]

    call("AddRoleToDBCluster", **own, **ROLE)
    call("StartActivityStream", **stream, Mode="async", KmsKeyId="alias/shop", EngineNativeAuditFieldsIncluded=False)
    assert shown() == (1, "started")
    call("RemoveRoleFromDBCluster", **own, **ROLE)
    call("StopActivityStream", **stream)
    assert shown() == (0, "stopped")


def tour_clusters(call, clusters, version, of):
    name = "aurora" if of == AURORA else "plain"
    own, engine = {"DBClusterIdentifier": name}, {"Engine": "aurora-postgresql" if of == AURORA else "postgres"}
    storage = {"StorageType": "aurora-iopt1"} if of == AURORA else {"StorageType": "gp3", "Iops": 12_000}
    size = {} if of == AURORA else {"AllocatedStorage": 400}
    group = {"DBClusterParameterGroupName": f"default.{engine['Engine']}{version[:2]}", **storage}
    if of == AURORA:
        group["ServerlessV2ScalingConfiguration"] = {"MinCapacity": 0, "MaxCapacity": 2, "SecondsUntilAutoPause": 600}
    http = {"EnableHttpEndpoint": True} if of == AURORA else {}
    made = call("CreateDBCluster", of, **own, **engine, **group, **size, **http, EngineVersion=version)
    if of == AURORA:
        for action, is_on in (("EnableHttpEndpoint", True), ("DisableHttpEndpoint", False)):
            assert call(action, ResourceArn=made["DBCluster"]["DBClusterArn"])["HttpEndpointEnabled"] == is_on
        tour_aurora_instances(call, clusters, version)
    clusters.wait(name, lambda found: found["Status"] == "available" and "LatestRestorableTime" in found, "restorable")
    shown = call("DescribeDBClusters", of, **own)["DBClusters"][0]
    assert (shown["AutoMinorVersionUpgrade"], shown["EngineLifecycleSupport"]) == (False, EXTENDED)
    tour_attachments(call, of, own, {"ResourceArn": shown["DBClusterArn"], "ApplyImmediately": True})
    snapshot = {"DBClusterSnapshotIdentifier": name}
    call("CreateDBClusterSnapshot", **own, **snapshot)
    call.api.get_waiter("db_cluster_snapshot_available").wait(**snapshot, WaiterConfig={"Delay": 1})
    identity = {"DbClusterResourceId": shown["DbClusterResourceId"], "SnapshotType": "manual"}
    call("DescribeDBClusterSnapshots", **own, **snapshot, **identity)
    restore = {"SnapshotIdentifier": name, "EngineVersion": version, **engine, **group}
    call("RestoreDBClusterFromSnapshot", of, DBClusterIdentifier=f"{name}-2", **restore)
    source = {"SourceDBClusterIdentifier": name, "RestoreType": "full-copy", **group}
    call("RestoreDBClusterToPointInTime", of, DBClusterIdentifier=f"{name}-3", **source)
    for restored in (f"{name}-2", f"{name}-3"):
        clusters.wait(restored, lambda found: found["Status"] == "available", "restored")
        call("DeleteDBCluster", of, DBClusterIdentifier=restored)
    changes = {
        **group,
        **size,
        "EngineVersion": version,
        "NewDBClusterIdentifier": "renamed",
        "ApplyImmediately": False,
    }
    call("ModifyDBCluster", of, **own, **changes, **http, EnableIAMDatabaseAuthentication=False)


def tour_aurora_instances(call, clusters, version):
    call("DescribeDBEngineVersions", Engine="aurora-postgresql", EngineVersion=version)
    own, first = {"DBClusterIdentifier": "aurora"}, {"DBInstanceIdentifier": "aurora-1"}
    engine = {"Engine": "aurora-postgresql", "EngineVersion": version}
    engine |= {"DBParameterGroupName": f"default.aurora-postgresql{version[:2]}"}
    engine |= {"OptionGroupName": f"default:aurora-postgresql-{version[:2]}", "MasterUserSecretKmsKeyId": "some"}
    made = call("CreateDBInstance", OF_AURORA, **own, **first, **engine, AvailabilityZone="us-east-1a")["DBInstance"]
    assert made["PromotionTier"] == 3
    clusters.wait_instance("aurora-1")
    call("RebootDBInstance", OF_AURORA, **first)
    clusters.wait_instance("aurora-1")
    call("ModifyDBInstance", OF_AURORA, **first, **engine, NewDBInstanceIdentifier="aurora-1")
    second = {"DBInstanceIdentifier": "aurora-4"}
    call("CreateDBInstance", OF_AURORA, **own, **second, **engine)
    call("DeleteDBInstance", OF_AURORA, **second)
    endpoint, kind = {"DBClusterEndpointIdentifier": "own"}, {"EndpointType": "ANY"}
    for chosen in ("StaticMembers", "ExcludedMembers"):
        clusters.wait("aurora", lambda found: found["Status"] == "available", "available")
        call("CreateDBClusterEndpoint", **own, **endpoint, **kind, **{chosen: ["aurora-1"]})
        call("ModifyDBClusterEndpoint", **endpoint, **kind, **{chosen: ["aurora-1"]})
        call("DescribeDBClusterEndpoints", **own, **endpoint)
        call("DeleteDBClusterEndpoint", **endpoint)


def tour_cluster_snapshots(call):
    call("CopyDBClusterSnapshot", SourceDBClusterSnapshotIdentifier="aurora", TargetDBClusterSnapshotIdentifier="copy")
    copy = {"DBClusterSnapshotIdentifier": "copy"}
    accounts = {"AttributeName": "restore", "ValuesToAdd": ["210987654321"], "ValuesToRemove": ["all"]}
    call("ModifyDBClusterSnapshotAttribute", **copy, **accounts)
    call("DescribeDBClusterSnapshotAttributes", **copy)
    call("DeleteDBClusterSnapshot", **copy)


def tour_proxies(call, region):
    secret = client(region, "secretsmanager").create_secret(Name="proxy", SecretString=credentials())["ARN"]
    auth = {"SecretArn": secret, "AuthScheme": "SECRETS", "Description": "some", "UserName": "app"}
    auth |= {"IAMAuth": "DISABLED", "ClientPasswordAuthType": "POSTGRES_MD5"}
    settings = {"Auth": [auth], "DefaultAuthScheme": "NONE", "RoleArn": ROLE["RoleArn"]}
    settings |= {"RequireTLS": True, "IdleClientTimeout": 60, "DebugLogging": True}
    own, network = {"DBProxyName": "own"}, {"VpcSubnetIds": SUBNETS, "EndpointNetworkType": "IPV4"}
    call("CreateDBProxy", **own, **settings, **network, EngineFamily="POSTGRESQL", TargetConnectionNetworkType="IPV4")
    call("ModifyDBProxy", **own, **settings, NewDBProxyName="own", SecurityGroups=["sg-2"])
    call("DescribeDBProxies", **own)
    endpoint = {"DBProxyEndpointName": "readers"}
    call("CreateDBProxyEndpoint", **own, **endpoint, **network, TargetRole="READ_ONLY")
    call("ModifyDBProxyEndpoint", **endpoint, NewDBProxyEndpointName="readers")
    call("DescribeDBProxyEndpoints", **own, **endpoint)
    call("DeleteDBProxyEndpoint", **endpoint)
    group = {**own, "TargetGroupName": "default"}
    pool = {"MaxConnectionsPercent": 50, "MaxIdleConnectionsPercent": 10, "ConnectionBorrowTimeout": 5}
    pool |= {"SessionPinningFilters": ["EXCLUDE_VARIABLE_SETS"], "InitQuery": "select 1"}
    call("ModifyDBProxyTargetGroup", **group, ConnectionPoolConfig=pool, NewName="default")
    assert call("DescribeDBProxyTargetGroups", **group)["TargetGroups"][0]["ConnectionPoolConfig"] == pool
    targets = {"DBClusterIdentifiers": ["aurora"], "DBInstanceIdentifiers": []}
    call("RegisterDBProxyTargets", **group, **targets)
    call("DescribeDBProxyTargets", **group)
    call("DeregisterDBProxyTargets", **group, **targets)
    call("DeleteDBProxy", **own)


def tour_blue_green(call, rds):
    blue = rds.create("blue", Engine="mariadb", **STORAGE)
    target = {f"Target{name}": blue[name] for name in ("EngineVersion", "DBInstanceClass", *STORAGE)}
    target["TargetDBParameterGroupName"] = blue["DBParameterGroups"][0]["DBParameterGroupName"]
    made = call("CreateBlueGreenDeployment", BlueGreenDeploymentName="own", Source=blue["DBInstanceArn"], **target)
    own = deployment_in(made)
    settled(call.api, own, "AVAILABLE")
    call("SwitchoverBlueGreenDeployment", **own, SwitchoverTimeout=120)
    settled(call.api, own, "SWITCHOVER_COMPLETED")
    call("DescribeBlueGreenDeployments", **own)
    call("DeleteBlueGreenDeployment", **own, DeleteTarget=False)
    for name in ("blue", "blue-old1"):
        rds.wait_available(name)
        rds.delete(name)


def tour_global_clusters(call, clusters, version):
    own, engine = {"GlobalClusterIdentifier": "own"}, {"Engine": clusters.ENGINE, "EngineVersion": version}
    call("CreateGlobalCluster", **own, **engine)
    made = call("CreateDBCluster", AURORA, **own, **engine, DBClusterIdentifier="member")
    arn = made["DBCluster"]["DBClusterArn"]
    clusters.wait("member", lambda found: found["Status"] == "available", "available")
    call("ModifyGlobalCluster", **own, NewGlobalClusterIdentifier="own", EngineVersion=version)
    call("DescribeGlobalClusters", **own)
    call("RemoveFromGlobalCluster", **own, DbClusterIdentifier=arn)
    call("DeleteGlobalCluster", **own)
    call("CreateGlobalCluster", but="DatabaseName", **own, SourceDBClusterIdentifier=arn)
    call("RemoveFromGlobalCluster", **own, DbClusterIdentifier=arn)
    clusters.delete("member")


def tour_rds(region, rds):
    """A client that has called RDS's actions with all their members. It leaves one cluster of each kind."""
    call, clusters = Tour(region, "rds", RDS_VALUES), Clusters(region)
    version = call("DescribeDBEngineVersions", Engine="postgres", DefaultOnly=True)["DBEngineVersions"][0][
        "EngineVersion"
    ]
    tour_groups(call, version)
    tour_instances(call, rds, version)
    for of in (MULTI_AZ, AURORA):
        tour_clusters(call, clusters, version, of)
    tour_cluster_snapshots(call)
    tour_proxies(call, region)
    tour_blue_green(call, rds)
    tour_global_clusters(call, clusters, version)
    return call
