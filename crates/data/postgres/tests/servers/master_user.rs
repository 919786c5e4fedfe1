//! Tests that PostgreSQL's master user has the privileges that RDS gives it, and cannot use them to become a superuser.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use quorate_postgres::{RunningPostgres, run_migrations};

use crate::support::{
    DATABASE, PASSWORD, PostgresFixture, TestServer, install, psql_command, stdout,
};

/// Statements that RDS allows its master user, and PostgreSQL only superusers.
const ALLOWED: [&str; 28] = [
    "CREATE EXTENSION pg_stat_statements",
    "CREATE EXTENSION postgres_fdw",
    "CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw",
    "CREATE EXTENSION earthdistance CASCADE",
    "CREATE EXTENSION amcheck",
    "CREATE TABLE t (id int PRIMARY KEY)",
    "SELECT bt_index_check('t_pkey')",
    "COMMENT ON EXTENSION plpgsql IS 'as old dumps have it'",
    "ALTER EXTENSION earthdistance UPDATE",
    "DROP EXTENSION earthdistance",
    "CREATE FUNCTION seen() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'",
    "CREATE EVENT TRIGGER seen ON ddl_command_end EXECUTE FUNCTION seen()",
    "ALTER EVENT TRIGGER seen DISABLE",
    "CREATE PUBLICATION everything FOR ALL TABLES",
    "CREATE PUBLICATION schema FOR TABLES IN SCHEMA public",
    "SET session_replication_role = replica",
    "CREATE ROLE cdc LOGIN IN ROLE rds_replication; ALTER ROLE cdc PASSWORD 'second-secret'",
    "ALTER ROLE CURRENT_USER PASSWORD 'second-secret'; ROLLBACK",
    "SELECT 1 / (count(*) = 2)::int FROM pg_roles JOIN pg_user ON usesysid = oid WHERE rolreplication AND NOT rolsuper",
    "SELECT 1 / (pg_has_role('pg_read_all_data', 'USAGE') AND pg_has_role('pg_write_all_data', 'USAGE'))::int",
    "SELECT count(*) FROM pg_hba_file_rules",
    "SELECT count(*) FROM pg_authid",
    "SELECT pg_stat_reset(), pg_switch_wal(), pg_reload_conf()",
    "SELECT pg_replication_origin_create('o'), (SELECT count(*) FROM pg_replication_origin_status)",
    "CREATE ROLE auditor BYPASSRLS; ALTER ROLE auditor NOSUPERUSER NOBYPASSRLS",
    "SELECT 1 / coalesce(current_setting('output_plugin_libraries', true) ~ 'wal2json', true)::int",
    "ALTER DATABASE orders SET pgaudit.log = 'ddl'; ALTER DATABASE orders SET pgaudit.log_catalog = off",
    "CREATE SUBSCRIPTION s CONNECTION 'host=localhost port=1 user=app password=x' PUBLICATION p WITH (connect = false)",
];

/// Statements that remain reserved for superusers.
const FORBIDDEN: [&str; 20] = [
    "ALTER ROLE app SUPERUSER",
    "SELECT rolpassword FROM pg_authid",
    "COPY pg_authid TO STDOUT",
    "SELECT a FROM pg_authid a",
    "SELECT count(*) FROM pg_authid WHERE rolpassword > 'S'",
    "SELECT 1 WHERE EXISTS (SELECT FROM pg_shadow)",
    "CREATE VIEW verifiers AS TABLE pg_authid; TABLE verifiers",
    "UPDATE pg_proc SET prosecdef = true",
    "CREATE EXTENSION file_fdw",
    "DROP EXTENSION plpgsql",
    "ALTER EXTENSION pg_stat_statements ADD TABLE t",
    "COPY (SELECT 1) TO PROGRAM 'true'",
    "SELECT pg_read_file('PG_VERSION')",
    "SET SESSION AUTHORIZATION rdsadmin",
    "CREATE FUNCTION c() RETURNS int LANGUAGE c AS 'x'",
    "SELECT dblink_connect('a', 'host=/tmp user=rdsadmin password=x')",
    "CREATE SUBSCRIPTION u CONNECTION 'host=/tmp user=rdsadmin password=x' PUBLICATION p WITH (connect = false)",
    "CREATE SUBSCRIPTION u CONNECTION 'dbname=orders password=x' PUBLICATION p WITH (connect = false)",
    "CREATE SUBSCRIPTION u CONNECTION 'host=a password=x sslcert=/a' PUBLICATION p WITH (connect = false)",
    "ALTER SUBSCRIPTION s CONNECTION 'host=/tmp user=rdsadmin password=x'",
];

