"""Searches stored files for bytes that should be sealed."""

import json
import os
from pathlib import Path


def files_with(region, folder, *markers):
    """Mounts are left out: they are the engines' view of a volume, and lie on no disk."""
    mounts, found = region.mounts(), []
    for place, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if f"{place}/{name}" not in mounts]
        for file in filter(Path.is_file, (Path(place, name) for name in names)):
            try:
                content = file.read_bytes()
            except FileNotFoundError:
                continue
            if any(marker in content for marker in markers):
                found.append(file)
    return found


def unsealed_objects(folder):
    described = list(folder.rglob("*.meta"))
    assert described, f"{folder} has no objects"
    return [file for file in described if "key" not in json.loads(file.read_text())]
