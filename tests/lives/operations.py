"""The API's operations that the lives use. A new one that changes something must join them, or get a reason here."""

import re
from pathlib import Path

from botocore import xform_name

from permissions.operations import offered

SERVICES = ("rds", "elasticache", "dynamodb")
_READS = ("BatchGet", "Describe", "Download", "Get", "List", "Query", "Scan", "TransactGet")
# The calls that `ManagedLife.call` puts together.
_KINDS = {"{kind}": ("db_instance", "db_cluster"), "{group}": ("db_parameter_group", "db_cluster_parameter_group")}

LEFT_OUT = {
    "it needs a second region": """
        CreateGlobalCluster DeleteGlobalCluster FailoverGlobalCluster ModifyGlobalCluster RemoveFromGlobalCluster
        SwitchoverGlobalCluster StartDBInstanceAutomatedBackupsReplication StopDBInstanceAutomatedBackupsReplication
        CreateGlobalTable UpdateTableReplicaAutoScaling""",
    "it changes a record, and neither an engine nor its data": """
        AddRoleToDBCluster AddRoleToDBInstance RemoveRoleFromDBCluster RemoveRoleFromDBInstance
        AddSourceIdentifierToSubscription RemoveSourceIdentifierFromSubscription CreateEventSubscription
        DeleteEventSubscription ModifyEventSubscription CopyDBClusterParameterGroup CopyDBParameterGroup
        DeleteDBClusterParameterGroup DeleteDBParameterGroup DeleteCacheParameterGroup CreateDBSubnetGroup
        DeleteDBSubnetGroup ModifyDBSubnetGroup CreateCacheSubnetGroup DeleteCacheSubnetGroup ModifyCacheSubnetGroup
        ModifyDBClusterSnapshotAttribute ModifyDBSnapshotAttribute StartActivityStream StopActivityStream
        PutResourcePolicy DeleteResourcePolicy UpdateContributorInsights""",
    "it is another way to the same data": """
        CreateDBProxy CreateDBProxyEndpoint DeleteDBProxy DeleteDBProxyEndpoint DeregisterDBProxyTargets ModifyDBProxy
        ModifyDBProxyEndpoint ModifyDBProxyTargetGroup RegisterDBProxyTargets CreateDBClusterEndpoint
        DeleteDBClusterEndpoint ModifyDBClusterEndpoint DisableHttpEndpoint EnableHttpEndpoint UpdateItem
        BatchExecuteStatement ExecuteTransaction""",
    "it needs a bucket or a stream outside": """
        ExportTableToPointInTime ImportTable EnableKinesisStreamingDestination DisableKinesisStreamingDestination
        UpdateKinesisStreamingDestination ExportServerlessCacheSnapshot""",
    "no life has such a resource yet": """
        CreateServerlessCache ModifyServerlessCache DeleteServerlessCache CreateServerlessCacheSnapshot
        CopyServerlessCacheSnapshot DeleteServerlessCacheSnapshot CreateCacheCluster ModifyCacheCluster
        DeleteCacheCluster CreateUser ModifyUser DeleteUser CreateUserGroup ModifyUserGroup DeleteUserGroup
        CreateOptionGroup ModifyOptionGroup DeleteOptionGroup DeleteDBInstanceAutomatedBackup""",
    "it needs a maintenance window or a later version on the host": "ApplyPendingMaintenanceAction ModifyDBSnapshot",
}


def changing_operations():
    return {name for service, name in offered() if service in SERVICES and not name.startswith(_READS)}


def used_operations():
    """Those whose calls stand in the code of a life."""
    code = "".join(path.read_text() for path in Path(__file__).parent.glob("*.py"))
    calls = set(re.findall(r"api\.(\w+)", code))
    for pattern in re.findall(r'call\("(.*?)"\)', code):
        calls |= {pattern.replace(field, word) for field, words in _KINDS.items() for word in words}
    return {name for name in changing_operations() if xform_name(name) in calls}
