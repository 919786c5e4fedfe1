"""Aurora: trial restores rebuild pages from the archive and compare them with the volume's."""

import hashlib
import json
import os
import re
import zlib

import pytest

from harness.aurora import Clusters
from harness.files import files_below
from harness.ledger import Ledger
from harness.mysql import MysqlClusters
from harness.poll import until

NAME = "books"
WITHIN_S = 120
PASSED = "was restored for a test"
SETTINGS = {"aurora_backup_every_ms": 500, "backup_trial_every_ms": 3_000}

# An alarm that is raised once is a fault, whatever a second try would show.
pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.flaky(reruns=0),
    pytest.mark.rotates("waits for backups and restores"),
    pytest.mark.takes_turns("kind"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(**SETTINGS)
    region.start()
    return region


@pytest.fixture(scope="module")
def clusters(region):
    return Clusters(region)


@pytest.fixture(scope="module")
def books(clusters):
    clusters.create(NAME)
    return clusters.database(NAME)


def events(clusters, cluster, category, words="for a test"):
    asked = {"SourceIdentifier": cluster, "SourceType": "db-cluster", "EventCategories": [category], "Duration": 60}
    found = clusters.api.get_paginator("describe_events").paginate(**asked).build_full_result()["Events"]
    return [event["Message"] for event in sorted(found, key=lambda event: event["Date"]) if words in event["Message"]]


def alarms(clusters, cluster):
    return events(clusters, cluster, "failure", "The newest backup")


def wait_passes(clusters, cluster, count=2):
    """The messages of the next trials, which must pass. The first of them may have begun before the call."""
    passed, failed = len(events(clusters, cluster, "backup")), alarms(clusters, cluster)

    def more():
        assert alarms(clusters, cluster) == failed
        found = events(clusters, cluster, "backup")[passed:]
        return found if len(found) >= count else None

    return until(more, WITHIN_S, f"{count} trials of {cluster} pass", pause=0.3)


def row(clusters, cluster):
    return next(row for row in clusters.region.json("backups") if row["id"] == cluster)


def base_of(message):
    return re.search(r"snapshot (\S+)", message)[1]


def lsn_of(message):
    return int(re.search(r"LSN (\d+)", message)[1])


def newest_object(clusters, pattern):
    """The file with the bytes of the newest object of the cluster's backup that has such a name."""
    resource = clusters.describe(NAME)["DbClusterResourceId"]
    descriptions = files_below(clusters.region.data / "archive", f"/cluster-backup/{resource}/*{pattern}.meta")
    description = max(descriptions, key=lambda path: path.stat().st_mtime_ns)
    return description.with_suffix(".data") / json.loads(description.read_text())["data"]


def flip_a_bit(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def damage_the_log(clusters):
    path = newest_object(clusters, "/00000000.log")
    flip_a_bit(path)
    return f"{path.parents[1].name}/00000000.log` is damaged"


def lose_pages(clusters):
    newest_object(clusters, ".pages").parent.with_suffix(".meta").unlink()
    return "the archive has no object"


def store_a_wrong_base(clusters):
    """The base lists no pages and has valid checksums, so only the comparison can find the fault."""
    path = newest_object(clusters, "/manifest.json")
    manifest = json.loads(path.read_text())
    manifest["snapshot"]["parts"] = []
    content = json.dumps(manifest).encode()
    meta = path.parent.with_suffix(".meta")
    description = json.loads(meta.read_text()) | {
        "size_bytes": len(content),
        "sha256": hashlib.sha256(content).hexdigest(),
    }
    summed = " ".join(str(description[key]) for key in ("format", "version", "data", "size_bytes", "sha256"))
    path.write_bytes(content)
    meta.write_text(json.dumps(description | {"crc32": zlib.crc32(summed.encode())}))
    return "restored pages differ from the cluster's"


def test_trials_pass_under_load(clusters, books):
    with Ledger(books) as ledger:
        ledger.wait_for_more()
        first, second, *_ = wait_passes(clusters, NAME)
        ledger.check()
    assert int(re.search(rf"{PASSED} in \d+ s: all (\d+) pages equal", second)[1]) > 1_000
    assert base_of(first) == base_of(second) and lsn_of(first) < lsn_of(second), "the log was applied"
    shown = row(clusters, NAME)
    assert shown["proved_at"] and shown["failure"] is None
    assert not alarms(clusters, NAME)


@pytest.mark.parametrize("harm", [damage_the_log, store_a_wrong_base, lose_pages])
def test_a_bad_backup_fails_its_trial_and_is_replaced(clusters, books, harm):
    base = base_of(wait_passes(clusters, NAME, 1)[-1])
    before = len(alarms(clusters, NAME))
    words = harm(clusters)
    (alarm,) = until(lambda: alarms(clusters, NAME)[before:], WITHIN_S, "a trial fails")
    assert words in row(clusters, NAME)["failure"]
    assert words in alarm and base_of(alarm) == base
    assert base_of(wait_passes(clusters, NAME, 1)[0]) != base
    assert row(clusters, NAME)["failure"] is None


def test_a_restore_works_again_after_a_failed_trial(clusters, books):
    wait_passes(clusters, NAME, 1)
    before = len(alarms(clusters, NAME))
    books.ask("create table kept as select generate_series(1, 100) n")
    damage_the_log(clusters)
    until(lambda: alarms(clusters, NAME)[before:], WITHIN_S, "a trial fails")
    wait_passes(clusters, NAME, 1)
    moment = clusters.describe(NAME)["LatestRestorableTime"]
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="restored", SourceDBClusterIdentifier=NAME, RestoreToTime=moment
    )
    assert clusters.begin("restored").one("select count(*) from kept") == 100
    wait_passes(clusters, "restored", 1)
    assert not alarms(clusters, "restored")
    clusters.delete("restored")


def test_no_false_alarm_for_a_clone_or_a_cluster_that_stops_or_goes(clusters, books):
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="clone",
        SourceDBClusterIdentifier=NAME,
        UseLatestRestorableTime=True,
        RestoreType="copy-on-write",
    )
    clusters.begin("clone").ask("create table own as select generate_series(1, 10000) n")
    wait_passes(clusters, "clone")
    clusters.api.stop_db_cluster(DBClusterIdentifier="clone")
    clusters.wait("clone", lambda found: found["Status"] == "stopped", "stopped")
    wait_passes(clusters, NAME)
    clusters.api.start_db_cluster(DBClusterIdentifier="clone")
    wait_passes(clusters, "clone")
    clusters.delete("clone")
    wait_passes(clusters, NAME)
    assert not alarms(clusters, "clone")


