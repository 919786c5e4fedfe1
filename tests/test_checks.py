"""The rules that choose and run these tests (docs/design/checks.md)."""

import os
import re
import subprocess
import sys
import time
from dataclasses import replace

import pytest

from checks import changes, costs, history, jobs, plan, report, rotation, subjects
from checks.costs import Cost, Estimates
from checks.history import STAGES, Result
from checks.tiers import Case
from harness.region import ROOT

pytestmark = pytest.mark.always("needs no server")

MINUTE_S = 60
CASES = [Case(f"test_{number}.py", "test_it", rotates=True) for number in range(12)]
# A lower number has an older pass.
PASSES = {case.key: Result(*case.key, 1, 1, 100 + number, "passed") for number, case in enumerate(CASES)}


def each_costs(seconds):
    return {case.key: Cost(seconds, seconds * plan.CPUS) for case in CASES}


def planned(budget_s, cases=CASES, past=PASSES, changed=(), recorded=None, seed="commit"):
    estimates = Estimates(each_costs(MINUTE_S) | (recorded or {}), {})
    return rotation.choose(rotation.by_urgency(cases, past, seed), set(changed), estimates, budget_s)


def numbers(chosen):
    return [int(re.search(r"\d+", batch[0].file)[0]) for batch in chosen.batches]


def passed(cases, ended):
    return {case.key: Result(*case.key, 1, 1, ended, "passed") for case in cases}


def test_changed_tests_come_first_and_then_the_oldest_passes():
    assert numbers(planned(6 * MINUTE_S, changed={"test_9.py", "test_5.py"}))[:6] == [5, 9, 0, 1, 2, 3]


def test_failed_tests_are_the_most_due_and_then_those_that_never_ran():
    past = PASSES | {CASES[7].key: PASSES[CASES[7].key]._replace(outcome="failed")}
    past |= {CASES[9].key: PASSES[CASES[9].key]._replace(outcome="skipped")}
    del past[CASES[4].key]
    assert numbers(planned(6 * MINUTE_S, past=past))[:4] == [7, 4, 0, 1]


def test_without_a_history_the_commit_seeds_the_order():
    one, again, other = (numbers(planned(60 * MINUTE_S, past={}, seed=seed)) for seed in "aab")
    assert one == again != other and sorted(one) == sorted(other) == list(range(12))


def test_every_test_runs_although_the_same_files_change_each_time():
    past, changed = {}, {case.file for case in CASES[:8]}
    for run in range(1, 7):
        past |= passed(planned(4 * MINUTE_S, past=past, changed=changed).cases[:4], run)
    assert len(past) == len(CASES)


def test_engines_take_turns_beside_the_files_other_tests():
    plain = Case("test_0.py", "test_it", rotates=True)
    engines = [Case("test_0.py", f"test_on[{turn}]", rotates=True, turn=turn, turns=3) for turn in range(3)]
    past, firsts = {}, []
    for run in range(1, 7):
        firsts.append(planned(60 * MINUTE_S, [plain, *engines], past).batches[0])
        past |= passed(firsts[-1], run)
    assert firsts[:3] == firsts[3:] and {tuple(batch) for batch in firsts} == {(plain, it) for it in engines}


def test_a_test_is_planned_only_if_it_fits_with_its_builds():
    cases = [replace(CASES[0], needs=("previous",)), replace(CASES[1], alone=True), *CASES[2:]]
    recorded = {(STAGES, "previous"): Cost(7 * MINUTE_S, 0), CASES[1].key: Cost(9 * MINUTE_S, 0)}
    short, long = (planned(minutes * MINUTE_S, cases, recorded=recorded) for minutes in (8, 20))
    assert (short.builds, numbers(short)[:2]) == ([], [2, 3]) and not {0, 1} & set(numbers(short))
    assert (long.builds, numbers(long)[:3]) == (["previous"], [1, 0, 2])


def test_the_oldest_test_gets_most_of_a_run_although_all_others_changed():
    cases = [replace(CASES[0], needs=("installed",)), *CASES[1:]]
    recorded = {(STAGES, "installed"): Cost(8 * MINUTE_S, 0)}
    assert planned(12 * MINUTE_S, cases, changed={it.file for it in CASES[1:]}, recorded=recorded).builds


