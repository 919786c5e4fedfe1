"""The archive for other Linuxes."""

import re
import shlex
import shutil
import tarfile

import pytest

from harness import faults, markdown, packages, readme
from harness.machine import booted
from harness.packages import run
from harness.poll import until
from harness.region import BINARY

pytestmark = pytest.mark.rotates("builds and installs a package")


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return packages.make_archive(tmp_path_factory.mktemp("dist"))


@pytest.fixture(scope="module")
def prefix(archive, tmp_path_factory):
    """What docs/start/install.md unpacks into /usr/local."""
    prefix = tmp_path_factory.mktemp("prefix")
    run("tar", "-xf", archive, "--strip-components=1", "--no-overwrite-dir", "-C", prefix)
    return prefix


def test_every_file_is_roots_and_everybody_may_read_it(archive):
    with tarfile.open(archive) as opened:
        assert {(member.uid, member.gid, member.mode) for member in opened} == {(0, 0, 0o644), (0, 0, 0o755)}


def test_the_program_is_stripped_and_its_symbols_lie_beside_the_archive(archive, prefix):
    program, symbols = prefix / "bin/quorate", archive.with_name(archive.name.replace(".tar.gz", ".debug"))
    assert run(program, "--version") == run(BINARY, "--version")
    assert ".symtab" not in run("readelf", "--sections", program)
    assert ".symtab" in run("readelf", "--sections", symbols)
    assert symbols.name in run("readelf", "--string-dump=.gnu_debuglink", program, errors="replace")
    build_id = re.search(r"Build ID: \w+", run("readelf", "--notes", program)).group()
    assert build_id in run("readelf", "--notes", symbols)


def test_each_command_has_a_manual_page_and_is_completed(prefix):
    listed = run(BINARY, "--help").partition("Commands:")[2].partition("Options:")[0]
    commands = set(re.findall(r"^  (\S+)", listed, re.MULTILINE)) - {"help"}
    assert "up" in commands
    pages = {page.name for page in (prefix / "share/man/man1").iterdir()}
    assert pages >= {"quorate.1.gz", *(f"quorate-{command}.1.gz" for command in commands)}
    files = (
        "bash-completion/completions/quorate",
        "zsh/site-functions/_quorate",
        "fish/vendor_completions.d/quorate.fish",
    )
    for file in files:
        assert commands <= set(re.findall(r"\w+", (prefix / "share" / file).read_text())), file


def test_the_units_start_programs_of_the_archive(prefix):
    units = list((prefix / "lib/systemd/system").iterdir())
    assert {unit.stem for unit in units} == {"quorate", "quorate-node", "quorate-gateway", "quorate-host"}
    for unit in units:
        (program,) = re.findall(r"^ExecStart=/usr/local/(\S+)", unit.read_text(), re.MULTILINE)
        assert (prefix / program).is_file()
    assert "Apache License" in (prefix / "share/doc/quorate/LICENSE").read_text()
    assert (prefix / "share/doc/quorate/config.toml").is_file()


@pytest.mark.skipif(not faults.is_root(), reason="needs root, to boot a Debian")
@pytest.mark.timeout(600)
@pytest.mark.needs("machines")
def test_the_tarball_runs_the_readmes_steps_as_a_service(archive, tmp_path):
    unpack, service = markdown.shell_blocks(markdown.sections("docs/start/install.md")["The tarball"])
    with booted() as machine:
        shutil.copy(archive, machine.root / "srv")
        machine.run("apt-get update; apt-get install --yes --no-install-recommends postgresql", within=400)
        commands = unpack.replace("quorate up\n", service).replace("sudo ", "")
        machine.run(f"cd /srv; {commands}")
        quorate = "/usr/local/bin/quorate"
        until(lambda: machine.run(f"{quorate} health"), 90, "the service is ready", quiet=(AssertionError,))
        readme.follow_through(tmp_path, shlex.join(machine.command(quorate)))
