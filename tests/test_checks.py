"""The rules that choose and run these tests (docs/design/checks.md)."""

import os
import subprocess
import sys
import time
from dataclasses import replace

import pytest

from checks import costs, jobs, plan, report, results, subjects
from checks.costs import Cost
from checks.results import Result
from checks.tiers import SHARES, Case
from harness.region import ROOT

pytestmark = pytest.mark.always("needs no server")

DAY = "2026-01-02"
CASES = [Case(f"test_{number}.py", "test_it", share=number % SHARES + 1) for number in range(12)]


def each_costs(seconds):
    return {(case.file, case.name): Cost(seconds, seconds * plan.CPUS, DAY) for case in CASES}


def chosen(cases, landing, known=None, affected=()):
    return [case for batch in plan.share(cases, known or {}, landing, set(affected)) for case in batch]


@pytest.mark.parametrize("first", range(1, 6))
def test_any_four_landings_in_a_row_run_each_test_once(first):
    ran = [case for landing in range(first, first + 4) for case in chosen(CASES, landing)]
    assert sorted(ran, key=CASES.index) == CASES


def test_engines_take_turns():
    engines = [Case("test_a.py", f"test_it[{turn}]", share=2, turn=turn, turns=3) for turn in range(3)]
    assert [chosen(engines, landing) for landing in (2, 6, 10, 14)] == [[engines[turn]] for turn in (0, 1, 2, 0)]


def test_affected_tests_come_first_and_then_the_oldest_passes():
    known = each_costs(60) | {("test_8.py", "test_it"): Cost(1, 1, "2026-01-01")}
    assert chosen(CASES, 1, known, {"test_4.py", "test_5.py"}) == [CASES[number] for number in (4, 5, 8, 0)]


def test_a_change_to_everything_does_not_crowd_out_the_share():
    known = each_costs(plan.AFFECTED_MAX_S * 0.4)
    ran = chosen(CASES, 1, known, {case.file for case in CASES})
    assert [case.share == 1 for case in ran] == [True, True, True, False, False]
    assert chosen(CASES, 1, {}, {"test_1.py"}) == chosen(CASES, 1)


def test_parts_hold_each_test_once_and_take_an_hour_at_most():
    parts = plan.parts(CASES, each_costs(11 * 60))
    assert [len(part) for part in parts] == [5, 5, 2]
    assert {case for part in parts for case in part} == set(CASES)


def test_each_crate_of_the_program_and_each_word_leads_to_a_test_file():
    files = {path.name for path in (ROOT / "tests").glob("test_*.py")}
    crates = [str(path.relative_to(ROOT)) for path in ROOT.glob("crates/*/*/Cargo.toml")]
    assert [path for path in crates if "simulator" not in path and not subjects.affected(files, [path])] == []
    assert [word for words in subjects.WORDS.values() for word in words if word not in " ".join(files)] == []
    assert subjects.affected(files, ["tests/test_tls.py", "LICENSE"]) == {"test_tls.py"}


def test_costs_take_only_newer_passes_and_forget_removed_tests(tmp_path):
    passed = Result("test_0.py", "test_it", 2.5, 1, "2026-01-03", "passed")
    skipped = passed._replace(group="test_1.py", outcome="skipped")
    older = passed._replace(group="test_2.py", date="2026-01-01")
    costs.write(tmp_path / "costs", costs.updated(each_costs(0), [passed, skipped, older], CASES[:3]))
    assert list(costs.read(tmp_path / "costs").values()) == [(2.5, 1, "2026-01-03"), (0, 0, DAY), (0, 0, DAY)]


def test_a_timed_command_keeps_its_output_and_status(tmp_path):
    command = [ROOT / "scripts/timed", "stages", "unit", "sh", "-c", "echo out; echo err >&2; exit 3"]
    env = os.environ | {"QUORATE_RESULTS": str(tmp_path / "log")}
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (3, "out\n", "err\n")
    assert [(result.name, result.outcome) for result in results.read(tmp_path / "log")] == [("unit", "failed")]


def sample(folder, text):
    file = folder / "test_sample.py"
    file.write_text(f"import os, signal, pytest\n{text}\n")
    return file


