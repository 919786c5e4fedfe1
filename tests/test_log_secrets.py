"""With every kind of logging on, no log shows a password that Quorate sets, or its hash."""

import re
from pathlib import Path

import pytest

from harness.aws import PASSWORD
from harness.blue_green import WITHIN_S, Deployment, Instance
from harness.matrix import ENGINES, open_site

pytestmark = [
    pytest.mark.rotates("repeats its case on each engine"),
    pytest.mark.takes_turns("engine"),
    pytest.mark.timeout(600),
]

CHANGED = "changed-by-the-api"
MARK = "a statement that is logged"
LOGS = {"postgres": {"postgres.log"}, "mysql": {"general.log"}, "mariadb": {"general.log", "slow.log", "audit.log"}}
HASHES = [r"SCRAM-SHA-256\$\d+:", r"\*[0-9A-F]{40}", r"\$A\$0\w\w\$", "0x24412430"]
SECRET = re.compile("|".join([*HASHES, re.escape(PASSWORD), CHANGED]))
OF_POSTGRES = {
    "log_statement": "all",
    "log_min_duration_statement": "0",
    "log_min_duration_sample": "0",
    "log_transaction_sample_rate": "1",
    "log_min_error_statement": "debug5",
    "log_min_messages": "debug2",
    "log_statement_stats": "1",
    "debug_print_parse": "1",
    "debug_print_rewritten": "1",
    "debug_print_plan": "1",
    "debug_pretty_print": "0",
    "shared_preload_libraries": "pg_stat_statements,auto_explain",
    "auto_explain.log_min_duration": "0",
    "pg_stat_statements.track": "all",
}
OF_MYSQL = {
    "general_log": "1",
    "slow_query_log": "1",
    "long_query_time": "0",
    "log_queries_not_using_indexes": "1",
    "log_slow_admin_statements": "1",
    "log_output": "FILE",
}


class Talkative(Instance):
    """An instance that logs all that it can."""

    def create(self, offered, redundant=False, **more):
        more |= self.group("talkative", offered, self.pick(OF_POSTGRES, OF_MYSQL))
        if self.program == "mariadb":
            audited = {"OptionGroupName": "audited"}
            series = offered["EngineVersion"].rpartition(".")[0]
            self.api.create_option_group(
                **audited, EngineName="mariadb", MajorEngineVersion=series, OptionGroupDescription="all"
            )
            events = {"Name": "SERVER_AUDIT_EVENTS", "Value": "CONNECT,QUERY"}
            option = {"OptionName": "MARIADB_AUDIT_PLUGIN", "OptionSettings": [events]}
            self.api.modify_option_group(**audited, OptionsToInclude=[option], ApplyImmediately=True)
            more |= audited
        super().create(offered, redundant, **more)

    def logs(self):
        """The lines of each log of the engines and the nodes, and of PostgreSQL's statistics."""
        files = [*self.region.data.glob("**/log/*"), *self.region.data.glob("regions/*/nodes/*/node.log*")]
        found = {str(file): file.read_text(errors="replace").splitlines() for file in files if file.is_file()}
        if self.is_postgres:
            found["pg_stat_statements"] = [
                query for (query,) in self.database.ask("select query from pg_stat_statements")
            ]
        return found

    def leaks(self):
        """The first line with a secret in each log that has one."""
        firsts = {name: next(filter(SECRET.search, lines), None) for name, lines in self.logs().items()}
        return {name: line[:500] for name, line in firsts.items() if line}


@pytest.mark.parametrize("engine", ENGINES, ids=str)
def test_no_log_shows_a_password_or_its_hash(make_region, engine):
    region = open_site(make_region, engine).region
    shop = Talkative(region, engine.name, series=engine.series, redundant=True)
    if shop.is_postgres:
        shop.database.ask("create extension pg_stat_statements")
    shop.reader()
    shop.modify(MasterUserPassword=CHANGED)
    shop.database.parameters["password"] = CHANGED
    shop.database.serves()
    shop.database.ask(f"select '{MARK}'")
    marked = {Path(name).name for name, lines in shop.logs().items() if any(MARK in line for line in lines)}
    assert marked >= LOGS[engine.name]
    assert not shop.leaks()

    shop.rds.wait_available(shop.name, WITHIN_S)
    shop.ask_failover(shop.name)
    shop.rds.wait_available(shop.name, WITHIN_S)
    Deployment(shop).provisioned().switch_over()
    shop.database.serves()
    assert not shop.leaks()
    region.close()