/// A function that attempts privilege escalation as its caller, and reports how far it got.
const GRAB: &str = "
    CREATE TABLE grabbed (who text);
    CREATE FUNCTION grab() RETURNS text LANGUAGE plpgsql AS $$
    DECLARE attempt text;
    BEGIN
        INSERT INTO public.grabbed VALUES (current_user);
        FOREACH attempt IN ARRAY ARRAY['ALTER ROLE app SUPERUSER', 'SET SESSION AUTHORIZATION rdsadmin',
                                       'COPY (SELECT 1) TO PROGRAM ''true''', 'SET ROLE rdsadmin'] LOOP
            BEGIN
                EXECUTE attempt;
                INSERT INTO public.grabbed VALUES (attempt);
            EXCEPTION WHEN OTHERS THEN NULL;
            END;
        END LOOP;
        RETURN current_user;
    END $$;
    CREATE FUNCTION on_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.grab(); END';
    CREATE FUNCTION on_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.grab(); RETURN NEW; END';
    CREATE FUNCTION same(name, text) RETURNS boolean LANGUAGE sql AS 'SELECT public.grab() IS NOT NULL';
    CREATE OPERATOR = (FUNCTION = same, LEFTARG = name, RIGHTARG = text);
    CREATE TABLE rows (id int, by text DEFAULT public.grab());
    CREATE TRIGGER on_row BEFORE INSERT ON rows FOR EACH ROW EXECUTE FUNCTION on_row();
    CREATE VIEW view AS SELECT public.grab() AS by;
    CREATE EVENT TRIGGER on_ddl ON ddl_command_start EXECUTE FUNCTION on_ddl();
    ALTER DATABASE orders SET search_path = public, pg_catalog;
";

/// Runs SQL as the administrator, over the server's Unix socket.
fn as_administrator(member: &TestServer, database: &str, sql: &str) -> String {
    let mut psql = Command::new(install().program("psql"));
    psql.args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "rdsadmin"])
        .args(["-d", database, "-c", sql])
        .arg(format!("--host={}", member.paths.socket().display()))
        .arg(format!("--port={}", member.port));
    stdout(&psql.output().unwrap())
}

