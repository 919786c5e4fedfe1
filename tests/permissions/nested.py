"""Calls that name their aim inside a structure, by a prefix or by a tag, where the models show no slot."""

from dataclasses import replace

from harness.kms import sse

from . import faults
from .calls import BUCKET, EAST, MINE, SPARE, THEIRS, Call, Fresh, Ref, Trait, other
from .kinds import KINDS
from .make_tables import import_of
from .slots import KEY, TABLE
from .values import AURORA, SCHEDULE, SCHEMA, UNITS, WRITE_UNITS, proxy_with

COPIES = Trait.USES_DATA | Trait.SLOW
_NONE = {"MinCapacity": 0, "MaxCapacity": 1}
_SCALABLE = {
    "scaled": WRITE_UNITS | UNITS,
    "cluster": {"ServiceNamespace": "rds", "ScalableDimension": "rds:cluster:ReadReplicaCount", **_NONE},
    "group": {
        "ServiceNamespace": "elasticache",
        "ScalableDimension": "elasticache:replication-group:Replicas",
        **_NONE,
    },
}


def _aim(rng, tenant, kind, spellings=("name",)):
    return Ref(kind, tenant, rng.choice(KINDS[kind].regions), rng.choice(spellings))


def _spare(aim):
    return replace(aim, tenant=SPARE) if aim.tenant == MINE else aim


def add_replica(rng, tenant):
    aim = _aim(rng, tenant, "table", TABLE.spellings)
    there = other(aim.region)
    key = rng.choice([{}, {"KMSMasterKeyId": Ref("key", MINE, there, "arn")}])
    arguments = {"TableName": _spare(aim), "ReplicaUpdates": [{"Create": {"RegionName": there, **key}}]}
    return Call("dynamodb", "UpdateTable", aim.region, arguments, aim, COPIES | Trait.SPANS)


def add_replica_under_key(rng, tenant):
    aim = _aim(rng, tenant, "key", KEY.spellings)
    table = Ref("table", SPARE, other(aim.region))
    arguments = {"TableName": table, "ReplicaUpdates": [{"Create": {"RegionName": aim.region, "KMSMasterKeyId": aim}}]}
    return Call("dynamodb", "UpdateTable", table.region, arguments, aim, Trait.SLOW | Trait.SPANS)


def change_replica(rng, tenant):
    """The call goes to the replica's source, which has neither its tags nor its policy."""
    aim = _aim(rng, tenant, "replica")
    verb, more, traits = rng.choice(
        [
            ("Delete", {}, Trait.SLOW),
            ("Update", {"OnDemandThroughputOverride": {"MaxReadRequestUnits": 20_000}}, Trait.SLOW),
            ("Update", {"KMSMasterKeyId": Ref("key", MINE, aim.region, "arn")}, COPIES),
        ]
    )
    arguments = {"TableName": _spare(aim), "ReplicaUpdates": [{verb: {"RegionName": aim.region, **more}}]}
    return Call("dynamodb", "UpdateTable", other(aim.region), arguments, aim, traits | Trait.SPANS)


def change_key(rng, tenant):
    aim = _aim(rng, tenant, "table", TABLE.spellings)
    wanted = rng.choice([{"Enabled": False}, sse(Ref("key", MINE, aim.region, "arn"))])
    arguments = {"TableName": _spare(aim), "SSESpecification": wanted}
    return Call("dynamodb", "UpdateTable", aim.region, arguments, aim, COPIES)


def create_under_key(rng, tenant):
    aim = _aim(rng, tenant, "key", KEY.spellings)
    arguments = {"TableName": Fresh("table"), **SCHEMA, "SSESpecification": sse(aim)}
    return Call("dynamodb", "CreateTable", aim.region, arguments, aim, Trait.SLOW)


def import_table(rng, tenant):
    aim = _aim(rng, tenant, "folder", ("name", "data", "short"))
    return Call("dynamodb", "ImportTable", aim.region, import_of(aim, Fresh("table")), aim, Trait.DEFERRED | Trait.SLOW)


