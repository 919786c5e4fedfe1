"""Aurora with MariaDB, and with MySQL itself: what a volume in six copies promises, tried again and again at random moments.

The region has two nodes in each zone, and so one segment on each.
"""

import os

import pytest
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.rounds import ROUND_S, Mysql, Rounds, rounds, seed, wait_healthy

NAME = "rows"
ROUNDS = rounds(short=2)

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("plays rounds of faults"),
    pytest.mark.takes_turns("kind"),
]


@pytest.mark.parametrize("kind", [MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
@pytest.mark.timeout(120 + ROUND_S * ROUNDS)
def test_rounds_of_killing_all_nodes_and_starting_four_or_three(make_region, kind):
    region = make_region(nodes_per_zone=2)
    region.start()
    clusters = kind(region)
    clusters.create(NAME, members=2)
    Rounds(region, Mysql(clusters, NAME), seed()).play(ROUNDS)
    wait_healthy(region, clusters, (f"{NAME}-1", f"{NAME}-2"))
    region.stop()
