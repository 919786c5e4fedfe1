//! MariaDB on a mounted file system, and after crashes of it, with pages written once: no crash may leave half of one. The same
//! with MySQL, where PATH leads to one. `QUORATE_VOLUME_FS_PATH` replaces PATH.
//!
//! `QUORATE_VOLUME_FS_ROUNDS` says how many crashes are tried (2 when it is absent), `QUORATE_VOLUME_FS_SECONDS` for how long each
//! of them is written to (2).

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod mounting;

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use mounting::{TestMount, can_mount};
use quorate_volume_fs::testing::InMemoryVolume;
use rand::RngExt;

/// `nobody`: neither MySQL nor MariaDB will run as root.
const USER: u32 = 65_534;
/// The volume's page size, equal to InnoDB's.
const PAGE_BYTES: usize = 16_384;
const WRITERS: usize = 6;

/// The test schema: bank accounts, and a row for each transfer. The server has little memory, so it writes pages all the time.
const SCHEMA: &str = "
    create table accounts (id int primary key, balance bigint not null, pad varchar(400) not null, key (balance));
    create table moves (id bigint auto_increment primary key, amount int not null, note varchar(300) not null, key (note));
    create table digits (n int primary key);
    insert into digits values (0), (1), (2), (3), (4), (5), (6), (7), (8), (9);
    insert into accounts select 1 + a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n, 1000, repeat('x', 400)
        from digits a, digits b, digits c, digits d, digits e where e.n < 2;
    delimiter //
    create procedure work(seconds int)
    begin
        declare ends datetime(6) default sysdate(6) + interval seconds second;
        declare what, payer, payee int;
        while sysdate(6) < ends do
            -- In a condition rand() would be another number for each row.
            set what = floor(rand() * 100), payer = 1 + floor(rand() * 10000), payee = 10001 + floor(rand() * 10000);
            start transaction;
            update accounts set balance = balance - what where id = payer;
            update accounts set balance = balance + what where id = payee;
            insert into moves (amount, note) values (what, repeat(uuid(), 5));
            commit;
        end while;
    end //
";

fn number(name: &str, otherwise: u64) -> u64 {
    let given = std::env::var(name);
    given.map_or(otherwise, |given| given.parse().expect("a number"))
}

/// MySQL or MariaDB, with its flavour-specific commands.
#[derive(Clone, Copy)]
struct MysqlProgram {
    server: &'static str,
    client: &'static str,
    options: &'static [&'static str],
    own_tables: &'static str,
}

const MARIADB: MysqlProgram = MysqlProgram {
    server: "mariadbd",
    client: "mariadb",
    options: &["--innodb-log-file-size=8M"],
    own_tables: "mysql.global_priv, mysql.proc",
};
const MYSQL: MysqlProgram = MysqlProgram {
    server: "mysqld",
    client: "mysql",
    options: &[
        "--innodb-redo-log-capacity=8M",
        "--gtid-mode=ON",
        "--enforce-gtid-consistency=ON",
        "--mysqlx=OFF",
    ],
    own_tables: "mysql.user, mysql.db",
};

/// The installed servers, of MySQL and MariaDB.
fn installed() -> Vec<MysqlProgram> {
    let is_there = |program: &MysqlProgram| {
        let version = command(program.server).arg("--version").output().unwrap();
        let is_mariadb = String::from_utf8_lossy(&version.stdout).contains("MariaDB");
        let found = version.status.success() && is_mariadb == (program.server == MARIADB.server);
        if !found {
            println!(
                "left out: needs root, and a {} that other users can run",
                program.server
            );
        }
        found
    };
    [MARIADB, MYSQL].into_iter().filter(is_there).collect()
}

