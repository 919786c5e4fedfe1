"""Reads the marks that put each test in a tier. `pytest.ini` describes them."""

import contextlib
import hashlib
import io
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

import pytest

SHARES = 4
# A test with more engines than this runs several of them in each turn.
TURNS_MAX = 4
VARIANT_CHARS_MAX = 40


@dataclass(frozen=True)
class Case:
    """One test with one set of parameters."""

    file: str
    name: str
    always: bool = False
    share: int | None = None
    # It runs in every `turns`-th cycle of the shares, from cycle `turn` on.
    turn: int = 0
    turns: int = 1
    alone: bool = False
    # Targets of the Makefile.
    needs: tuple[str, ...] = ()


def short_name(item: pytest.Item) -> str:
    """A test's name, with a digest in place of parameters that are whole statements or documents."""
    function, _, variant = item.name.partition("[")
    if len(variant) <= VARIANT_CHARS_MAX:
        return item.name
    return f"{function}[{hashlib.sha256(variant.encode()).hexdigest()[:8]}]"


def is_always(item: pytest.Function) -> bool:
    match item.get_closest_marker("always"):
        case None:
            return False
        case pytest.Mark(args=[str(reason)], kwargs=options) if reason and options.keys() <= {"only"}:
            return "only" not in options or item.callspec.id == options["only"]
    raise pytest.UsageError(f'{item.nodeid}: write always("REASON") or always("REASON", only="ID")')


def share_of(item: pytest.Function) -> int | None:
    match item.get_closest_marker("rotates"):
        case None if is_always(item):
            return None
        case pytest.Mark(args=[int(share), str(reason)]) if reason and 1 <= share <= SHARES:
            return share
    raise pytest.UsageError(f'{item.nodeid} needs a tier: always("REASON"), or rotates(1 to {SHARES}, "REASON")')


def engine_of(item: pytest.Function) -> list[object]:
    """The values of the parameters that take turns."""
    mark = item.get_closest_marker("takes_turns")
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return [value for name, value in parameters.items() if mark and name in mark.args]


def cases_of(variants: list[pytest.Function]) -> list[Case]:
    """The cases of one test function."""
    first = variants[0]
    if first.get_closest_marker("always") and not any(map(is_always, variants)):
        raise pytest.UsageError(f"{first.nodeid}: `only` names none of the test's ids")
    engines: list[list[object]] = []
    for engine in map(engine_of, variants):
        if engine not in engines:
            engines.append(engine)
    turns = min(len(engines), TURNS_MAX)
    return [
        Case(
            file=item.path.name,
            name=short_name(item),
            always=is_always(item),
            share=share_of(item),
            turn=engines.index(engine_of(item)) % turns,
            turns=turns,
            alone=item.get_closest_marker("alone") is not None,
            needs=tuple(target for mark in item.iter_markers("needs") for target in mark.args),
        )
        for item in variants
    ]


class Collector:
    def __init__(self) -> None:
        self.cases: list[Case] = []

    # First, because pytest then reorders the parameters of shared fixtures differently for each function.
    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Function]) -> None:
        functions = defaultdict(list)
        for item in items:
            functions[item.path, item.originalname].append(item)
        self.cases = [case for variants in functions.values() for case in cases_of(variants)]


def collect(folder: Path) -> list[Case]:
    """All tests in a folder. Exits if one has no tier."""
    collector = Collector()
    with contextlib.redirect_stdout(io.StringIO()) as output:
        status = pytest.main([str(folder), "--collect-only", "-qq", "-p", "no:cacheprovider"], plugins=[collector])
    if status != pytest.ExitCode.OK:
        raise SystemExit(f"{output.getvalue()}cannot collect the tests")
    return collector.cases
