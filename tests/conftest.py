"""Fixtures: regions that end with the tests that use them, and their logs when a test fails."""

import datetime
import os
import signal
import subprocess

import botocore.auth
import pytest
from botocore.exceptions import WaiterError

from harness import processes
from harness.aws import Rds
from harness.clocks import clock_ahead, far_hour
from harness.poll import Late
from harness.region import BINARY, Region

KEEP = bool(os.environ.get("QUORATE_KEEP"))
_open = []
# The regions of fixtures that outlast a test.
_shared = set()


def pytest_configure(config):
    if not BINARY.exists():
        pytest.exit(f"there is no program at {BINARY}: run `make build`, or set QUORATE_BIN", returncode=2)
    signal.signal(signal.SIGTERM, lambda *_: pytest.exit("told to end", returncode=3))


class SlowSetup(Exception):
    """A fixture ran out of time. A stall of the machine can do that, so this alone gets a second try."""


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_setup(item):
    # A second try has new regions: it would stumble over what the first one made in the old ones.
    if getattr(item, "execution_count", 1) > 1:
        for made in item._fixtureinfo.name2fixturedefs.get("make_region", ()):
            made.finish(item._request)
    try:
        return (yield)
    except (Late, WaiterError, subprocess.TimeoutExpired) as error:
        if isinstance(error, WaiterError) and "Max attempts exceeded" not in str(error):
            raise
        raise SlowSetup(error) from error


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failed test shows the last lines of all logs."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for region in _open:
            report.sections.append((f"logs of {region.folder}", region.log_tail()))


def pytest_report_teststatus(report):
    """A failure is named at once: a run that is cut short prints no summary."""
    if report.failed:
        crash = getattr(report.longrepr, "reprcrash", None)
        why = crash.message.partition("\n")[0][:300] if crash else ""
        outcome = "failed" if report.when == "call" else "error"
        return outcome, f"\n{outcome}: {report.nodeid}: {why}\n", outcome.upper()
    return None


def pytest_sessionfinish(session):
    for region in list(_open):
        region.close(keep=KEEP)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    before = set(_open)
    try:
        return (yield)
    finally:
        if fixturedef.scope != "function":
            _shared.update(set(_open) - before)


def _close(regions):
    for region in regions:
        region.close(keep=KEEP)
        _open.remove(region)
        assert not processes.of_folder(region.folder)


@pytest.fixture(autouse=True)
def close_own_regions():
    """An idle region with a few databases takes a good part of a CPU, which later tests would lack."""
    yield
    _close([region for region in _open if region not in _shared])


@pytest.fixture(scope="module")
def make_region():
    """Makes regions that end with their test, or with the module if a shared fixture made them. They must leave nothing behind."""

    def make(*args, **settings):
        region = Region(*args, **{"window_hour_utc": far_hour(), **settings})
        _open.append(region)
        return region

    yield make
    _close(list(_open))


@pytest.fixture(scope="module", params=[0, 365], ids=["today", "in-a-year"])
def open_stored(request, make_region):
    """Makes regions of data folders in `stored/`. Their retentions and certificates age, so it also does it a year from now."""
    ahead, made = datetime.timedelta(days=request.param), []

    def make(archive, **settings):
        region = make_region(**settings)
        made.append(region)
        region.unpack(archive)
        if ahead:
            region.wrapper = clock_ahead(region.folder, int(ahead.total_seconds()))
        return region

    signed_at = botocore.auth.get_current_datetime
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(botocore.auth, "get_current_datetime", lambda: signed_at() + ahead)
        yield make
    for region in made:
        region.close(keep=KEEP)


@pytest.fixture(scope="module")
def region(make_region):
    """One running region for all tests of a module."""
    region = make_region()
    region.start()
    return region


@pytest.fixture(scope="module")
def rds(region):
    return Rds(region)


@pytest.fixture
def whole(region):
    """The same region with every zone running before and after the test."""
    yield region
    for row in region.zones():
        if row["state"] == "paused":
            region.zone("resume", row["zone"])
        elif row["state"] == "down":
            region.zone("start", row["zone"])
