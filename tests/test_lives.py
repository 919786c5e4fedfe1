"""A few random lives, and the parts of them that need no server. `make lives` plays more."""

import pytest

from lives import operations
from lives.instance import InstanceLife
from lives.play import KINDS, explain, play, play_seed
from lives.steps import Step, draw_steps, moves_of
from lives.table import TableLife

pytestmark = [pytest.mark.flaky(reruns=0), pytest.mark.timeout(1500)]


@pytest.mark.always("needs no server")
def test_each_operation_that_changes_something_joins_the_lives_or_has_a_reason():
    left_out = " ".join(operations.LEFT_OUT.values()).split()
    assert sorted(left_out) == sorted(operations.changing_operations() - operations.used_operations())


@pytest.mark.always("needs no server")
@pytest.mark.parametrize("name", KINDS)
def test_ten_seeds_use_every_move_and_print_steps_that_can_be_read_back(name):
    life = KINDS[name].life
    steps = [step for seed in range(10) for step in draw_steps(life, seed, 30)]
    assert {step.move for step in steps} == moves_of(life).keys()
    assert [Step.parse(str(step)) for step in steps] == steps
    assert draw_steps(InstanceLife, 1, 30) == draw_steps(InstanceLife, 1, 30)


@pytest.mark.rotates("lasts minutes")
@pytest.mark.takes_turns("name")
@pytest.mark.parametrize("name", KINDS)
def test_a_life_loses_nothing_and_is_never_stuck(name):
    outcome = play_seed(name, 1)
    assert outcome.finding is None, explain(name, 1, outcome, shrink_s=0)
    assert outcome.accepted >= 10, outcome.story


@pytest.mark.rotates("plays several lives")
def test_a_life_that_loses_an_item_shrinks_to_that_step(monkeypatch):
    def lose(self, _dice):
        self.api.delete_item(TableName=self.name, Key={"pk": {"S": min(self.items)}})

    monkeypatch.setattr(TableLife, "lose", lose, raising=False)
    outcome = play("table", 1, [Step("change_tags", 1), Step("lose", 2), Step("change_tags", 3)])
    report = explain("table", 1, outcome, shrink_s=60)
    assert "is None" in outcome.finding
    assert report.endswith('STEPS="lose:2"')
