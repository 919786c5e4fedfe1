"""The operations of docs/reference/operations.md, with their members from botocore's models."""

import functools
import re

from harness.models import DOCS, model

SERVICES = {
    "Application Auto Scaling": "application-autoscaling",
    "CloudFormation": "cloudformation",
    "CloudTrail": "cloudtrail",
    "CloudWatch": "cloudwatch",
    "DynamoDB": "dynamodb",
    "DynamoDB Streams": "dynamodbstreams",
    "ElastiCache": "elasticache",
    "FIS": "fis",
    "IAM": "iam",
    "KMS": "kms",
    "Lambda": "lambda",
    "Performance Insights": "pi",
    "RDS": "rds",
    "RDS Data API": "rds-data",
    "Resource Groups Tagging API": "resourcegroupstaggingapi",
    "Secrets Manager": "secretsmanager",
    "STS": "sts",
}
# The console's own calls that show something of a resource.
PAGES = [("console", page) for page in ("backups", "logs", "watch")]


@functools.cache
def offered():
    """Pairs of service and operation."""
    sections = (
        section.partition("\n") for section in (DOCS / "reference/operations.md").read_text().split("\n## ")[1:]
    )
    return [(SERVICES[title], name) for title, _, names in sections for name in re.findall(r"\w+", names)]


def members(service, operation):
    """The shapes of a request's members, by name."""
    shape = model(service).operation_model(operation).input_shape
    return shape.members if shape else {}


def required(service, operation):
    """The required members that the SDK does not fill in."""
    shape = model(service).operation_model(operation).input_shape
    names = shape.required_members if shape else []
    return [name for name in names if not shape.members[name].metadata.get("idempotencyToken")]


def lookup(table, service, operation, member):
    """A member's entry in a table by service. `Operation.Member` comes before `Member`."""
    entries = table.get(service, {})
    return entries.get(f"{operation}.{member}", entries.get(member))


def by_word(table):
    """A table with one entry for each word of its keys."""
    return {word: value for words, value in table.items() for word in words.split()}


def words(text):
    return frozenset(text.split())
