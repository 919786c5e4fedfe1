"""The version, the conditions of `make release`, and the workflow that publishes a release."""

import os
import platform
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
    assert version() == sections[0] or sections[:2] == ["Unreleased", version()]
    assert len(sections) == len(set(sections))


def refusal_of_release(checkout, change, processor):
    """Runs scripts/release in a new repository, after a shell script has changed that. Nothing may be built."""
    scripts = checkout / "scripts"
    scripts.mkdir()
    for name in ("release", "image"):
        shutil.copy(ROOT / "scripts" / name, scripts)
    (checkout / "Cargo.toml").write_text('version = "1.2.3"\n')
    (checkout / "CHANGELOG.md").write_text("## 1.2.3\n\n- A change.\n")
    first = (
        "git init; git config user.name test; git config user.email test@example.com; git add .; git commit -m first"
    )
    run("env", "GIT_CONFIG_GLOBAL=/dev/null", "sh", "-ec", f"{first}; {change}", cwd=checkout)
    command = ["env", f"PATH={scripts}:{os.environ['PATH']}", scripts / "release", checkout / "target", processor]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and not (checkout / "target").exists(), done.stderr
    return done.stderr


@pytest.mark.always("needs no region")
@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        ("git tag v1.2.4", "needs the tag v1.2.3"),
        ("git tag v1.2.3; git commit --allow-empty -m later", "needs the tag v1.2.3"),
        ("git tag v1.2.3; touch new.rs", "changes that are not in the tag"),
        ("sed -i s/1.2.3/1.2.2/ CHANGELOG.md; git commit -am old; git tag v1.2.3", "no section"),
        ("sed -i '1i ## Unreleased' CHANGELOG.md; git commit -am more; git tag v1.2.3", "unreleased changes"),
        ("git tag v1.2.3", "rustup target add none-unknown-linux-gnu"),
    ],
    ids=["another tag", "after the tag", "untracked file", "no notes", "unreleased notes", "no target"],
)
def test_a_release_is_refused_before_anything_is_built(tmp_path, change, refusal):
    assert refusal in refusal_of_release(tmp_path, change, "none")


@pytest.mark.always("needs no region")
def test_a_release_is_refused_at_once_where_images_cannot_be_built(tmp_path):
    stand_ins = "ln -s /bin/true scripts/install; ln -s /bin/false scripts/buildah; git add .; git commit -m more"
    assert "BUILDAH_ISOLATION" in refusal_of_release(tmp_path, f"{stand_ins}; git tag v1.2.3", platform.machine())


@pytest.mark.rotates("needs a program that only `make prefixes` installs")
def test_the_workflows_pass_actionlint():
    actionlint = ROOTS / "actionlint/bin/actionlint"
    if not actionlint.exists():
        pytest.skip(f"there is no {actionlint}: run `make prefixes`, which needs micromamba")
    workflows = (*ROOT.glob(".github/workflows/*"), ROOT / "examples/testing/ci.yaml")
    assert run(actionlint, "-shellcheck", Path(sys.executable).with_name("shellcheck"), *workflows) == ""
