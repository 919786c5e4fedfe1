"""Who gets in at a DB proxy, and what a client keeps of its login."""

import contextlib

import pytest

from harness.access import User, allow, arn, policy
from harness.aws import MASTER, PASSWORD, client
from harness.poll import until
from harness.proxies import credentials, rows, value
from harness.proxy_sites import PROXIED, open_proxied_site, proxy_maker, without_tls

pytestmark = [pytest.mark.rotates("runs on four engines"), pytest.mark.takes_turns("site")]


@pytest.fixture(scope="module", params=PROXIED, ids=str)
def site(request, make_region):
    site = open_proxied_site(make_region, request.param)
    yield site
    site.region.stop()


@pytest.fixture
def make(site):
    with proxy_maker(site) as make:
        yield make


@pytest.fixture
def proxy(make):
    """It has one connection."""
    return make()


def wait_refused(proxy):
    until(lambda: proxy.health()[0].get("Reason") == "AUTH_FAILURE", 60, "the target reports the failed login")


def test_older_passwords_work_and_tls_can_be_required(site, make):
    kind = "POSTGRES_MD5" if site.is_postgres else "MYSQL_NATIVE_PASSWORD"
    proxy = make(auth={"ClientPasswordAuthType": kind}, RequireTLS=True)
    assert proxy.database.one("select 1", **proxy.pick({"require_auth": "md5"}, {})) == 1
    with proxy.fails("is wrong"):
        proxy.database.connect(password="wrong")
    with proxy.fails("requires TLS"):
        proxy.database.connect(**without_tls(proxy))


def test_a_token_needs_the_permission_for_this_proxy(site, make):
    proxy = make(auth={"IAMAuth": "REQUIRED"})

    def token(resource, port=proxy.database.port):
        user = User(site.region, allow("rds-db:connect", arn("rds-db", f"dbuser:{resource}/{MASTER}")))
        return user.api("rds").generate_db_auth_token(proxy.database.host, port, MASTER)

    own = proxy.described["DBProxyArn"].rpartition(":")[2]
    assert proxy.database.one("select 1", password=token(own)) == 1
    for wrong in (PASSWORD, token("prx-other"), token(own, port=1)):
        with proxy.fails("IAM authentication failed"):
            proxy.database.connect(password=wrong)
    with proxy.fails("requires TLS"):
        proxy.database.connect(password=token(own), **without_tls(proxy))


def test_its_role_needs_the_permission_to_read_the_secret(site, make):
    iam = client(site.region, "iam")
    trust = policy(allow("sts:AssumeRole", None, Principal={"Service": "rds.amazonaws.com"}))
    proxy = make(RoleArn=iam.create_role(RoleName="reader", AssumeRolePolicyDocument=trust)["Role"]["Arn"])
    wait_refused(proxy)
    with proxy.fails("no credentials"):
        proxy.database.connect()
    may_read = policy(allow("secretsmanager:GetSecretValue", proxy.secret))
    iam.put_role_policy(RoleName="reader", PolicyName="own", PolicyDocument=may_read)
    assert proxy.database.one("select 1") == 1
    proxy.wait_available()


def test_a_rotated_password_is_taken_up(proxy):
    def store(password):
        proxy.secrets.put_secret_value(SecretId=proxy.secret, SecretString=credentials("clerk", password))

    clerk, has = {"user": "clerk", **proxy.pick({}, {"database": None})}, proxy.pick("password", "identified by")
    proxy.direct.ask(f"create user clerk {has} 'first-password'")
    store("first-password")
    with proxy.database.connect(**clerk, password="first-password") as early:
        store("second-password")
        wait_refused(proxy)
        proxy.direct.ask(f"alter user clerk {has} 'second-password'")
        assert value(early, "select 1") == proxy.database.one("select 1", **clerk, password="second-password") == 1
    with proxy.fails("is wrong"):
        proxy.database.connect(**clerk, password="first-password")


