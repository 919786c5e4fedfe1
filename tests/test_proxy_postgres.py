"""State that a PostgreSQL server's process keeps, and that must not pass between a proxy's clients."""

import struct

import pytest
from psycopg.pq import DiagnosticField

from harness.aws import MASTER, PASSWORD
from harness.proxies import credentials, value
from harness.proxy_sites import PROXIED, open_proxied_site, proxy_maker

pytestmark = [pytest.mark.rotates("runs on two versions"), pytest.mark.takes_turns("site")]


# Version 16 changed how a server keeps its settings.
@pytest.fixture(scope="module", params=[engine for engine in PROXIED if engine.name == "postgres"], ids=str)
def site(request, make_region):
    site = open_proxied_site(make_region, request.param)
    yield site
    site.region.stop()


@pytest.fixture
def proxy(site):
    """It has one connection."""
    with proxy_maker(site) as make:
        yield make()


def test_a_custom_setting_of_one_client_does_not_exist_for_another(proxy):
    read = "select current_setting('shop.tenant', true)"
    with proxy.database.connect() as tenant:
        # More clients than a connection may remove settings for.
        for _ in range(300):
            tenant.execute("select set_config('shop.tenant', 'a', true)")
            assert proxy.database.one(read) is None
            assert value(tenant, read) == ""


def test_a_client_that_would_get_a_custom_setting_after_its_login_gets_an_error(proxy):
    name = "pg_trgm.similarity_threshold"
    with proxy.database.connect() as early:
        proxy.direct.ask(f"create extension pg_trgm; select show_limit(); alter database shop set {name} = 0.5")
        assert proxy.database.one(f"show {name}") == "0.5"
        with proxy.fails(f"{name} was added"):
            early.execute("select 1")
    proxy.direct.ask("select show_limit(); alter database shop reset all")


def test_a_prepared_statement_never_gives_columns_of_another_type(proxy):
    proxy.direct.ask("create table retyped as select 1 as n, 1 as k")
    with proxy.database.connect() as one, proxy.direct.connect() as twin:
        ends = [it.pgconn for it in (one, twin)]

        def outcomes(name):
            proxy.database.ask("select 1")
            results = [end.exec_prepared(name, [struct.pack(">i", 1)], [1], 1) for end in ends]
            return [it.get_value(0, 0) if it.ntuples else it.error_field(DiagnosticField.SQLSTATE) for it in results]

        for end in ends:
            end.prepare(b"kept", b"select true from retyped where n = $1")
            end.prepare(b"changed", b"select n from retyped where k = $1")
        assert outcomes(b"changed") == 2 * [struct.pack(">i", 1)]
        proxy.direct.ask("alter table retyped alter n type real")
        assert outcomes(b"changed") == outcomes(b"changed") == 2 * [b"0A000"]
        assert outcomes(b"kept") == 2 * [b"\x01"]


def test_a_name_is_taken_until_its_statement_is_closed(proxy):
    with proxy.database.connect() as one:
        end = one.pgconn
        end.prepare(b"named", b"select 1")
        proxy.database.ask("select 1")
        assert end.prepare(b"named", b"select 2").error_field(DiagnosticField.SQLSTATE) == b"42P05"
        assert end.exec_prepared(b"named", []).get_value(0, 0) == b"1"
        one.execute("deallocate named")
        end.prepare(b"named", b"select 3")
        assert end.exec_prepared(b"named", []).get_value(0, 0) == b"3"


def test_a_routines_plan_has_no_constant_of_another_client(proxy):
    proxy.direct.ask(
        "create function own_tenant() returns text immutable return current_setting('shop.own');"
        "create function shown() returns text language plpgsql as $$ begin return own_tenant(); end $$"
    )
    with proxy.database.connect() as one, proxy.database.connect() as other:
        for tenant, connection in enumerate((one, other)):
            connection.execute(f"set shop.own = {tenant}")
        assert [value(connection, "select shown()") for connection in (one, other, one)] == ["0", "1", "0"]


def test_a_revoked_role_is_not_that_of_a_new_login(proxy):
    proxy.direct.ask(f"create role tenant; create user clerk password '{PASSWORD}' in role tenant")
    proxy.direct.ask(f"grant tenant to {MASTER}; alter role clerk set role = tenant")
    proxy.secrets.put_secret_value(SecretId=proxy.secret, SecretString=credentials("clerk"))
    by_option = {"user": "clerk", "options": "-c role=tenant"}
    for login in ({"user": "clerk"}, by_option):
        assert proxy.database.one("select current_user", **login) == "tenant"
        proxy.direct.ask("revoke tenant from clerk")
        if login is by_option:
            with proxy.fails("permission denied to set role"):
                proxy.database.connect(**login)
        else:
            assert proxy.database.one("select current_user", **login) == "clerk"
        proxy.direct.ask("grant tenant to clerk")


def test_a_statement_is_not_read_again_under_other_rules_for_strings(proxy):
    with proxy.database.connect() as one:
        one.pgconn.prepare(b"escaped", rb"select 'a\nb'")
        one.execute("set standard_conforming_strings = off")
        proxy.database.ask("select 1")
        assert one.pgconn.exec_prepared(b"escaped", []).error_field(DiagnosticField.SQLSTATE) == b"0A000"
        assert value(one, "select 1") == 1


def test_a_function_of_an_extension_that_keeps_state_pins(proxy):
    proxy.direct.ask("create extension isn")
    with proxy.database.connect() as one:
        one.execute("select isn_weak(true)")
        assert value(one, "select isn_weak()")
    assert not proxy.database.one("select isn_weak()")