@pytest.mark.parametrize(
    ("mark", "said"),
    [
        pytest.param("alone", "needs a tier", id="none"),
        pytest.param('rotates(5, "slow")', "needs a tier", id="no-such-share"),
        pytest.param("always", "write always", id="no-reason"),
        pytest.param('always("why", only="f")', "names none", id="no-such-id"),
        pytest.param('always("why", only="a")', "[b] needs a tier", id="other-ids"),
        pytest.param('rotates(1, "slow")\n@pytest.mark.takes_turns("engine")', "[0, 1, 2, 3, 0]", id="turns"),
    ],
)
def test_marks_are_read_and_no_test_is_outside_the_tiers(tmp_path, mark, said):
    file = sample(tmp_path, f'@pytest.mark.{mark}\n@pytest.mark.parametrize("engine", [*"abcde"])\ndef test(engine): 0')
    program = "import sys, checks.tiers; print([case.turn for case in checks.tiers.collect(sys.argv[1])])"
    command = [sys.executable, "-c", program, file]
    done = subprocess.run(command, cwd=ROOT / "tests", capture_output=True, text=True, check=False)
    assert said in done.stdout + done.stderr
    assert (done.returncode == 0) == ("takes_turns" in mark)


def test_a_run_counts_outcomes_and_names_what_it_left_out(tmp_path):
    bodies = {"a": "pass", "b": "assert 0", "c": "pytest.skip('no disk')", "d": "assert 0"}
    file = sample(tmp_path, "\n".join(f"def test_{name}(): {body}" for name, body in bodies.items()))
    cases = [Case(file.name, f"test_{name}") for name in bodies]
    job = jobs.Job(file, tuple(f"--case={case.name}" for case in cases[:3]))
    finished = list(jobs.run([job], jobs.Deadlines()))
    assert report.closing_lines(cases, cases[:3], finished)[-3:] == [
        "FAILED test_sample.py",
        "LEFT OUT for other runs, 1 tests: sample (1)",
        "integration: 1 passed, 1 failed, 1 skipped",
    ]
    late = list(jobs.run([job], jobs.Deadlines(last_start=0)))
    assert report.closing_lines(cases, cases, late)[0] == "LEFT OUT although due, 4 tests: sample (4)"


def test_a_running_job_starts_no_test_after_the_deadline(tmp_path):
    file = sample(tmp_path, "def test_a(pytestconfig): pytestconfig.option.last_start = 0\ndef test_b(): assert 0")
    (finished,) = jobs.run([jobs.Job(file)], jobs.Deadlines())
    assert ([result.name for result in finished.results], finished.failed) == (["test_a"], False)


def test_a_job_that_crashes_fails(tmp_path):
    (finished,) = jobs.run([jobs.Job(sample(tmp_path, "def test_it(): os._exit(9)"))], jobs.Deadlines())
    assert finished.failed


def test_a_job_is_stopped_at_the_end_of_the_overtime(tmp_path):
    job = jobs.Job(sample(tmp_path, "def test_it(): signal.pause()"))
    (finished,) = jobs.run([job], jobs.Deadlines(stop=time.time() + 1))
    assert (finished.results, finished.failed) == ([], False)


def test_jobs_are_added_while_cpus_are_idle_but_never_beside_one_that_runs_alone():
    job = jobs.Job(ROOT)
    alone = replace(job, alone=True)
    assert [count for count in range(8) if jobs.may_start(job, [job] * count, 2, False)] == [0, 1]
    assert [count for count in range(8) if jobs.may_start(job, [job] * count, 2, True)] == [0, 1, 2, 3]
    assert not jobs.may_start(alone, [job], 2, True)
    assert not jobs.may_start(job, [alone], 2, True)


def test_a_landing_counts_once_however_many_commits_it_has(tmp_path):
    script = """
        commit() { git add .; git -c user.name=test -c user.email=test@localhost commit -qm change; }
        count() { "$0"; cut -d ' ' -f 1 tests/landing; }
        change() { echo more >>file; count; commit; }
        git init -qb main first; cd first; mkdir tests; echo 7 none >tests/landing; touch file; commit
        count; change; change
        git clone -q . ../second; cd ../second
        count; change
        git rev-parse HEAD >"$QUORATE_CI_CACHE/passed"
        count; change
    """
    env = os.environ | {"QUORATE_CI_CACHE": str(tmp_path), "GIT_CONFIG_GLOBAL": os.devnull}
    printed = subprocess.check_output(["sh", "-ec", script, ROOT / "scripts/landing"], cwd=tmp_path, env=env, text=True)
    assert printed.split() == ["7", "8", "8", "8", "9", "9", "10"]
