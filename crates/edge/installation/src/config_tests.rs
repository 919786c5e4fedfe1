//! Tests of the configuration file.

use super::*;

#[test]
fn the_defaults_are_valid_and_can_be_written_as_a_file() {
    let config = InstallationConfig::default();
    config.validate().unwrap();
    let text = toml::to_string(&config).unwrap();
    assert_eq!(toml::from_str::<InstallationConfig>(&text).unwrap(), config);
}

#[test]
fn a_misspelt_setting_is_refused() {
    assert!(toml::from_str::<InstallationConfig>("lease_msec = 5").is_err());
}

#[test]
fn endpoints_have_addresses_of_their_own_unless_the_file_says_where_they_are() {
    for (text, first, count) in [
        ("", Some("127.77.0.1"), 254),
        ("endpoint_address = '10.0.0.5'", None, 0),
        ("endpoint_ports = [20000, 20100]", None, 0),
        ("endpoint_addresses = []", None, 0),
        (
            "endpoint_address = '10.0.0.5'\nendpoint_addresses = ['10.0.0.5', '10.0.0.6', '10.0.0.8/30']",
            Some("10.0.0.6"),
            3,
        ),
    ] {
        let config: InstallationConfig = toml::from_str(text).unwrap();
        config.validate().unwrap();
        let own = config.own_endpoint_addresses();
        assert_eq!(
            own.first().map(IpAddr::to_string).as_deref(),
            first,
            "{text}"
        );
        assert_eq!(own.len(), count, "{text}");
    }
    assert!(toml::from_str::<InstallationConfig>("endpoint_addresses = ['10.0.0']").is_err());
}

#[test]
fn an_archive_is_a_folder_or_a_bucket() {
    let bucket = "[archive.s3]\nbucket = 'backups'\nendpoint = 'http://10.0.0.1:9000'\n";
    for (text, is_valid) in [
        ("[archive]\nfolder = '/srv/quorate'\n", true),
        ("[archive]\nfolder = 'quorate'\n", false),
        (&format!("{bucket}allow_http = true\n"), true),
        (bucket, false),
    ] {
        let config: InstallationConfig = toml::from_str(text).unwrap();
        assert_eq!(config.validate().is_ok(), is_valid, "{text}");
        let written = toml::to_string(&config).unwrap();
        assert_eq!(
            toml::from_str::<InstallationConfig>(&written).unwrap(),
            config
        );
    }
    for text in ["[archive]\n", "[archive.s3]\nbucket = 'b'\nsecret = 'x'\n"] {
        assert!(
            toml::from_str::<InstallationConfig>(text).is_err(),
            "{text}"
        );
    }
}

#[test]
fn numbers_that_cannot_work_are_refused() {
    for text in [
        "lease_ms = 10",
        "endpoint_ports = [9, 2]",
        "endpoint_addresses = ['10.0.0.0/16']",
        "dns_failing_percent = 101",
        "standby_loss_ms = 1",
        "dynamodb_split_bytes = 1",
        "dynamodb_replace_after_ms = 1",
        "dynamodb_eventual_delay_ms = 60000",
        "aurora_backup_every_ms = 1",
        "storage_gib_bytes = 1",
        "aurora_overlay_bytes = 1",
        "aurora_trial_bytes = 1",
        "dynamodb_split_heat_reads = 9",
        "dynamodb_split_heat_writes = 9",
    ] {
        let config: InstallationConfig = toml::from_str(text).unwrap();
        assert!(config.validate().is_err(), "{text}");
    }
}
