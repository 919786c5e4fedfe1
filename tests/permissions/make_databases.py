"""Makes RDS's resources. Each function returns the spellings of its resource."""

from botocore import xform_name

from harness.access import arn
from harness.aws import MASTER, PASSWORD
from harness.database import Database
from harness.switchovers import deployment_in, settled

from .make_small import LOGIN
from .values import AURORA, CLASS, INSTANCE, PRIMARY, SELECT, SUBNETS, TOPIC, proxy_with


def described(api, noun, name):
    (found,) = getattr(api, xform_name(f"Describe{noun}s"))(**{f"{noun}Identifier": name})[f"{noun}s"]
    return found


def status(api, noun, name):
    return described(api, noun, name)["DBInstanceStatus" if noun == "DBInstance" else "Status"]


def _available(site, noun, name=None):
    api, name = site.api("rds"), name or site.name
    site.wait(lambda: status(api, noun, name) == "available", pause=0.2)
    return described(api, noun, name)


def _restorable(site, noun, name):
    site.wait(lambda: "LatestRestorableTime" in described(site.api("rds"), noun, name), pause=0.2)
    _available(site, noun, name)


def _encrypted(site):
    return {"StorageEncrypted": True, "KmsKeyId": site.of("key", "arn"), "Tags": site.tags}


def _notes(site):
    return f"create table notes as select '{site.marker}'::text as note"


def instance(site):
    api, named = site.api("rds"), {"DBInstanceIdentifier": site.name}
    backups = {"BackupRetentionPeriod": 1, "TagSpecifications": [{"ResourceType": "auto-backup", "Tags": site.tags}]}
    made = api.create_db_instance(
        **named,
        **INSTANCE,
        **_encrypted(site),
        **backups,
        MasterUserPassword=PASSWORD,
        DBName="shop",
        EnablePerformanceInsights=True,
    )["DBInstance"]
    spellings = {"arn": made["DBInstanceArn"], "id": made["DbiResourceId"]}
    spellings["insights"] = arn("pi", f"metrics/rds/{made['DbiResourceId']}")
    if site.is_spare:
        return spellings
    found = _available(site, "DBInstance")
    database = Database(site.world.region, found)
    database.serves()
    database.ask(_notes(site))
    _restorable(site, "DBInstance", site.name)
    (automated,) = api.describe_db_instance_automated_backups(**named)["DBInstanceAutomatedBackups"]
    return spellings | {
        "backups": automated["DBInstanceAutomatedBackupsArn"],
        "log": api.describe_db_log_files(**named)["DescribeDBLogFiles"][0]["LogFileName"],
        "contents": lambda: database.ask(SELECT),
    }


def cluster(site):
    site.api("rds").create_db_cluster(
        DBClusterIdentifier=site.name,
        **AURORA,
        **_encrypted(site),
        MasterUsername=MASTER,
        ManageMasterUserPassword=True,
        MasterUserSecretKmsKeyId=site.of("key", "arn"),
        DatabaseName="shop",
        EnableHttpEndpoint=True,
    )
    found = _available(site, "DBCluster")
    return {
        "arn": found["DBClusterArn"],
        "id": found["DbClusterResourceId"],
        "secret": found["MasterUserSecret"]["SecretArn"],
        "scalable": f"cluster:{site.name}",
    }


def writer(site):
    site.api("rds").create_db_instance(
        DBInstanceIdentifier=site.name, DBClusterIdentifier=site.of("cluster"), **AURORA, **CLASS, Tags=site.tags
    )
    found = _available(site, "DBInstance")
    login = {"resourceArn": site.of("cluster", "arn"), "secretArn": site.of("cluster", "secret"), "database": "shop"}
    execute = site.api("rds-data").execute_statement
    for sql in (_notes(site), f"create user {LOGIN} password '{PASSWORD}'", f"grant all on notes to {LOGIN}"):
        execute(**login, sql=sql)
    _restorable(site, "DBCluster", site.of("cluster"))
    return {"arn": found["DBInstanceArn"], "contents": lambda: execute(**login, sql=SELECT)["records"]}


def snapshot(site):
    api = site.api("rds")
    if site.is_spare:
        api.copy_db_snapshot(SourceDBSnapshotIdentifier=site.of("snapshot"), TargetDBSnapshotIdentifier=site.name)
    else:
        asked = {"DBInstanceIdentifier": site.of("db"), "DBSnapshotIdentifier": site.name, "Tags": site.tags}
        site.wait(lambda: api.create_db_snapshot(**asked), quiet=(api.exceptions.InvalidDBInstanceStateFault,))
    return {"arn": _available(site, "DBSnapshot")["DBSnapshotArn"]}


def _on_cluster(site, create, **asked):
    """Creates a part of the cluster, once that has its data and is not busy."""
    site.of("writer")
    asked |= {"DBClusterIdentifier": site.of("cluster"), "Tags": site.tags}
    return site.wait(lambda: create(**asked), quiet=(site.api("rds").exceptions.InvalidDBClusterStateFault,))


def cluster_snapshot(site):
    _on_cluster(site, site.api("rds").create_db_cluster_snapshot, DBClusterSnapshotIdentifier=site.name)
    return {"arn": _available(site, "DBClusterSnapshot")["DBClusterSnapshotArn"]}


