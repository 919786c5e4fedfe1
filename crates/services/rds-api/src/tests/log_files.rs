//! Tests of listing log files and downloading them page by page.

use std::fs;
use std::path::PathBuf;

use quorate_engines::logs::EngineLogKind;

use super::fixture::{ApiFixture, XmlTestElement};

const LIST: &str = "Action=DescribeDBLogFiles&DBInstanceIdentifier=main";
const READ: &str = "Action=DownloadDBLogFilePortion&DBInstanceIdentifier=main&LogFileName=";

impl ApiFixture {
    /// The folder of an instance's member on a node.
    async fn member_folder(&self, id: &str, node: &str) -> PathBuf {
        let resource_id = self.instance(id).await.resource_id;
        self.nodes.0.path().join(node).join(resource_id)
    }

    async fn write_log(&self, node: &str, log: EngineLogKind, text: &str) {
        let path = log.below(&self.member_folder("main", node).await);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// An instance whose primary, in zone a, has a log of slow queries.
    async fn with_slow_queries(text: &str) -> ApiFixture {
        let world = ApiFixture::new().await;
        world.available("main", "&MultiAZ=true").await;
        world
            .write_log("us-east-1a-1", EngineLogKind::SlowQuery, text)
            .await;
        world
    }
}

fn names(answer: &XmlTestElement) -> Vec<&str> {
    answer.texts("DescribeDBLogFilesDetails/LogFileName")
}

#[tokio::test]
async fn files_are_listed_by_name_time_and_size() {
    let world = ApiFixture::with_slow_queries("SELECT 1;\n").await;
    world
        .write_log("us-east-1a-1", EngineLogKind::General, "")
        .await;
    world
        .write_log("us-east-1a-1", EngineLogKind::Mariadb, "ready\n")
        .await;
    world
        .write_log("us-east-1a-1", EngineLogKind::Postgres, "ready\n")
        .await;
    let answer = world.ok(LIST).await;
    let found = names(&answer);
    assert_eq!(found.len(), 3, "an empty log is none: {found:?}");
    assert_eq!(found[0], "error/mysql-error.log");
    let hour = found[1].strip_prefix("error/postgresql.log.20").unwrap();
    assert_eq!(hour.len(), "26-12-22-13".len());
    assert_eq!(found[2], "slowquery/mysql-slowquery.log");
    assert_eq!(answer.texts("Size"), ["6", "6", "10"]);
    let written: u64 = answer.text("LastWritten").unwrap().parse().unwrap();
    for (filter, count) in [
        ("FilenameContains=slow".to_owned(), 1),
        ("FileSize=6".to_owned(), 1),
        ("FileSize=5".to_owned(), 3),
        (format!("FileLastWritten={}", written + 3_600_000), 0),
        (
            format!("FileLastWritten={written}&FilenameContains=mysql-error"),
            1,
        ),
    ] {
        let answer = world.ok(&format!("{LIST}&{filter}")).await;
        assert_eq!(names(&answer).len(), count, "{filter}");
    }
}

#[tokio::test]
async fn hours_come_in_pages() {
    let world = ApiFixture::with_slow_queries("").await;
    world
        .write_log(
            "us-east-1a-1",
            EngineLogKind::Postgres,
            &"12345678\n".repeat(45),
        )
        .await;
    let folder = world.member_folder("main", "us-east-1a-1").await;
    let hour = |n: u64| format!("{} {} 0\n", 495_000 + n, n * 9);
    let hours: String = (0..45).map(hour).collect();
    fs::write(folder.join("log/hours"), hours).unwrap();
    let mut seen = Vec::new();
    let mut marker = String::new();
    loop {
        let answer = world.ok(&format!("{LIST}&MaxRecords=20{marker}")).await;
        seen.extend(names(&answer).into_iter().map(str::to_owned));
        let Some(next) = answer.text("Marker") else {
            break;
        };
        marker = format!("&Marker={next}");
    }
    assert_eq!(seen.len(), 45);
    assert!(seen.is_sorted());
    let answer = world.ok(&format!("{READ}{}", seen[7])).await;
    assert_eq!(answer.text("LogFileData"), Some("12345678\n"));
}

#[tokio::test]
async fn a_file_is_read_from_the_beginning_from_the_end_and_from_a_marker() {
    let world = ApiFixture::with_slow_queries("a <1>\nb\nc\n").await;
    let read = async |more: &str| {
        let file = "slowquery/mysql-slowquery.log";
        let answer = world.ok(&format!("{READ}{file}{more}")).await;
        let text = |name| answer.text(name).unwrap_or_default().to_owned();
        (
            text("LogFileData"),
            text("AdditionalDataPending"),
            text("Marker"),
        )
    };
    assert_eq!(read("").await.0, "a <1>\nb\nc\n");
    let (latest, more, end) = read("&NumberOfLines=1").await;
    assert_eq!((&*latest, &*more), ("c\n", "false"));
    let (first, more, next) = read("&Marker=0&NumberOfLines=1").await;
    assert_eq!((&*first, &*more), ("a <1>\n", "true"));
    let (rest, more, same_end) = read(&format!("&Marker={next}")).await;
    assert_eq!((&*rest, &*more), ("b\nc\n", "false"));
    assert_eq!(same_end, end);
    assert_eq!(
        read(&format!("&Marker={end}")).await,
        (String::new(), "false".into(), end.clone())
    );
    // After a failover, a marker from the old primary's log must lead to the beginning of the new primary's log.
    world
        .write_log("us-east-1b-1", EngineLogKind::SlowQuery, "d\ne\n")
        .await;
    let new_primary = "us-east-1b-1".parse().ok();
    world
        .change("main", |instance| {
            instance.topology.primary.clone_from(&new_primary)
        })
        .await;
    assert_eq!(read(&format!("&Marker={end}")).await.0, "d\ne\n");
}

#[tokio::test]
async fn what_is_not_there_is_refused_as_in_aws() {
    let world = ApiFixture::with_slow_queries("a\n").await;
    for name in [
        "slowquery/none.log",
        "../log/slow.log",
        "slow.log",
        "/etc/passwd",
    ] {
        let (status, code, message) = world.refused(&format!("{READ}{name}")).await;
        assert_eq!((status, &*code), (404, "DBLogFileNotFoundFault"));
        assert!(message.contains(name), "{message}");
    }
    let file = format!("{READ}slowquery/mysql-slowquery.log");
    for (request, expected) in [
        (LIST.replace("main", "none"), "DBInstanceNotFound"),
        (READ.replace("&LogFileName=", ""), "MissingParameter"),
        (format!("{file}&Marker=x"), "InvalidParameterValue"),
        (format!("{file}&Marker=-1:2"), "InvalidParameterValue"),
        (format!("{file}&NumberOfLines=0"), "InvalidParameterValue"),
    ] {
        assert_eq!(world.refused(&request).await.1, expected, "{request}");
    }
}

#[tokio::test]
async fn an_instance_that_is_on_no_node_yet_has_no_logs() {
    let world = ApiFixture::new().await;
    world.ok(&format!("{}main", super::fixture::CREATE)).await;
    assert!(names(&world.ok(LIST).await).is_empty());
    let (_, code, _) = world.refused(&format!("{READ}error/mysql-error.log")).await;
    assert_eq!(code, "DBLogFileNotFoundFault");
}
