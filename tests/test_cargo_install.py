"""`cargo install --git`, as the README has it: outside the checkout, without its settings and untracked files."""

import re
import shlex
import subprocess

import pytest

from harness.region import ROOT, TARGET

pytestmark = [
    pytest.mark.rotates(4, "builds a release"),
    pytest.mark.alone,
]


@pytest.mark.timeout(3_600)
def test_the_readmes_cargo_install_gives_a_program_that_runs_a_region(make_region):
    region = make_region()
    (command,) = re.findall(r"cargo install [^`#\n]*", (ROOT / "README.md").read_text())
    words = [ROOT.as_uri() if word == "URL" else word for word in shlex.split(command)]
    into = ["--root", region.folder, "--target-dir", TARGET / "installed"]
    subprocess.run([*words, *into], cwd=region.folder, check=True)
    region.binary = region.folder / "bin" / "quorate"
    region.start()
    drill = region.run("drill", "multi-az", "--seconds", 1, within=180)
    assert "KEPT" in drill.stdout
