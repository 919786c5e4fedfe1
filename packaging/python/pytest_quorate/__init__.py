"""pytest fixtures for a Quorate region in test mode."""

from collections.abc import Iterator

import pytest

from .isolation import Isolation, point_to
from .region import QuorateError, Region, running

__all__ = ["QuorateError", "Region"]

ISOLATION = pytest.StashKey[Isolation]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("quorate_args", "Further options of `quorate up --test`.", type="args")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "without_quorate: the test has your own AWS settings, and may call AWS.")
    config.stash[ISOLATION] = Isolation()


@pytest.fixture(scope="session")
def _quorate_session(pytestconfig: pytest.Config) -> Iterator[Region]:
    # It has a name of its own, because a suite may override `quorate_region` in a narrower scope.
    up = running(pytestconfig.getini("quorate_args"), pytestconfig.rootpath)
    with up as region, pytestconfig.stash[ISOLATION].enforced(region.environment):
        yield region


@pytest.fixture(scope="session", autouse=True)
def _quorate_first(request: pytest.FixtureRequest) -> None:
    """Starts the region before the suite's fixtures if any test needs it: they may make clients and not ask for it."""
    if any("_quorate_session" in getattr(test, "fixturenames", ()) for test in request.session.items):
        request.getfixturevalue("_quorate_session")


@pytest.fixture(autouse=True)
def _quorate_marker(request: pytest.FixtureRequest) -> Iterator[None]:
    # Asking for the fixture `monkeypatch` here would change the order in which every suite's fixtures end.
    with pytest.MonkeyPatch.context() as patch:
        if request.node.get_closest_marker("without_quorate"):
            if "_quorate_session" in request.fixturenames:
                raise QuorateError("A test that is marked without_quorate cannot use Quorate's fixtures.")
            request.config.stash[ISOLATION].lift(patch)
        yield


@pytest.fixture(scope="session")
def quorate_region(_quorate_session: Region) -> Region:
    """A region on a free port, to which AWS's clients go for the whole session. Each worker of xdist has its own."""
    return _quorate_session


@pytest.fixture
def quorate(quorate_region: Region, monkeypatch: pytest.MonkeyPatch) -> Iterator[Region]:
    """The region, which is reset after the test."""
    # A wider fixture may have changed the variables since the session began.
    point_to(quorate_region.environment, monkeypatch)
    yield quorate_region
    quorate_region.reset()
