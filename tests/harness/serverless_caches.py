"""Serverless caches of one region, and their clients."""

import ssl

import redis
from pymemcache.client.base import Client as MemcachedClient

from .caches import AVAILABLE_S, SOCKET_S, Caches, connect
from .poll import until


class ServerlessCaches(Caches):
    def create(self, name, engine="redis", **more):
        self.api.create_serverless_cache(ServerlessCacheName=name, Engine=engine, **more)
        return self.wait(name)

    def modify(self, name, **asked):
        self.api.modify_serverless_cache(ServerlessCacheName=name, **asked)
        return self.wait(name)

    def delete(self, name, **more):
        self.api.delete_serverless_cache(ServerlessCacheName=name, **more)

    def wait(self, name):
        def available():
            (cache,) = self.api.describe_serverless_caches(ServerlessCacheName=name)["ServerlessCaches"]
            return cache["Status"] == "available" and cache

        return until(available, AVAILABLE_S, f"{name} is available")

    def snapshots(self, **asked):
        """The snapshots that are available."""
        found = self.api.describe_serverless_cache_snapshots(**asked)["ServerlessCacheSnapshots"]
        return [snapshot for snapshot in found if snapshot["Status"] == "available"]

    def wait_snapshot(self, name):
        return until(lambda: self.snapshots(ServerlessCacheSnapshotName=name), AVAILABLE_S, f"{name} is available")[0]

    def wait_event(self, name, words):
        until(lambda: any(words in event for event in self.events(name)), 30, f"an event says '{words}'")

    def tls(self):
        return {"ssl": True, "ssl_ca_certs": str(self.region.ca_file())}

    def plain(self, cache, endpoint="Endpoint", **more):
        return connect(cache[endpoint], retry=None, **self.tls(), **more)

    def clustered(self, cache, **more):
        at = cache["Endpoint"]
        return redis.RedisCluster(
            at["Address"], at["Port"], decode_responses=True, socket_timeout=SOCKET_S, **self.tls(), **more
        )

    def memcached(self, cache, endpoint="Endpoint"):
        at, context = cache[endpoint], ssl.create_default_context(cafile=self.region.ca_file())
        return MemcachedClient(
            (at["Address"], at["Port"]),
            tls_context=context,
            timeout=SOCKET_S,
            connect_timeout=SOCKET_S,
            default_noreply=False,
            no_delay=True,
        )
