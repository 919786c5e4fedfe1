"""The parts of the judge that need no server: the generator, the search for short failures, the reader of SQL files."""

import pytest

from judge import foreign
from judge.engines import ENGINES
from judge.grammar import RULES
from judge.known_faults import KNOWN_FAULTS
from judge.shrink import shrink
from judge.steps import FAILOVER, MOMENT, REBOOT, SNAPSHOT, UPGRADE, Action, Statement
from judge.workload import draw_round, draw_statements

pytestmark = pytest.mark.always("needs no server")

ACTIONS = (FAILOVER, UPGRADE)


def rules_of(dialect):
    return {rule.name for rule in RULES[dialect] if not rule.only or dialect in rule.only}


def sources(steps):
    return {step.source for step in steps if isinstance(step, Statement)}


@pytest.mark.parametrize("dialect", RULES)
def test_a_seed_gives_the_same_statements_each_time(dialect):
    assert draw_statements(dialect, 7) == draw_statements(dialect, 7) != draw_statements(dialect, 8)


@pytest.mark.parametrize("dialect", RULES)
def test_two_hundred_seeds_use_every_rule(dialect):
    used = sources(step for seed in range(1, 201) for block in draw_statements(dialect, seed) for step in block)
    assert rules_of(dialect) - used == set()


def test_a_round_has_an_action_for_each_seed_and_upgrades_once():
    steps = draw_round(ENGINES["postgres"], range(1, 5), ACTIONS)
    actions = [step for step in steps if isinstance(step, Action)]
    assert sorted(actions, key=str) == sorted([UPGRADE, FAILOVER, REBOOT, FAILOVER, SNAPSHOT, MOMENT], key=str)


@pytest.mark.parametrize("name", [name for name, fault in KNOWN_FAULTS.items() if fault.rules])
def test_the_rules_of_a_known_fault_are_off_unless_asked_for(name):
    fault = KNOWN_FAULTS[name]
    asked = (ENGINES[fault.engines[0]], range(1, 61), fault.actions or ACTIONS)
    assert set(fault.engines) <= ENGINES.keys()
    assert set(fault.rules) & sources(draw_round(*asked)) == (set() if fault.is_in(asked[0]) else set(fault.rules))
    assert set(fault.rules) <= sources(draw_round(*asked, with_known_faults=True))


def test_a_failure_shrinks_to_the_steps_that_it_needs():
    steps = [Statement(f"select {number}") for number in range(100)]
    steps[50] = FAILOVER
    needed = [steps[3], FAILOVER, steps[97]]
    assert shrink(steps, "", lambda shorter: set(needed) <= set(shorter), budget_s=60) == (needed, True)


def test_the_search_begins_with_what_the_finding_names():
    steps, tried = [Statement(f"drop table t1_{number}") for number in range(100)], []

    def still_fails(shorter):
        tried.append(shorter)
        return steps[42] in shorter

    assert shrink(steps, "rows seed1.t1_42: the copy lacks it", still_fails, budget_s=60) == ([steps[42]], True)
    assert tried == [[steps[42]]]


def test_the_search_ends_with_its_budget():
    steps = [Statement("select 1"), Statement("select 2")]
    assert shrink(steps, "", lambda _: True, budget_s=0) == (steps, False)


def read(folder, dialect, text):
    (folder / "one.sql").write_text(text)
    steps, left_out = foreign.read_steps(dialect, foreign.workloads(folder)["one.sql"])
    return [step for step in steps if isinstance(step, Statement)][1:], left_out


def test_a_file_for_psql_is_split_as_psql_does(tmp_path):
    text = "\\set x 1\n-- it's; a comment\nselect ';', $a$ ; $a$;\ncopy t from stdin;\n1\t;\n\\.\ncopy t to '/f';\nend"
    statements, left_out = read(tmp_path, "postgres", text)
    expected = [("select ';', $a$ ; $a$", None), ("copy t from stdin", "1\t;\n"), ("end", None)]
    assert [(statement.text, statement.copied) for statement in statements] == expected
    assert left_out == 1


@pytest.mark.parametrize(
    "whole",
    [
        "create function f() returns text begin atomic select case when true then 'end' end; select ')'; end",
        "create rule r as on insert to t do (select ')'; select 2)",
        "create function f() returns int language plpgsql as $$ begin return (1); end $$",
    ],
)
def test_semicolons_in_a_body_do_not_end_its_statement(tmp_path, whole):
    statements, _ = read(tmp_path, "postgres", f"{whole}; select 3;")
    assert [statement.text for statement in statements] == [whole, "select 3"]


def test_a_file_for_mysql_is_split_as_its_client_does(tmp_path):
    text = "# it's\n/*!40101 set a = 1 */;\nselect '\\';';\ndelimiter ;;\nbegin a; end;;\ndelimiter ;\nshutdown;\ndo 1;"
    statements, left_out = read(tmp_path, "mysql", text)
    expected = ["/*!40101 set a = 1 */", "select '\\';'", "begin a; end", "do 1"]
    assert [statement.text for statement in statements] == expected
    assert left_out == 1