@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
def test_no_false_alarm_while_a_volume_grows_shrinks_and_fails_over(make_region, kind):
    region = make_region(**SETTINGS, aurora_group_bytes=32 << 20)
    region.start()
    clusters = kind(region)
    clusters.create(NAME, members=2)
    clusters.wait_running(NAME)
    database = clusters.database(NAME)
    with Ledger(database) as ledger:
        small = wait_passes(clusters, NAME, 1)[-1]
        database.ask("create table wide (t text)")
        database.ask("insert into wide values (repeat('x', 1000))")
        for _ in range(15):
            database.ask("insert into wide select * from wide")
        large = wait_passes(clusters, NAME)[-1]
        database.ask("drop table wide")
        writer, (reader,) = clusters.writer(NAME), clusters.readers(NAME)
        region.kill_node(clusters.node(writer))
        clusters.wait_writer(NAME, reader)
        ledger.wait_for_more()
        wait_passes(clusters, NAME)
        ledger.check()
    before, after = (int(re.search(r"all (\d+) pages", message)[1]) for message in (small, large))
    assert after > before + 1_000
    assert not alarms(clusters, NAME)
    region.close()


def test_trials_go_through_a_large_volume_in_turns(make_region):
    region = make_region(**SETTINGS, aurora_trial_bytes=16 << 20)
    region.start()
    clusters = Clusters(region)
    clusters.create(NAME)
    shares = [re.search(r"(\d+) pages, (?:about|less than) (\d+)%", found) for found in wait_passes(clusters, NAME, 6)]
    pages, percents = ([int(share[group]) for share in shares] for group in (1, 2))
    full = (16 << 20) // 8192
    # The last share of a round is a short one, and a full one follows it.
    last = next(turn for turn, count in enumerate(pages) if count < 0.95 * full)
    assert last > 0 and max(pages) <= full and pages[last + 1] > 0.95 * full, pages
    assert 70 < sum(percents[: last + 1]) <= 105, percents
