"""A ledger that measures when a cache with cluster mode takes writes.

After an error, redis-py's cluster client tries the nodes in random order, and spends a timeout on each silent one.
This client asks only the configuration endpoint, which leads to a member that answers.
"""

import redis
from redis.crc import key_slot

from .caches import ClusterLedger

TIMEOUT_S = 1.5


class ClusterProbe(ClusterLedger):
    retry_pause = 0.1

    def _connect(self):
        with _node(self.endpoint["Address"], self.endpoint["Port"]) as seed:
            slots = seed.execute_command("CLUSTER", "SLOTS")
        return [(range(first, last + 1), _node(*primary[:2])) for first, last, primary, *_ in slots]

    def _server_of(self, client, key):
        for slots, primary in client:
            if key_slot(key.encode()) in slots:
                return primary
        raise redis.exceptions.SlotNotCoveredError(key)


def _node(host, port):
    return redis.Redis(
        host, port, decode_responses=True, socket_timeout=TIMEOUT_S, socket_connect_timeout=TIMEOUT_S, retry=None
    )
