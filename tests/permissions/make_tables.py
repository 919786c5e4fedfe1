"""Makes DynamoDB's resources. Each function returns the spellings of its resource."""

from harness.access import policy
from harness.dynamodb import definitions, index, moment, set_recovery, wait_active
from harness.kms import sse

from .calls import BUCKET, MINE, other
from .cells import item, shared_items
from .site import READY_S
from .values import READ_UNITS, SCHEDULE, SCHEMA, TRACKING, UNITS, WRITE_UNITS

_INDEXED = SCHEMA | {
    "AttributeDefinitions": definitions(pk="S", sk="S", tier="S"),
    "LocalSecondaryIndexes": [index("local", "pk", "tier")],
    "GlobalSecondaryIndexes": [index("global", "tier")],
}
_STREAMED = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}


def _create(site, region, items, settings):
    api = site.api("dynamodb", region)
    api.create_table(TableName=site.name, **settings)
    wait_active(api, site.name, READY_S)
    for one in items:
        api.put_item(TableName=site.name, Item=one)


def _create_encrypted(site, region):
    settings = (SCHEMA if site.is_spare else _INDEXED) | _STREAMED
    key = sse(site.of("key", "arn", region=region))
    _create(site, region, [item(MINE, mine=site.marker)], settings | {"SSESpecification": key})


def _claim(site, is_restorable=False):
    """Gives the table in the site's region to the tenant."""
    api = site.api("dynamodb")
    arn = wait_active(api, site.name, READY_S)["TableArn"]
    indexes = f"{arn}/index/*"
    api.tag_resource(ResourceArn=arn, Tags=site.tags)
    if statements := site.denial("table", "dynamodb:*", [arn, indexes]):
        api.put_resource_policy(ResourceArn=arn, Policy=policy(*statements))
    if is_restorable and not site.is_spare:
        set_recovery(api, site.name)
        moment()
    return {"arn": arn, "indexes": indexes, "scalable": f"table/{site.name}"}


def table(site):
    _create_encrypted(site, site.region)
    return _claim(site, is_restorable=True)


def replica(site):
    """It has no key of its own, and its source has no tags and no policy."""
    source = site.api("dynamodb", other(site.region))
    _create_encrypted(site, other(site.region))
    source.update_table(TableName=site.name, ReplicaUpdates=[{"Create": {"RegionName": site.region}}])
    wait_active(source, site.name, READY_S)
    return _claim(site, is_restorable=True)


def shared(site):
    _create(site, site.region, shared_items(site.region), _INDEXED)
    return _claim(site)


def scaled(site):
    units = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
    _create(site, site.region, [], SCHEMA | {"BillingMode": "PROVISIONED", "ProvisionedThroughput": units})
    spellings = _claim(site)
    api = site.api("application-autoscaling")
    api.register_scalable_target(ResourceId=spellings["scalable"], **WRITE_UNITS, **UNITS)
    return spellings


def target(site):
    api, scalable = site.api("application-autoscaling"), site.of("scaled", "scalable", tenant=site.ref.tenant)
    named = {"ResourceId": scalable, **READ_UNITS}
    arn = api.register_scalable_target(**named, **UNITS)["ScalableTargetARN"]
    api.tag_resource(ResourceARN=arn, Tags=site.tag_map)
    api.put_scaling_policy(**named, PolicyName="some", **TRACKING)
    api.put_scheduled_action(**named, ScheduledActionName="some", **SCHEDULE)
    return {"arn": arn, "scalable": scalable}


def stream(site):
    api = site.api("dynamodbstreams")
    arn = api.list_streams(TableName=site.of("table"))["Streams"][0]["StreamArn"]
    shard = site.wait(lambda: api.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"])[0]["ShardId"]
    start = {"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"}
    return {"arn": arn, "shard": shard, "iterator": lambda: api.get_shard_iterator(**start)["ShardIterator"]}


def is_backed_up(api, arn):
    return api.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE"


def backup(site):
    api = site.api("dynamodb")
    arn = api.create_backup(TableName=site.of("table"), BackupName=site.name)["BackupDetails"]["BackupArn"]
    site.wait(lambda: is_backed_up(api, arn))
    return {"name": arn, "arn": arn}


def exported_data(api, arn):
    """The prefix of an export's items, or None while it runs."""
    found = api.describe_export(ExportArn=arn)["ExportDescription"]
    assert found["ExportStatus"] != "FAILED", found
    return f"{found['ExportManifest'].rpartition('/')[0]}/data/" if found["ExportStatus"] == "COMPLETED" else None


def export(site):
    api = site.api("dynamodb")
    started = api.export_table_to_point_in_time(TableArn=site.of("table", "arn"), S3Bucket=BUCKET, S3Prefix=site.name)
    arn = started["ExportDescription"]["ExportArn"]
    return {"arn": arn, "data": site.wait(lambda: exported_data(api, arn))}


def folder(site):
    """The objects of the export."""
    name = site.of("export")
    return {
        "name": name,
        "arn": f"arn:aws:s3:::{BUCKET}/{name}/*",
        "data": site.of("export", "data"),
        "short": name.rpartition("-")[0],
    }


def import_of(prefix, name):
    return {
        "S3BucketSource": {"S3Bucket": BUCKET, "S3KeyPrefix": prefix},
        "InputFormat": "DYNAMODB_JSON",
        "InputCompressionType": "GZIP",
        "TableCreationParameters": {"TableName": name, **SCHEMA},
    }


def is_imported(api, arn):
    return api.describe_import(ImportArn=arn)["ImportTableDescription"]["ImportStatus"] != "IN_PROGRESS"


def imported(site):
    api = site.api("dynamodb")
    arn = api.import_table(**import_of(site.of("folder", "data"), site.name))["ImportTableDescription"]["ImportArn"]
    site.wait(lambda: is_imported(api, arn))
    return {"arn": arn}
