"""One instance of an engine, for tests that put proxies in front of it."""

import contextlib
import os

from .aws import MASTER
from .matrix import ENGINES, open_site
from .proxies import Proxy, pool_of

PROXIED = [engine for engine in ENGINES if str(engine) in ("postgres-15", "postgres-18", "mariadb-10.11", "mysql-8.4")]


def open_proxied_site(make_region, engine):
    """The instance `shop` has a parameter group of that name, and its master user has the role `guest`."""
    site = open_site(make_region, engine, scaling_minute_s=1)
    version = {"Engine": engine.name, "EngineVersion": site.version}
    (offered,) = site.rds.api.describe_db_engine_versions(**version)["DBEngineVersions"]
    group, family = {"DBParameterGroupName": "shop"}, offered["DBParameterGroupFamily"]
    site.rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="for tests")
    site.rds.ask_create("shop", **version, **group)
    site.shop = site.database("shop")
    site.shop.ask("create role guest")
    site.shop.ask(f"grant guest to {MASTER}")
    return site


@contextlib.contextmanager
def proxy_maker(site):
    """A function that makes proxies, which are deleted in the end."""
    made = []

    def make(connections=1, pool=None, **more):
        pool = pool_of(site.shop, connections) | {"ConnectionBorrowTimeout": 25} | (pool or {})
        made.append(Proxy(f"proxy-{os.urandom(4).hex()}", site.shop, pool=pool, **more))
        return made[-1]

    yield make
    for proxy in made:
        proxy.delete()


def without_tls(proxy):
    return proxy.pick({"sslmode": "disable"}, {"ssl_disabled": True, "ssl_ca": None, "ssl_verify_identity": None})