def export_into(rng, tenant):
    aim = _aim(rng, tenant, "folder")
    arguments = {"TableArn": Ref("table", MINE, aim.region, "arn"), "S3Bucket": BUCKET, "S3Prefix": aim}
    return Call("dynamodb", "ExportTableToPointInTime", aim.region, arguments, aim, Trait.SLOW)


def scale(rng, tenant):
    aim = _aim(rng, tenant, rng.choice(list(_SCALABLE)), ("scalable",))
    arguments = {"ResourceId": aim, **_SCALABLE[aim.kind]}
    return Call("application-autoscaling", "RegisterScalableTarget", aim.region, arguments, aim)


def schedule(rng, tenant):
    """The target belongs to no tenant, so only the table can refuse the call."""
    aim = _aim(rng, tenant, "scaled", ("scalable",))
    arguments = {"ResourceId": aim, "ScheduledActionName": "more", **WRITE_UNITS, **SCHEDULE}
    return Call("application-autoscaling", "PutScheduledAction", aim.region, arguments, aim)


def start_of(template, tenant):
    """Faults on the user's own resources are skipped, because later calls need those."""
    mode = "run-all" if tenant == THEIRS else "skip-all"
    return {"experimentTemplateId": template, "experimentOptions": {"actionsMode": mode}}


def experiment(rng, tenant):
    aim = _aim(rng, tenant, rng.choice(list(faults.FAULTS)), faults.SELECTIONS)
    written = faults.template(aim, aim.spelling)
    operation, arguments = rng.choice(
        [
            ("CreateExperimentTemplate", written),
            ("UpdateExperimentTemplate", written | {"id": Ref("template", SPARE, aim.region)}),
            ("StartExperiment", start_of(aim, tenant)),
        ]
    )
    return Call("fis", operation, aim.region, arguments, aim, Trait.DEFERRED | Trait.SLOW)


def dynamic_reference(rng, tenant):
    aim = _aim(rng, tenant, "secret", ("copying-stack",))
    arguments = {"StackName": Fresh("stack"), "TemplateBody": aim}
    return Call("cloudformation", "CreateStack", aim.region, arguments, aim, Trait.DEFERRED | Trait.USES_DATA)


def secret_for_proxy(rng, tenant):
    aim = Ref(rng.choice(["secret", "master-secret"]), tenant, EAST, rng.choice(["arn", "partial-arn"]))
    operation, arguments = rng.choice(
        [
            ("CreateDBProxy", {"DBProxyName": Fresh("proxy"), **proxy_with(aim)}),
            ("ModifyDBProxy", {"DBProxyName": Ref("proxy", MINE, EAST), "Auth": [{"SecretArn": aim}]}),
        ]
    )
    return Call("rds", operation, EAST, arguments, aim, Trait.USES_DATA)


def secondary(_rng, tenant):
    aim, region = Ref("primary", tenant, EAST, "global"), other(EAST)
    arguments = {"DBClusterIdentifier": Fresh("cluster"), "GlobalClusterIdentifier": aim, **AURORA}
    return Call(
        "rds", "CreateDBCluster", region, arguments | {"KmsKeyId": Ref("key", MINE, region, "arn")}, aim, COPIES
    )


def page(rng, tenant, name):
    aim = Ref(rng.choice(["db", "cluster"]), tenant, EAST)
    question = {"backups": [EAST, aim], "logs": f"{EAST}{rng.choice('abc')}-1", "watch": None}[name]
    return Call("console", name, EAST, {"question": question}, aim, Trait.READS | Trait.FILTERS)


NESTED = [
    add_replica,
    add_replica_under_key,
    change_replica,
    change_key,
    create_under_key,
    import_table,
    export_into,
    scale,
    schedule,
    experiment,
    dynamic_reference,
    secret_for_proxy,
    secondary,
]
