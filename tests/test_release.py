"""The version, the conditions of `make release`, and the workflow that publishes a release."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness import markdown
from harness.packages import run, version
from harness.region import ROOT
from harness.roots import ROOTS


@pytest.mark.always("needs no region")
def test_the_manual_and_the_manifests_name_the_programs_version():
    files = [*markdown.pages(), *ROOT.glob("packaging/kubernetes/*"), *ROOT.glob("examples/testing/*.*")]
    named = {
        (file.name, found) for file in files for found in re.findall(r"quorate[:_-](\d+\.\d+\.\d+)", file.read_text())
    }
    assert {found for _, found in named} == {version().partition("-")[0]}, named
    sections = re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert sections[0] == version()
    assert len(sections) == len(set(sections))


@pytest.mark.always("needs no region")
@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        ("git tag v1.2.4", "needs the tag v1.2.3"),
        ("git tag v1.2.3; git commit --allow-empty -m later", "needs the tag v1.2.3"),
        ("git tag v1.2.3; touch new.rs", "changes that are not in the tag"),
        ("sed -i s/1.2.3/1.2.2/ CHANGELOG.md; git commit -am old; git tag v1.2.3", "no section"),
        ("git tag v1.2.3", "rustup target add none-unknown-linux-gnu"),
    ],
    ids=["another tag", "after the tag", "untracked file", "no notes", "no target"],
)
def test_a_release_is_refused_before_anything_is_built(tmp_path, change, refusal):
    (tmp_path / "scripts").mkdir()
    script = shutil.copy(ROOT / "scripts/release", tmp_path / "scripts")
    (tmp_path / "Cargo.toml").write_text('version = "1.2.3"\n')
    (tmp_path / "CHANGELOG.md").write_text("## 1.2.3\n\n- A change.\n")
    first = (
        "git init; git config user.name test; git config user.email test@example.com; git add .; git commit -m first"
    )
    run("env", "GIT_CONFIG_GLOBAL=/dev/null", "sh", "-ec", f"{first}; {change}", cwd=tmp_path)
    done = subprocess.run([script, tmp_path / "target", "none"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and refusal in done.stderr, done.stderr
    assert not (tmp_path / "target").exists()


@pytest.mark.rotates(3, "needs a program that only `make prefixes` installs")
def test_the_workflows_pass_actionlint():
    actionlint = ROOTS / "actionlint/bin/actionlint"
    if not actionlint.exists():
        pytest.skip(f"there is no {actionlint}: run `make prefixes`, which needs micromamba")
    workflows = (ROOT / ".github/workflows/release.yml", ROOT / "examples/testing/ci.yaml")
    assert run(actionlint, "-shellcheck", Path(sys.executable).with_name("shellcheck"), *workflows) == ""
