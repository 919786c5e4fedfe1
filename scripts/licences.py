"""Prints the crates that the program is built from, with their licences and the notices that those require."""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import TypedDict

TARGETS = ("x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu")
NOTICE = re.compile(r"(LICEN[CS]E|COPYING|COPYRIGHT|NOTICE)(?!.*\.rs$)", re.IGNORECASE)


class Crate(TypedDict):
    name: str
    version: str
    license: str
    manifest_path: str


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked"], cwd=Path(__file__).parents[1], encoding="utf-8")


def dependencies() -> list[Crate]:
    # The metadata also has the crates of tests and of unused features.
    tree = cargo("tree", "--package=quorate", "--edges=normal", "--prefix=none", *(f"--target={t}" for t in TARGETS))
    used = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    metadata = json.loads(cargo("metadata", "--format-version=1", *(f"--filter-platform={t}" for t in TARGETS)))
    return [crate for crate in metadata["packages"] if crate["source"] and (crate["name"], crate["version"]) in used]


def notices(crate: Crate) -> list[str]:
    # Subfolders have the notices of bundled C libraries.
    files = (path for path in Path(crate["manifest_path"]).parent.rglob("*") if NOTICE.match(path.name))
    return sorted({path.read_text("utf-8", errors="replace").strip() for path in files if path.is_file()})


def main() -> None:
    lines = ["Quorate is built from Rust's standard library (MIT OR Apache-2.0) and these crates.", ""]
    crates_by_notice = defaultdict(list)
    for crate in dependencies():
        name = f"{crate['name']} {crate['version']}"
        texts = notices(crate)
        lines.append(f"{name}: {crate['license']}" + ("" if texts else " (the crate has no licence file)"))
        for text in texts:
            crates_by_notice[text].append(name)
    for text, names in crates_by_notice.items():
        lines += ["", "=" * 80, ", ".join(names), "", text]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    main()
