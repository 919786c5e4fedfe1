"""Seeded, interleaved sessions. Each runs twice: through a proxy, and on a direct connection to a twin database.

Both must give the same rows or the same error. After each statement, a bystander takes a free connection over.
"""

import itertools
import random
from dataclasses import dataclass

from .proxies import code_of, rows

CLIENTS = 6
CONNECTIONS = 3
# psycopg may use a statement that DEALLOCATE ALL has removed, and the ends of transactions must not fail.
NEVER_PREPARED = ("execute", "fetch", "begin", "commit", "rollback")
TWINS = ("pooled", "mirror")


@dataclass(frozen=True)
class Dialect:
    """In a statement, `{me}` is the session's number and `{n}` is from 1 to 3. ` | ` separates statements."""

    schema: list
    routines: list
    shared: list
    pinning: list
    calls: list
    # Each reads state that stored code has left.
    traces: list
    # Each changes the defaults of new sessions in `{database}`.
    defaults: tuple = ()


POSTGRES = Dialect(
    schema=[
        "create table items (id serial, n int check (n < 3))",
        "grant all on items, items_id_seq to guest",
        "create schema other",
        "create table other.items (id serial, n int)",
    ],
    routines=[
        """create function litter(me int) returns int language plpgsql as $$ begin
            perform set_config('litter.owner', me::text, false), pg_advisory_lock_shared(7, me);
            execute format('create temp table if not exists litter_%s ()', me);
            execute format('listen litter_%s', me);
            if not exists (select from pg_prepared_statements where name = 'litter_' || me) then
                execute format('prepare litter_%s as select', me);
            end if;
            return me; end $$""",
        "create table watched (me int)",
        "create view littering as select me, litter(me) from watched",
        "create function tenant(n text) returns text return set_config('app.' || 'tenant', n, false)",
        "create function elsewhere() returns void language plpgsql as $$ begin set work_mem = '7MB'; end $$",
        """create function on_row() returns trigger language plpgsql as $$ begin
            perform public.litter(new.me); return new; end $$""",
        "create trigger on_row before insert on watched for each row execute function on_row()",
    ],
    shared=[
        "set time zone {n}",
        "set local time zone -{n}",
        "reset timezone",
        "set work_mem = '{n}MB'",
        "set search_path = other, public",
        "set search_path to default",
        "set application_name = 'client {me}'",
        "set default_transaction_isolation = 'repeatable read'",
        "set app.tenant = 'é''\\{me}'",
        "select set_config('app.tenant', '{me}', false)",
        "select set_config('app.tenant', 'local {me}', true)",
        "do $$ begin set app.tenant = 'block {me}'; end $$",
        "set work_mem = '{n}MB'; select 1 / 0",
        "set work_mem = 'much'",
        "set role guest",
        "reset role",
        "set role none",
        "set app.\"Ünï\" = '{me}' | select current_setting('app.Ünï')",
        "reset all",
        "discard all",
        "deallocate all",
        "insert into items (n) values ({n}) returning id",
        "begin | insert into items (n) values (1) | select lastval() | commit",
        "insert into items (n) values (1) | select lastval()",
        "select pg_catalog.\"set_config\"('app.tenant', 'quoted {me}', false)",
        "select set_config('app.' || 'tenant', 'computed {me}', false)",
        "select count(*) from items",
        "select current_setting('app.tenant')",
        "set local app.brief = '{me}'",
        "select set_config('app.only_{n}', '{me}', true)",
        "reset app.only_{n}",
        "select current_setting('app.' || n, true) from unnest('{{brief,only_1,only_2,only_3}}'::text[]) n",
        "savepoint s",
        "rollback to s",
        "selec",
        "select n from scratch",
        "execute own",
        "fetch held",
        "deallocate own",
        "drop table scratch",
        "close all",
        "unlisten *",
        "select pg_advisory_unlock_all()",
        "select objid from pg_locks where locktype = 'advisory' and classid = 0 and pid = pg_backend_pid() order by 1",
        "select c from pg_listening_channels() c where c like 'own%'",
        *6
        * [
            "select current_user, current_setting('app.tenant', true), array(select current_setting(n) "
            "from unnest(array['timezone', 'work_mem', 'search_path', 'application_name', 'transaction_isolation']) n)"
        ],
    ],
    pinning=[
        "create temp table scratch as select {me} n",
        "prepare own as select {me}",
        "declare held cursor with hold for select {me}, generate_series(1, 9)",
        "select pg_advisory_lock({me})",
        'select "pg_advisory_lock"(1000 + {me})',
        "listen own_{me}",
    ],
    calls=["select litter({me})", "insert into watched values ({me})", "select * from littering where me = {me}"],
    traces=[
        "select public.tenant('routine {me}') | select current_setting('app.tenant')",
        "select public.elsewhere() | show work_mem",
        "select current_setting('litter.owner', true)",
        "select objid from pg_locks where classid = 7 and pid = pg_backend_pid()",
        "select substr(relname, 8) from pg_class where relnamespace = pg_my_temp_schema() and relname like 'litter%'",
        "select substr(c, 8) from pg_listening_channels() c where c like 'litter%'",
        "select substr(name, 8) from pg_prepared_statements where name like 'litter%'",
    ],
    defaults=(
        "alter role current_user in database {database} set work_mem = '1{n}MB'",
        "alter role current_user in database {database} set timezone = 'Etc/GMT+{n}'",
        "alter role current_user in database {database} set role = guest",
        "alter role current_user in database {database} reset all",
        "alter database {database} set search_path = other, public",
        "alter database {database} reset all",
    ),
)

