"""The life of any SQL database: its content, its logins, and the changes that are made by SQL."""

import re
from dataclasses import dataclass, replace

from harness.aws import MASTER, PASSWORD
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.restores import moment, now
from judge import allowances
from judge.compare import contents, differences
from judge.known_faults import rules_off
from judge.player import Player
from judge.steps import NEW_REPLICA
from judge.trial import EVENTS_DUE
from judge.workload import draw_statements

from .life import REST_S, Life, State, assert_none, assert_written
from .steps import move

WRITER = "writer"
# The things whose text does not depend on the engine's version.
_VALUES = ("rows ", "counter ", "large object ", "status of event ")
# The things that a later version may have more or fewer of.
_OF_VERSION = ("account pg_", "account mysql.", "membership ", "extension ", "comment ")
# The life's own rows, and what a blue/green deployment has while it lasts.
_IGNORED = re.compile(r"rows shop\.(public\.)?(ledger|marks)|publication .*\.rds_blue_green")
_MASTER_ACCOUNT = (f"account {MASTER}@%", f"grants of {MASTER}@%")
# pg_upgrade leaves out an index whose creation has failed.
_INVALID_INDEX = re.compile(r" \| f \| . \| .$")
# How the engines refuse a login.
_REFUSALS = ("password authentication failed", "Access denied")
# The judge's rules that change rows alone, and so can be played again.
_ROW_RULES = ("insert", "update", "delete", "insert_select", "upsert", "transaction", "savepoints", "refresh")
_ODD_POSTGRES = (
    "create extension if not exists postgres_fdw; create server {0} foreign data wrapper postgres_fdw",
    "create extension if not exists pg_stat_statements",
    "create publication {0} for all tables",
    "create database {0}; alter database {0} set default_transaction_read_only = on",
    "create role {0}; alter default privileges grant select on tables to {0}",
    "create role {0} login valid until '2001-01-01' connection limit 1",
)
_ODD_MYSQL = (
    "create role {0}; grant select (n) on marks to {0}",
    "create user {0}@'10.%' account lock",
    "create database `{0} é` character set latin1; create table `{0} é`.`a.b` (n int primary key) engine = MyISAM",
    "create user {0}; create view {0} as select 1 as n; grant select on {0} to {0}; drop view {0}",
)


@dataclass(frozen=True)
class SqlState(State):
    # Each account's passwords, the present one last.
    passwords: dict
    series: str
    # The master user has got another password since the content was read.
    has_other_password: bool = False

    def with_password(self, password):
        passwords = self.passwords | {MASTER: [*self.passwords[MASTER], password]}
        return replace(self, passwords=passwords, has_other_password=True)


def across_versions(content):
    """The values that every version shows alike, and the names of the other things."""
    return {
        name: value if name.startswith(_VALUES) else "there"
        for name, value in content.items()
        if not name.startswith(_OF_VERSION) and not (name.startswith("index ") and _INVALID_INDEX.search(value))
    }


