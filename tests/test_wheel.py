"""The Python wheel, installed into a new virtual environment outside the checkout."""

import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

import pytest

from harness import faults, processes, readme
from harness.packages import make_wheel, run, version
from harness.poll import until
from harness.region import ROOT

pytestmark = [pytest.mark.rotates("builds and installs a package"), pytest.mark.timeout(400)]

EXAMPLE = (ROOT / "examples/testing/test_with_wheel.py").read_text()
HIDE_ENGINES = """
    mount -t tmpfs empty /usr/lib/postgresql
    for name in mariadbd redis-server valkey-server memcached; do
        if program=$(command -v $name); then mount --bind /dev/null "$program"; fi
    done
    exec "$@"
"""
WITHOUT_ENGINES = """
def test_no_engine_is_offered(quorate):
    assert boto3.client("rds").describe_db_engine_versions()["DBEngineVersions"] == []
"""
OWN_DATABASE = """
import boto3, psycopg

def test_database(quorate):
    rds = boto3.client("rds")
    rds.create_db_instance(DBInstanceIdentifier="db", Engine="postgres", DBInstanceClass="db.t3.micro",
                           AllocatedStorage=20, MasterUsername="app", MasterUserPassword="secret-123", DBName="app")
    rds.get_waiter("db_instance_available").wait(WaiterConfig={"Delay": 1, "MaxAttempts": 120})
    (instance,) = rds.describe_db_instances()["DBInstances"]
    assert instance["AvailabilityZone"].startswith("eu-west-1")
    address = "host={Address} port={Port}".format(**instance["Endpoint"])
    with psycopg.connect(address, user="app", password="secret-123") as db:
        db.execute("create table only_once ()")
"""
# No client here can reach AWS if the plugin fails: calls go only to the region, or to a proxy that is the suite's own.
EVERY_SCOPE = """
import os, socket
import boto3, pytest
from botocore.config import Config
from botocore.exceptions import ProfileNotFound
from pytest_quorate import QuorateError

proxy = socket.create_server(("127.0.0.1", 0))
through_proxy = Config(proxies={"https": "http://127.0.0.1:%d" % proxy.getsockname()[1]}, read_timeout=1,
                       connect_timeout=1, retries={"total_max_attempts": 1})
imported = boto3.client("sqs", config=through_proxy)

def settings():
    return boto3.client("dynamodb").meta.endpoint_url, boto3.DEFAULT_SESSION.get_credentials().access_key

@pytest.fixture(scope="session", autouse=True)
def of_session():
    made = settings()
    yield made
    assert settings() == made

@pytest.fixture(scope="module")
def of_module(quorate_region):
    return settings()

def test_that_asks_for_nothing(of_session):
    assert settings() == of_session

@pytest.mark.without_quorate
def test_that_is_meant_for_aws():
    assert "AWS_ENDPOINT_URL" not in os.environ and settings() == ("http://elsewhere", "real")

def test_each_scope_has_the_region(of_session, of_module, quorate):
    assert of_session == of_module == settings() == (quorate.endpoint_url, quorate.environment["AWS_ACCESS_KEY_ID"])

def test_profiles_are_hidden(quorate):
    with pytest.raises(ProfileNotFound):
        boto3.Session(profile_name="production")

def test_a_client_from_import_time_sends_nothing(quorate):
    with pytest.raises(QuorateError, match="amazonaws.com, and its call was not sent"):
        imported.list_queues()
"""


@pytest.fixture(scope="module")
def venv(tmp_path_factory):
    wheel = make_wheel(tmp_path_factory.mktemp("dist"))
    venv = tmp_path_factory.mktemp("venv")
    run(sys.executable, "-m", "venv", "--without-pip", venv)
    run(sys.executable, "-m", "pip", "--python", venv / "bin/python", "install", "--no-index", wheel)
    # Tests reach no network, so pytest and boto3 are those of this environment.
    (packages,) = venv.glob("lib/*/site-packages")
    (packages / "borrowed.pth").write_text(sysconfig.get_path("purelib"))
    return venv


