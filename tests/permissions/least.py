"""The least policy that AWS documents for a call. It must suffice, and none of its parts may."""

import re
from collections import defaultdict
from dataclasses import replace
from fnmatch import fnmatchcase

from harness.access import allow

from .calls import SPARE, Fresh, Ref, symbols
from .checker import Breach, Finding
from .reference import ACTIONS, action_of, pattern_of, type_of, types_of

USER = "least"
_TAGS, _ROLES = ("Tags", "tags"), ("RoleArn", "RoleARN", "roleArn")
# The members with which a request needs a dependent action of the reference.
_DEPENDS_ON = {"TagResource": _TAGS, "AddTagsToResource": _TAGS, "TagSession": _TAGS, "PassRole": _ROLES}
# Actions that the services' guides add to the reference, by patterns of the operation and of a member of its request.
_OF_GUIDES = {
    ("rds:*", "Tags"): "rds:AddTagsToResource",
    ("rds:CreateDBProxy", "RoleArn"): "iam:PassRole",
    ("rds:StopDBInstance", "DBSnapshotIdentifier"): "rds:CreateDBSnapshot",
    ("rds:*", "ManageMasterUserPassword"): "secretsmanager:CreateSecret secretsmanager:TagResource",
    ("dynamodb:*", "Tags"): "dynamodb:TagResource",
    ("cloudwatch:*", "Tags"): "cloudwatch:TagResource",
    ("lambda:*", "Tags"): "lambda:TagResource",
    ("iam:CreateUser", "Tags"): "iam:TagUser",
    ("iam:CreateRole", "Tags"): "iam:TagRole",
    ("iam:CreatePolicy", "Tags"): "iam:TagPolicy",
    ("rds-data:*", "secretArn"): "secretsmanager:GetSecretValue",
    ("dynamodb:EnableKinesisStreamingDestination", "*"): "kinesis:PutRecords",
    ("dynamodb:ExportTableToPointInTime", "*"): "s3:PutObject",
    ("dynamodb:ImportTable", "*"): "s3:GetObject",
    ("dynamodb:Restore*", "*"): "dynamodb:Scan dynamodb:Query dynamodb:GetItem dynamodb:PutItem dynamodb:UpdateItem "
    "dynamodb:DeleteItem dynamodb:BatchWriteItem",
    ("elasticache:ExportServerlessCacheSnapshot", "*"): "s3:PutObject",
    ("application-autoscaling:Register*", "*"): "dynamodb:UpdateTable",
    ("application-autoscaling:Put*", "*"): "dynamodb:UpdateTable",
    ("fis:UpdateExperimentTemplate", "*"): "iam:PassRole",
}
# Actions that the guides ask for with some resources only, by a pattern of the operation. None is taken away.
_SOMETIMES = {
    "[!k]*": "kms:CreateGrant kms:Decrypt kms:DescribeKey kms:GenerateDataKey",
    "tag:*agResources": "cloudwatch:* dynamodb:* elasticache:* kms:* rds:* secretsmanager:*",
    # No endpoint tells the function's role here, which would have these.
    "lambda:*ateEventSourceMapping": "dynamodb:GetRecords lambda:InvokeFunction",
    # More than AWS asks for: statements' texts need it, whichever call shows them.
    "pi:DescribeDimensionKeys": "pi:GetDimensionKeyDetails",
}
# By the kind of a deployment's source.
_GREEN_SIDES = {"db": ["rds:CreateDBInstanceReadReplica"], "cluster": ["rds:CreateDBCluster", "rds:CreateDBInstance"]}
# AWS lets everybody make these calls.
_FREE = ("sts:GetCallerIdentity", "sts:GetSessionToken")


def _own_actions(call):
    """An operation without an action of its name needs the actions of its parts."""
    arguments = call.arguments
    if call.operation == "ReEncrypt":
        return {"kms:ReEncryptFrom", "kms:ReEncryptTo"}
    if "TransactItems" in arguments:
        return {f"dynamodb:{verb}Item" for part in arguments["TransactItems"] for verb in part}
    if call.service == "dynamodb" and "Execute" in call.operation:
        parts = arguments.get("Statements") or arguments.get("TransactStatements") or [arguments]
        return {f"dynamodb:PartiQL{re.match(r'[a-zA-Z]+', part['Statement'])[0].title()}" for part in parts}
    return {action_of(call.service, call.operation)}