def test_a_login_counts_only_if_the_server_would_take_it_now(proxy):
    user = {"user": "leaver", **proxy.pick({}, {"database": None})}
    proxy.direct.ask(f"create user leaver {proxy.pick('password', 'identified by')} '{PASSWORD}'")
    proxy.secrets.put_secret_value(SecretId=proxy.secret, SecretString=credentials("leaver"))
    changes = proxy.pick(
        [
            ("alter role leaver nologin", "alter role leaver login"),
            ("alter role leaver valid until '2020-01-01'", "alter role leaver valid until 'infinity'"),
            ("alter role leaver password 'another'", f"alter role leaver password '{PASSWORD}'"),
            ("revoke connect on database shop from public", "grant connect on database shop to public"),
        ],
        [
            ("alter user leaver account lock", "alter user leaver account unlock"),
            ("alter user leaver identified by 'another'", f"alter user leaver identified by '{PASSWORD}'"),
        ],
    )
    with proxy.database.connect(**user) as early:
        for lock, unlock in changes:
            assert value(early, "select 1") == 1
            proxy.direct.ask(lock)
            with proxy.fails("not permitted to log in|authentication failed|permission denied|locked|Access denied"):
                proxy.database.connect(**user)
            assert value(early, "select 1") == 1
            proxy.direct.ask(unlock)
            assert proxy.database.one("select 1", **user) == 1
        # A server reads these only at a login.
        proxy.direct.ask(proxy.pick("alter role leaver set work_mem = '9MB'", "grant select on *.* to leaver"))
        read = proxy.pick("show work_mem", "select count(*) > 0 from mysql.user")
        assert proxy.database.one(read, **user) == proxy.pick("9MB", 1)


@contextlib.contextmanager
def changed_defaults(site):
    """New sessions begin with other settings."""
    if site.is_postgres:
        site.shop.ask("alter role current_user set timezone = 'Asia/Tokyo'; alter role current_user set role = guest")
        yield
        site.shop.ask("set role none; alter role current_user reset all")
        return
    before, group = site.shop.one("select @@time_zone"), {"DBParameterGroupName": "shop"}
    parameter = {"ParameterName": "time_zone", "ApplyMethod": "immediate"}
    site.rds.api.modify_db_parameter_group(**group, Parameters=[parameter | {"ParameterValue": "+09:00"}])
    site.shop.wait("select @@time_zone", "+09:00")
    yield
    site.rds.api.reset_db_parameter_group(**group, Parameters=[parameter])
    site.shop.wait("select @@time_zone", before)


def test_a_connected_client_keeps_the_defaults_of_its_login(site, proxy):
    read = proxy.pick("select current_setting('timezone'), current_user", "select @@time_zone, @@sql_mode")
    with proxy.database.connect() as early:
        before = rows(early, read)
        with changed_defaults(site), proxy.database.connect() as late:
            assert rows(late, read) == [tuple(proxy.direct.ask(read)[0])] != before
            assert [rows(early, read), rows(late, read) == before, rows(early, read)] == [before, False, before]


def test_a_client_does_not_become_the_next_user_of_its_name(proxy):
    user, has = {"user": "twice", **proxy.pick({}, {"database": None})}, proxy.pick("password", "identified by")

    def create(password):
        proxy.direct.ask(f"create user twice {has} '{password}'")
        proxy.secrets.put_secret_value(SecretId=proxy.secret, SecretString=credentials("twice", password))

    proxy.direct.ask("create table of_second (n int)")
    create("first-password")
    with proxy.database.connect(**user, password="first-password") as first:
        proxy.direct.ask("drop user twice")
        create("second-password")
        proxy.direct.ask("grant select on of_second to twice")
        read = proxy.pick("select count(*) from of_second", "select count(*) from shop.of_second")
        assert proxy.database.one(read, **user, password="second-password") == 0
        with proxy.fails("replaced"):
            first.execute(read)


def test_a_client_keeps_its_role_when_another_takes_its_place(proxy):
    for role in ("former", "latter"):
        proxy.direct.ask(f"create role {role}")
        proxy.direct.ask(f"grant {role} to {MASTER}")
    default = "set default role {}" + ("" if "MariaDB" in proxy.direct.one("select version()") else f" to {MASTER}")
    if proxy.is_mysql:
        before = proxy.direct.one("select current_role()") or "none"
        proxy.direct.ask(default.format("former"))
    with proxy.database.connect() as early:
        if proxy.is_mysql:
            proxy.direct.ask(default.format("latter"))
        else:
            early.execute("set role former")
            proxy.direct.ask("alter role former rename to former_renamed; alter role latter rename to former")
        read = proxy.pick("select current_user", "select current_role()")
        assert proxy.database.one(read) == proxy.direct.one(read)
        assert proxy.pick("former_renamed", "former") in value(early, read)
    if proxy.is_mysql:
        proxy.direct.ask(default.format(before))


def test_a_user_whose_connections_are_all_in_the_pool_can_log_in(proxy):
    user = {"user": "single", **proxy.pick({}, {"database": None})}
    limited = proxy.pick(
        f"password '{PASSWORD}' connection limit 1", f"identified by '{PASSWORD}' with max_user_connections 1"
    )
    proxy.direct.ask(f"create user single {limited}")
    proxy.secrets.put_secret_value(SecretId=proxy.secret, SecretString=credentials("single"))
    assert [proxy.database.one("select 1", **user) for _ in range(3)] == [1, 1, 1]
