"""Writes facts.json of the crate `templates`. Run it with a Python that has cfn-lint and botocore."""

import json
import tomllib
from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path
from typing import Any

import botocore.session

FOLDER = Path(__file__).parent.parent / "crates/data/templates/src/types"
CREDIT = "Names from AWS's resource schemas in cfn-lint (MIT-0), and from botocore's models (Apache-2.0)."


def schema(kind: str) -> dict[str, list[str]]:
    top = files("cfnlint") / "data/schemas"
    name = json.loads((top / "providers/us-east-1.json").read_text())[kind]
    whole = json.loads((top / f"resources/{name}.json").read_text())

    def paths(key: str) -> list[str]:
        return sorted(".".join(path.split("/")[2:]) for path in whole.get(key, []) if "*" not in path)

    return {
        "properties": sorted(whole["properties"]),
        "required": sorted(whole.get("required", [])),
        "create_only": paths("createOnlyProperties"),
        "attributes": paths("readOnlyProperties"),
    }


def calls(row: Any, api: str) -> Iterator[tuple[str, str]]:
    if isinstance(row, dict):
        api = row.get("api", api)
        if "call" in row:
            yield api, row["call"]
        row = list(row.values())
    if isinstance(row, list):
        for part in row:
            yield from calls(part, api)


def unquoted(name: str, shape: Any) -> Iterator[str]:
    if shape.type_name == "structure":
        for member in shape.members.items():
            yield from unquoted(*member)
    elif shape.type_name == "list":
        yield from unquoted(name, shape.member)
    elif shape.type_name in ("boolean", "double", "integer", "long", "timestamp"):
        yield name


def section(name: str, rows: dict[str, Any]) -> str:
    lines = ",\n".join(f'    "{key}": {json.dumps(rows[key], default=sorted)}' for key in sorted(rows))
    return f'  "{name}": {{\n{lines}\n  }}'


def main() -> None:
    rows = tomllib.loads("".join(path.read_text() for path in FOLDER.glob("*.toml")))
    types = {kind: rows.get(row.get("like"), {}) | row for kind, row in rows.items() if kind.startswith("AWS::")}
    bases = [row for kind, row in rows.items() if not kind.startswith("AWS::")]
    session = botocore.session.get_session()
    facts: dict[str, Any] = {"types": {kind: schema(kind) for kind in types}, "operations": {}, "unquoted": {}}
    for api, operation in {*calls(types, ""), *calls(bases, "")}:
        shape: Any = session.get_service_model(api).operation_model(operation).input_shape
        facts["operations"][f"{api}:{operation}"] = set(shape.members)
        facts["unquoted"].setdefault(api, set()).update(unquoted("", shape))
    sections = ",\n".join(section(*pair) for pair in facts.items())
    (FOLDER / "facts.json").write_text(f'{{\n  "credit": "{CREDIT}",\n{sections}\n}}\n')


if __name__ == "__main__":
    main()
