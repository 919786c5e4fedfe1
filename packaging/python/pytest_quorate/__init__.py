"""pytest fixtures for a Quorate region in test mode."""

import os
from collections.abc import Iterator

import pytest

from .region import QuorateError, Region, running

__all__ = ["QuorateError", "Region"]

# Prefixes of variables that would send a client elsewhere, or give it other credentials.
OVERRIDES = ("AWS_ENDPOINT_URL_", "AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("quorate_args", "Further options of `quorate up --test`.", type="args")


@pytest.fixture(scope="session")
def quorate_region(pytestconfig: pytest.Config) -> Iterator[Region]:
    """A region on a free port, for the whole session. Each worker of pytest-xdist has its own."""
    with running(pytestconfig.getini("quorate_args"), pytestconfig.rootpath) as region:
        yield region


@pytest.fixture
def quorate(quorate_region: Region, monkeypatch: pytest.MonkeyPatch) -> Iterator[Region]:
    """Points AWS's environment variables to the region, and resets the region after the test."""
    for name in list(os.environ):
        if name.startswith(OVERRIDES):
            monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "false")
    for name, value in quorate_region.environment.items():
        monkeypatch.setenv(name, value)
    yield quorate_region
    quorate_region.reset()
