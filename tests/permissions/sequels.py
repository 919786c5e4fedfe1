"""The calls that follow an accepted one: they read what it copied, run what it prepared, or undo it.

Each function gets the running sequence, and the arguments and the answer of the accepted call.
"""

from harness.dynamodb import wait_active, wait_gone
from harness.poll import until
from harness.switchovers import deployment_in

from .calls import THEIRS, Fresh, Trait
from .make_caches import available
from .make_databases import status
from .make_small import has_ended, is_deployed
from .make_tables import exported_data, import_of, is_backed_up, is_imported
from .nested import start_of
from .operations import by_word, members
from .site import READY_S
from .values import SELECT


def _read_table(run, name, region=None):
    wait_active(run.admin(region), name, READY_S)
    run.then("Scan", {"TableName": name, "ConsistentRead": True}, region)


def restored(run, asked, _):
    _read_table(run, asked["TargetTableName"])


def table_updated(run, asked, answer):
    name = answer["TableDescription"]["TableName"]
    wait_active(run.admin(), name, READY_S)
    for region in [it["Create"]["RegionName"] for it in asked.get("ReplicaUpdates", []) if "Create" in it]:
        _read_table(run, name, region)
        if name.startswith(THEIRS):
            run.admin().update_table(TableName=name, ReplicaUpdates=[{"Delete": {"RegionName": region}}])
            wait_gone(run.admin(region), name, READY_S)
            wait_active(run.admin(), name, READY_S)


def deployed(run, _, answer):
    until(lambda: is_deployed(run.admin(), answer["StackId"]), READY_S, "the stack settles")
    run.then("DescribeStacks", {"StackName": answer["StackId"]})
    run.admin().delete_stack(StackName=answer["StackId"])


def mapped(run, _, answer):
    run.admin().delete_event_source_mapping(UUID=answer["UUID"])


def backed_up(run, _, answer):
    arn = answer["BackupDetails"]["BackupArn"]
    until(lambda: is_backed_up(run.admin(), arn), READY_S, "the backup ends")
    run.then("RestoreTableFromBackup", {"BackupArn": arn, "TargetTableName": Fresh("table")})
    run.discard("backup", arn)


def exported(run, _, answer):
    arn = answer["ExportDescription"]["ExportArn"]
    prefix = until(lambda: exported_data(run.admin(), arn), READY_S, "the export ends")
    run.then("ImportTable", import_of(prefix, Fresh("table")))


def imported(run, asked, answer):
    arn = answer["ImportTableDescription"]["ImportArn"]
    until(lambda: is_imported(run.admin(), arn), READY_S, "the import ends")
    run.then("DescribeImport", {"ImportArn": arn})
    # A failed import may have left items.
    run.then("Scan", {"TableName": asked["TableCreationParameters"]["TableName"], "ConsistentRead": True})


def iterating(run, _, answer):
    run.then("GetRecords", {"ShardIterator": answer["ShardIterator"]})


def reencrypted(run, _, answer):
    run.then("Decrypt", {"CiphertextBlob": answer["CiphertextBlob"]})


def begun(run, asked, answer):
    inside = {name: asked[name] for name in ("resourceArn", "secretArn")} | {"transactionId": answer["transactionId"]}
    run.then("ExecuteStatement", inside | {"sql": SELECT})
    run.then(run.rng.choice(["CommitTransaction", "RollbackTransaction"]), inside)


def template_written(run, asked, answer):
    template = answer["experimentTemplate"]["id"]
    if "targets" in asked:
        run.then("StartExperiment", start_of(template, run.first.aim.tenant))
    if "id" not in asked:
        run.discard("template", template)


def started(run, _, answer):
    named = {"id": answer["experiment"]["id"]}
    if Trait.DEFERRED in run.first.traits:
        until(lambda: has_ended(run.admin(), named["id"]), READY_S, "the experiment ends")
        run.then("GetExperiment", named)
    else:
        run.then("StopExperiment", named)


def stopped(noun):
    def start(run, _, answer):
        name = answer[noun][f"{noun}Identifier"]
        until(lambda: status(run.admin(), noun, name) == "stopped", READY_S, f"{name} stops")
        run.then(f"Start{noun}", {f"{noun}Identifier": name})

    return start


def green_created(run, _, answer):
    run.then("DeleteBlueGreenDeployment", deployment_in(answer) | {"DeleteTarget": True})


def joined(run, asked, _):
    name = asked.get("GlobalClusterIdentifier")
    cluster = asked.get("DBClusterIdentifier") or asked.get("SourceDBClusterIdentifier")
    if name and cluster:
        run.then("RemoveFromGlobalCluster", {"GlobalClusterIdentifier": name, "DbClusterIdentifier": cluster})


def replicas_added(run, asked, _):
    named = {"ReplicationGroupId": asked["ReplicationGroupId"]}
    until(lambda: available(run.admin(), "ReplicationGroup", **named), READY_S, "the group has its replica")
    fewer = named | {"NewReplicaCount": 0, "ApplyImmediately": True}
    run.then(*run.rng.choice([("DecreaseReplicaCount", fewer), ("TestFailover", named | {"NodeGroupId": "0001"})]))


def policy_created(run, _, answer):
    run.then("DeletePolicy", {"PolicyArn": answer["Policy"]["Arn"]})


def tags_added(run, asked, _):
    keys = [tag["Key"] for tag in asked["Tags"]]
    run.then("RemoveTagsFromResource", {"ResourceName": asked["ResourceName"], "TagKeys": keys})


def undone_by(operation):
    def undo(run, asked, _):
        taken = members(run.first.service, operation)
        run.then(operation, {name: value for name, value in asked.items() if name in taken})

    return undo


SEQUELS = by_word(
    {
        "RestoreTableFromBackup RestoreTableToPointInTime": restored,
        "UpdateTable": table_updated,
        "CreateStack": deployed,
        "CreateEventSourceMapping": mapped,
        "EnableKinesisStreamingDestination": undone_by("DisableKinesisStreamingDestination"),
        "CreateBackup": backed_up,
        "ExportTableToPointInTime": exported,
        "ImportTable": imported,
        "GetShardIterator": iterating,
        "ReEncrypt": reencrypted,
        "BeginTransaction": begun,
        "CreateExperimentTemplate UpdateExperimentTemplate": template_written,
        "StartExperiment": started,
        "StopDBInstance": stopped("DBInstance"),
        "StopDBCluster": stopped("DBCluster"),
        "CreateBlueGreenDeployment": green_created,
        "CreateDBCluster CreateGlobalCluster": joined,
        "IncreaseReplicaCount": replicas_added,
        "CreatePolicy": policy_created,
        "CreateUser": undone_by("DeleteUser"),
        "CreateGroup": undone_by("DeleteGroup"),
        "CreateRole": undone_by("DeleteRole"),
        "AddUserToGroup": undone_by("RemoveUserFromGroup"),
        "AddTagsToResource": tags_added,
        "AddRoleToDBCluster": undone_by("RemoveRoleFromDBCluster"),
        "AddRoleToDBInstance": undone_by("RemoveRoleFromDBInstance"),
        "DeleteSecret": undone_by("RestoreSecret"),
        "ScheduleKeyDeletion": undone_by("CancelKeyDeletion"),
        "DisableHttpEndpoint": undone_by("EnableHttpEndpoint"),
        "StartDBInstanceAutomatedBackupsReplication": undone_by("StopDBInstanceAutomatedBackupsReplication"),
    }
)