def test_estimates_follow_the_machines_speed():
    recorded = each_costs(MINUTE_S) | {(STAGES, "previous"): Cost(100, 100)}
    past = {key: Result(*key, 3 * MINUTE_S, 9, 1, "passed") for key in (CASES[0].key, (STAGES, "previous"))}
    estimates = costs.estimates(recorded, past)
    assert estimates.of_test(CASES[0]) == (3 * MINUTE_S, 9)
    assert (estimates.of_test(CASES[1]).wall_s, estimates.of_stage_s("previous")) == (3 * MINUTE_S, 300)


def test_parts_hold_each_test_once_and_take_an_hour_at_most():
    parts = plan.parts(CASES, Estimates(each_costs(11 * MINUTE_S), {}))
    assert [len(part) for part in parts] == [5, 5, 2]
    assert {case for part in parts for case in part} == set(CASES)


def test_each_crate_of_the_program_and_each_word_leads_to_a_test_file():
    files = {path.name for path in (ROOT / "tests").glob("test_*.py")}
    crates = [str(path.relative_to(ROOT)) for path in ROOT.glob("crates/*/*/Cargo.toml")]
    assert [path for path in crates if "simulator" not in path and not subjects.affected(files, [path])] == []
    assert [word for words in subjects.WORDS.values() for word in words if word not in " ".join(files)] == []
    assert subjects.affected(files, ["tests/test_tls.py", "LICENSE"]) == {"test_tls.py"}


def test_costs_take_only_passes_keep_a_stages_longest_time_and_forget_removed_tests(tmp_path):
    newer = Result("test_0.py", "test_it", 2.5, 1, 3, "passed")
    results = [newer._replace(wall_s=9), newer, newer._replace(group="test_1.py", outcome="skipped")]
    history.append(tmp_path / "log", [*results, newer._replace(group=STAGES, name="previous")])
    history.compact(tmp_path / "log")
    assert len((tmp_path / "log").read_text().splitlines()) == 3
    recorded = each_costs(0) | {(STAGES, "previous"): Cost(400, 800)}
    costs.write(tmp_path / "costs", costs.updated(recorded, history.read(tmp_path / "log"), CASES[:2]))
    assert list(costs.read(tmp_path / "costs").values()) == [(400, 800), (2.5, 1), (0, 0)]


def test_a_timed_command_keeps_its_output_and_status(tmp_path):
    command = [ROOT / "scripts/timed", "stages", "unit", "sh", "-c", "echo out; echo err >&2; exit 3"]
    env = os.environ | {"QUORATE_HISTORY": str(tmp_path / "log")}
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (3, "out\n", "err\n")
    assert history.read(tmp_path / "log")[STAGES, "unit"].outcome == "failed"


def test_stages_are_announced_stop_at_a_failure_and_are_summed_up(tmp_path):
    (tmp_path / "scripts").symlink_to(ROOT / "scripts")
    recipes = {"one": 'echo counted >>"$$QUORATE_SUMMARY"', "two": "false", "three": "true"}
    (tmp_path / "Makefile").write_text("".join(f"{name}: #> Step {name}\n\t@{it}\n" for name, it in recipes.items()))
    env = os.environ | {"QUORATE_HISTORY": str(tmp_path / "log")}
    command = ["scripts/stages", "--summary", "all", *recipes]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and re.sub(r"\d+ s", "N s", done.stdout).splitlines() == [
        *("stage one: Step one", "stage two: Step two", "", "counted"),
        *("stages: one N s, two N s", "all: FAILED in the stage two after N s"),
    ]


def test_the_program_and_the_tests_share_one_build():
    def features(*selection):
        command = ["cargo", "tree", "--offline", "--prefix", "none", "--format", "{p} {f}", *selection]
        return set(subprocess.check_output(command, cwd=ROOT, text=True).replace(" (*)", "").splitlines())

    flags = re.search(r"ONE_BUILD := (.*)", (ROOT / "Makefile").read_text())[1].split()
    of_program = features(*flags, "--edges", "normal,build")
    assert of_program - features("--workspace", *flags) == set(), "add what tests enable to the feature test-build"


def test_help_is_short_and_the_other_targets_come_on_request():
    short, long = (
        re.findall(r"^  make (\S+)", subprocess.check_output(["make", "-s", name], cwd=ROOT, text=True), re.MULTILINE)
        for name in ("help", "help-all")
    )
    assert len(short) <= 12 and {"up", "test", "check", "help-all"} <= set(short) < set(long)


def sample(folder, text):
    file = folder / "test_sample.py"
    file.write_text(f"import os, signal, pytest\n{text}\n")
    return file


