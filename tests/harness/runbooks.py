"""Runs the commands of docs/how-to/disasters.md as they stand there."""

import os
import re
import subprocess
import sys
from pathlib import Path

from .poll import until
from .region import ROOT, START_S

UP = "quorate up --config config.toml"
NODE = "quorate node --config config.toml --join c.token"


def commands(title):
    (section,) = (
        part for part in (ROOT / "docs/how-to/disasters.md").read_text().split("\n## ") if part.startswith(title)
    )
    script = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))
    assert script, title
    return script.replace("\\\n", "").splitlines()


def follow(region, title, typed="", **variables):
    """Returns what the commands printed. The harness starts `up` and `node`, which stay."""
    programs = region.folder / "bin"
    if not programs.exists():
        programs.mkdir()
        (programs / "quorate").symlink_to(region.binary)
    path = f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    env = {**os.environ, "PATH": path, "QUORATE_DATA": str(region.data), **variables}
    printed = ""
    for command in commands(title):
        if command == UP:
            region.start()
            continue
        if command == NODE:
            region.start_node("c", join=True)
            until(lambda: "node runs" in region.log_of("c").read_text(), START_S, "the node runs")
            env["QUORATE_DATA"] = str(region.folder / "host-c")
            continue
        # An older `aws` finds the region only by the shell function that `quorate env` prints.
        setup = 'set -e; exports=$(quorate env); eval "$exports"; ' if command.startswith("aws ") else ""
        done = subprocess.run(
            ["sh", "-c", setup + command],
            cwd=region.folder,
            env=env,
            input=typed,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        printed += done.stdout
    return printed
