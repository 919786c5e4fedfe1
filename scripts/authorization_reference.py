"""Writes tests/permissions/reference.json. The argument is `aws/iam_definition.json` of iann0036/iam-dataset."""

import json
import re
import sys
from pathlib import Path
from typing import Any

from managed_policies import TOP, authorized_actions

TABLE = TOP / "tests/permissions/reference.json"
CREDIT = "AWS's Service Authorization Reference, as data by iann0036/iam-dataset (MIT), reduced to Quorate's actions"
# Quorate only calls these services. Their own authorization is the forwarded endpoint's.
FOREIGN = ("kinesis:", "lambda:invokefunction", "logs:", "s3:", "sns:", "sqs:")
# The data set has a condition key in place of this action.
MISREAD = {"iam:PassedToService": "iam:PassRole"}


def keys_of(entry: dict[str, Any], service: str) -> set[str]:
    """A key that ends in a user's name is cut before that name. Keys of identity providers are left out."""
    names = (re.sub(r"\$\{.*|tag-key|(?<=RecipientAttestation:).*", "", key) for key in entry["condition_keys"])
    return {name for name in names if name.partition(":")[0] in ("aws", "iam", service)}


def reduced(service: dict[str, Any], wanted: set[str]) -> tuple[dict[str, Any], dict[str, Any]]:
    """A service's actions and their resource types. An action lists only the keys that its types do not bring."""
    prefix = service["prefix"]
    types = {it["resource"]: it for it in service["resources"]}
    actions, used = {}, {}
    for privilege in service["privileges"]:
        if (name := f"{prefix}:{privilege['privilege']}").lower() not in wanted:
            continue
        rows = [row for row in privilege["resource_types"] if not row["resource_type"].startswith("SCENARIO")]
        own: set[str] = set()
        for row in rows:
            of_type: set[str] = set()
            if word := row["resource_type"].rstrip("*"):
                of_type = keys_of(types[word], prefix)
                used[f"{prefix}:{word}"] = {"arn": types[word]["arn"], "keys": sorted(of_type)}
            own |= keys_of(row, prefix) - of_type
        actions[name] = {
            "resources": [row["resource_type"] for row in rows if row["resource_type"]],
            "keys": sorted(own),
            "dependents": sorted({MISREAD.get(it, it) for row in rows for it in row["dependent_actions"]}),
        }
    return actions, used


def lines(table: dict[str, Any]) -> str:
    return ",\n".join(f"  {json.dumps(name)}: {json.dumps(table[name])}" for name in sorted(table))


def main() -> None:
    wanted = {action for action in authorized_actions() if not action.startswith(FOREIGN)}
    actions: dict[str, Any] = {}
    types: dict[str, Any] = {}
    keys: dict[str, Any] = {}
    for service in json.loads(Path(sys.argv[1]).read_text()):
        more_actions, more_types = reduced(service, wanted)
        actions |= more_actions
        types |= more_types
        if more_actions:
            all_keys = {"condition_keys": [it["condition"] for it in service["conditions"]]}
            keys[service["prefix"]] = sorted(keys_of(all_keys, service["prefix"]))
    tables = {"keys": keys, "types": types, "actions": actions}
    parts = [f'"credit": "{CREDIT}"', *(f'"{name}": {{\n{lines(table)}\n }}' for name, table in tables.items())]
    TABLE.write_text("{\n " + ",\n ".join(parts) + "\n}\n")


if __name__ == "__main__":
    main()