@pytest.mark.parametrize(
    ("mark", "said"),
    [
        pytest.param("alone", "needs a tier", id="none"),
        pytest.param('rotates(1, "slow")', "write rotates", id="share-number"),
        pytest.param("always", "write always", id="no-reason"),
        pytest.param('always("why", only="f")', "names none", id="no-such-id"),
        pytest.param('always("why", only="a")', "[b] needs a tier", id="other-ids"),
        pytest.param('rotates("slow")\n@pytest.mark.takes_turns("engine")', "[0, 1, 2, 3, 0]", id="turns"),
    ],
)
def test_marks_are_read_and_no_test_is_outside_the_tiers(tmp_path, mark, said):
    file = sample(tmp_path, f'@pytest.mark.{mark}\n@pytest.mark.parametrize("engine", [*"abcde"])\ndef test(engine): 0')
    program = "import sys, checks.tiers; print([case.turn for case in checks.tiers.collect(sys.argv[1:])])"
    command = [sys.executable, "-c", program, file]
    done = subprocess.run(command, cwd=ROOT / "tests", capture_output=True, text=True, check=False)
    assert said in done.stdout + done.stderr
    assert (done.returncode == 0) == ("takes_turns" in mark)


def test_a_run_counts_outcomes_and_says_how_old_the_oldest_pass_is(tmp_path):
    bodies = {"a": "pass", "b": "assert 0", "c": "pytest.skip('no disk')", "d": "assert 0"}
    file = sample(tmp_path, "\n".join(f"def test_{name}(): {body}" for name, body in bodies.items()))
    cases = [Case(file.name, f"test_{name}", rotates=True) for name in bodies]
    reports = list(jobs.run([jobs.Job(file, tuple(f"--case={case.name}" for case in cases[:3]))]))
    assert report.outcome_lines(reports)[-2:] == ["FAILED test_sample.py", "integration: 1 passed, 1 failed, 1 skipped"]
    now = int(time.time())
    past = passed(cases[3:], now - 3 * report.DAY_S) | {(it.group, it.name): it for it in reports[0].results}
    assert report.rotation_line(cases, reports, past, now).startswith(
        "rotation: 3 of 4 tests ran. The oldest pass is 3.0 days old, in test_sample.py. 2 have no pass"
    )


def test_a_job_that_would_not_end_in_time_gives_way_to_one_that_would(tmp_path):
    short = jobs.Job(sample(tmp_path, "def test_it(): pass"), wall_s=1)
    assert [ended.job for ended in jobs.run([replace(short, wall_s=100), short], time.time() + 100)] == [short]


def test_a_job_that_crashes_fails(tmp_path):
    (ended,) = jobs.run([jobs.Job(sample(tmp_path, "def test_it(): os._exit(9)"))])
    assert ended.failed


def test_a_job_that_outlasts_the_run_is_stopped_and_named(tmp_path):
    (ended,) = jobs.run([jobs.Job(sample(tmp_path, "def test_it(): signal.pause()"))], time.time() + 2)
    assert (ended.results, ended.failed) == ([], False)
    assert report.outcome_lines([ended])[0] == "STOPPED test_sample.py: the time was over"


def test_jobs_are_added_while_cpus_are_idle_but_never_beside_one_that_runs_alone():
    job = jobs.Job(ROOT)
    alone = replace(job, alone=True)
    assert [count for count in range(8) if jobs.may_start(job, [job] * count, 2, False)] == [0, 1]
    assert [count for count in range(8) if jobs.may_start(job, [job] * count, 2, True)] == [0, 1, 2, 3]
    assert not jobs.may_start(alone, [job], 2, True)
    assert not jobs.may_start(job, [alone], 2, True)


def test_changes_count_from_the_base_or_the_remotes_main_or_the_day_before(tmp_path, monkeypatch):
    script = """
        commit() { touch "$1"; git add .; GIT_COMMITTER_DATE="2026-01-$2T00:00" git commit -qm "$1"; git tag "$1"; }
        git init -qb main .; git config user.name test; git config user.email test@localhost
        commit old 01; commit first 08; commit second 08; git update-ref refs/remotes/origin/main HEAD
    """
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.chdir(tmp_path)
    assert changes.paths(None) == []
    subprocess.run(["sh", "-ec", script], check=True)
    assert (changes.paths("first"), changes.paths("second")) == (["second"], [])
    assert changes.paths(None) == changes.paths("unknown") == ["first", "second"]
    (tmp_path / "old").write_text("changed")
    assert changes.paths(None) == ["old"]
