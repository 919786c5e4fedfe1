"""Templates of FIS whose fault hits one resource."""

from harness.fis import target

from .values import TEMPLATE

_SHORT = {"duration": "PT1S"}
# By kind: the action, its parameters, its name for its targets, and their type.
FAULTS = {
    "db": ("aws:rds:reboot-db-instances", {}, "DBInstances", "aws:rds:db"),
    "cluster": ("aws:rds:failover-db-cluster", {}, "Clusters", "aws:rds:cluster"),
    "group": (
        "aws:elasticache:replicationgroup-interrupt-az-power",
        _SHORT,
        "ReplicationGroups",
        "aws:elasticache:replicationgroup",
    ),
    "replica": ("aws:dynamodb:global-table-pause-replication", _SHORT, "Tables", "aws:dynamodb:global-table"),
}
# As spellings, these stand for the id of such a template that the administrator wrote.
BY_ARN, BY_TAG = SELECTIONS = ("template-by-arn", "template-by-tag")


def template(ref, selection):
    action, parameters, targets, resource_type = FAULTS[ref.kind]
    chosen = {"resourceArns": [ref.spelled("arn")]} if selection == BY_ARN else {"resourceTags": {"name": ref.name}}
    if ref.kind == "group":
        chosen["parameters"] = {"availabilityZoneIdentifier": f"{ref.region}a"}
    return TEMPLATE | {
        "targets": {"aim": target(resource_type, **chosen)},
        "actions": {"fault": {"actionId": action, "parameters": parameters, "targets": {targets: "aim"}}},
    }