fn command(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    let user = [format!("--reuid={USER}"), format!("--regid={USER}")];
    command.args(user).arg("--clear-groups").arg(program);
    command.env("LC_ALL", "C").env("HOME", "/nonexistent");
    if let Some(path) = std::env::var_os("QUORATE_VOLUME_FS_PATH") {
        command.env("PATH", path);
    }
    command.current_dir("/");
    command
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {text}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn private_folder(path: PathBuf) -> PathBuf {
    if !path.exists() {
        fs::create_dir(&path).unwrap();
        chown(&path, Some(USER), Some(USER)).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
    }
    path
}

struct TestMysqlServer {
    program: MysqlProgram,
    process: Child,
    socket: PathBuf,
}

impl TestMysqlServer {
    fn start(program: MysqlProgram, place: &TestMount) -> TestMysqlServer {
        let own = private_folder(place.folder().join("own"));
        let socket = own.join("socket");
        let log = own.join("log");
        let mut server = command(program.server);
        let option = |name: &str, value: &Path| format!("--{name}={}", value.display());
        server
            .arg("--no-defaults")
            .arg(option("datadir", &place.path().join("data")))
            .arg(option("socket", &socket))
            .arg(option("tmpdir", &own))
            .args([
                "--skip-networking",
                "--log-bin=binlog",
                "--sync-binlog=1",
                "--server-id=1",
            ])
            .args([
                "--innodb-flush-log-at-trx-commit=2",
                "--innodb-doublewrite=OFF",
            ])
            .args([
                "--innodb-buffer-pool-size=6M",
                "--innodb-max-dirty-pages-pct-lwm=1",
            ])
            .args(program.options);
        let output = fs::File::create(&log).unwrap();
        server
            .stderr(output)
            .stdout(Stdio::null())
            .stdin(Stdio::null());
        let process = server.spawn().unwrap();
        let mut engine = TestMysqlServer {
            program,
            process,
            socket,
        };
        let deadline = Instant::now() + Duration::from_secs(120);
        let text = || fs::read_to_string(&log).unwrap();
        while !engine
            .client()
            .args(["-e", "select 1"])
            .output()
            .unwrap()
            .status
            .success()
        {
            assert!(
                engine.process.try_wait().unwrap().is_none(),
                "{} ended: {}",
                program.server,
                text()
            );
            assert!(
                Instant::now() < deadline,
                "{} does not start: {}",
                program.server,
                text()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        engine
    }

    fn client(&self) -> Command {
        let mut client = command(self.program.client);
        client.args(["--no-defaults", "-N", "-u", "root", "--database", "mysql"]);
        client.arg("--init-command=create database if not exists test; use test");
        client.arg(format!("--socket={}", self.socket.display()));
        client
    }

    fn sql(&self, sql: &str) -> String {
        run(self.client().args(["-e", sql]))
    }

    fn kill(mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for TestMysqlServer {
    fn drop(&mut self) {
        // The server has exited already, unless a test has failed.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn install(program: MysqlProgram, place: &TestMount) {
    fs::set_permissions(place.folder(), fs::Permissions::from_mode(0o755)).unwrap();
    let data = private_folder(place.path().join("data"));
    // Give each server a private temporary folder: a starting server deletes others' files in a shared one.
    let own = private_folder(place.folder().join("own"));
    let (installer, options): (_, &[_]) = if program.server == MARIADB.server {
        let own = &[
            "--auth-root-authentication-method=normal",
            "--skip-name-resolve",
        ];
        ("mariadb-install-db", own)
    } else {
        (program.server, &["--initialize-insecure"])
    };
    run(command(installer)
        .arg("--no-defaults")
        .arg(format!("--datadir={}", data.display()))
        .arg(format!("--tmpdir={}", own.display()))
        .args(options)
        .args(&program.options[..1]));
}

/// Asserts that every table is intact. Right after a crash, on any file system, `CHECK TABLE` warns of records of an index that
/// are marked as deleted and not purged yet: it is repeated until there are none.
fn check(engine: &TestMysqlServer) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let own = engine.program.own_tables;
        let text = engine.sql(&format!(
            "check table accounts, moves extended; check table {own} extended"
        ));
        if text.lines().all(|line| line.ends_with("\tstatus\tOK")) {
            break;
        }
        let unpurged = |line: &str| line.contains("\tWarning\t") && line.contains("info_bits=32");
        let is_intact = |line: &str| line.ends_with("\tstatus\tOK") || unpurged(line);
        assert!(
            text.lines().all(is_intact) && Instant::now() < deadline,
            "{text}"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    let total = engine.sql("select sum(balance) = 20000 * 1000 from accounts");
    assert_eq!(total, "1", "money is neither made nor lost");
}

#[test]
#[ignore = "slow"]
fn it_recovers_from_crashes_without_a_second_copy_of_pages() {
    if can_mount() {
        installed().into_iter().for_each(crash_under_load);
    }
}

fn crash_under_load(program: MysqlProgram) {
    let seconds = number("QUORATE_VOLUME_FS_SECONDS", 2);
    let mut place = TestMount::new(InMemoryVolume::new(PAGE_BYTES, 1 << 20));
    install(program, &place);
    let engine = TestMysqlServer::start(program, &place);
    engine.sql(SCHEMA);
    engine.kill();
    for round in 0..number("QUORATE_VOLUME_FS_ROUNDS", 2) {
        let engine = TestMysqlServer::start(program, &place);
        let count = |engine: &TestMysqlServer| {
            engine
                .sql("select count(*) from moves")
                .parse::<u64>()
                .unwrap()
        };
        let acknowledged = count(&engine);
        place.file_system().sync_all().unwrap();
        // The simulated crash may cut the volume's log at any point from this sync on.
        let synced = place.pages.synced();
        let work = format!("call work({seconds})");
        let writers: Vec<Child> = (0..WRITERS)
            .map(|_| engine.client().args(["-e", &work]).spawn().unwrap())
            .collect();
        for mut writer in writers {
            assert!(writer.wait().unwrap().success());
        }
        engine.kill();
        let points = place.pages.crash_points(synced);
        let at = points[rand::rng().random_range(0..points.len())];
        println!(
            "{} round {round}: {at} of {} units, {acknowledged} moves before",
            program.server,
            place.pages.units()
        );
        let left = place.pages.after(at);
        place.unmount();
        place = TestMount::new(left);
        fs::set_permissions(place.folder(), fs::Permissions::from_mode(0o755)).unwrap();
        let engine = TestMysqlServer::start(program, &place);
        check(&engine);
        assert!(count(&engine) >= acknowledged);
        engine.kill();
    }
}

/// A commit fsyncs only the binlog. InnoDB's redo log was written earlier, so on an ordered volume it survives too.
#[test]
#[ignore = "slow"]
fn a_commit_survives_a_crash_right_after_it() {
    if can_mount() {
        installed().into_iter().for_each(crash_after_commits);
    }
}

fn crash_after_commits(program: MysqlProgram) {
    let mut place = TestMount::new(InMemoryVolume::new(PAGE_BYTES, 1 << 20));
    install(program, &place);
    let engine = TestMysqlServer::start(program, &place);
    engine.sql("create table kept (n int primary key)");
    engine.kill();
    for n in 0..number("QUORATE_VOLUME_FS_ROUNDS", 2) {
        let engine = TestMysqlServer::start(program, &place);
        engine.sql(&format!("insert into kept values ({n})"));
        let synced = place.pages.synced();
        engine.kill();
        let left = place.pages.after(place.pages.crash_points(synced)[0]);
        place.unmount();
        place = TestMount::new(left);
        fs::set_permissions(place.folder(), fs::Permissions::from_mode(0o755)).unwrap();
        let engine = TestMysqlServer::start(program, &place);
        assert_eq!(engine.sql("select max(n) from kept"), n.to_string());
        engine.kill();
    }
}
