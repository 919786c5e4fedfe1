"""Whatever SQL ran and whatever the service did meanwhile, standby, replica and restores equal the primary."""

import pytest

from judge import engines
from judge.instances import Instance
from judge.rounds import judge_seeds
from judge.steps import MOMENT, SNAPSHOT, Statement
from judge.trial import try_steps

SHRINK_S = 120
# A seed's action follows from its number, so these have all actions between them.
FEW_SEEDS = {"postgres": range(3, 6), "postgres-17": range(1, 3), "mariadb": range(1, 4), "mysql": range(5, 7)}

# A copy that differs once is a fault, whatever a second try would show.
pytestmark = [
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(900),
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("name"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(**engines.SETTINGS)
    engines.start(region)
    return region


def check(region, name, seeds):
    engine = engines.ENGINES[name]
    engines.provide(region, engine)
    verdict = judge_seeds(region, engine, seeds, SHRINK_S)
    assert not verdict.report, verdict.report
    assert {"followers", "snapshot", "moment", "latest", "standby"} <= set(verdict.outcome.passed)


@pytest.mark.parametrize("name", FEW_SEEDS)
def test_copies_are_equal_after_a_few_seeds(region, name):
    check(region, name, FEW_SEEDS[name])


@pytest.mark.parametrize("name", engines.ENGINES)
def test_copies_are_equal_after_every_action(region, name):
    check(region, name, range(7, 13))


def test_a_restore_that_lacks_a_row_is_found(region):
    class Losing(Instance):
        def reach_copy(self, kind):
            copy = super().reach_copy(kind)
            if kind == "moment":
                copy.ask("delete from kept where n = 1")
            return copy

    first, second = Statement("create table kept as select 1 n"), Statement("insert into kept values (2)")
    outcome = try_steps(Losing(region, engines.ENGINES["postgres"], "losing"), [first, SNAPSHOT, MOMENT, second])
    (finding,) = outcome.findings
    assert finding.check == "moment"
    assert [sentence.partition(":")[0] for sentence in finding.sentences] == ["rows shop.public.kept"]