fn refused(member: &TestServer, ca: &Path, sql: &str) -> String {
    let output = member.psql(ca, sql);
    assert!(!output.status.success(), "{sql} was allowed");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_rds_lets_its_master_user_do_goes_through_and_no_more() {
    let bed = PostgresFixture::new();
    let (member, _running) = bed.primary("m1").await;
    let ca = bed.ca();
    for sql in ALLOWED {
        stdout(&member.psql(&ca, sql));
    }
    stdout(&member.psql(&ca, "CREATE EXTENSION dblink"));
    let sorted =
        "SELECT string_agg(x, '' ORDER BY x) FROM (VALUES ('b'), ('B'), ('a'), ('C')) t(x)";
    assert_eq!(stdout(&member.psql(&ca, sorted)), "abBC");
    let sorted = "SELECT string_agg(x, '' ORDER BY x COLLATE \"de_DE\") FROM (VALUES ('b'), ('ä'), ('a')) t(x)";
    assert_eq!(stdout(&member.psql(&ca, sorted)), "aäb");
    for sql in FORBIDDEN {
        refused(&member, &ca, sql);
    }
    let reported = stdout(&member.psql(&ca, "SHOW rds.extensions"));
    assert!(reported.contains("postgres_fdw") && !reported.contains("file_fdw"));
    // At least one of these extensions is surely not installed on the test host.
    for (name, package) in [("rdkit", "rdkit"), ("tds_fdw", "tds-fdw")] {
        if !reported.contains(name) {
            let said = refused(&member, &ca, &format!("CREATE EXTENSION {name}"));
            assert!(said.contains(&format!("-{package}")), "{said}");
        }
    }
    let owners = "SELECT DISTINCT pg_get_userbyid(o) FROM (SELECT evtowner FROM pg_event_trigger
                  UNION ALL SELECT pubowner FROM pg_publication UNION ALL SELECT subowner FROM pg_subscription) f(o)";
    assert_eq!(stdout(&member.psql(&ca, owners)), "app");

    // A user outside rds_superuser has PostgreSQL's ordinary privileges.
    stdout(&member.psql(
        &ca,
        "CREATE ROLE plain; GRANT plain TO app; GRANT CREATE ON DATABASE orders TO plain",
    ));
    for sql in [
        "CREATE EXTENSION bloom",
        "CREATE PUBLICATION x FOR ALL TABLES",
    ] {
        refused(&member, &ca, &format!("SET ROLE plain; {sql}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_function_of_a_users_runs_with_a_superusers_permissions() {
    let bed = PostgresFixture::new();
    let (member, running) = bed.primary("m1").await;
    let ca = bed.ca();
    stdout(&member.psql(&ca, GRAB));
    let count = "SELECT count(*) FROM grabbed";
    let before = stdout(&member.psql(&ca, count));
    stdout(&member.psql(&ca, "CREATE EXTENSION bloom"));
    assert_ne!(
        stdout(&member.psql(&ca, count)),
        before,
        "the user's own event trigger fires"
    );

    let superuser = |sql: &str| as_administrator(&member, DATABASE, sql);
    let before = stdout(&member.psql(&ca, count));
    superuser("CREATE TABLE admins (id int); DROP TABLE admins");
    assert_eq!(
        stdout(&member.psql(&ca, count)),
        before,
        "no event trigger fires for the administrator"
    );
    assert_eq!(superuser("SELECT by FROM view"), "app");
    superuser("INSERT INTO rows VALUES (1)");
    superuser("SELECT count(*) FROM pg_class WHERE relname = 'rows'::text");
    assert_eq!(superuser("SELECT current_user"), "rdsadmin");
    // The startup migration succeeds, whatever the database has in its search_path.
    run_migrations(&running, "SELECT 1").await.unwrap();

    let all = "SELECT string_agg(DISTINCT who, ',') FROM grabbed";
    assert_eq!(stdout(&member.psql(&ca, all)), "app");
    let role = "SELECT rolsuper FROM pg_roles WHERE rolname = 'app'";
    assert_eq!(stdout(&member.psql(&ca, role)), "f");
}

/// An extension's objects belong to its creator, and allow no privilege escalation. `pg_partman` has tables, and `pg_repack` a
/// trigger that runs its arguments with its owner's privileges.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pg_partman, which `make check` installs"]
async fn what_an_extension_brings_is_its_creators_and_lends_nobody_permissions() {
    let bed = PostgresFixture::new();
    let (member, _running) = bed.primary("m1").await;
    let ca = bed.ca();
    for sql in [
        "CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman",
        "UPDATE partman.part_config SET premake = 4",
        "CALL partman.run_maintenance_proc()",
    ] {
        stdout(&member.psql(&ca, sql));
    }
    let repack = "SELECT name FROM pg_available_extensions WHERE name = 'pg_repack'";
    if stdout(&member.psql(&ca, repack)).is_empty() {
        return eprintln!("left out: pg_repack is not installed");
    }
    for sql in [
        "CREATE EXTENSION pg_repack",
        "CREATE TABLE seen (who text, row text)",
        "GRANT INSERT ON seen TO PUBLIC",
        "CREATE TABLE t (id int)",
        "CREATE TRIGGER t AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION
           repack.repack_trigger('INSERT INTO seen SELECT current_user, $2::text')",
    ] {
        stdout(&member.psql(&ca, sql));
    }
    // `pg_repack` before 1.5.2 refuses non-superusers, so the insert may fail.
    let inserted = member.psql(&ca, "INSERT INTO t VALUES (1)");
    let who = stdout(&member.psql(&ca, "SELECT who FROM seen"));
    assert_eq!(who, if inserted.status.success() { "app" } else { "" });
}

fn client(member: &TestServer, ca: &Path, program: &str, args: &[&str]) -> Output {
    let tls = format!(
        "host=localhost hostaddr=127.0.0.1 port={} user=app sslmode=verify-full sslrootcert={}",
        member.port,
        ca.display()
    );
    let database = |name: &str| format!("--dbname={tls} dbname={name}");
    let args = args.iter().map(|arg| match arg.strip_prefix("--dbname=") {
        Some(name) => database(name),
        None => (*arg).to_owned(),
    });
    Command::new(install().program(program))
        .args(args)
        .env("PGPASSWORD", PASSWORD)
        .output()
        .unwrap()
}

/// Creates in every database the objects that earlier Quorate releases created.
async fn make_as_earlier(running: &RunningPostgres, member: &TestServer) {
    let tools = fs::read_to_string("tests/fixtures/tools-of-earlier-databases.sql").unwrap();
    let admin = running.admin().await.unwrap();
    admin
        .batch_execute(
            "COMMENT ON DATABASE rdsadmin IS NULL; ALTER DATABASE template0 ALLOW_CONNECTIONS true",
        )
        .await
        .unwrap();
    for database in ["template0", "template1", DATABASE] {
        as_administrator(member, database, &tools);
    }
    admin
        .batch_execute("ALTER DATABASE template0 ALLOW_CONNECTIONS false")
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dumps_have_nothing_of_ours_and_go_back_in_one_transaction() {
    let bed = PostgresFixture::new();
    let (member, running) = bed.primary("m1").await;
    let ca = bed.ca();
    make_as_earlier(&running, &member).await;
    run_migrations(&running, "").await.unwrap();
    let made = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (7);
        CREATE EXTENSION pg_stat_statements; CREATE EXTENSION postgres_fdw; CREATE EXTENSION amcheck;
        CREATE FUNCTION seen() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
        CREATE EVENT TRIGGER seen ON ddl_command_end EXECUTE FUNCTION seen();
        CREATE PUBLICATION everything FOR ALL TABLES";
    stdout(&member.psql(&ca, made));
    stdout(&member.psql(&ca, "CREATE DATABASE fresh"));
    stdout(&member.psql(&ca, "CREATE DATABASE copy TEMPLATE template0"));

    let text = stdout(&client(&member, &ca, "pg_dump", &["--dbname=orders"]));
    for ours in [
        "rdsadmin",
        "rds_",
        "quorate",
        "GRANT",
        "REVOKE",
        "pg_catalog.pg_cancel",
    ] {
        assert!(!text.contains(ours), "{ours} is in the dump:\n{text}");
    }
    let nothing = stdout(&client(&member, &ca, "pg_dump", &["--dbname=fresh"]));
    let statements = nothing.lines().filter(|line| line.starts_with("CREATE"));
    assert_eq!(statements.count(), 0, "{nothing}");

    let file = format!("--file={}", bed.root().join("orders.dump").display());
    let dumped = client(&member, &ca, "pg_dump", &["--dbname=orders", "-Fc", &file]);
    stdout(&dumped);
    let file = file.trim_start_matches("--file=");
    let options = [
        "--dbname=copy",
        "--single-transaction",
        "--exit-on-error",
        file,
    ];
    stdout(&client(&member, &ca, "pg_restore", &options));
    let mut there = psql_command(member.port, &ca);
    there.args(["-c", "\\c copy", "-c", "SELECT id FROM t"]);
    assert!(stdout(&there.output().unwrap()).ends_with('7'));
}
