"""scripts/install, on a machine whose apt and sudo are stand-ins: what it announces, and what it refuses."""

import shutil
import subprocess

import pytest

from harness.region import ROOT

pytestmark = pytest.mark.always("needs no server")

TOOLS = ("awk", "cut", "find", "flock", "grep", "sed")
PRESENT = ("cargo", "cc", "make", "pkg-config", "postgres", "redis-server", "fusermount3", "mariadbd", "mariadb-backup")
UPGRADE = "Inst mariadb-server-core [1:10.11.6] (1:10.11.9 Debian [amd64])"
# Each package's plan is its own line, and those of the file of its name.
APT = """
for word; do case $word in -*|install) ;; *)
    echo "Inst $word (1.0 Debian [amd64])"
    [ ! -e "$MACHINE/$word" ] || sed '' "$MACHINE/$word" ;;
esac; done
"""


class Machine:
    def __init__(self, folder):
        self.folder = folder
        (folder / "bin").mkdir()
        for tool in TOOLS:
            (folder / "bin" / tool).symlink_to(shutil.which(tool))
        for name in (*PRESENT, "memcached"):
            self.add(name, "")
        self.add("id", "echo 1000")
        self.add("apt-get", APT)
        self.add("apt-cache", "")
        # It runs nothing, and reads what a pipe sends it.
        self.add("sudo", 'echo "sudo $*" >&2; [ "$1" != tee ] || sed -n ""')

    def add(self, name, script):
        program = self.folder / "bin" / name
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)

    def lack(self, name, *plan):
        (self.folder / "bin" / name).unlink()
        (self.folder / name).write_text("".join(f"{line}\n" for line in plan))

    def install(self, **more):
        """The exit status, and the script's messages and privileged commands in their order."""
        env = {"PATH": str(self.folder / "bin"), "MACHINE": str(self.folder), **more}
        done = subprocess.run([ROOT / "scripts/install", "up"], env=env, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_a_machine_that_has_everything_needs_no_privileges(machine):
    assert machine.install() == (0, "")


def test_additions_and_upgrades_are_listed_first(machine):
    machine.lack("memcached", "Inst libevent (2.1 Debian [amd64])", "Inst perl [5.36.0] (5.36.1 Debian [amd64])")
    status, said = machine.install()
    before, _, installing = said.partition("apt-get -qq install")
    assert status == 0 and "adding: memcached libevent\n" in before and "upgrading: perl\n" in before
    assert installing.startswith(" --yes --no-remove --no-install-recommends memcached\n")


@pytest.mark.parametrize("told", ["", "1"])
def test_no_package_is_removed(machine, told):
    machine.lack("memcached", "Remv qemu-utils [10.0]")
    status, said = machine.install(QUORATE_UPGRADE_SERVERS=told)
    assert status == 1 and "would remove qemu-utils" in said and "-qq install" not in said


@pytest.mark.parametrize("server", ["postgresql-15", "mariadb-server-core", "mysql-server-8.0", "redis-tools:amd64"])
def test_a_database_server_is_upgraded_only_when_that_is_allowed(machine, server):
    machine.lack("memcached", f"Inst {server} [1.0] (1.1 Debian [amd64])")
    status, said = machine.install()
    assert status == 1 and f"upgrade this machine's {server}" in said and "-qq install" not in said
    status, said = machine.install(QUORATE_UPGRADE_SERVERS="1")
    assert status == 0 and f"upgrading: {server}\n" in said and "-qq install" in said


def test_an_optional_package_is_left_out_if_it_would_upgrade_a_server(machine):
    machine.lack("mariadb-backup", UPGRADE)
    status, said = machine.install()
    assert status == 0 and "going on without mariadb-backup" in said and "sudo" not in said
    machine.lack("memcached")
    status, said = machine.install()
    assert status == 0 and "--no-install-recommends memcached\n" in said


def test_an_optional_package_comes_in_the_version_that_fits_the_server(machine):
    machine.lack("mariadb-backup", UPGRADE)
    machine.add("apt-cache", 'echo "$2 | 9 | security"; echo "$2 | 6 | main"')
    (machine.folder / "mariadb-backup=9").write_text(f"{UPGRADE}\n")
    status, said = machine.install()
    assert status == 0 and "--no-install-recommends mariadb-backup=6\n" in said


def test_without_sudo_only_a_required_package_is_an_error(machine):
    machine.lack("sudo")
    machine.lack("mariadb-backup")
    assert machine.install()[0] == 0
    machine.lack("memcached")
    status, said = machine.install()
    assert status == 1 and "missing: memcached" in said
