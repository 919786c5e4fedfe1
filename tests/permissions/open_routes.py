"""The routes that a Deny leaves open, as at AWS. docs/reference/security.md has the same list."""

import enum


class Open(enum.Enum):
    UNNAMED = "A request that names no partition key or attribute passes a Deny on `LeadingKeys` or `Attributes`."
    COPY = "An existing copy is a resource of its own, with its own ARN, tags and policy."
    LISTS = "Lists, metrics, events and the audit trail show names and settings."
    MANAGING = "A Deny on a KMS key stops neither managing a resource nor using a running engine."
    GRANT = "A key's policy has no say in `RetireGrant`."
    DELEGATED = "A stack's role acts for whoever may update it, and an existing mapping or destination goes on."
    STOPPING = "A Deny on the source's region does not prevent ending the replication of its backups."
    # The check never takes this route: its calls of IAM aim at the tenants' entities, and not at its user.
    IAM = "The permission to change IAM lifts any Deny."