class SqlLife(Life):
    """A subclass has `create`, `endpoint`, `follower_endpoints` and `check_description`."""

    SERVICE = "rds"
    ERRORS = Database.ERRORS + MysqlDatabase.ERRORS

    def begin(self, dice):
        self.is_postgres = self.engine.dialect == "postgres"
        self.passwords = {MASTER: [PASSWORD], WRITER: [PASSWORD]}
        self.jumps = allowances.SequenceJumps()
        # In what the present step may change the primary.
        self.allowed = allowances.HANDED_OVER
        # The times that can be restored, and the snapshots, each with its state.
        self.times, self.snapshots = [], {}
        # When the API was last given a password, and which.
        self.password_of_api = (now(), PASSWORD)
        # The judge's statements that have been played, by seed.
        self.workloads = {}
        self.marks, self.session = 0, None
        self.create(dice)
        self.sql(
            "create table marks (n int primary key)",
            "create table ledger (n int primary key)",
            f"create user {WRITER} {self.password_clause(PASSWORD)}",
            f"grant insert on ledger to {WRITER}",
        )
        self.change_schema(dice)
        self.change_schema(dice)

    def pick(self, postgres, mysql):
        return postgres if self.is_postgres else mysql

    def password_clause(self, password):
        return f"{self.pick('password', 'identified by')} '{password}'"

    def reach(self, endpoint, passwords=None):
        described = {"DBInstanceIdentifier": self.name, "Endpoint": endpoint}
        return self.pick(Database, MysqlDatabase)(self.region, described, (passwords or self.passwords)[MASTER][-1])

    def primary(self):
        return self.reach(self.endpoint())

    def sql(self, *statements):
        with self.read(lambda: self.primary().connect(), "the primary") as session:
            for statement in statements:
                session.execute(statement)

    def store(self, number):
        if self.session is None or self.session.closed:
            primary = self.primary()
            self.session = primary.connect(user=WRITER, password=PASSWORD, **primary.KEEPALIVES)
        try:
            self.session.execute(f"insert into ledger values ({number})")
        except self.ERRORS:
            self.session.close()
            raise

    def kill_zone(self, zone):
        self.allowed = allowances.FAILED_OVER
        super().kill_zone(zone)

    # The model.

    def series_of(self, database):
        version = database.one(self.pick("show server_version", "select version()"))
        return ".".join(version.split(".")[: self.pick(1, 2)])

    def state_of(self, database, passwords):
        written = {number for (number,) in database.ask("select n from ledger")}
        content = {name: value for name, value in contents(database).items() if not _IGNORED.fullmatch(name)}
        return SqlState(
            content, written, {user: list(own) for user, own in passwords.items()}, self.series_of(database)
        )

    def learn(self):
        """Takes the primary's content as the model, after the life itself has changed it by SQL."""
        if not self.is_postgres:
            self.wait(lambda: self.primary().one(EVENTS_DUE) == 0, "the events that are due have run")
        self.model = self.state_of(self.primary(), self.passwords)

    def compare(self, expected, found, allowed, where):
        excused = _MASTER_ACCOUNT if expected.has_other_password else ()
        ours, theirs = ({k: v for k, v in it.content.items() if k not in excused} for it in (expected, found))
        if expected.series != found.series:
            ours, theirs = across_versions(ours), across_versions(theirs)
        assert_none(differences(ours, theirs, allowed), where)
        assert_written(expected.written, found.written, where)

    def check_copy(self, expected, endpoint, allowed, where):
        copy = self.reach(endpoint, expected.passwords)
        self.check_logins(copy, expected.passwords, where)
        self.compare(expected, self.read(lambda: self.state_of(copy, expected.passwords), where), allowed, where)

    def check_logins(self, database, passwords, where):
        def logs_in(user, password):
            try:
                database.connect(user=user, password=password).close()
            except self.ERRORS as error:
                if any(words in str(error) for words in _REFUSALS):
                    return False
                raise
            return True

        for user, (*earlier, present) in passwords.items():
            assert self.read(lambda u=user, p=present: logs_in(u, p), where), f"{where}: {user} cannot log in"
            for password in set(earlier[-2:]) - {present}:
                is_admitted = self.read(lambda u=user, p=password: logs_in(u, p), where)
                assert not is_admitted, f"{where}: an earlier password of {user} logs in"

    def check_primary(self):
        """Returns its state."""
        acknowledged = self.writer.acknowledged()
        if self.model.has_other_password:
            self.wait_true(lambda: self.primary().connect().close(), "the new password is in effect")
        self.check_logins(self.primary(), self.passwords, "the primary")
        found = self.read(lambda: self.state_of(self.primary(), self.passwords), "the primary")
        self.compare(self.model, found, self.allowed, "the primary")
        assert_written(acknowledged, found.written, "the primary")
        return found

    def check(self):
        found = self.check_primary()
        self.jumps.note(self.model.content, found.content)
        self.allowed = allowances.HANDED_OVER
        self.mark(found)
        for name, endpoint in self.follower_endpoints().items():
            self.reach(endpoint).wait("select max(n) from marks", self.marks, REST_S)
            self.check_copy(self.model, endpoint, allowances.FOLLOWING, name)
        self.wait_true(self.check_description, "Describe says what the engine does")
        self.times.append((moment(), self.model))
        moment()

    def mark(self, found):
        """A follower that shows the new mark has had all before it."""
        self.marks += 1
        self.sql(f"insert into marks values ({self.marks})")
        self.model = replace(found, content=self.jumps.undone(found.content))

    def give_password(self, dice, modify):
        """`modify` asks the API, and returns whether it has accepted."""
        password = dice.choice([f"by-api-{dice.randrange(1000)}", PASSWORD])
        if modify(MasterUserPassword=password):
            self.passwords[MASTER].append(password)
            self.password_of_api = (now(), password)
            self.model = self.model.with_password(password)

    def with_later_password(self, at, expected):
        """Except on Aurora, a restore to a time gets a password that the API has set since."""
        given_at, password = self.password_of_api
        return expected.with_password(password) if given_at > at else expected

    def remove_obstacles(self):
        """As a user does before a blue/green deployment."""
        if not self.is_postgres:
            tables = """select concat('`', replace(table_schema, '`', '``'), '`.`', replace(table_name, '`', '``'), '`')
                from information_schema.tables where engine = 'MEMORY' and table_type = 'BASE TABLE'"""
            self.sql(*(f"drop table {table}" for (table,) in self.primary().ask(tables)))
            return self.learn()
        unfit = """select c.oid::regclass::text from pg_class c where c.oid >= 16384 and relkind = 'r' and (
            relpersistence = 'u' or relreplident = 'n'
            or not exists (select from pg_index where indrelid = c.oid and indisprimary))"""
        primary = self.primary()
        opened = "select datname from pg_database where datallowconn and has_database_privilege(oid, 'connect')"
        for (name,) in primary.ask(f"{opened} and datname not in ('rdsadmin', 'template1')"):
            for (table,) in primary.ask(unfit, dbname=name):
                primary.ask(f"drop table if exists {table} cascade", dbname=name)
        return self.learn()

    # The other door.

    @move(2)
    def change_schema(self, dice, without=()):
        seed = dice.choice([seed for seed in range(1, 1000) if seed not in self.workloads])
        off = {*rules_off(self.engine, [NEW_REPLICA]), *without}
        # An unlogged table may have such a sequence.
        off |= {"unlogged_table"} if "unlogged_sequence" in off else set()
        self.workloads[seed] = [it for block in draw_statements(self.engine.dialect, seed, off) for it in block]
        self.play_statements(self.workloads[seed])

    def change_rows(self):
        """In the tables that are still there."""
        self.play_statements([it for own in self.workloads.values() for it in own if it.source in _ROW_RULES])

    def play_statements(self, statements):
        player = Player(self.primary())
        for statement in statements:
            player.play(statement)
        player.leave()
        self.learn()

    @move(2)
    def add_oddity(self, dice):
        """Objects that the judge's grammar lacks: they need special rights, or belong to no database."""
        name = self.new_name("odd").replace("-", "_")
        self.sql(*dice.choice(self.pick(_ODD_POSTGRES, _ODD_MYSQL)).format(name).split("; "))
        self.learn()

    @move(3)
    def set_password_by_sql(self, dice):
        user, password = dice.choice([MASTER, MASTER, f"clerk{dice.randrange(3)}"]), f"by-sql-{dice.randrange(1000)}"
        if user in self.passwords:
            self.sql(f"alter user {user} {self.password_clause(password)}")
        else:
            self.sql(f"create user {user} {self.password_clause(password)}", f"grant select on marks to {user}")
        self.passwords.setdefault(user, []).append(password)
        self.learn()

    @move(2)
    def change_rights(self, dice):
        """Also of the master user, whose rights the service once gave."""
        # No parameter group of a life has this setting, which would hide the group's value.
        setting = f"maintenance_work_mem = {dice.randrange(1100, 10_000)}"
        postgres = [f"alter role {MASTER} set {setting}", f"alter role {MASTER} reset all"]
        mysql = [f"alter user {MASTER} with max_updates_per_hour {dice.choice([0, 10**8])}"]
        own = [f"grant delete on ledger to {WRITER}; revoke delete on ledger from {WRITER}"]
        own += [f"grant {dice.choice(['select', 'update'])} on marks to {WRITER}"]
        self.sql(*dice.choice(self.pick(postgres, mysql) + own).split("; "))
        self.learn()
