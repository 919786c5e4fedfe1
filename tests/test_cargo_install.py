"""`cargo install --git`, as the README has it: outside the checkout, without its settings and untracked files."""

import shutil

import pytest

from harness import readme
from harness.region import TARGET

pytestmark = [
    pytest.mark.rotates("builds a release"),
    pytest.mark.needs("installed"),
]


def test_the_readmes_cargo_install_gives_a_program_that_runs_a_region(make_region, tmp_path):
    installed = TARGET / "installed" / "bin" / "quorate"
    assert installed.exists(), "run `make installed` first"
    region = make_region()
    region.binary = region.folder / "quorate"
    shutil.copy(installed, region.binary)
    region.start()
    readme.follow(tmp_path, region.binary, region.data)