MYSQL = Dialect(
    schema=["alter database character set latin1", "create table items (id serial, n tinyint)"],
    routines=[
        """create function litter(me int) returns int deterministic begin
            set @litter = me, session max_sort_length = 2000 + me; return me; end""",
        "create function littered() returns int deterministic return @litter",
        """create procedure spill(me int) begin
            create temporary table if not exists litter (n int); insert into litter values (me); select me; end""",
        "create table watched (me int)",
        "create view littering as select me, litter(me) from watched",
        "create trigger on_row before insert on watched for each row set @litter = new.me",
        "create function assign(me int) returns int deterministic return @litter := me",
        "create procedure fetch_into(me int) select me into @litter",
        "create procedure fail(me int) begin set @litter = me; signal sqlstate '45000'; end",
        "create procedure tune(me int) set session max_sort_length = 2000 + me",
        "create function seize(me int) returns int deterministic return get_lock(concat(database(), me), 0)",
    ],
    shared=[
        "set time_zone = '+0{n}:00'",
        "set time_zone = default",
        "set session sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'",
        "set sql_mode = ''",
        "set @@sql_mode = 'TRADITIONAL', @@session.div_precision_increment = {n}",
        "/*!40101 set foreign_key_checks = 0 */",
        "set names latin1",
        "set names utf8mb4 collate utf8mb4_bin",
        "set character_set_results = null",
        "set long_query_time = {n}.5, lc_time_names = 'de_DE', default_storage_engine = InnoDB",
        "set max_join_size = 100000{n}",
        "set session transaction isolation level read committed",
        "set time_zone = 'nowhere'",
        "set nothing = 1",
        "set auto_increment_increment = {n}",
        "insert into items (n) values ({n})",
        "insert into items (n) values (1), (2)",
        "begin | insert into items (n) values (1) | select row_count() | commit",
        "insert into items (n) values (1), (2) | select row_count() as changed",
        "select cast('{me}x' as signed) | show warnings",
        "select last_insert_id({me})",
        # In an open transaction, the undone row's gap lock would hold up the other sessions.
        "commit | insert into items (n) values (1), (1000) | commit",
        "begin | select cast('{me}x' as signed) | show warnings | commit",
        "select sql_calc_found_rows id from items order by id limit 1 | select found_rows()",
        "select count(*) from items",
        "selec",
        "select n from scratch",
        "show variables where variable_name in ('tx_isolation', 'transaction_isolation')",
        "select is_used_lock(concat(database(), {me})) = connection_id()",
        *6
        * [
            "select last_insert_id(), current_role(), 1 / 3, @@time_zone, @@sql_mode, @@foreign_key_checks, "
            "@@autocommit, @@character_set_client, @@character_set_results, @@collation_connection, @@long_query_time, "
            "@@lc_time_names, @@max_join_size, @@sql_big_selects, @@collation_database"
        ],
    ],
    pinning=[
        "create temporary table scratch (n int) | insert into scratch values ({me})",
        "set @own = {me}",
        "select @own",
        "prepare own from 'select {me}'",
        "execute own",
        "select get_lock(concat(database(), {me}), 0)",
        "set role guest",
        "set autocommit = 0",
    ],
    calls=[
        "select litter({me})",
        "call spill({me})",
        "select assign({me})",
        "call fetch_into({me})",
        "call fail({me})",
        "call tune({me})",
        "select seize({me})",
        # With a binary log, reading a user variable defines it.
        *4 * ["select littered()"],
        "insert into watched values ({me})",
        "select * from littering where me = {me}",
    ],
    traces=["select nullif(greatest(@@max_sort_length, 2000) - 2000, 0)", "select n from litter"],
)


