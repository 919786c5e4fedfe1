"""Writes managed.json of the crate `iam`. The argument is the folder `aws/managedpolicies` of iann0036/iam-dataset."""

import json
import re
import sys
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

TOP = Path(__file__).parent.parent
TABLE = TOP / "crates/services/iam/src/managed.json"
PREFIXES = {
    "Application Auto Scaling": "application-autoscaling",
    "DynamoDB Streams": "dynamodb",
    "Performance Insights": "pi",
    "RDS Data API": "rds-data",
    "Resource Groups Tagging API": "tag",
    "Secrets Manager": "secretsmanager",
}
# The actions that Quorate authorizes, and that are no operation of its APIs.
OTHER_ACTIONS = """dynamodb:ConditionCheckItem dynamodb:PartiQLDelete dynamodb:PartiQLInsert dynamodb:PartiQLSelect
    dynamodb:PartiQLUpdate elasticache:Connect iam:PassRole kinesis:DescribeStream kinesis:PutRecords
    kms:ReEncryptFrom kms:ReEncryptTo lambda:InvokeFunction logs:CreateLogGroup logs:CreateLogStream
    logs:PutLogEvents rds-db:connect s3:GetObject s3:ListBucket s3:PutObject sns:Publish sqs:SendMessage
    sts:SetSourceIdentity sts:TagSession"""


def authorized_actions() -> list[str]:
    actions = OTHER_ACTIONS.lower().split()
    for section in (TOP / "docs/reference/operations.md").read_text().split("\n## ")[1:]:
        title, _, names = section.partition("\n")
        actions += [f"{PREFIXES.get(title, title)}:{name}".lower() for name in re.findall(r"\w+", names)]
    return actions


def listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def reduced(document: Any, actions: list[str]) -> list[dict[str, Any]]:
    """The statements that concern these actions. Those that differ only in their actions are merged."""
    merged: dict[str, set[str]] = {}
    for statement in listed(document["Statement"]):
        rest = json.dumps({key: it for key, it in statement.items() if key not in ("Sid", "Action")}, sort_keys=True)
        for pattern in listed(statement["Action"]):
            if any(fnmatchcase(action, pattern.lower()) for action in actions):
                merged.setdefault(rest, set()).add(pattern)
    return [{"Action": sorted(patterns), **json.loads(rest)} for rest, patterns in merged.items()]


def main() -> None:
    """To add a policy, first add its path to the table, with no statements."""
    table, actions = json.loads(TABLE.read_text()), authorized_actions()
    rows = []
    for path in sorted(table["policies"]):
        published = json.loads(Path(sys.argv[1], f"{path.rpartition('/')[2]}.json").read_text())
        statements = ",\n".join(f"   {json.dumps(it)}" for it in reduced(published["document"], actions))
        rows.append(f'  "{path}": [\n{statements}\n  ]')
    policies = ",\n".join(rows)
    TABLE.write_text(f'{{\n "credit": {json.dumps(table["credit"])},\n "policies": {{\n{policies}\n }}\n}}\n')


if __name__ == "__main__":
    main()
