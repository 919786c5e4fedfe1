"""The rows that every side stores: JSON documents that zstd shrinks to about half.

Few wide rows load much faster than many narrow ones, and a backup copies pages whatever is in them.
"""

import base64
import functools
import json
import random

# Two rows fill a page of PostgreSQL, and four a page of InnoDB.
BODY_BYTES = 3700
STORED_BYTES = 4096
# The table repeats these bodies. They repeat after 15 MB, and zstd at level 1 looks back 512 KiB.
SAMPLES = 4096


@functools.cache
def samples() -> list[str]:
    chance = random.Random(1)
    words = ["".join(chance.choices("etaoinshrdlucmfw", k=chance.randint(2, 9))) for _ in range(2000)]

    def event() -> dict[str, object]:
        return {
            "at": chance.randrange(1_700_000_000, 1_800_000_000),
            "state": chance.choice(("ordered", "paid", "shipped", "returned")),
            "token": base64.b64encode(chance.randbytes(48)).decode(),
            "note": " ".join(chance.choices(words, k=12)),
        }

    return [json.dumps([event() for _ in range(20)])[:BODY_BYTES] for _ in range(SAMPLES)]


def repeats_for(gb: float) -> int:
    """How often the samples must repeat to fill `gb` on disk."""
    return max(1, round(gb * 1e9 / (SAMPLES * STORED_BYTES)))
