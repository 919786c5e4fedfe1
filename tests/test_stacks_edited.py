"""Templates are edited at random, with data in their resources. `make stack-edits` plays more seeds."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from stack_edits.play import play

FIRST, COUNT = int(os.environ.get("QUORATE_EDIT_FROM", "1")), int(os.environ.get("QUORATE_EDIT_SEEDS", "8"))
AT_ONCE = 4

pytestmark = [
    pytest.mark.rotates("plays many updates"),
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(600 + 30 * COUNT),
]


def test_data_goes_only_as_announced_nothing_drifts_and_no_stack_is_stuck(region):
    def play_and_tell(seed):
        finding = play(region, seed)
        print(finding or f"seed {seed}: nothing found", flush=True)
        return finding

    with ThreadPoolExecutor(AT_ONCE) as pool:
        assert [it for it in pool.map(play_and_tell, range(FIRST, FIRST + COUNT)) if it] == []
