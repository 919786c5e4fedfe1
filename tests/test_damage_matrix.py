"""Some rounds of the matrix of damage. `make damage` draws further ones."""

import pytest

from harness.damage_matrix import Case, matrix_of
from harness.host_region import needs_hosts

pytestmark = [
    needs_hosts,
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(600),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.takes_turns("name"),
]

# The copy whose host starts late, and the cases.
ROUNDS = {
    "leaders": (
        None,
        "postgres leader data/pg_wal/N flipped cold",
        "mariadb leader data/ib_logfileN flipped cold",
        "cache leader data/appendonlydir/appendonly.aof.N.incr.aof short cold",
    ),
    "promoted": (
        "leader",
        "postgres follower data/pg_wal/N flipped cold",
        "cache follower data/appendonlydir/appendonly.aof.N.incr.aof zeroed cold",
    ),
    "relay-log": (
        "leader",
        "mariadb follower data/relay.N short cold",
        "cache leader data/appendonlydir/appendonly.aof.N.incr.aof unreadable cold",
    ),
    "promotion": (
        "leader",
        "mariadb follower data/mysql/event.MAI short cold",
        "postgres follower data/pg_multixact/offsets/N short cold",
    ),
    "metadata": ("follower", "mariadb follower data/master.info unreadable cold"),
    "source": ("leader", "postgres follower data/global/N_vm unreadable cold"),
    "catalogs": (None, "postgres leader data/global/pg_filenode.map flipped running"),
    "grants": (None, "mariadb leader data/mysql/tables_priv.MAD zeroed cold"),
    "followers": (
        None,
        "postgres follower data/base/N/N unreadable cold",
        "postgres-cluster follower data/pg_xact/N zeroed cold",
        "cache follower data/nodes.conf zeroed cold",
    ),
    "checkpointed": (
        "leader",
        "postgres follower data/pg_xact/N zeroed cold",
        "plain-cache leader data/dump.rdb missing cold",
    ),
    "archive": (
        None,
        "postgres archive None flipped running",
        "table archive None missing running",
    ),
    "mysql": (
        None,
        "mysql leader data/#innodb_redo/#ib_redoN zeroed cold",
        "table leader log/log/N.jnl flipped cold",
        "catalog leader N.jnl short running",
    ),
}


@pytest.mark.parametrize("name", ROUNDS)
def test_one_damaged_copy_costs_nothing(name):
    late, *cases = ROUNDS[name]
    cases = [Case.parse(case) for case in cases]
    with matrix_of([case.subject for case in cases], seed=1) as matrix:
        trials = matrix.play(cases, late)
        assert [trial.finding for trial in trials if trial.finding] == []
        for trial in trials:
            trial.subject.check_restore()


def test_a_journal_that_goes_back_under_a_restarted_node_is_found():
    """A recovered journal is appended to, so the loss leaves no hole. The first round's power cut brings that about."""
    with matrix_of(["catalog"], seed=1) as matrix:
        for case in ("synced short running", "N.jnl older running"):
            (trial,) = matrix.play([Case.parse(f"catalog follower {case}")], None)
            assert not trial.finding


@pytest.mark.parametrize("name", ["binlog.index", "relay.index"])
def test_the_index_of_a_log_is_verified_before_a_start(name):
    """The engine starts on a damaged one, and its agent then fails on it in each pass."""
    case = Case.parse(f"mariadb-replica follower data/{name} zeroed cold")
    with matrix_of([case.subject], seed=1) as matrix:
        (trial,) = matrix.play([case], None)
        assert not trial.finding
        assert name in str(trial.subject.events())


@pytest.mark.parametrize("subject", ["mariadb", "mysql"])
def test_a_binary_log_that_is_deleted_under_its_server_is_put_back(subject):
    """The server writes on without a word, but no follower could reconnect, and it would not start again."""
    case = Case.parse(f"{subject} leader data/binlog.N missing running")
    with matrix_of([case.subject], seed=1) as matrix:
        (trial,) = matrix.play([case], None)
        assert not trial.finding
        assert "is mended from the engine's open file" in str(trial.subject.events())
        assert trial.count_retired() == 0
        trial.subject.check_restore()