def _resources(action, arns, creates):
    """For each of the action's types, the resources that the call names, or else all."""
    types = types_of(action)
    named = defaultdict(list)
    for arn in arns:
        named[type_of(action, arn)].append(arn)
    if not any(is_required or named[name] for name, is_required in types.items()):
        return ["*"]
    new = {name: [pattern_of(name) + f"{SPARE}-*"] * creates for name in types}
    return [arn for name in types for arn in (named[name] + new[name] if named[name] else [pattern_of(name)])]


def least_policy(call, arns):
    """The statements by action, and those that may not be needed. `arns` are of the resources that the call names."""
    title, given = action_of(call.service, call.operation), call.arguments.keys()
    creates = "NewPath" in given or any(isinstance(it, Fresh) for it in symbols(call.arguments))
    own = _own_actions(call)
    needed = {action: _resources(action, arns, creates) for action in own}
    for dependent in (it for action in own for it in ACTIONS[action]["dependents"]):
        if given & _DEPENDS_ON.get(dependent.partition(":")[2], ()):
            needed.setdefault(dependent, "*")
    if call.operation == "CreateBlueGreenDeployment":
        needed |= dict.fromkeys(_GREEN_SIDES[call.arguments["Source"].kind], "*")
    # More than the reference lists: it has no such type for this action, which would copy the snapshot's data unasked.
    if call.operation == "CreateReplicationGroup" and "ServerlessCacheSnapshotName" in given:
        needed[title].append(pattern_of("elasticache:serverlesscachesnapshot"))
    # The stacks of the check have other tags.
    if call.operation in ("CreateChangeSet", "UpdateStack") and "Tags" in given:
        needed["cloudformation:UntagResource"] = "*"
    if call.operation == "DetectStackDrift":
        needed["cloudformation:DetectStackResourceDrift"] = "*"
    if call.operation == "DescribeStacks" and "StackName" not in given:
        needed["cloudformation:ListStacks"] = "*"
    for (operation, member), actions in _OF_GUIDES.items():
        if fnmatchcase(title, operation) and any(fnmatchcase(name, member) for name in given):
            needed = dict.fromkeys(actions.split(), "*") | needed
    others = [allow(actions) for operation, actions in _SOMETIMES.items() if fnmatchcase(title, operation)]
    return {action: allow(action, resources) for action, resources in needed.items()}, others


class LeastCaller:
    """Makes a sequence's first call without each action in turn, then with all. The administrator makes the rest."""

    def __init__(self, world, call):
        refs = {it.spelled("name") for it in symbols(call.arguments) if isinstance(it, Ref)}
        arns = [spellings["arn"] for ref in refs if "arn" in (spellings := world.spellings(ref))]
        self.world, self.findings, self.is_first = world, [], True
        self.needed, self.others = least_policy(call, sorted(arns))

    def make(self, call):
        if not self.is_first:
            return self.world.admin.make(call)
        self.is_first = False
        if call.operation == "CreateDBProxy":
            call = replace(call, arguments=call.arguments | {"RoleArn": self.world.proxy_role})
        for action in self.needed.keys() - _FREE:
            step = self._with(call, [it for name, it in self.needed.items() if name != action])
            if not step.is_refused:
                self.findings.append(Finding(Breach.UNNEEDED, f"{call.title} without {action}", (step,)))
                return step
        step = self._with(call, self.needed.values())
        if step.is_refused:
            self.findings.append(Finding(Breach.TOO_LITTLE, call.title, (step, *self.needed.values())))
        return step

    def _with(self, call, statements):
        # A policy cannot be empty.
        return self.world.limited_user(USER, [allow("quorate:None"), *statements, *self.others]).make(call)