@pytest.fixture
def temporary():
    """The TMPDIR of a user's pytest. No process may remain in it."""
    folder = Path(tempfile.mkdtemp())
    folder.chmod(0o711)
    yield folder
    try:
        until(lambda: not processes.of_folder(folder), 60, "the region has stopped")
    finally:
        processes.kill_all(folder)
        shutil.rmtree(folder)


@pytest.fixture
def suite(venv, tmp_path, temporary):
    """Runs a user's tests, in a shell that is set up for another account and another region."""
    variables = {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "TMPDIR": str(temporary),
        "AWS_PROFILE": "production",
        "AWS_ENDPOINT_URL_DYNAMODB": "http://elsewhere",
        "AWS_EC2_METADATA_DISABLED": "true",
        "QUORATE_DATA": "/dev/null/other",
    }

    def suite(text, *options, wrapper=()):
        (tmp_path / "test_app.py").write_text(text)
        command = [*wrapper, venv / "bin/python", "-m", "pytest", *options]
        return subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)

    return suite


def test_it_has_the_program_and_the_licences_of_its_crates(venv):
    assert run(venv / "bin/quorate", "--version").split() == ["quorate", version()]
    (licences,) = venv.glob("lib/*/site-packages/quorate-*.dist-info/licenses/DEPENDENCIES.txt")
    text = licences.read_text()
    assert "\ntokio 1." in text and "Tokio Contributors" in text
    assert "\nproptest " not in text


def test_the_wheel_runs_the_readmes_steps(venv, make_region, tmp_path):
    region = make_region()
    region.binary = venv / "bin/quorate"
    region.start()
    readme.follow(tmp_path, region.binary, region.data)


@pytest.mark.skipif(not faults.is_root(), reason="needs root, for a mount namespace")
def test_the_example_passes_on_a_machine_without_engines(suite, temporary):
    done = suite(EXAMPLE + WITHOUT_ENGINES, wrapper=["unshare", "--mount", "sh", "-ec", HIDE_ENGINES, "sh"])
    assert done.returncode == 0 and "3 passed" in done.stdout, done.stdout + done.stderr
    assert list(temporary.iterdir()) == []


def test_each_parallel_worker_has_its_own_region_with_the_given_options(suite):
    done = suite(OWN_DATABASE, "-n2", "--dist=each", "-o", "quorate_args=--region eu-west-1")
    assert done.returncode == 0 and "2 passed" in done.stdout, done.stdout


def test_no_scope_meets_the_users_account(suite, tmp_path):
    (tmp_path / ".aws").mkdir()
    profile = "[production]\naws_access_key_id=real\naws_secret_access_key=real\nregion=us-west-2\n"
    (tmp_path / ".aws/credentials").write_text(profile)
    done = suite(EVERY_SCOPE, "--strict-markers")
    assert done.returncode == 0 and "5 passed" in done.stdout, done.stdout


def test_a_suite_that_needs_no_region_is_left_alone(suite):
    text = "import os\ndef test_other():\n    assert os.environ['AWS_PROFILE'] == 'production'\n"
    done = suite(text, "-o", "quorate_args=--no-such-option")
    assert done.returncode == 0, done.stdout


def test_a_region_that_does_not_start_says_why(suite):
    done = suite(EXAMPLE, "-o", "quorate_args=--no-such-option")
    assert done.returncode == 1 and "unexpected argument '--no-such-option'" in done.stdout, done.stdout


def test_a_killed_pytest_leaves_no_data(suite, temporary):
    done = suite("import os\ndef test_dies(quorate):\n    os.kill(os.getpid(), 9)\n")
    assert done.returncode == -signal.SIGKILL, done.stdout
    until(lambda: [path.name for path in temporary.glob("*/*")] == ["up.log"], 60, "only the log is left")
