"""The kinds of resources that each tenant has."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from . import make_caches as caches
from . import make_databases as databases
from . import make_small as small
from . import make_tables as tables
from .calls import EAST, MINE, REGIONS, THEIRS, Ref


@dataclass(frozen=True)
class Kind:
    service: str
    make: Callable
    # The operation that removes one by its name.
    delete: str | None = None
    regions: tuple = REGIONS
    tenants: tuple = (MINE, THEIRS)
    # The spellings that a Deny by ARN lists.
    arns: tuple = ("arn",)
    # Its ARN has a generated id, so no pattern of names matches it.
    has_opaque_arn: bool = False
    is_tagged: bool = True
    # Its data is under its tenant's KMS key.
    is_encrypted: bool = False
    has_table_policy: bool = False
    is_copy: bool = False
    # It takes seconds to make.
    is_slow: bool = False


# Engines are costly, so they run in one region. Calls in the other one name them by ARN.
_engine = partial(Kind, regions=(EAST,), is_encrypted=True, is_slow=True)
_table = partial(Kind, "dynamodb", delete="DeleteTable", arns=("arn", "indexes"), has_table_policy=True)
_of_table = partial(Kind, "dynamodb", is_tagged=False, is_copy=True)
_of_proxy = partial(Kind, "rds", regions=(EAST,), has_opaque_arn=True)
_entity = partial(Kind, "iam", regions=(EAST,))

KINDS = {
    "key": Kind("kms", small.key),
    "db": _engine("rds", databases.instance, "DeleteDBInstance", arns=("arn", "backups", "insights")),
    "cluster": _engine("rds", databases.cluster, "DeleteDBCluster"),
    "writer": _engine("rds", databases.writer),
    "group": _engine("elasticache", caches.group, "DeleteReplicationGroup"),
    "cache": _engine("elasticache", caches.cache, "DeleteCacheCluster", is_encrypted=False),
    "serverless": _engine("elasticache", caches.serverless, "DeleteServerlessCache"),
    "node": _engine("elasticache", caches.node),
    "table": _table(tables.table, is_encrypted=True),
    "replica": _table(tables.replica, is_encrypted=True, is_slow=True),
    "scaled": _table(tables.scaled),
    "shared": _table(tables.shared, tenants=(MINE,)),
    "stream": _of_table(tables.stream, is_encrypted=True),
    "backup": _of_table(tables.backup, "DeleteBackup", is_encrypted=True),
    "export": _of_table(tables.export),
    "folder": _of_table(tables.folder),
    "import": _of_table(tables.imported),
    "target": Kind("application-autoscaling", tables.target),
    "snapshot": _engine("rds", databases.snapshot, "DeleteDBSnapshot"),
    "cluster-snapshot": _engine("rds", databases.cluster_snapshot, "DeleteDBClusterSnapshot"),
    "cluster-endpoint": Kind("rds", databases.cluster_endpoint, "DeleteDBClusterEndpoint", (EAST,)),
    "pg": Kind("rds", databases.parameters, "DeleteDBParameterGroup"),
    "cluster-pg": Kind("rds", databases.cluster_parameters, "DeleteDBClusterParameterGroup"),
    "og": Kind("rds", databases.options, "DeleteOptionGroup"),
    "subgrp": Kind("rds", databases.subnets, "DeleteDBSubnetGroup"),
    "es": Kind("rds", databases.subscription, "DeleteEventSubscription"),
    "proxy": _of_proxy(databases.proxy, "DeleteDBProxy"),
    "proxy-endpoint": _of_proxy(databases.proxy_endpoint, "DeleteDBProxyEndpoint"),
    "target-group": _of_proxy(databases.target_group),
    "blue": _engine("rds", databases.blue),
    "deployment": _engine("rds", databases.deployment, is_encrypted=False, has_opaque_arn=True),
    "global": Kind("rds", databases.global_cluster, "DeleteGlobalCluster", (EAST,)),
    "standalone": _engine("rds", databases.standalone),
    "primary": _engine("rds", databases.primary),
    "cache-snapshot": _engine("elasticache", caches.snapshot, "DeleteSnapshot"),
    "serverless-snapshot": _engine("elasticache", caches.serverless_snapshot, "DeleteServerlessCacheSnapshot"),
    "cache-pg": Kind("elasticache", caches.parameters, "DeleteCacheParameterGroup"),
    "cache-subgrp": Kind("elasticache", caches.subnets, "DeleteCacheSubnetGroup"),
    "cache-user": Kind("elasticache", caches.user, "DeleteUser"),
    "cache-users": Kind("elasticache", caches.users, "DeleteUserGroup"),
    "secret": Kind("secretsmanager", small.secret, is_encrypted=True),
    "master-secret": _engine("secretsmanager", small.master_secret),
    "alarm": Kind("cloudwatch", small.alarm),
    "template": Kind("fis", small.template, "DeleteExperimentTemplate"),
    "experiment": Kind("fis", small.experiment),
    "stack": Kind("cloudformation", small.stack),
    "mapping": Kind("lambda", small.mapping),
    "policy": _entity(small.managed_policy),
    "user": _entity(small.user),
    "team": _entity(small.team, is_tagged=False),
    "role": _entity(small.role),
}


def refs_of(*tenants):
    return [
        Ref(name, tenant, region)
        for name, kind in KINDS.items()
        for region in kind.regions
        for tenant in tenants
        if tenant in kind.tenants
    ]
