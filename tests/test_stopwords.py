"""A full-text index that a session builds with its own stop words finds the same rows on every copy."""

import pytest

from harness.matrix import ENGINES, WITHIN_S, open_site
from harness.restores import moment, restore

pytestmark = [pytest.mark.rotates("repeats its case on each engine"), pytest.mark.takes_turns("engine")]

COLUMNS = "id int primary key, title text"
WITHOUT = "set session innodb_ft_enable_stopword = off"
OWN = "set session innodb_ft_user_stopword_table = 'shop/words'"
FILL = "insert into {} values (1, 'about'), (2, 'prices')"
PLAIN = ["create table {} (" + COLUMNS + ")", FILL]
INDEXED = ["create table {} (" + COLUMNS + ", fulltext (title))", FILL]
# The statements for each table, and the ids that a search for both words finds. InnoDB's own list has "about".
TABLES = {
    "usual": (INDEXED, [2]),
    "indexed": ([*PLAIN, WITHOUT, "create fulltext index titles on {} (title) -- by a migration"], [1, 2]),
    "altered": ([*PLAIN, OWN, "alter table {} add fulltext (title)"], [1]),
    "created": ([WITHOUT, *INDEXED], [1, 2]),
    "optimized": ([*INDEXED, WITHOUT, "optimize table {}"], [1, 2]),
    "truncated": ([*INDEXED, OWN, "truncate {}", FILL], [1]),
    "prepared": ([*PLAIN, WITHOUT, "prepare it from 'alter table {} add fulltext (title)'", "execute it"], [1, 2]),
    "called": ([*PLAIN, "create procedure it() alter table {} add fulltext (title)", OWN, "call it"], [1]),
    "selected": ([WITHOUT, "create table {} (fulltext (title)) select id, title from usual"], [1, 2]),
}


def found_in(database):
    search = "select id from {} where match (title) against ('about prices') order by id"
    return {table: [number for (number,) in database.ask(search.format(table))] for table in TABLES}


@pytest.mark.parametrize("engine", [it for it in ENGINES if it.name != "postgres"], ids=str)
def test_a_sessions_stop_words_reach_the_standby_a_replica_and_a_restore(make_region, engine):
    site = open_site(make_region, engine)
    site.create()
    rds, shop = site.rds, site.shop
    rds.ask_replica("reads", "shop")
    replica = site.database("reads")
    rds.wait("shop", lambda found: found.get("LatestRestorableTime"), "it has a backup")
    shop.ask("create table words (value varchar(30)) charset latin1")
    shop.ask("insert into words values ('prices')")
    for table, (statements, _) in TABLES.items():
        with shop.connect() as session:
            for statement in statements:
                session.execute(statement.format(table))
    expected = {table: ids for table, (_, ids) in TABLES.items()}
    assert found_in(shop) == expected

    replica.wait("select count(*) from selected", 2)
    assert found_in(replica) == expected
    assert found_in(restore(rds, shop, "then", moment())) == expected
    zone = rds.wait_available("shop", WITHIN_S)["AvailabilityZone"]
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
    rds.wait("shop", lambda found: found["AvailabilityZone"] != zone, "it has failed over")
    shop.serves()
    assert found_in(shop) == expected
    site.region.close()
