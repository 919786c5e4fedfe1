//! Tests of the option file that a server gets.

use quorate_engines::EngineOsAccount;

use super::*;

fn config(role: MysqlRole, parameters: &[(&str, &str)]) -> MysqlConfig {
    MysqlConfig {
        listen: SocketAddr::from(([127, 0, 0, 1], 3306)),
        server_id: 7,
        parameters: parameters
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        role,
        reads_only: false,
        aurora: Some(AuroraDriverInfo::default()),
        token_server: None,
    }
}

fn paths() -> MysqlPaths {
    let account = EngineOsAccount::resolve(None).unwrap();
    MysqlPaths::new(Path::new("/srv/member"), &account).unwrap()
}

#[test]
fn what_durability_stands_on_is_not_a_users() {
    let writer = |in_order| MysqlRole::Writer {
        doublewrite: true,
        in_order,
        replicates: false,
        pair: SemiSyncRole::Apart,
    };
    let requested = [("sync_binlog", "0"), ("max_connections", "50")];
    for (in_order, innodb_log) in [(false, "1"), (true, "2")] {
        let text = config(writer(in_order), &requested)
            .render(
                Flavour::Mariadb,
                &paths(),
                &AddedServerExtensions::default(),
            )
            .unwrap();
        let log = format!("innodb_flush_log_at_trx_commit = \"{innodb_log}\"\n");
        assert!(text.contains(&log), "{text}");
        assert!(text.contains("sync_binlog = \"1\"\n"), "{text}");
    }
    let text = config(writer(false), &requested)
        .render(
            Flavour::Mariadb,
            &paths(),
            &AddedServerExtensions::default(),
        )
        .unwrap();
    assert!(text.contains("max_connections = \"50\"\n"), "{text}");
    assert!(text.contains("innodb_doublewrite = \"ON\"\n"), "{text}");
    assert!(text.contains("read_only = \"OFF\"\n"), "{text}");
}

#[test]
fn a_reader_takes_no_writes_and_syncs_nothing() {
    let text = config(MysqlRole::Reader, &[])
        .render(
            Flavour::Mariadb,
            &paths(),
            &AddedServerExtensions::default(),
        )
        .unwrap();
    assert!(text.contains("read_only = \"ON\"\n"), "{text}");
    assert!(
        text.contains("innodb_flush_log_at_trx_commit = \"0\"\n"),
        "{text}"
    );
}

#[test]
fn a_replica_takes_no_writes_and_logs_what_it_applies_as_safely_as_a_writer() {
    let role = MysqlRole::Writer {
        doublewrite: false,
        in_order: true,
        replicates: true,
        pair: SemiSyncRole::Apart,
    };
    let text = config(role, &[])
        .render(
            Flavour::Mariadb,
            &paths(),
            &AddedServerExtensions::default(),
        )
        .unwrap();
    for line in [
        "read_only = \"ON\"",
        "log_slave_updates = \"ON\"",
        "replicate_same_server_id = \"OFF\"",
        "sync_binlog = \"1\"",
    ] {
        assert!(text.contains(&format!("{line}\n")), "{line} in {text}");
    }
}

#[test]
fn temporary_tables_lie_outside_of_the_data_folder() {
    let text = config(MysqlRole::Reader, &[])
        .render(Flavour::Mysql, &paths(), &AddedServerExtensions::default())
        .unwrap();
    for line in [
        "innodb_temp_data_file_path = \"../tmp/ibtmp1:12M:autoextend\"",
        "innodb_temp_tablespaces_dir = \"/srv/member/tmp\"",
    ] {
        assert!(text.contains(&format!("{line}\n")), "{line} in {text}");
    }
}

#[test]
fn binary_logs_go_without_a_follower_where_the_server_would_keep_them() {
    let text = config(MysqlRole::Reader, &[])
        .render(
            Flavour::Mariadb,
            &paths(),
            &AddedServerExtensions::default(),
        )
        .unwrap();
    let line = "loose_slave_connections_needed_for_purge = \"0\"\n";
    assert!(text.contains(line), "{text}");
}

#[test]
fn a_value_cannot_leave_its_line() {
    let role = MysqlRole::Reader;
    for value in ["x\ny", "a\"b", "a\\nb"] {
        let requested = [("sql_mode", value)];
        assert!(
            config(role, &requested)
                .render(
                    Flavour::Mariadb,
                    &paths(),
                    &AddedServerExtensions::default()
                )
                .is_err(),
            "{value:?}"
        );
    }
}

#[test]
fn a_collation_of_another_character_set_is_left_out() {
    for (set, collation, fits) in [
        ("latin1", "latin1_bin", true),
        ("utf8mb3", "utf8mb3_general_ci", true),
        ("latin1", "utf8mb4_bin", false),
        ("binary", "binary", true),
    ] {
        let requested = [
            ("character_set_server", set),
            ("collation_server", collation),
        ];
        let text = config(MysqlRole::Reader, &requested)
            .render(
                Flavour::Mariadb,
                &paths(),
                &AddedServerExtensions::default(),
            )
            .unwrap();
        assert_eq!(text.contains("collation_server"), fits, "{set} {collation}");
    }
}

#[test]
fn members_have_numbers_of_their_own() {
    assert_ne!(server_id("db-A"), server_id("db-B"));
    assert_ne!(server_id("db-A"), 0);
}
