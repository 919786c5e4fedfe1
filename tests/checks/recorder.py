"""The pytest plugin of a job: it runs the chosen tests, and logs their results."""

import time
from collections.abc import Generator
from pathlib import Path

import pytest

from . import cgroup, history
from .tiers import short_name

_outcomes: set[str] = set()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--case", action="append", help="the short name of a test to run; all run without one")
    parser.addoption("--results", type=Path, help="the log of results")
    parser.addoption("--cgroup", type=Path, help="the cgroup that this process runs in")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if names := config.option.case:
        items[:] = [item for item in items if short_name(item) in names]
        if missing := set(names) - set(map(short_name, items)):
            raise pytest.UsageError(f"these ids differ from one collection to the next: {missing}")


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _outcomes.add(report.outcome)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """A shared fixture counts for the first test that needs it."""
    options = item.config.option
    _outcomes.clear()
    began = time.monotonic()
    cpu_before_s = cgroup.cpu_s(options.cgroup)
    handled = yield
    result = history.Result(
        group=item.path.name,
        name=short_name(item),
        wall_s=round(time.monotonic() - began, 1),
        cpu_s=round(cgroup.cpu_s(options.cgroup) - cpu_before_s, 1),
        ended=int(time.time()),
        outcome=next(outcome for outcome in ("failed", "skipped", "passed") if outcome in _outcomes),
    )
    history.append(options.results, [result])
    return handled