def cluster_endpoint(site):
    create = site.api("rds").create_db_cluster_endpoint
    _on_cluster(site, create, DBClusterEndpointIdentifier=site.name, EndpointType="ANY")
    return {"arn": _available(site, "DBClusterEndpoint")["DBClusterEndpointArn"]}


def _version(site, engine):
    return site.api("rds").describe_db_engine_versions(Engine=engine, DefaultOnly=True)["DBEngineVersions"][0]


def parameters(site):
    family = _version(site, "postgres")["DBParameterGroupFamily"]
    made = site.api("rds").create_db_parameter_group(
        DBParameterGroupName=site.name, DBParameterGroupFamily=family, Description="some", Tags=site.tags
    )
    return {"arn": made["DBParameterGroup"]["DBParameterGroupArn"], "family": family}


def cluster_parameters(site):
    family = _version(site, AURORA["Engine"])["DBParameterGroupFamily"]
    made = site.api("rds").create_db_cluster_parameter_group(
        DBClusterParameterGroupName=site.name, DBParameterGroupFamily=family, Description="some", Tags=site.tags
    )
    return {"arn": made["DBClusterParameterGroup"]["DBClusterParameterGroupArn"]}


def options(site):
    major = _version(site, "postgres")["MajorEngineVersion"]
    engine = {"EngineName": "postgres", "MajorEngineVersion": major}
    made = site.api("rds").create_option_group(
        OptionGroupName=site.name, **engine, OptionGroupDescription="some", Tags=site.tags
    )
    return {"arn": made["OptionGroup"]["OptionGroupArn"], "major": major}


def subnets(site):
    made = site.api("rds").create_db_subnet_group(
        DBSubnetGroupName=site.name, DBSubnetGroupDescription="first", SubnetIds=SUBNETS, Tags=site.tags
    )
    return {"arn": made["DBSubnetGroup"]["DBSubnetGroupArn"]}


def subscription(site):
    made = site.api("rds").create_event_subscription(
        SubscriptionName=site.name, SnsTopicArn=TOPIC, SourceType="db-instance", Tags=site.tags
    )
    return {"arn": made["EventSubscription"]["EventSubscriptionArn"]}


def proxy(site):
    made = site.api("rds").create_db_proxy(
        DBProxyName=site.name, **proxy_with(site.of("secret", "arn")), Tags=site.tags
    )
    return {"arn": made["DBProxy"]["DBProxyArn"]}


def proxy_endpoint(site):
    made = site.api("rds").create_db_proxy_endpoint(
        DBProxyName=site.of("proxy"), DBProxyEndpointName=site.name, VpcSubnetIds=SUBNETS, Tags=site.tags
    )
    return {"arn": made["DBProxyEndpoint"]["DBProxyEndpointArn"]}


def target_group(site):
    (found,) = site.api("rds").describe_db_proxy_target_groups(DBProxyName=site.of("proxy"))["TargetGroups"]
    site.api("rds").add_tags_to_resource(ResourceName=found["TargetGroupArn"], Tags=site.tags)
    return {"arn": found["TargetGroupArn"]}


def blue(site):
    site.api("rds").create_db_instance(
        DBInstanceIdentifier=site.name, **INSTANCE, **_encrypted(site), MasterUserPassword=PASSWORD
    )
    return {"arn": _available(site, "DBInstance")["DBInstanceArn"]}


def deployment(site):
    """Its source lacks logical replication, so no switchover renames a resource of the check."""
    api = site.api("rds")
    asked = {"BlueGreenDeploymentName": site.name, "Source": site.of("blue", "arn", tenant=site.ref.tenant)}
    # Spare ones share a source, whose last deployment may still be going.
    busy = (api.exceptions.BlueGreenDeploymentAlreadyExistsFault, api.exceptions.InvalidDBInstanceStateFault)
    made = site.wait(lambda: api.create_blue_green_deployment(**asked, Tags=site.tags), quiet=busy)
    name = settled(api, deployment_in(made), "INVALID_CONFIGURATION")["BlueGreenDeploymentIdentifier"]
    return {"name": name, "arn": arn("rds", f"deployment:{name}")}


def global_cluster(site):
    made = site.api("rds").create_global_cluster(GlobalClusterIdentifier=site.name, **AURORA, Tags=site.tags)
    return {"arn": made["GlobalCluster"]["GlobalClusterArn"]}


def standalone(site):
    """Unlike `cluster` it has no managed password, so it can join a global cluster."""
    site.api("rds").create_db_cluster(DBClusterIdentifier=site.name, **PRIMARY, **_encrypted(site))
    return {"arn": _available(site, "DBCluster")["DBClusterArn"]}


def primary(site):
    """No Deny covers its global cluster."""
    api, spellings = site.api("rds"), standalone(site) | {"global": f"around-{site.name}"}
    writer = f"{site.name}-1"
    api.create_global_cluster(GlobalClusterIdentifier=spellings["global"], SourceDBClusterIdentifier=spellings["arn"])
    api.create_db_instance(DBInstanceIdentifier=writer, DBClusterIdentifier=site.name, **AURORA, **CLASS)
    _available(site, "DBInstance", writer)
    return spellings
