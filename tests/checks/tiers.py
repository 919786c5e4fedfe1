"""Reads the marks that put each test in a tier. `pytest.ini` describes them."""

import contextlib
import hashlib
import io
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

import pytest

from .history import Key

TIERS = ("smoke", "always", "rotates")
# A test with more engines than this runs several of them in each turn.
TURNS_MAX = 4
VARIANT_CHARS_MAX = 40


@dataclass(frozen=True)
class Case:
    """One test with one set of parameters."""

    file: str
    name: str
    smoke: bool = False
    always: bool = False
    rotates: bool = False
    # It runs in every `turns`-th turn of its file, from `turn` on.
    turn: int = 0
    turns: int = 1
    alone: bool = False
    # Targets of the Makefile.
    needs: tuple[str, ...] = ()

    @property
    def key(self) -> Key:
        return self.file, self.name


def short_name(item: pytest.Item) -> str:
    """A test's name, with a digest in place of parameters that are whole statements or documents."""
    function, _, variant = item.name.partition("[")
    if len(variant) <= VARIANT_CHARS_MAX:
        return item.name
    return f"{function}[{hashlib.sha256(variant.encode()).hexdigest()[:8]}]"


def is_in(tier: str, item: pytest.Function) -> bool:
    match item.get_closest_marker(tier):
        case None:
            return False
        case pytest.Mark(args=[str(reason)], kwargs=options) if reason and options.keys() <= {"only"}:
            return "only" not in options or item.callspec.id == options["only"]
    raise pytest.UsageError(f'{item.nodeid}: write {tier}("REASON") or {tier}("REASON", only="ID")')


def check_tiers(variants: list[pytest.Function]) -> None:
    for tier in TIERS:
        if variants[0].get_closest_marker(tier) and not any(is_in(tier, item) for item in variants):
            raise pytest.UsageError(f"{variants[0].nodeid}: `only` names none of the test's ids")
    for item in variants:
        if not any(is_in(tier, item) for tier in TIERS):
            raise pytest.UsageError(f"{item.nodeid} needs a tier: one of the marks {', '.join(TIERS)}")


def engine_of(item: pytest.Function) -> list[object]:
    """The values of the parameters that take turns."""
    mark = item.get_closest_marker("takes_turns")
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return [value for name, value in parameters.items() if mark and name in mark.args]


def cases_of(variants: list[pytest.Function]) -> list[Case]:
    """The cases of one test function."""
    check_tiers(variants)
    engines: list[list[object]] = []
    for engine in map(engine_of, variants):
        if engine not in engines:
            engines.append(engine)
    turns = min(len(engines), TURNS_MAX)
    return [
        Case(
            file=item.path.name,
            name=short_name(item),
            smoke=is_in("smoke", item),
            always=is_in("always", item),
            rotates=is_in("rotates", item),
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


def smoke_files(folder: Path) -> list[Path]:
    return [file for file in sorted(folder.glob("test_*.py")) if "pytest.mark.smoke(" in file.read_text()]


def collect(paths: list[Path]) -> list[Case]:
    """All tests in these files and folders. Exits if one has no tier."""
    collector = Collector()
    with contextlib.redirect_stdout(io.StringIO()) as output:
        arguments = [*map(str, paths), "--collect-only", "-qq", "-p", "no:cacheprovider"]
        status = pytest.main(arguments, plugins=[collector])
    if status != pytest.ExitCode.OK:
        raise SystemExit(f"{output.getvalue()}cannot collect the tests")
    return collector.cases