@dataclass
class Session:
    number: int
    pooled: object
    direct: object
    in_transaction: bool = False
    may_be_pinned: bool = False

    def close(self):
        for connection in (self.pooled, self.direct):
            connection.close()


class Sessions:
    """Needs a pool of `CONNECTIONS`. One of them is always left free, so that no statement waits for another."""

    def __init__(self, proxy, seed):
        self.proxy, self.seed, self.random = proxy, seed, random.Random(seed)
        self.dialect, self.key = proxy.pick((POSTGRES, "dbname"), (MYSQL, "database"))
        self.numbers, self.history, self.has_routines = itertools.count(1), [], False
        self.names = [f"{twin}_{seed}" for twin in TWINS]
        for name in self.names:
            proxy.direct.ask(f"create database {name}")
        self._define(self.dialect.schema)

    def _open(self):
        ends = zip((self.proxy.database, self.proxy.direct), self.names, strict=True)
        return Session(next(self.numbers), *(end.connect(**{self.key: name}) for end, name in ends))

    def _define(self, statements):
        session = self._open()
        for sql in [*self.proxy.pick(["set role none"], []), *statements]:
            session.direct.execute(sql)
            session.pooled.execute(sql)
        session.close()

    def add_routines(self):
        self._define(self.dialect.routines)
        self.has_routines = True

    def change_account(self):
        """Changes what a new session begins with. Those that run must not notice."""
        if not self.dialect.defaults:
            return
        sql = self.random.choice(self.dialect.defaults).format(n=self.random.randint(1, 3), database="{}")
        self.history.append(sql)
        for name in self.names:
            self.proxy.direct.ask(sql.format(name))

    def run(self, steps):
        sessions = [self._open() for _ in range(CLIENTS)]
        bystanders = [self.proxy.database.connect(**{self.key: self.names[0]}) for _ in range(CONNECTIONS + 1)]
        self.bystanders = itertools.cycle(bystanders)
        for _ in range(steps):
            self.random.shuffle(sessions)
            if self.random.random() < 0.01:
                self.change_account()
            if self.random.random() < 0.04:
                sessions.pop().close()
                sessions.append(self._open())
            holders = sum(other.in_transaction or other.may_be_pinned for other in sessions[1:])
            self._step(sessions[0], may_hold=holders < CONNECTIONS - 1)
        for session in sessions + bystanders:
            session.close()

    def _step(self, session, may_hold):
        weights = {"shared": 60, "begin": 6 * may_hold, "end": 20 * session.in_transaction, "pinning": 4 * may_hold}
        weights |= {"calls": 12 * self.has_routines * may_hold, "traces": 20 * self.has_routines}
        (kind,) = self.random.choices(list(weights), list(weights.values()))
        choices = {"begin": ["begin"], "end": ["commit", "rollback"], **vars(self.dialect)}[kind]
        session.in_transaction = kind == "begin" or (session.in_transaction and kind != "end")
        session.may_be_pinned |= kind in ("pinning", "calls")
        for sql in self.random.choice(choices).format(me=session.number, n=self.random.randint(1, 3)).split(" | "):
            is_prepared = self.random.random() < 0.5 and ";" not in sql and not sql.startswith(NEVER_PREPARED)
            more = self.proxy.pick({"prepare": is_prepared}, {})
            pooled, direct = (self._outcome(end, sql, more) for end in (session.pooled, session.direct))
            self.history.append(f"{session.number}: {sql[:90]} {more} -> {pooled}")
            assert pooled == direct, f"{self._story(session)}\nThe direct connection gave {direct}"
            if may_hold:
                assert self._outcome(next(self.bystanders), "select 1", {}) == [(1,)], self._story()

    def _outcome(self, connection, sql, more):
        try:
            return rows(connection, sql, **more)
        except self.proxy.direct.ERRORS as error:
            assert not connection.closed, f"{self._story()}\nThe connection ended at: {sql}"
            return code_of(error)

    def _story(self, session=None):
        """The last statements of one session and the changes of its account, or those of all."""
        own = [line for line in self.history if not session or line.startswith((f"{session.number}:", "alter"))]
        return "\n".join([f"QUORATE_SEED={self.seed}", *own[-30:]])
